package meta

import (
	"errors"
	"fmt"
	"math/rand/v2"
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
	if err := errors.Join(r.register("a", 1, level.Third), r.raise(level.Second)); err != nil {
		t.Fatal(err)
	}
	if err := r.apply(workerCommand(assign)); !errors.Is(err, topology.ErrPreconditionFailed) || r.workers.Snapshot() != nil {
		t.Fatalf("at level 2: %v", err)
	}
	if err := errors.Join(r.raise(level.Third), r.apply(workerCommand(assign))); err != nil {
		t.Fatal(err)
	}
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

// Nothing releases assignments here, as if every worker hung.
func TestTheNextOwnerWaitsUntilAnIsolatedOneIsFenced(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		nodes := c.addAll(knows(level.Third), "a", "b", "c")
		c.comesTo(t, level.Third)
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
