//go:build unix

package ctl

import (
	"io"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/warrenmq/warren/cmd/datadir"
)

// stoppingNode starts a mock that fails some requests after a stop command. It returns the data directory, which it has locked.
func stoppingNode(t *testing.T, failures int32) (string, *datadir.Dir) {
	var failing atomic.Int32
	dir := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/stop" {
			failing.Store(failures)
		} else if failing.Add(-1) >= 0 {
			panic(http.ErrAbortHandler)
		}
		_, _ = io.WriteString(w, `{"name":"n1"}`) // the result shows a failure
	}))
	locked, err := datadir.Open(dir, "n1")
	must(t, err)
	return dir, locked
}

// A node closes its control socket early in the shutdown, while it still writes to its data directory and holds its cluster ports.
func TestStopCommandsWaitUntilTheDataDirectoryIsReleased(t *testing.T) {
	t.Parallel()
	for _, command := range []string{"stop", "shutdown"} {
		dir, locked := stoppingNode(t, 1000)
		expectExit(t, run(t, dir, command, "--timeout", "1"), exitTempFail, "timed out")
		must(t, locked.Close())

		dir, locked = stoppingNode(t, 1000)
		must(t, locked.Close())
		expectExit(t, run(t, dir, command), 0, "")

		dir, locked = stoppingNode(t, 2) // a service manager has restarted the node between two polls
		expectExit(t, run(t, dir, command), 0, "")
		must(t, locked.Close())
	}
}
