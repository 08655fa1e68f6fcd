package meta

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/topology"
)

func (n *simNode) declareTemporary(t *testing.T) {
	t.Helper()
	_, err := n.running().Change(t.Context(), topology.DeclareQueue{Queue: topology.Queue{
		VHost: "/", Name: "reply", Exclusive: true, Owner: "client", Home: n.id(), HomeEpoch: n.process(),
	}})
	must(t, err)
}

func (n *simNode) dropTemporary(t *testing.T) error {
	_, err := n.running().Change(t.Context(), topology.DeleteOwned{Owner: "client"})
	return err
}

func (n *simNode) findsTemporary() (found bool) {
	doubt := n.running().InDoubt()
	n.running().View(func(t *topology.Topology) { found = t.LiveQueue("/", "reply") != nil && !doubt.Named(t, "/", "reply") })
	return found
}

// The queue's node is cut off between the acknowledgement and the commit, and then other nodes lose their memory.
func TestAnnouncedDeletionSurvivesFailures(t *testing.T) {
	for restarts := range 3 {
		simulate(t, func(t *testing.T, c *simCluster) {
			nodes := c.startThreeVoters(nil)
			home, others := nodes[0], nodes[1:]
			home.declareTemporary(t)
			must(t, home.dropTemporary(t))
			c.isolate(home)
			if !home.has("reply") {
				t.Fatal("the deletion waited for its commit")
			}
			for _, n := range others[:restarts] {
				must(t, n.stop())
			}
			for _, n := range others[:restarts] {
				n.start()
			}
			eventually(t, time.Minute, "the majority is ready and has committed the deletion", func() bool {
				done := true
				for _, n := range others {
					ready := isReady(n.running())
					if ready && n.findsTemporary() {
						t.Fatalf("after %d restarts, %s finds the deleted queue", restarts, n.id())
					}
					done = done && ready && !n.has("reply")
				}
				return done
			})
		})
	}
}

func TestDeletionWaitsForTheLeaseOfANodeThatMissesTheAnnouncement(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.startThreeVoters(nil)
		home, cut := c.leader(), c.follower()
		home.declareTemporary(t)
		must(t, cut.running().Lease().Await(t.Context(), time.Now()))
		c.isolate(cut)
		must(t, home.dropTemporary(t))
		if home.has("reply") || cut.running().Lease().Covers(time.Now()) {
			t.Error("the deletion was acknowledged while a node could still serve the queue")
		}
		// The isolated node's copy says that this command changes nothing.
		if _, err := cut.running().Change(t.Context(), topology.DeleteExchange{VHost: "/", Name: "x"}); !errors.Is(err, ErrUnavailable) {
			t.Errorf("a change without a lease returned %v, want ErrUnavailable", err)
		}
	})
}

func TestRestartedNodeDoesNotWaitForLiveTemporaryQueues(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.startThreeVoters(nil)
		home, n := c.leader(), c.follower()
		home.declareTemporary(t)
		must(t, n.stop())
		n.start()
		c.awaitReady(5 * time.Second)
		eventually(t, time.Second, "the restarted node finds the queue", n.findsTemporary)
	})
}

func TestChangeUsesTheLogUntilAnAbandonedCommandCannotCommit(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.startThreeVoters(nil)
		n := c.follower()
		canceled, cancel := context.WithCancel(t.Context())
		cancel()
		c.setLatency(time.Millisecond)
		if _, err := n.running().Change(canceled, declare("q")); err == nil {
			t.Fatal("a canceled declaration succeeded")
		}
		for _, want := range []bool{true, false} {
			before := n.running().Status().Applied
			must(t, n.dropTemporary(t))
			if wrote := n.running().Status().Applied > before; wrote != want {
				t.Errorf("the deletion was written to the log: %v, want %v", wrote, want)
			}
		}
	})
}

func TestUnreachableNodeThatGossipReportsAliveDoesNotKeepAMajorityFromStarting(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		nodes := c.startThreeVoters(nil)
		nodes[0].declareTemporary(t)
		c.unaware.Store(true)
		c.isolate(nodes[0])
		must(t, errors.Join(nodes[1].stop(), nodes[2].stop()))
		nodes[1].start()
		nodes[2].start()
		c.awaitReady(5 * time.Second)
		time.Sleep(time.Minute)
		if nodes[1].findsTemporary() {
			t.Error("the doubt ended without a response from a node that is certain")
		}
		if !nodes[1].has("reply") {
			t.Error("the queue of a live node was dropped")
		}
	})
}

func TestReadBarriersShareTheCommitOfAnnouncedDeletions(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.startThreeVoters(nil)
		n := c.follower()
		m := n.running()
		proposed := func() uint64 {
			m.proposer.proposals.mu.Lock()
			defer m.proposer.proposals.mu.Unlock()
			return m.proposer.proposals.last
		}
		c.setLatency(time.Millisecond)
		n.declareTemporary(t)
		must(t, n.dropTemporary(t))
		before := proposed()
		results := make(chan error, 100)
		for range cap(results) {
			go func() { results <- m.Current(t.Context()) }()
		}
		for range cap(results) {
			must(t, <-results)
		}
		if commands := proposed() - before; commands > 2 || n.has("reply") {
			t.Errorf("the barriers proposed %d commands, want at most 2; the queue is still defined: %v", commands, n.has("reply"))
		}
	})
}
