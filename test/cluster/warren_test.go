package cluster

import (
	"testing"
	"time"
)

func TestThreeNodesFormACluster(t *testing.T) {
	w := RunForTest(within(t, time.Minute), t, Options{})
	if err := w.Nodes[0].Kill(); err != nil {
		t.Fatal(err)
	}
	if err := w.Start(within(t, time.Minute)); err != nil {
		t.Fatal(err)
	}
	if err := w.AwaitWhole(within(t, time.Minute)); err != nil {
		t.Fatal(err)
	}
	if err := w.Stop(within(t, time.Minute)); err != nil {
		t.Fatal(err)
	}
	for _, n := range w.Nodes {
		if n.ExitCode() != 0 {
			t.Errorf("%s ended with %d after SIGTERM:\n%s", n.Name, n.ExitCode(), n.Log.Tail(10))
		}
	}
}
