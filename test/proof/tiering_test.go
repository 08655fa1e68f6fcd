//go:build system

package main

import (
	"testing"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/seaweed"
)

// This is the core of the tiering proof, without its time limits.
func TestAStreamIsTieredInARealObjectStore(t *testing.T) {
	ctx := t.Context()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	c, options, err := newTieredCluster(seaweed.ForTest(t, seaweed.Options{}), true)
	check(err)
	c.Warren = cluster.RunForTest(ctx, t, options)
	h, err := c.fillTiered(ctx, 3*c.localBytes, c.localBytes)
	check(err)
	leader, err := c.QueueLeader(ctx, tieredStream)
	check(err)
	check(leader.Kill())
	check(h.replay(ctx, 0, h.length))
	check(startNode(ctx, leader))
	check(c.AwaitHome(ctx))
	check(c.checkSecrecy(ctx, tieredStream))
	check(c.deleteStream(ctx, tieredStream))
	check(c.awaitEmptyStore(ctx))
}
