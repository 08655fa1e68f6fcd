package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/transient"
)

// Changing a transient queue's settings, for example by a policy, does not create the queue on other nodes.
func TestTransientQueuesAreReconfiguredOnlyOnTheirNode(t *testing.T) {
	m := definedHere{topology.New()}
	self := leader.EdgeID{Node: "a@1", Epoch: 1}
	for _, c := range []topology.Command{
		topology.DeclareVHost{VHost: topology.VHost{Name: "v"}},
		topology.DeclareQueue{Queue: topology.Queue{VHost: "v", Name: "here", Home: self.Node, HomeEpoch: self.Epoch}},
		topology.DeclareQueue{Queue: topology.Queue{VHost: "v", Name: "elsewhere", Home: "b@1", HomeEpoch: 1}},
	} {
		if _, err := m.t.Apply(c); err != nil {
			t.Fatal(err)
		}
	}
	r := newReconciler(TransientGroup, self, m, transient.NewLog(1<<20, func([]queue.ID) {}), nil, slog.New(slog.DiscardHandler))
	noted := map[queue.ID]struct{}{m.t.Queue("v", "here").ID: {}, m.t.Queue("v", "elsewhere").ID: {}}
	p := r.changes(noted)
	if !slices.Equal(p.configure, []queue.ID{m.t.Queue("v", "here").ID}) || len(p.forget) != 0 {
		t.Errorf("plan %+v, want the queue that is here alone", p)
	}
}

func TestForEachRunsEveryCallWithBoundedConcurrency(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls, failure := make([]int, 3*reconcileAtOnce), errors.New("failed")
		began := time.Now()
		err := forEach(func(yield func(int) bool) {
			for i := 0; i < len(calls) && yield(i); i++ {
			}
		}, func(i int) error {
			time.Sleep(time.Second)
			if calls[i]++; i == 1 {
				return failure
			}
			return nil
		})
		if took := time.Since(began); !errors.Is(err, failure) || took != 3*time.Second || slices.Min(calls) != 1 || slices.Max(calls) != 1 {
			t.Errorf("got %v after %v with %d to %d calls each, want the failure after 3s with 1 call each", err, took, slices.Min(calls), slices.Max(calls))
		}
	})
}

// viewCounter counts how often the definitions are locked.
type viewCounter struct {
	definedHere
	views *int
}

func (m viewCounter) View(f func(*topology.Topology)) {
	*m.views++
	f(m.t)
}

// While a reader holds the definitions and a log entry waits for it, all other readers wait too.
func TestManyChangedQueuesAreComparedInSteps(t *testing.T) {
	const steps = 4
	m, noted := viewCounter{definedHere{topology.New()}, new(int)}, make(map[queue.ID]struct{})
	for i := range steps * compareAtOnce {
		r, err := m.t.Apply(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: fmt.Sprint("q", i), Durable: true, Group: 7}})
		if err != nil {
			t.Fatal(err)
		}
		noted[r.Queue.ID] = struct{}{}
	}
	r := newReconciler(7, leader.EdgeID{}, m, transient.NewLog(1<<20, func([]queue.ID) {}), nil, slog.New(slog.DiscardHandler))
	if p := r.changes(noted); len(p.configure) != len(noted) || *m.views != steps {
		t.Errorf("%d of %d queues were found in %d steps, want %d steps", len(p.configure), len(noted), *m.views, steps)
	}
}

// A leader repeats the full pass while any queue differs from its definition, or is being created or deleted.
func TestFullReconciliationRepeatsUntilQueuesMatchTheirDefinitions(t *testing.T) {
	m := definedHere{topology.New()}
	self := leader.EdgeID{Node: "a@1", Epoch: 1}
	log := transient.NewLog(1<<20, func([]queue.ID) {})
	r := newReconciler(7, self, m, log, nil, slog.New(slog.DiscardHandler))
	do := func(c queue.Command) {
		t.Helper()
		log.Propose(queue.EncodeCommands(c), func(_ []queue.Result, err error) {
			if err != nil {
				t.Error(err)
			}
		})
	}
	is := func(what string, want bool) {
		t.Helper()
		if r.hasPendingQueues() != want {
			t.Errorf("%s: unfinished is %v", what, !want)
		}
	}
	is("nothing is there", false)
	for _, c := range []topology.Command{
		topology.DeclareVHost{VHost: topology.VHost{Name: "v"}},
		topology.DeclareQueue{Queue: topology.Queue{VHost: "v", Name: "q", Durable: true, Group: 7}},
	} {
		if _, err := m.t.Apply(c); err != nil {
			t.Fatal(err)
		}
	}
	q := m.t.Queue("v", "q")
	is("a queue is defined", true)
	do(queue.Configure{Queue: q.ID, Settings: m.t.Settings(q)})
	is("and made", false)
	do(queue.Seal{Queue: q.ID})
	is("it is to go", true)
	do(queue.Unseal{Queue: q.ID})
	is("it stays", false)
	do(queue.Renew{Queue: q.ID + 1, Life: 1})
	is("another one has no settings", true)
}

func TestIdleGroupSkipsFullReconciliation(t *testing.T) {
	log := transient.NewLog(1<<20, func([]queue.ID) {})
	r := newReconciler(7, leader.EdgeID{Node: "a@1", Epoch: 1}, definedHere{topology.New()}, log, nil, slog.New(slog.DiscardHandler))
	use := func() {
		log.Propose(queue.EncodeCommands(queue.Unseal{Queue: 1}), func(_ []queue.Result, err error) {
			if err != nil {
				t.Error(err)
			}
		})
	}
	use()
	r.differences(r.lastFullPass)
	soon, later := r.lastFullPass.Add(reconcileEvery-time.Second), r.lastFullPass.Add(reconcileEvery)
	if r.due(later) {
		t.Error("a full comparison is due although nothing has changed")
	}
	use()
	if r.due(soon) || !r.due(later) {
		t.Errorf("in an active group a full comparison is due soon: %v, later: %v", r.due(soon), r.due(later))
	}
}

// behind is a fake Meta whose read barriers fail, as on a node that cannot reach a majority.
type behind struct{ definedHere }

func (behind) Current(context.Context) error { return leader.ErrUnavailable }

// A deletion may commit late, so the queue must accept no messages until the outcome is known.
func TestReconcilerDoesNotReopenAQueueUntilItKnowsThatDeletionFailed(t *testing.T) {
	top := topology.New()
	for _, c := range []topology.Command{
		topology.DeclareVHost{VHost: topology.VHost{Name: "v"}},
		topology.DeclareQueue{Queue: topology.Queue{VHost: "v", Name: "q", Durable: true, Group: 7}},
	} {
		if _, err := top.Apply(c); err != nil {
			t.Fatal(err)
		}
	}
	q := top.Queue("v", "q")
	log := transient.NewLog(1<<20, func([]queue.ID) {})
	r := newReconciler(7, leader.EdgeID{Node: "a@1", Epoch: 1}, behind{definedHere{top}}, log, nil, slog.New(slog.DiscardHandler))
	log.Propose(queue.EncodeCommands(queue.Configure{Queue: q.ID, Settings: top.Settings(q)}, queue.Seal{Queue: q.ID}), func(_ []queue.Result, err error) {
		if err != nil {
			t.Error(err)
		}
	})
	r.sealed[q.ID] = time.Now().Add(-time.Minute)
	if err := r.pass(t.Context()); !errors.Is(err, leader.ErrUnavailable) { // the failed read barrier must keep the queue sealed; unsealing it would panic, as there is no engine
		t.Errorf("%v", err)
	}
}

func TestReconcilerDoesNotLeakStateOfDeletedQueues(t *testing.T) {
	log := transient.NewLog(1<<20, func([]queue.ID) {})
	r := newReconciler(7, leader.EdgeID{Node: "a@1", Epoch: 1}, definedHere{topology.New()}, log, nil, slog.New(slog.DiscardHandler))
	r.sealed[1] = time.Now()
	r.differences(time.Now())
	if len(r.sealed) > 0 {
		t.Errorf("queues that are gone are remembered as sealed: %v", r.sealed)
	}
}

// tardyLog takes 10 ms to commit each entry.
type tardyLog struct {
	*transient.Log
	next chan func()
}

func (l tardyLog) Propose(batch []byte, done func([]queue.Result, error)) {
	l.next <- func() { l.Log.Propose(batch, done) }
}

func (l tardyLog) run() {
	for commit := range l.next {
		time.Sleep(10 * time.Millisecond)
		commit()
	}
}

// Groups drop deleted queues as fast as clients can delete them.
func TestDeletedQueuesAreDroppedInBatches(t *testing.T) {
	const queues = 1000
	synctest.Test(t, func(t *testing.T) {
		defined := topology.New()
		apply := func(c topology.Command) {
			if _, err := defined.Apply(c); err != nil {
				t.Fatal(err)
			}
		}
		apply(topology.DeclareVHost{VHost: topology.VHost{Name: "v"}})
		var made []queue.Command
		for i := range queues {
			apply(topology.DeclareQueue{Queue: topology.Queue{VHost: "v", Name: fmt.Sprint(i), Durable: true, Group: 7}})
			made = append(made, queue.Configure{Queue: defined.LastID()})
			apply(topology.DeleteQueue{VHost: "v", Name: fmt.Sprint(i)})
		}
		log := tardyLog{transient.NewLog(1<<20, func([]queue.ID) {}), make(chan func(), queues)}
		log.Log.Propose(queue.EncodeCommands(made...), func([]queue.Result, error) {})
		go log.run()
		defer close(log.next)
		engine := leader.New(leader.Config{Log: log, Logger: slog.New(slog.DiscardHandler)})
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- engine.Run(ctx) }()
		defer func() { cancel(); <-ended }()

		began := time.Now()
		r := newReconciler(7, leader.EdgeID{Node: "a@1", Epoch: 1}, definedHere{defined}, log, engine, slog.New(slog.DiscardHandler))
		if err := r.pass(ctx); err != nil {
			t.Fatal(err)
		}
		left := 0
		log.Locked(func(s *queue.State) { left = s.QueueCount() })
		if took := time.Since(began); left > 0 || took > time.Second {
			t.Errorf("after %v %d of %d queues are left", took, left, queues)
		}
	})
}

// While clients declare and delete queues, the reconciler repairs interrupted requests without visiting all queues.
func TestQueueChurnIsReconciledWithoutAFullPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		defined, logger := topology.New(), slog.New(slog.DiscardHandler)
		log := transient.NewLog(1<<20, func([]queue.ID) {})
		engine := leader.New(leader.Config{Log: log, Logger: logger})
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- engine.Run(ctx) }()
		defer func() { cancel(); <-ended }()
		r := newReconciler(7, leader.EdgeID{Node: "a@1", Epoch: 1}, definedHere{defined}, log, engine, logger)
		var engines Engines
		engines.add(7, 1, engine, r)

		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		define := func(c topology.Command) queue.ID {
			result, err := defined.Apply(c)
			check(err)
			engines.Changed(result.Changes)
			check(r.pass(ctx))
			return defined.LastID()
		}
		declare := func(name string) queue.ID {
			return define(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: name, Durable: true, Group: 7}})
		}
		commit := func(c ...queue.Command) {
			log.Propose(queue.EncodeCommands(c...), func(_ []queue.Result, err error) { check(err) })
		}
		run := func(checks int, churn bool) {
			for range checks {
				if churn {
					declare(fmt.Sprint("q", defined.LastID()))
				}
				time.Sleep(reconcileSoon)
				check(errors.Join(r.check(ctx), r.pass(ctx)))
			}
		}
		expectMatch := func(when string) {
			t.Helper()
			if r.hasPendingQueues() {
				t.Fatalf("%s: the group differs from the definitions: %+v", when, r.differences(time.Now()))
			}
		}

		sealed, deleted := declare("sealed"), declare("deleted")
		firstPass := r.lastFullPass
		run(3, true)
		expectMatch("declares that did not reach the group")

		recreate := queue.Configure{Queue: deleted, Settings: defined.Settings(defined.QueueByID(deleted))}
		define(topology.DeleteQueue{VHost: "/", Name: "deleted"})
		run(1, true)
		commit(recreate)
		run(1, true)
		expectMatch("settings that arrived after the deletion")

		commit(queue.Seal{Queue: sealed}, queue.Renew{Queue: deleted, Life: 1})
		run(4, true)
		expectMatch("a failed deletion, and a deleted queue without settings")
		if r.lastFullPass != firstPass {
			t.Error("the reconciler compared all queues")
		}

		commit(recreate)
		run(2, false)
		expectMatch("a difference that no recent change explains")

		// A failed deletion in a quiet group must not shorten the time that the next deletion gets.
		for attempt := range 2 {
			commit(queue.Seal{Queue: sealed})
			run(1, false)
			if !r.hasPendingQueues() {
				t.Fatalf("the queue was reopened while deletion %d could still commit", attempt+1)
			}
			run(3, false)
			expectMatch("a failed deletion in a quiet group")
		}
	})
}
