package peer

import (
	"io"
	"log/slog"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
)

func TestOnlyRealSnapshotFailuresAreLogged(t *testing.T) {
	var out strings.Builder
	l := RaftLogger(slog.New(slog.NewTextHandler(&out, nil)))
	l.Error("failed to take snapshot", "error", raft.ErrNothingNewToSnapshot)
	l.Error("failed to take snapshot", "error", io.ErrShortWrite)
	if got := out.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, io.ErrShortWrite.Error()) {
		t.Errorf("logged %q, want only the short write", got)
	}
}
