package sandbox

import (
	"context"
	"fmt"
	"runtime"
	"testing"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/topology"
)

// cluster is a Source and a simulator.Simulator.
type cluster struct {
	top         *topology.Topology
	lockedBytes uint64 // allocated in View, which holds meta's state lock on a node
}

func (c *cluster) View(read func(*topology.Topology)) {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	read(c.top)
	runtime.ReadMemStats(&after)
	c.lockedBytes += after.TotalAlloc - before.TotalAlloc
}

func (*cluster) Current(context.Context) error { return nil }

func (c *cluster) Copy() (*topology.Topology, error) {
	return topology.RestoreTopology(c.top.AppendSnapshot(nil))
}

func (*cluster) Simulate(t *topology.Topology, c topology.Command) (topology.Result, error) {
	return t.Apply(c)
}

// While a reader holds the definitions and a log entry waits for it, all other readers wait too.
func TestCopyDoesNotEncodeQueuesUnderTheStateLock(t *testing.T) {
	const queues = 10_000
	source := &cluster{top: topology.New()}
	source.top.SetLevel(level.Fifth)
	for i := range queues {
		if _, err := source.top.Apply(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: fmt.Sprint("q", i)}}); err != nil {
			t.Fatal(err)
		}
	}
	d := &Definitions{Source: source, Turn: make(chan struct{}, 1)}
	defer d.Close()
	if _, err := d.Apply(t.Context(), topology.DeclareVHost{VHost: topology.VHost{Name: "v"}}); err != nil {
		t.Fatal(err)
	}
	if source.lockedBytes > 4*queues {
		t.Errorf("copying %d queues allocated %d bytes under the lock", queues, source.lockedBytes)
	}
	d.View(func(copied *topology.Topology) {
		if len(copied.Queues("/")) != queues || copied.VHost("v") == nil || copied.Level() != level.Fifth || source.top.VHost("v") != nil {
			t.Error("the copy must have the source's queues and level, and only the copy may have the new virtual host")
		}
	})
}
