//go:build system

package cluster

import "testing"

func TestThreeNodesFormACluster(t *testing.T) {
	t.Parallel()
	w := RunForTest(guarded(t), t, Options{})
	must(t, w.Nodes[0].Kill())
	must(t, w.Start(guarded(t)))
	must(t, w.AwaitWhole(guarded(t)))
	must(t, w.Stop(guarded(t)))
	for _, n := range w.Nodes {
		if n.ExitCode() != 0 {
			t.Errorf("%s exited with code %d after SIGTERM:\n%s", n.Name, n.ExitCode(), n.Log.Tail(10))
		}
	}
}
