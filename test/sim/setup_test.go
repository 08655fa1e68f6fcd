package sim

import (
	"flag"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

var (
	seed = flag.Uint64("seed", 0, "run only this seed, and print its log")
	from = flag.Uint64("from", 1, "the first seed")
)

// directed runs a scripted test, as opposed to a random campaign, on a simulated three-node cluster that is ready for clients.
func directed(t *testing.T, f func(t *testing.T, c *Cluster), change ...func(*Cluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := NewCluster(t, *seed, 3)
		defer c.finish(t)
		for _, set := range change {
			set(c)
		}
		c.Start()
		if c.AwaitReady(time.Minute) {
			time.Sleep(5 * time.Second) // wait until all queue groups exist
			if c.Await(30*time.Second, "all groups have their preferred leaders", c.settled) {
				f(t, c)
			}
		}
	})
}

// settled reports whether every group has its preferred leader, according to all nodes.
func (c *Cluster) settled() bool {
	for _, m := range c.Machines {
		n := m.Node()
		if n == nil {
			return false
		}
		for _, g := range n.Status().Groups {
			if g.Leader != g.Preferred {
				return false
			}
		}
	}
	return true
}

// finish reports the violations, prints the log if the test failed, and closes the cluster.
func (c *Cluster) finish(t *testing.T) {
	for _, f := range c.Failed() {
		t.Error(f)
	}
	if t.Failed() {
		t.Log("\n" + c.log.String())
	}
	c.Close()
}

// durable declares a queue that is led by machine i.
func durable(c *Cluster, name string, i int) {
	c.tb.Helper()
	s := c.Connect("setup", c.Machines[i])
	s.Must(&wire.QueueDeclare{Queue: name, Durable: true})
	s.Abort()
	if leads := c.Leads(name); leads != i {
		c.tb.Fatalf("%s is led by n%d, declared through n%d", name, leads+1, i+1)
	}
}
