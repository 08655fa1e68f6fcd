//go:build system

package sim

import (
	"flag"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/cmd/control"
)

var elastics = flag.Int("elastics", 1, "how many schedules of nodes that come and go to run")

// Under load, nodes join, lose their disks, restart, and are drained and removed from the cluster.
func TestNodesComeAndGo(t *testing.T) {
	runSeeds(t, *elastics, Elastic)
}

// A queue gets the requested number of replicas. If the cluster has too few nodes, the queue's group adds replicas as nodes join.
func TestQueuesGetTheRequestedReplicaCount(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		group := func(queue string) control.Group { return groupOf(c.Machines[0], queue) }
		s := c.Connect("setup", c.Machines[1])
		for _, q := range []struct {
			name     string
			size     any
			replicas int
		}{{"usual", nil, 3}, {"single", int32(1), 1}, {"five", int64(5), 3}, {"another single", int8(1), 1}} {
			args := wire.Table{"x-queue-type": "quorum"}
			if q.size != nil {
				args["x-quorum-initial-group-size"] = q.size
			}
			s.Must(&wire.QueueDeclare{Queue: q.name, Durable: true, Arguments: args})
			if g := group(q.name); len(g.Target) != q.replicas || (g.Leader == "" && q.replicas == 3) {
				t.Errorf("%s has the group %+v", q.name, g)
			}
			s.Must(&wire.ConfirmSelect{})
			s.PublishTo(q.name, "m")
			s.AwaitConfirms(10 * time.Second)
		}
		s.Must(&wire.QueueDeclare{Queue: "stream", Durable: true, Arguments: wire.Table{"x-queue-type": "stream", "x-initial-cluster-size": int32(1)}})
		if g := group("stream"); len(g.Target) != 1 {
			t.Errorf("a stream of one replica has the group %+v", g)
		}
		if a, b := group("single"), group("another single"); a.ID != b.ID {
			t.Errorf("two groups of one replica at one node: %d and %d", a.ID, b.ID)
		}
		s.Abort()
		refused, err := c.Dial("refused", c.Machines[0], events{})
		if err != nil {
			t.Fatal(err)
		}
		_, err = refused.Call(&wire.QueueDeclare{Queue: "none", Durable: true, Arguments: wire.Table{"x-queue-type": "quorum", "x-quorum-initial-group-size": int32(0)}})
		if codeOf(err) != wire.PreconditionFailed {
			t.Errorf("a group of no replicas: %v", err)
		}
		refused.Abort()
		for range 2 {
			c.Spare().Start()
		}
		c.Await(elasticTime, "the group of five has five replicas", func() bool { return len(group("five").Replicas) == 5 })
		if g := group("single"); len(g.Replicas) != 1 {
			t.Errorf("the group of one has become %+v", g)
		}
	})
}

// After a stop, a kill or a power loss, a restarted node leads its groups again within a minute.
func TestPreferredLeadersReturnAfterARestart(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		for i, end := range []func(*Machine){(*Machine).Stop, (*Machine).Kill, (*Machine).Crash} {
			m := c.Machines[i]
			end(m)
			time.Sleep(20 * time.Second)
			m.Start()
			if !c.Await(time.Minute, "all groups have their preferred leaders", c.settled) {
				return
			}
		}
	})
}
