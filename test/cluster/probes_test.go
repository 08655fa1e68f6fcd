package cluster

import (
	"context"
	"testing"
	"time"
)

// Probes tell a node that serves from one in maintenance, which must not be killed for that.
func TestProbesFollowTheNode(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	w := RunForTest(ctx, t, Options{Size: 1})
	n := w.Nodes[0]
	const drained = "503 Service Unavailable: the node is in maintenance mode"
	for _, step := range []struct {
		do    func(context.Context) error
		ready string
	}{{func(context.Context) error { return nil }, Well}, {n.Drain, drained}, {n.Revive, Well}} {
		if err := step.do(ctx); err != nil {
			t.Fatal(err)
		}
		if err := n.AwaitProbe(ctx, "ready", step.ready); err != nil {
			t.Fatal(err)
		}
		if live, started := n.Probe(ctx, "live"), n.Probe(ctx, "startup"); live != Well || started != Well {
			t.Errorf("live: %s, startup: %s; want %s", live, started, Well)
		}
	}
}

// Readiness waits for replicas to catch up, and must not wait for nodes that do not come back. A node that is left
// without a majority is not ready, and must not be killed for that.
func TestReadinessNeedsAMajorityAndNotAll(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	w := RunForTest(ctx, t, Options{})
	for _, n := range w.Nodes {
		if err := n.AwaitProbe(ctx, "ready", Well); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range w.Nodes {
		if err := n.Kill(); err != nil {
			t.Fatal(err)
		}
	}
	back := []*Node{w.Nodes[2], w.Nodes[0]}
	for _, n := range back {
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range back {
		if err := n.AwaitProbe(ctx, "ready", Well); err != nil {
			t.Fatal(err)
		}
	}

	left, other := back[0], back[1]
	if err := other.Kill(); err != nil {
		t.Fatal(err)
	}
	if err := left.AwaitProbe(ctx, "ready", "503 Service Unavailable: the meta group has no known leader"); err != nil {
		t.Fatal(err)
	}
	if live, started := left.Probe(ctx, "live"), left.Probe(ctx, "startup"); live != Well || started != Well {
		t.Errorf("in a minority: live: %s, startup: %s; want %s", live, started, Well)
	}
	if err := other.Start(); err != nil {
		t.Fatal(err)
	}
	if err := left.AwaitProbe(ctx, "ready", Well); err != nil {
		t.Fatal(err)
	}
}
