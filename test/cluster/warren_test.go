//go:build system

package cluster

import (
	"testing"
	"time"
)

func TestThreeNodesFormACluster(t *testing.T) {
	w := RunForTest(within(t, time.Minute), t, Options{})
	must(t, w.Nodes[0].Kill())
	must(t, w.Start(within(t, time.Minute)))
	must(t, w.AwaitWhole(within(t, time.Minute)))
	must(t, w.Stop(within(t, time.Minute)))
	for _, n := range w.Nodes {
		if n.ExitCode() != 0 {
			t.Errorf("%s exited with code %d after SIGTERM:\n%s", n.Name, n.ExitCode(), n.Log.Tail(10))
		}
	}
}
