package peer

import (
	"context"
	"fmt"
	"syscall"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestConnectionRefusalMustBeConfirmedByAnotherNode(t *testing.T) {
	older := fmt.Errorf("through b: %w", status.Error(codes.Unimplemented, "unknown service"))
	for _, test := range []struct {
		name          string
		survey        survey
		suspect, dead bool
	}{
		{"no witness", survey{direct: syscall.ECONNREFUSED}, false, false},
		{"a witness that is refused too", survey{direct: syscall.ECONNREFUSED, "b": errRefusedAtRelay}, true, true},
		{"a witness of an older version", survey{direct: syscall.ECONNREFUSED, "b": older}, true, false},
		{"a witness that does not respond", survey{direct: syscall.ECONNREFUSED, "b": context.DeadlineExceeded}, false, false},
		{"one of two witnesses connects", survey{direct: syscall.ECONNREFUSED, "b": errRefusedAtRelay, "c": nil}, false, false},
		{"only the witness is refused", survey{direct: context.DeadlineExceeded, "b": errRefusedAtRelay}, false, false},
	} {
		if suspect, dead := test.survey.refused(refusedOrUnknown), test.survey.refused(refusedAtRelay); suspect != test.suspect || dead != test.dead {
			t.Errorf("%s: enough for an election %t, for death %t; want %t, %t", test.name, suspect, dead, test.suspect, test.dead)
		}
	}
}
