//go:build system

package promises

import (
	"context"
	"fmt"
	"regexp"
	"slices"

	"github.com/warrenmq/warren/test/cluster"
)

// This file holds the steps that a rolling upgrade takes from level 6 on, where queues are packed and can move.

var balancerIsOn = regexp.MustCompile(`balance_queues\W+true`)

// expectPacking checks that every node runs the balancer, and puts its new queues into one group.
func (u *upgrade) expectPacking(ctx context.Context, b build) {
	check(u.t, u.AwaitHome(ctx))
	for _, n := range u.Nodes {
		if out := b.ctl(u.t, n, "environment").stdout; !balancerIsOn.MatchString(out) {
			u.t.Fatalf("%s runs without the balancer:\n%s", n.Name, out)
		}
		var groups []any
		for i := range 3 {
			queue := fmt.Sprintf("/queues/%%2F/packed-%d-%s-%d", len(u.queues), n.Name, i)
			call(u.t, n, "PUT", queue, `{"durable":true}`)
			groups = append(groups, object(call(u.t, n, "GET", queue, ""))["group"])
		}
		if groups[0] == nil || len(slices.Compact(slices.Clone(groups))) > 1 {
			u.t.Fatalf("%s has put its new queues into the groups %v, want one group", n.Name, groups)
		}
	}
}

// moveLoad moves a queue under load to the next node, as the balancer would. The balancer itself acts only on a group that stays busy for
// 30 s. Over the steps of an upgrade, the queue moves between the two builds in both directions.
func (u *upgrade) moveLoad(ctx context.Context, b build) {
	check(u.t, u.AwaitHome(ctx))
	u.moves++
	target := u.Nodes[u.moves%len(u.Nodes)]
	b.moveQueue(u.t, target, u.flows[0].Queue, target.Name, "--separate")
}

// writeSingleReplica reduces a queue to one replica, on the node that the upgrade restarts most often.
func (u *upgrade) writeSingleReplica(b build) {
	call(u.t, u.Nodes[1], "PUT", "/queues/%2F/single", `{"durable":true}`)
	c := connect(u.t, u.Nodes[1])
	defer c.conn.Close()
	c.publish("", "single", text("before"))
	b.moveQueue(u.t, u.Nodes[1], "single", u.Nodes[0].Name, "--replicas", "1")
	c.publish("", "single", text("after"))
}

func (u *upgrade) verifySingleReplica() {
	if members := list(object(call(u.t, u.Nodes[1], "GET", "/queues/%2F/single", ""))["members"]); len(members) != 1 {
		u.t.Errorf("queue single has the members %v, want one", members)
	}
	if got, want := bodies(connect(u.t, u.Nodes[1]).drain("single")), "before after"; got != want {
		u.t.Errorf("queue single has messages %q, want %q", got, want)
	}
}

// awaitWhole is like AwaitWhole, but accepts a group that is meant to have one replica.
func (u *upgrade) awaitWhole(ctx context.Context) error {
	return u.Await(ctx, func(all []cluster.Status) string {
		for _, s := range all {
			alive := 0
			for _, n := range s.Nodes {
				if n.Alive {
					alive++
				}
			}
			if !s.Ready || alive < len(all) || s.Meta.Leader == "" || !s.Led() {
				return s.Name + " is not ready, or misses a node or a leader"
			}
		}
		return ""
	})
}
