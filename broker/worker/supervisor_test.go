package worker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/workerstate"
)

func TestWorkerReceivesTheStopCause(t *testing.T) {
	withSupervisor(t, func(t *testing.T, f *fixture) {
		for _, step := range []struct {
			command topology.Command
			want    []string
		}{
			{set("s", "first"), []string{"start"}},
			{set("s", "first"), nil},
			{topology.DeclareExchange{Exchange: topology.Exchange{VHost: "/", Name: "x", Type: topology.Fanout}}, nil},
			{set("s", "second"), []string{ErrChanged.Error(), "start"}},
			{pause(true), []string{ErrPaused.Error()}},
			{set("s", "third"), nil},
			{pause(false), []string{"start"}},
			{topology.ClearParameter{VHost: "/", Component: topology.ShovelComponent, Name: "s"}, []string{ErrDeleted.Error()}},
			{set("s", "third"), []string{"start"}},
		} {
			f.define(step.command)
			f.assignTo(self)
			f.expect(step.want...)
		}
		if err := f.supervisor.Restart(t.Context(), key); err != nil {
			t.Fatal(err)
		}
		f.wait(time.Second)
		f.expect(ErrRestarted.Error(), "start")
		f.assignTo(other)
		f.expect(ErrMoved.Error())
		f.assignTo(self)
		f.assignTo(self)
		f.stop()
		f.expect("start", ErrShutdown.Error())
	})
}

func TestTheNextRunStartsFromTheLastCheckpoint(t *testing.T) {
	withSupervisor(t, func(t *testing.T, f *fixture) {
		f.run = func(ctx context.Context, h *Handle) error {
			f.record("from " + string(h.Checkpoint()))
			<-ctx.Done()
			time.Sleep(time.Second)
			if err := h.Save(context.WithoutCancel(ctx), append(h.Checkpoint(), '+')); err != nil {
				f.record(fmt.Sprint("fenced: ", errors.Is(err, ErrFenced)))
			}
			return nil
		}
		f.define(set("s", "first"))
		f.assignTo(self)
		f.assignTo(other)
		f.expectStatus(Starting, reasonHandover)
		f.assignTo(self)
		f.assignTo(self)
		f.expect("start", "from ")
		f.wait(time.Second)
		f.expect(ErrMoved.Error(), "start", "from +")

		f.define(set("s", "second"))
		f.assignTo(self)
		f.wait(time.Second)
		f.expect("fenced: true", ErrChanged.Error(), "start", "from ")
		f.stop()
		if f.checkpoint() != "+" {
			t.Errorf("the checkpoint after shutdown is %q", f.checkpoint())
		}
	})
}

func TestANodeWithoutALeaseStopsItsWorkers(t *testing.T) {
	withSupervisor(t, func(t *testing.T, f *fixture) {
		f.define(set("s", "first"))
		f.assignTo(self)
		f.noLease.Store(true)
		f.wait(3 * time.Second) // a brief loss of the lease, as during an election, must not stop the worker
		f.noLease.Store(false)
		f.wait(time.Minute)
		f.expect("start")

		f.noLease.Store(true)
		f.wait(workerstate.FenceAfter)
		f.expect(ErrFenced.Error())
		f.expectStatus(Starting, reasonNoLease)
		f.noLease.Store(false)
		f.wait(leaseRetry)
		f.expect("start")
	})
}

func TestAFailedWorkerIsRetriedWithBackoff(t *testing.T) {
	withSupervisor(t, func(t *testing.T, f *fixture) {
		attempts := make(chan time.Time)
		results := make(chan func(*Handle) error)
		f.run = func(ctx context.Context, h *Handle) error {
			h.Observe(func() Stats { return Stats{Forwarded: 1} })
			attempts <- time.Now()
			return (<-results)(h)
		}
		fail := func(result func(*Handle) error, delay time.Duration, reason string) {
			t.Helper()
			results <- result
			failed := time.Now()
			if waited := (<-attempts).Sub(failed); waited < delay || waited > delay*5/4 {
				t.Fatalf("retried after %v, want %v plus jitter", waited, delay)
			}
			f.expectStatus(Failed, reason)
		}
		f.define(set("s", "first"))
		f.assignTo(self)
		<-attempts
		refused := func(*Handle) error { return errors.New("refused") }
		for _, seconds := range []time.Duration{1, 2, 4, 8, 16, 32, 60, 60} {
			fail(refused, seconds*time.Second, "refused")
		}
		fail(func(*Handle) error { panic("amqp://user:secret@host") }, time.Minute, "internal error; see the node's log")
		results <- func(h *Handle) error {
			h.Running()
			time.Sleep(stableAfter)
			return nil
		}
		f.wait(stableAfter + 1250*time.Millisecond)
		if status := f.expectStatus(Failed, "stopped unexpectedly"); status.Forwarded != 11 {
			t.Errorf("%d attempts were counted, want 11", status.Forwarded)
		}
		<-attempts
		results <- refused
	})
}

func TestZeroReconnectDelayDisablesAutomaticRetries(t *testing.T) {
	withSupervisor(t, func(t *testing.T, f *fixture) {
		f.delay, f.run = 0, func(context.Context, *Handle) error { return errors.New("refused") }
		f.define(set("s", "first"))
		f.assignTo(self)
		f.wait(5 * time.Minute)
		f.expect("start")
		if err := f.supervisor.Restart(t.Context(), key); err != nil {
			t.Fatal(err)
		}
		f.wait(time.Second)
		f.expect("start")

		f.define(pause(true))
		if err := f.supervisor.Restart(t.Context(), key); !errors.Is(err, ErrNotRunnable) {
			t.Errorf("restarting a paused worker: %v", err)
		}
		if err := f.supervisor.Restart(t.Context(), Key{Kind: Shovel}); !errors.Is(err, ErrNotFound) {
			t.Errorf("restarting a missing worker: %v", err)
		}
	})
}

func TestAFinishedWorkerIsDeleted(t *testing.T) {
	withSupervisor(t, func(t *testing.T, f *fixture) {
		f.run = func(_ context.Context, h *Handle) error {
			h.Running()
			return ErrFinished
		}
		f.define(set("s", "first"))
		f.assignTo(self)
		f.assignTo(self)
		f.expect("start")
		if f.definitions.HasLinks() || f.state.Len() > 0 || len(f.supervisor.Reports()) > 0 {
			t.Errorf("left over: %v, %d records, %v", f.definitions.Parameters(), f.state.Len(), f.supervisor.Reports())
		}
		if want := []string{"shovel.worker.status starting", "shovel.worker.status running", "shovel.worker.removed"}; !slices.Equal(f.events, want) {
			t.Errorf("the events are %q, want %q", f.events, want)
		}
	})
}

func TestEveryDefinedWorkerHasAStatus(t *testing.T) {
	withSupervisor(t, func(t *testing.T, f *fixture) {
		f.define(set("s", "first"))
		f.expectStatus(Starting, reasonUnassigned)
		f.assignTo(workerstate.Process{})
		f.expectStatus(Starting, reasonNoNode)
		f.assignTo(other)
		if status := f.expectStatus(Starting, reasonNoReport); status.Node != "OTHER" || status.Since.IsZero() {
			t.Errorf("got %+v", status)
		}
		f.define(set("s", "malformed"))
		f.assignTo(self)
		f.assignTo(self)
		f.expectStatus(Failed, "malformed")
		f.define(pause(true))
		f.expectStatus(Paused, "paused by an operator")
		f.expect()
	})
}

func TestSupervisorIsIdleWithoutRunnableWorkers(t *testing.T) {
	withSupervisor(t, func(t *testing.T, f *fixture) {
		f.define(topology.DeclareExchange{Exchange: topology.Exchange{VHost: "/", Name: "x", Type: topology.Fanout}})
		f.View(func(t *topology.Topology) { t.SetLevel(level.Second) })
		f.define(set("s", "first"))
		f.assignTo(self)
		f.wait(time.Hour)
		if f.calls.Load() > 0 || f.state.Len() > 0 {
			t.Fatalf("below level 3, there were %d calls and %d records", f.calls.Load(), f.state.Len())
		}

		var changes []topology.Change
		f.View(func(t *topology.Topology) { changes = t.SetLevel(level.Third) })
		f.changed(changes)
		f.assignTo(self)
		f.wait(time.Hour)
		if f.calls.Load() != 1 {
			t.Errorf("a paused worker caused %d calls, want 1 of Specs", f.calls.Load())
		}
		f.expectStatus(Paused, PauseReason(Shovel, topology.PausedByUpgrade))
		f.expect()
		f.define(pause(false))
		f.assignTo(self)
		f.expect("start")
	})
}

func TestWorkerCheckpointsAreBatchedIntoFewLogEntries(t *testing.T) {
	withSupervisor(t, func(t *testing.T, f *fixture) {
		const workers = 2000
		f.run = func(ctx context.Context, h *Handle) error {
			if err := h.Save(ctx, []byte("A")); err != nil {
				t.Error(err)
			}
			<-ctx.Done()
			return nil
		}
		f.View(func(definitions *topology.Topology) {
			for i := range workers - 1 {
				if _, err := definitions.Apply(set(fmt.Sprint(i), "first")); err != nil {
					t.Fatal(err)
				}
			}
		})
		f.define(set("s", "first"))
		f.assignTo(self)
		if n := f.batches.Load(); f.checkpoint() != "A" || n > 2+workers/maxBatch+1 {
			t.Errorf("%d log entries gave the checkpoint %q", n, f.checkpoint())
		}
	})
}

func TestWorkerRemovalEventListsResourcesThatWereNotCleanedUp(t *testing.T) {
	for state, want := range map[State]string{
		Running: "shovel.worker.removed", Paused: "shovel.worker.removed a queue", Failed: "shovel.worker.removed a queue",
	} {
		withSupervisor(t, func(t *testing.T, f *fixture) {
			f.leftovers = "a queue"
			f.run = func(ctx context.Context, h *Handle) error {
				if state == Failed {
					return errors.New("refused")
				}
				<-ctx.Done()
				if errors.Is(context.Cause(ctx), ErrDeleted) {
					h.CleanedUp()
				}
				return nil
			}
			f.define(set("s", "first"))
			f.assignTo(self)
			f.define(pause(state == Paused))
			f.assignTo(self)
			f.define(topology.ClearParameter{VHost: "/", Component: topology.ShovelComponent, Name: "s"})
			f.assignTo(self)
			if got := f.events[len(f.events)-1]; got != want {
				t.Errorf("deleted while %s: the last event is %q, want %q", state, got, want)
			}
		})
	}
}
