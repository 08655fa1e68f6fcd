//go:build system

package promises

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/test/chaos/workload"
	"github.com/warrenmq/warren/test/cluster"
)

// Three nodes are upgraded one at a time, while clients consume and publish with confirms. One node is also rolled back before the upgrade
// is complete. The level must stay at the release's level until the last node is upgraded, and must then be level.Known.
//
// At each step, definitions are changed through every node. From level 6, the nodes have the default number of groups, with packing and
// the balancer on, and a queue under load moves at each step.
func TestRollingUpgradeFromRelease(t *testing.T) {
	eachRelease(t, func(t *testing.T, released, current build) {
		ctx := within(t, testPatience)
		packed, groupsPerNode := hasLevel6(released.release), 1
		if packed {
			groupsPerNode = 0
		}
		u := &upgrade{Warren: newCluster(t, released, featureCluster(t, 3, groupsPerNode, released.level)), t: t}
		check(t, u.Serve(ctx))
		stored := fixture("upgrade").features(t, u.Nodes[0], released.level)
		if released.level >= level.Third {
			stored.write(released)
		}
		if packed {
			u.expectPacking(ctx, released)
			u.writeSingleReplica(released)
		}
		u.startLoad(ctx)
		u.changeDefinitions()
		for _, step := range []struct {
			node int
			to   build
		}{{0, current}, {1, current}, {0, released}, {2, current}, {0, current}} {
			u.awaitLevel(ctx, released.level)
			n := u.Nodes[step.node]
			t.Logf("restarting %s as %s", n.Name, step.to.binary)
			check(t, n.Stop(ctx))
			u.awaitConfirms(ctx) // while this node is down, the other two must keep confirming messages, even if they run different builds
			n.Become(step.to.binary)
			check(t, n.Start())
			check(t, n.AwaitReady(ctx))
			check(t, u.awaitWhole(ctx))
			u.changeDefinitions()
			if packed {
				u.moveLoad(ctx, released)
			}
			u.awaitConfirms(ctx)
		}
		u.awaitLevel(ctx, level.Known)
		if packed {
			u.moveLoad(ctx, current)
			u.expectPacking(ctx, current)
			u.verifySingleReplica()
		}
		u.awaitConfirms(ctx)
		for _, f := range u.flows {
			check(t, f.Drain(ctx))
			check(t, f.Finish())
		}
		c := connect(t, u.Nodes[0])
		for _, queue := range u.queues {
			if got, want := bodies(c.drain(queue)), "n1 n2 n3"; got != want {
				t.Errorf("queue %s has messages %q, want %q", queue, got, want)
			}
		}
		if released.level >= level.Third {
			stored.verify()
		}
		eventually(t, func() error { return u.replicasAgree(ctx) })
	})
}

type upgrade struct {
	*cluster.Warren
	t      *testing.T
	flows  []*workload.Flow // one per queue under load
	queues []string         // declared by changeDefinitions
	moves  int              // made by moveLoad
}

// startLoad runs a publisher on each node. Each publisher's queue has a consumer on the next node.
func (u *upgrade) startLoad(ctx context.Context) {
	for i, n := range u.Nodes {
		f := workload.NewFlow(u.Addrs(), workload.FlowConfig{Queue: "load-" + n.Name, Rate: 100, Window: 100, Size: 200})
		call(u.t, n, "PUT", "/queues/%2F/"+f.Queue, `{"durable":true}`)
		u.flows = append(u.flows, f)
		f.Publish(ctx, i)
		f.Consume(ctx, (i+1)%len(u.Nodes))
		u.t.Cleanup(func() { check(u.t, f.Finish()) })
	}
}

func (u *upgrade) awaitLevel(ctx context.Context, want uint64) {
	u.t.Helper()
	check(u.t, u.Await(ctx, func(all []cluster.Status) string {
		for _, s := range all {
			if s.Level != want {
				return fmt.Sprintf("%s is at level %d, want %d", s.Name, s.Level, want)
			}
		}
		return ""
	}))
}

func (u *upgrade) awaitConfirms(ctx context.Context) {
	u.t.Helper()
	for _, f := range u.flows {
		check(u.t, f.AwaitConfirms(ctx, 20))
	}
}

// changeDefinitions creates and deletes definitions through every node. Each change must be visible on all nodes immediately. The messages
// that it publishes stay in their queues until the upgrade is complete.
func (u *upgrade) changeDefinitions() {
	t := u.t
	var clients []client
	for _, n := range u.Nodes {
		c := connect(t, n)
		defer c.conn.Close()
		clients = append(clients, c)
	}
	for i, n := range u.Nodes {
		name, next := fmt.Sprintf("mixed-%d", len(u.queues)), (i+1)%len(u.Nodes)
		u.queues = append(u.queues, name)
		check(t, clients[i].ExchangeDeclare(name, "direct", true, false, false, false, nil))
		_, err := clients[i].QueueDeclare(name, true, false, false, false, nil)
		check(t, err)
		check(t, clients[i].QueueBind(name, "key", name, false, nil))
		for j, c := range clients {
			c.publish(name, "key", text(u.Nodes[j].Name))
		}
		check(t, clients[next].QueueUnbind(name, "key", name, nil))
		for _, c := range clients {
			c.publish(name, "key", text("unbound"))
		}
		for path, body := range map[string]string{
			"/users/" + name:        `{"password":"secret","tags":""}`,
			"/vhosts/" + name:       `{}`,
			"/policies/%2F/" + name: `{"pattern":"^` + name + `$","definition":{"max-length":100}}`,
		} {
			call(t, n, "PUT", path, body)
			u.expectEverywhere(path, 200)
			call(t, u.Nodes[next], "DELETE", path, "")
			u.expectEverywhere(path, 404)
		}
	}
}

func (u *upgrade) expectEverywhere(path string, want int) {
	u.t.Helper()
	for _, n := range u.Nodes {
		if code, body := request(u.t, n.HTTP, "GET", "/api"+path, ""); code != want {
			u.t.Errorf("GET %s on %s: %d %s, want %d", path, n.Name, code, body, want)
		}
	}
}

// replicasAgree compares the digests of all replicas. By now, both builds have written to the replicas.
func (u *upgrade) replicasAgree(ctx context.Context) error {
	groups := make(map[uint64][]cluster.Digest)
	for _, n := range u.Nodes {
		digests, err := n.Digests(ctx)
		if err != nil {
			return err
		}
		if len(digests) == 0 {
			return fmt.Errorf("%s has no replicas", n.Name)
		}
		for _, d := range digests {
			groups[d.ID] = append(groups[d.ID], d)
		}
	}
	status, err := u.Nodes[0].Status(ctx)
	if err != nil {
		return err
	}
	for _, g := range status.Groups {
		want := len(u.Nodes)
		if g.Size == 1 {
			want = 1
		}
		if replicas := groups[g.ID]; len(replicas) != want || len(slices.Compact(slices.Clone(replicas))) > 1 {
			return fmt.Errorf("group %d has the replicas %+v, want %d equal ones", g.ID, replicas, want)
		}
	}
	return nil
}
