package meta

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// lose simulates corruption by replacing a stopped node's stores with empty stores.
func (n *simNode) lose(t *testing.T) {
	t.Helper()
	n.disk.InmemStore, n.disk.snapshots = raft.NewInmemStore(), &simSnapshots{}
	must(t, Lose(Stores{Log: n.disk, Stable: n.disk, Snapshots: n.disk.snapshots}))
}

// A node must not vote after losing its hard state and log. It could help elect a leader that lacks acknowledged entries. Once the other
// nodes have a majority, they demote the node, resynchronize it and promote it again.
func TestLosingHardStateStopsANodeFromVotingUntilItIsResynchronized(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.startThreeVoters(nil)
		leader, late := c.leader(), c.follower()
		c.isolate(late)
		if _, err := leader.running().Apply(t.Context(), declare("acknowledged")); err != nil {
			t.Fatal(err)
		}
		var forgetful *simNode
		for _, n := range c.list() {
			if n != leader && n != late {
				forgetful = n
			}
		}
		forgetful.stop()
		leader.stop()
		forgetful.lose(t)
		c.isolate()
		forgetful.start()
		time.Sleep(time.Minute)
		if l := c.leader(); l != nil {
			t.Errorf("%s leads without the entry that only %s and %s had", l.id(), leader.id(), forgetful.id())
		}
		if !forgetful.running().Status().Lost {
			t.Error("the node did not wait to be demoted")
		}
		leader.start()
		c.awaitReady(time.Minute)
		c.awaitVoters(3)
		for _, n := range c.list() {
			eventually(t, 10*time.Second, n.id()+" has the entry", func() bool { return n.has("acknowledged") })
		}
		if forgetful.running().Status().Lost {
			t.Error("the resynchronized node still reports that it is lost")
		}
	})
}

// A node that has lost its metadata still holds messages from its original cluster. It must therefore neither join another
// cluster nor form a new one.
func TestNodeWithLostMetadataDoesNotFormOrJoinAnotherCluster(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		alone := func(cfg *Config) { cfg.Expect = 1 }
		n := c.add("a", alone)
		n.lose(t)
		n.start()
		time.Sleep(time.Minute)
		if id := n.running().ClusterID(); id != "" {
			t.Errorf("it has formed cluster %s", id)
		}
		c.isolate(n)
		other := c.addAll(alone, "b")[0]
		eventually(t, 20*time.Second, "another cluster", func() bool { return isReady(other.running()) })
		c.isolate()
		time.Sleep(time.Minute)
		if isReady(n.running()) || len(other.running().Nodes()) != 1 {
			t.Errorf("it has joined another cluster: %+v", other.running().Nodes())
		}
	})
}

// A node loses its metadata and first contacts the wrong cluster. That cluster refuses it, and the node later rejoins its own cluster.
func TestNodeThatLostItsMetadataWaitsForItsOwnCluster(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		nodes := c.startThreeVoters(nil)
		c.stopAll()
		other := c.addAll(func(cfg *Config) { cfg.Expect = 1 }, "z")[0]
		eventually(t, 20*time.Second, "another cluster", func() bool { return isReady(other.running()) })
		forgetful := nodes[2]
		forgetful.lose(t)
		forgetful.start()
		time.Sleep(time.Minute)
		other.stop()
		forgetful.stop()
		for _, n := range nodes {
			n.start()
		}
		eventually(t, time.Minute, "its own cluster", func() bool { return isReady(forgetful.running()) })
	})
}

type attaching struct {
	*raft.InmemTransport
	attach func(*raft.Raft, raft.LogStore)
}

func (a attaching) Attach(r *raft.Raft, log raft.LogStore) { a.attach(r, log) }

// A node that has lost its log reopens as a new one does. A voter that was down has missed its demotion, and would count its vote.
func TestANodeDoesNotVoteWhileItsLogIsEmpty(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		type voter interface {
			CheckVote(term, index uint64) error
		}
		voters := make(chan voter, 3)
		c.attached = func(r *raft.Raft, log raft.LogStore) {
			v := log.(voter)
			if voters <- v; r.LastIndex() == 0 && v.CheckVote(9, 99) == nil {
				t.Error("a node with an empty log would vote")
			}
		}
		c.startThreeVoters(nil)
		for range 3 {
			if err := (<-voters).CheckVote(9, 99); err != nil {
				t.Errorf("a voter would not vote: %v", err)
			}
		}
	})
}
