package capture

import (
	"errors"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestIncompleteReplicaIsRecognizedAcrossReleases(t *testing.T) {
	for err, want := range map[error]bool{
		incompleteStatus("any text"): true,
		status.Error(codes.FailedPrecondition, "its replica lacks data or disk space"): true, // from 0.4.0
		status.Error(codes.FailedPrecondition, "another cause"):                        false,
	} {
		if got := fromStatus(err); errors.Is(got, errIncomplete) != want {
			t.Errorf("%v: got %v", err, got)
		}
	}
}
