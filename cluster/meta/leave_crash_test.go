package meta

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	pb "github.com/warrenmq/warren/proto"
)

// steppedLog calls its step function before and after storing a membership change. A membership change is a Raft configuration entry or a
// forget-node command.
type steppedLog struct {
	raft.LogStore
	step   atomic.Pointer[func()]
	forgot atomic.Bool // set once a forget-node command has been stored
}

func (l *steppedLog) StoreLogs(entries []*raft.Log) error {
	forgets := slices.ContainsFunc(entries, forgetsANode)
	configures := slices.ContainsFunc(entries, func(e *raft.Log) bool { return e.Type == raft.LogConfiguration })
	if step := l.step.Load(); step != nil && (forgets || configures) {
		(*step)()
		defer (*step)()
	}
	err := l.LogStore.StoreLogs(entries)
	if err == nil && forgets {
		l.forgot.Store(true)
	}
	return err
}

func forgetsANode(l *raft.Log) bool {
	var e pb.MetaEntry
	return l.Type == raft.LogCommand && decode(l.Data, &e) == nil && slices.ContainsFunc(e.GetBatches(), func(b *pb.MetaBatch) bool {
		return slices.ContainsFunc(b.GetCommands(), func(c *pb.MetaCommand) bool { return c.GetForget() != "" })
	})
}

// twoNodes starts a stable two-node cluster. The leaver is drained, the survivor is the leader, and log is the survivor's log.
func twoNodes(t *testing.T, c *simCluster) (leaver, survivor *simNode, log *steppedLog) {
	c.simulateMoves(t)
	two := func(cfg *Config) { cfg.Expect = 2 }
	leaver, survivor = c.add("a", two), c.add("b", two)
	log = &steppedLog{LogStore: survivor.disk}
	survivor.cfg.Stores = Stores{Log: log, Stable: survivor.disk, Snapshots: survivor.disk.snapshots}
	leaver.start()
	survivor.start()
	c.awaitReady(20 * time.Second)
	c.awaitVoters(2)
	eventually(t, time.Minute, "there are groups", func() bool { return len(survivor.running().Groups()) > 0 })
	drainedToLeave(t, leaver)
	eventually(t, 10*time.Second, "b leads", func() bool { return c.leader() == survivor })
	return leaver, survivor, log
}

// The leaving node crashes during Leave. If it has not been forgotten yet, restarting it must restore the cluster. If it may have been
// forgotten, the survivor must be able to continue alone, because a forgotten node cannot rejoin.
func TestClusterRecoversFromCrashDuringLeave(t *testing.T) {
	for point, name := range []string{"before demote", "after demote", "before forget", "after forget", "before remove", "after remove"} {
		for _, both := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, both crash %v", name, both), func(t *testing.T) {
				simulate(t, func(t *testing.T, c *simCluster) { crashWhileLeaving(t, c, point, both) })
			})
		}
	}
}

func crashWhileLeaving(t *testing.T, c *simCluster, point int, both bool) {
	leaver, survivor, log := twoNodes(t, c)
	ctx, crashed := context.WithTimeout(t.Context(), time.Minute)
	defer crashed()
	step := func() {
		if point--; point == -1 {
			c.isolate(leaver)
			leaver.disk.setCrashed(true)
			survivor.disk.setCrashed(both)
			crashed()
		}
	}
	log.step.Store(&step)
	leaver.running().Leave(ctx) // ignore the result, because the node crashes during the call
	<-ctx.Done()
	if ctx.Err() != context.Canceled {
		t.Fatal("the step was never reached")
	}
	leaver.stop()
	if both {
		survivor.stop()
		survivor.start()
	}
	c.isolate()
	time.Sleep(10 * time.Second)

	if !log.forgot.Load() {
		leaver.start()
		c.awaitReady(30 * time.Second)
		c.awaitVoters(2)
		m := drainedToLeave(t, leaver)
		if err := m.Leave(t.Context()); err != nil {
			t.Fatalf("second Leave: %v", err)
		}
		leaver.stop()
	}
	if _, err := survivor.running().Apply(t.Context(), declare("q")); err != nil {
		t.Errorf("the remaining node cannot change definitions: %v; status %+v", err, survivor.running().Status())
	}
}

// A leaving node must not be promoted, or it could be a voter again when it is removed from the cluster.
func TestADrainedNodeDoesNotBecomeTheSecondVoter(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		leaver, survivor, _ := twoNodes(t, c)
		if _, err := survivor.running().demoteNode(survivor.running().raft.Load(), leaver.id()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		if voters := survivor.running().Status().Voters; len(voters) != 1 {
			t.Fatalf("voters %v, want only %s", voters, survivor.id())
		}
		must(t, leaver.running().Maintain(t.Context(), false))
		c.awaitVoters(2)
	})
}
