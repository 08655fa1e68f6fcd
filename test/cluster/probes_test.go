//go:build system

package cluster

import (
	"context"
	"testing"
)

// A node in maintenance mode fails the readiness probe. It still passes the liveness probe, so it is not restarted.
func TestProbesReflectNodeState(t *testing.T) {
	t.Parallel()
	ctx := guarded(t)
	w := RunForTest(ctx, t, Options{Size: 1})
	n := w.Nodes[0]
	const drained = "503 Service Unavailable: the node is in maintenance mode"
	for _, step := range []struct {
		do    func(context.Context) error
		ready string
	}{{func(context.Context) error { return nil }, Well}, {n.Drain, drained}, {n.Revive, Well}} {
		must(t, step.do(ctx))
		must(t, n.AwaitProbe(ctx, "ready", step.ready))
		if live, started := n.Probe(ctx, "live"), n.Probe(ctx, "startup"); live != Well || started != Well {
			t.Errorf("live: %s, startup: %s; want %s", live, started, Well)
		}
	}
}

// A node is ready once its replicas have caught up, even if a minority of nodes is down. Without a majority, the node fails the readiness
// probe. It still passes the liveness probe, so it is not restarted.
func TestReadinessNeedsOnlyAMajorityOfNodes(t *testing.T) {
	t.Parallel()
	ctx := guarded(t)
	w := RunForTest(ctx, t, Options{})
	for _, n := range w.Nodes {
		must(t, n.AwaitProbe(ctx, "ready", Well))
	}
	for _, n := range w.Nodes {
		must(t, n.Kill())
	}
	back := []*Node{w.Nodes[2], w.Nodes[0]}
	for _, n := range back {
		must(t, n.Start())
	}
	for _, n := range back {
		must(t, n.AwaitProbe(ctx, "ready", Well))
	}

	left, other := back[0], back[1]
	must(t, other.Kill())
	must(t, left.AwaitProbe(ctx, "ready", "503 Service Unavailable: the meta group has no known leader"))
	if live, started := left.Probe(ctx, "live"), left.Probe(ctx, "startup"); live != Well || started != Well {
		t.Errorf("in a minority: live: %s, startup: %s; want %s", live, started, Well)
	}
	must(t, other.Start())
	must(t, left.AwaitProbe(ctx, "ready", Well))
}
