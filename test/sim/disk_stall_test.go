//go:build system

package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// stallDisk blocks all writes of a machine until resume is called.
func stallDisk(m *Machine) (resume func()) {
	m.c.logger.Info("-- disk stalls", "node", m.Name)
	files := m.running().files
	files.Hang()
	return func() {
		m.c.logger.Info("-- disk resumes", "node", m.Name)
		files.Release()
	}
}

// publishersOnAllNodes returns one client in confirm mode per node.
func publishersOnAllNodes(c *Cluster) (list []*Script) {
	for _, m := range c.Machines {
		p := c.Publisher("p-"+m.Name, m)
		list = append(list, p)
	}
	return list
}

// publishRound publishes one message per client. It returns the time until the last confirm.
func publishRound(publishers []*Script, queue string, sent *[]string) (took time.Duration) {
	for _, p := range publishers {
		*sent = append(*sent, fmt.Sprintf("m%04d", len(*sent)))
		p.PublishTo(queue, (*sent)[len(*sent)-1])
	}
	for _, p := range publishers {
		took += p.AwaitConfirms(time.Minute)
	}
	return took
}

func expectEachOnce(t *testing.T, consumer *Script, sent []string) {
	t.Helper()
	got := strings.Fields(strings.ReplaceAll(consumer.Deliveries(len(sent), 5*time.Second), "*", ""))
	slices.Sort(got)
	if !slices.Equal(got, sent) {
		t.Errorf("delivered %v, want %v", got, sent)
	}
}

func electionsSoFar(c *Cluster) int {
	return strings.Count(c.log.String(), "INFO  became queue group leader term=")
}

// The test stalls each node in turn, so at least one round stalls the meta group's leader.
func TestLeadershipMovesOffAStalledDisk(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		publishers := publishersOnAllNodes(c)
		for i, m := range c.Machines {
			queue := fmt.Sprint("q", i)
			durable(c, queue, i)
			consumer := c.Connect("k-"+m.Name, m)
			consumer.Must(&wire.BasicConsume{Queue: queue, ConsumerTag: "c"})
			var sent []string
			publishRound(publishers, queue, &sent)

			resume := stallDisk(m)
			length := []time.Duration{59 * time.Second, 6 * time.Second, 6 * time.Second}[i]
			for began := time.Now(); time.Since(began) < length; time.Sleep(500 * time.Millisecond) {
				if took := publishRound(publishers, queue, &sent); took > 2*time.Second {
					t.Fatalf("%s is stalled for %v: confirms took %v, want at most 2s", m.Name, time.Since(began), took)
				}
			}
			expectEachOnce(t, consumer, sent)
			other := c.Connect("admin", c.Machines[(i+1)%3])
			other.Must(&wire.QueueDeclare{Queue: "declared-" + queue, Durable: true})
			resume()

			if !c.Await(time.Minute, "leadership returns to "+m.Name, c.settled) {
				return
			}
			publishRound(publishers, queue, &sent)
			expectEachOnce(t, consumer, sent)
		}
	})
}

// Raft buffers up to 64 proposals. If the leader's disk stalls, the buffer fills, and the goroutine that proposes publishes blocks. That
// must not prevent the failover.
func TestStalledLeaderFailsOverEvenIfItsProposalQueueIsFull(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		durable(c, "q", 0)
		publishers := publishersOnAllNodes(c)
		var purgers []*Script
		for range 80 {
			purgers = append(purgers, c.Connect("purger", c.Machines[0]))
		}
		defer stallDisk(c.Machines[0])()
		for _, p := range purgers {
			if err := p.Send(&wire.QueuePurge{Queue: "q", NoWait: true}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Millisecond)
		}
		if took := publishRound(publishers, "q", new([]string)); took > 2*time.Second {
			t.Errorf("confirms took %v, want at most 2s", took)
		}
	})
}

func TestAClusterWaitsWhileAllDisksAreStalled(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		durable(c, "q", 0)
		publishers := publishersOnAllNodes(c)
		for _, m := range c.Machines {
			time.AfterFunc(20*time.Second, stallDisk(m))
		}
		var sent []string
		if took := publishRound(publishers, "q", &sent); took < 20*time.Second || took > 25*time.Second {
			t.Errorf("confirms took %v with all disks stalled for 20s", took)
		}
		consumer := c.Connect("k", c.Machines[1])
		consumer.Must(&wire.BasicConsume{Queue: "q", ConsumerTag: "c"})
		expectEachOnce(t, consumer, sent)
	})
}

func TestAStalledLeaderThatCannotBeReplacedKeepsLeading(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		durable(c, "q", 0)
		publishers := publishersOnAllNodes(c)[:2]
		c.Machines[2].Kill()
		time.Sleep(10 * time.Second)
		before := electionsSoFar(c)
		time.AfterFunc(20*time.Second, stallDisk(c.Machines[0]))
		if took := publishRound(publishers, "q", new([]string)); took > 20500*time.Millisecond {
			t.Errorf("confirms took %v with a stall of 20s", took)
		}
		if n := electionsSoFar(c) - before; n != 0 {
			t.Errorf("%d elections, want none", n)
		}
	})
}

func TestASlowDiskIsNoStallAndMovesEachLeaderOnce(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		durable(c, "q", 0)
		publishers := publishersOnAllNodes(c)
		before := electionsSoFar(c)
		c.Machines[0].SlowDisk(400 * time.Millisecond)
		for range 30 {
			publishRound(publishers, "q", new([]string))
		}
		const groupsPerNode = 4
		if n := electionsSoFar(c) - before; n != groupsPerNode || c.Leads("q") == 0 {
			t.Errorf("%d leader changes, want one for each of the slow node's %d groups", n, groupsPerNode)
		}
		if strings.Contains(c.log.String(), "disk stalled") {
			t.Error("the slow disk was reported as stalled")
		}
	})
}

// No other node can take over from the stalled leader. The node therefore shuts down while it is still the leader and Raft is blocked.
func TestNodeCanShutDownWhileDiskIsStalled(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		durable(c, "q", 0)
		p := publishersOnAllNodes(c)[0]
		c.Machines[2].Kill()
		time.Sleep(10 * time.Second)
		stallDisk(c.Machines[0])
		p.PublishTo("q", "m")
		time.Sleep(100 * time.Millisecond)
		began := time.Now()
		defer time.AfterFunc(30*time.Second, c.Machines[0].Kill).Stop() // kill the node if its shutdown hangs
		c.Machines[0].Stop()
		if took := time.Since(began); took > 11*time.Second {
			t.Errorf("stopping took %v with a stop timeout of 10s", took)
		}
	})
}

// Two of the five nodes have no replica. These two must find the new leader by querying the replicas, although one replica is stalled.
func TestNonReplicaNodesFindTheNewLeaderAfterADiskStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCluster(t, *seed, 5)
		defer c.finish(t)
		c.Start()
		if !c.AwaitReady(time.Minute) {
			return
		}
		time.Sleep(15 * time.Second) // wait until the groups exist and are led by their preferred nodes
		durable(c, "q", 0)
		publishers := publishersOnAllNodes(c)
		var sent []string
		publishRound(publishers, "q", &sent)
		resume := stallDisk(c.Machines[0])
		defer resume()
		for range 5 {
			if took := publishRound(publishers, "q", &sent); took > 2*time.Second {
				t.Errorf("confirms took %v, want at most 2s", took)
			}
		}
	})
}
