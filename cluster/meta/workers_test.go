package meta

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/workerstate"
	pb "github.com/warrenmq/warren/proto"
)

func workerCommand(batch ...workerstate.Command) *pb.MetaCommand {
	return &pb.MetaCommand{Body: &pb.MetaCommand_Workers{Workers: workerstate.EncodeBatch(batch)}}
}

func randomWorkerCommand(rng *rand.Rand, number uint64) *pb.MetaCommand {
	c := workerCommand(workerstate.Command{
		Action: workerstate.Assign + workerstate.Action(rng.IntN(6)), Key: workerstate.Key{Kind: workerstate.Shovel, VHost: "/", Name: fmt.Sprint(rng.IntN(2))},
		Assignment: workerstate.Assignment{Process: workerstate.Process{Node: "n0@0", Epoch: 1}, Generation: rng.Uint64N(3)}, Checkpoint: []byte("x"),
	})
	c.Number = number
	return c
}

func TestWorkersNeedLevel3AndAreInTheSnapshot(t *testing.T) {
	key := workerstate.Key{Kind: workerstate.Shovel, VHost: "/", Name: "s"}
	assign := workerstate.Command{Action: workerstate.Assign, Key: key}
	r := &replica{state: newState()}
	must(t, errors.Join(r.register("a", 1, level.Third), r.raise(level.Second)))
	if err := r.apply(workerCommand(assign)); !errors.Is(err, topology.ErrPreconditionFailed) || r.workers.Snapshot() != nil {
		t.Fatalf("at level 2: %v", err)
	}
	must(t, errors.Join(r.raise(level.Third), r.apply(workerCommand(assign))))
	snapshot, err := r.snapshot()
	if err != nil {
		t.Fatal(err)
	}
	restored, err := restoreState(snapshot, level.Third)
	if err != nil {
		t.Fatal(err)
	}
	if _, ok := restored.workers.Record(key); !ok {
		t.Error("the worker is not in the snapshot")
	}
}

// To simulate hung workers, this test never releases an assignment.
func TestWorkerMovesToAnotherNodeOnlyAfterItsPartitionedNodeIsFenced(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		nodes := c.addAll(knows(level.Third), "a", "b", "c")
		c.awaitLevel(t, level.Third)
		var wanted []workerstate.Wanted
		for i := range nodes {
			wanted = append(wanted, workerstate.Wanted{Key: workerstate.Key{Kind: workerstate.Shovel, VHost: "/", Name: fmt.Sprint(i)}})
		}
		for _, n := range nodes {
			n.running().Workers().Manage(func() []workerstate.Wanted { return wanted })
		}
		leader, isolated := c.leader().running().Workers(), c.follower()
		store := isolated.running().Workers()
		var before, now workerstate.Record
		eventually(t, time.Minute, "the follower has a worker and a lease", func() bool {
			store.Read(func(s *workerstate.State) {
				for r := range s.Records() {
					if r.Owner.Process.Node == isolated.id() {
						before = r
					}
				}
			})
			return before.Owner.Generation > 0 && store.Current()
		})

		c.isolate(isolated)
		lastLease := time.Now()
		eventually(t, time.Minute, "another node may start the worker", func() bool {
			if store.Current() {
				lastLease = time.Now()
			}
			leader.Read(func(s *workerstate.State) { now, _ = s.Record(before.Key) })
			return now.Owner != before.Owner && len(now.Stopping) == 0
		})
		if margin := time.Since(lastLease) - workerstate.FenceAfter; margin < 2*time.Second || now.Owner.Process.Node == isolated.id() {
			t.Errorf("the worker went to %s, %v after its previous node stopped it", now.Owner.Process.Node, margin)
		}

		c.isolate()
		save := []workerstate.Command{{Action: workerstate.Save, Key: before.Key, Assignment: before.Owner, Checkpoint: []byte("late")}}
		eventually(t, time.Minute, "the late checkpoint is refused", func() bool {
			accepted, err := store.Apply(t.Context(), save)
			if err == nil && accepted[0] {
				t.Fatal("the previous owner saved a checkpoint")
			}
			return err == nil
		})
	})
}

// manageWorkers defines one runnable worker for each node.
func manageWorkers(nodes []*simNode) {
	var wanted []workerstate.Wanted
	for i := range nodes {
		wanted = append(wanted, workerstate.Wanted{Key: workerstate.Key{Kind: workerstate.Shovel, VHost: "/", Name: fmt.Sprint(i)}, Runnable: true})
	}
	for _, n := range nodes {
		n.running().Workers().Manage(func() []workerstate.Wanted { return wanted })
	}
}

// workersOf counts the workers whose current or previous owner is n, according to the meta leader.
func (c *simCluster) workersOf(n *simNode) (count int) {
	c.leader().running().Workers().Read(func(s *workerstate.State) {
		for r := range s.Records() {
			if r.Owner.Process.Node == n.id() || slices.ContainsFunc(r.Stopping, func(a workerstate.Assignment) bool { return a.Process.Node == n.id() }) {
				count++
			}
		}
	})
	return count
}

func TestWorkersAreReassignedIfTheirNodeStopsRenewingItsLease(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		nodes := c.addAll(knows(level.Third), "a", "b", "c")
		c.awaitLevel(t, level.Third)
		silent := c.follower()
		for _, n := range nodes {
			if n != silent {
				defer useLease(t, n)()
			}
		}
		manageWorkers(nodes)
		eventually(t, time.Minute, "the follower has a worker", func() bool { return c.workersOf(silent) == 1 })
		eventually(t, workerLeaseWait+workerFenceWait+5*time.Second, "its worker has moved", func() bool { return c.workersOf(silent) == 0 })
		time.Sleep(workerBalanceAfter + 5*time.Second)
		if c.workersOf(silent) > 0 {
			t.Fatal("balancing gave a worker to the node without a lease")
		}

		defer useLease(t, silent)()
		eventually(t, time.Minute, "the follower has a worker again", func() bool { return c.workersOf(silent) == 1 })
		time.Sleep(workerLeaseWait + workerFenceWait + 5*time.Second)
		if c.workersOf(silent) != 1 {
			t.Error("a node that renews its lease lost its worker")
		}
	})
}

func TestForgettingANodeReassignsItsWorkers(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		nodes := c.addAll(knows(level.Third), "a", "b", "c")
		c.awaitLevel(t, level.Third)
		c.awaitVoters(3)
		leader, lost := c.leader().running(), c.follower()
		manageWorkers(nodes)
		eventually(t, time.Minute, "the follower has a worker", func() bool { return c.workersOf(lost) == 1 })
		c.isolate(lost)
		isolated := time.Now()
		eventually(t, time.Minute, "the node is forgotten", func() bool { return leader.forget(t.Context(), lost.id()) == nil })
		eventually(t, time.Minute, "its worker has moved", func() bool { return c.workersOf(lost) == 0 })
		if waited := time.Since(isolated); waited < workerFenceWait {
			t.Errorf("the next owner could start after %v, when the forgotten node may still have run the worker", waited)
		}
	})
}
