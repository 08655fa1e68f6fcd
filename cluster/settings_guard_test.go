package cluster

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/transient"
)

// fixedLease is a Lease whose requests succeed at once. A slow node's lease never covers the present.
type fixedLease struct{ covers bool }

func (l fixedLease) Covers(time.Time) bool                { return l.covers }
func (fixedLease) Await(context.Context, time.Time) error { return nil }

func TestSettingsAreCurrentOnlyWhenEveryNotedChangeHasReachedItsQueue(t *testing.T) {
	for _, kind := range []topology.ChangeKind{topology.QueueChanged, topology.Reset} {
		synctest.Test(t, func(t *testing.T) {
			top := topology.New()
			declared, err := top.Apply(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: "q", Durable: true, Group: 7}})
			if err != nil {
				t.Fatal(err)
			}
			log, logger := transient.NewLog(1<<20, func([]queue.ID) {}), slog.New(slog.DiscardHandler)
			engine := leader.New(leader.Config{Log: log, Logger: logger})
			r := newReconciler(7, leader.EdgeID{Node: "a@1", Epoch: 1}, definedHere{top}, log, engine, logger)
			r.guard = newSettingsGuard(fixedLease{true})
			engines := new(Engines)
			engines.add(7, 1, engine, r)
			if r.guard.check() != nil {
				t.Error("a verification began without a reason")
			}
			engines.Changed([]topology.Change{{Kind: kind, Queue: declared.Queue}})
			verified := r.guard.check()
			if verified == nil {
				t.Fatal("the settings count as current before the queue has them")
			}
			ctx, cancel := context.WithCancel(t.Context())
			var running sync.WaitGroup
			defer running.Wait()
			defer cancel()
			running.Go(func() { r.guard.run(ctx, r) })
			running.Go(func() {
				if err := engine.Run(ctx); err != nil {
					t.Error(err)
				}
			})
			<-verified
			if !r.hasSettings(queue.Revise{Queue: declared.Queue.ID, Settings: top.Settings(declared.Queue)}) || r.guard.check() != nil {
				t.Error("the settings are not current after the verification")
			}
		})
	}
}

func TestNodeThatTakesNoLeaseCanUseAVerificationBriefly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newSettingsGuard(fixedLease{false})
		go g.run(t.Context(), newReconciler(7, leader.EdgeID{}, definedHere{topology.New()}, nil, nil, slog.New(slog.DiscardHandler)))
		<-g.check()
		if g.check() != nil {
			t.Error("the verification does not count")
		}
		time.Sleep(verificationTerm)
		if g.check() == nil {
			t.Error("the verification counts for too long")
		}
	})
}
