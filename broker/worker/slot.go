package worker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/workerstate"
	"github.com/warrenmq/warren/internal/backoff"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// maxBackoff is the longest delay between attempts, unless the worker's ReconnectDelay is longer.
	maxBackoff = time.Minute
	// stableAfter is how long an attempt must stay in the Running state for the retry backoff to be reset.
	stableAfter = 10 * time.Second
	// finishRetry is the delay between attempts to delete the parameter of a finished worker.
	finishRetry = time.Second
)

// slot tracks one worker on this node. The worker is either assigned to the node or still stopping.
type slot struct {
	s      *Supervisor
	logger *slog.Logger
	run    *run // guarded by Supervisor.mu

	mu         sync.Mutex
	defined    *defined
	assignment workerstate.Assignment
	state      State
	reason     string
	since      time.Time
	attempt    *Handle // nil between attempts
	forwarded  uint64  // messages forwarded by finished attempts
	failures   uint64
	cleanedUp  bool // whether the last attempt called Handle.CleanedUp
}

// run is a series of attempts to run a worker, with one definition and one assignment. It lasts until the supervisor stops it.
type run struct {
	*defined
	assignment workerstate.Assignment
	cancel     context.CancelCauseFunc
	ended      atomic.Bool
}

func newSlot(s *Supervisor, key Key) *slot {
	return &slot{s: s, logger: s.cfg.Logger.With("kind", string(key.Kind), "vhost", key.VHost, "name", key.Name)}
}

func (sl *slot) idle() bool { return sl.run == nil || sl.run.ended.Load() }

func (sl *slot) stop(cause error) {
	if sl.run != nil {
		sl.run.cancel(cause)
	}
}

// adopt sets the definition and the assignment with which the worker will next start. The worker must not be running.
func (sl *slot) adopt(d *defined, a workerstate.Assignment) {
	sl.run = nil
	sl.mu.Lock()
	defer sl.mu.Unlock()
	sl.defined, sl.assignment, sl.cleanedUp = d, a, false
}

func (sl *slot) start() {
	ctx, cancel := context.WithCancelCause(context.Background())
	r := &run{defined: sl.defined, assignment: sl.assignment, cancel: cancel}
	sl.run = r
	sl.set(Starting, "")
	sl.s.runs.Go(func() {
		sl.supervise(ctx, r)
		sl.logger.Info("shovel or federation link stopped", "reason", context.Cause(ctx))
		r.ended.Store(true)
		wait.Signal(sl.s.wake)
	})
}

// supervise runs the worker until ctx is done, and retries after failures. The state stays Failed during a retry, to keep the failure
// reason visible while the worker is down.
func (sl *slot) supervise(ctx context.Context, r *run) {
	retry := backoff.Exponential{First: r.ReconnectDelay, Limit: maxBackoff}
	for ctx.Err() == nil {
		ranFor, err := sl.try(ctx, r)
		if errors.Is(err, ErrFinished) {
			sl.finish(ctx, r)
			break
		}
		if ctx.Err() != nil {
			break
		}
		sl.set(Failed, err.Error())
		if r.ReconnectDelay <= 0 {
			break
		}
		if ranFor >= stableAfter {
			retry.Reset()
		}
		delay := retry.Next()
		wait.Sleep(ctx, delay+rand.N(delay/4+1)) // jitter, so that links do not all reconnect at once
	}
	<-ctx.Done()
}

// try makes one attempt and returns the time spent in the Running state. The error is never nil.
func (sl *slot) try(ctx context.Context, r *run) (ranFor time.Duration, err error) {
	h := &Handle{logger: sl.logger, save: func(ctx context.Context, checkpoint []byte) error {
		return sl.s.batcher.apply(ctx, workerstate.Command{Action: workerstate.Save, Key: r.Key, Assignment: r.assignment, Checkpoint: checkpoint})
	}}
	h.running = func() { sl.setRunning(h) }
	var record workerstate.Record
	sl.s.cfg.Store.Read(func(s *workerstate.State) { record, _ = s.Record(r.Key) })
	if record.Owner != r.assignment { // the worker was reassigned, so do not start from the new owner's checkpoint; wait to be stopped
		<-ctx.Done()
		return 0, context.Cause(ctx)
	}
	h.checkpoint = record.Checkpoint

	sl.mu.Lock()
	sl.attempt = h
	sl.mu.Unlock()
	err = sl.call(ctx, r, h)
	forwarded, cleanedUp := h.Stats().Forwarded, h.hasCleanedUp()
	sl.mu.Lock()
	defer sl.mu.Unlock()
	sl.attempt, sl.cleanedUp = nil, cleanedUp
	sl.forwarded += forwarded
	if ctx.Err() == nil && !errors.Is(err, ErrFinished) {
		sl.failures++
	}
	if sl.state == Running {
		ranFor = time.Since(sl.since)
	}
	return ranFor, err
}

// call runs one attempt of the worker through its Provider. It turns a panic into an error, so that the node does not crash.
func (sl *slot) call(ctx context.Context, r *run, h *Handle) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // stops any goroutines left behind by a panic
	defer func() {
		if v := recover(); v != nil {
			// The panic value is not logged, because it could contain a URI with credentials.
			sl.logger.Error("shovel or federation link panicked", "type", fmt.Sprintf("%T", v), "stack", string(debug.Stack()))
			err = errors.New("internal error; see the node's log")
		}
	}()
	if err := sl.s.cfg.Providers[r.Key.Kind].Run(ctx, r.Spec, h); err != nil {
		return err
	}
	return errors.New("stopped unexpectedly")
}

// finish deletes a worker's runtime parameter after the worker has completed its job.
func (sl *slot) finish(ctx context.Context, r *run) {
	c := workerstate.Command{Action: workerstate.Finish, Key: r.Key, Assignment: r.assignment, Revision: r.Revision, Parameter: r.Parameter}
	for {
		// Record the completion even if ctx is canceled, or the next run could repeat the job. Apply has its own timeout.
		accepted, err := sl.s.cfg.Store.Apply(context.WithoutCancel(ctx), []workerstate.Command{c})
		if err == nil {
			if accepted[0] {
				sl.logger.Info("shovel finished and was deleted")
			}
			return
		}
		sl.set(Failed, "finished, but its parameter could not be deleted: "+err.Error())
		wait.Sleep(ctx, finishRetry)
		if ctx.Err() != nil {
			return
		}
	}
}

// removed publishes an event for the deleted worker, which must not be running. It warns about any resources left on another broker.
func (sl *slot) removed() {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	var leftovers string
	if !sl.cleanedUp {
		leftovers = sl.defined.Leftovers
	}
	if leftovers != "" {
		sl.logger.Warn("shovel or federation link removed without cleanup", "leftovers", leftovers)
	}
	publishRemoved(sl.s.cfg.Events, &sl.defined.Spec, leftovers)
}

func (sl *slot) setRunning(h *Handle) {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	if sl.attempt == h {
		sl.setLocked(Running, "")
	}
}

// set changes the state, and logs and publishes the change.
func (sl *slot) set(state State, reason string) {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	sl.setLocked(state, reason)
}

func (sl *slot) setLocked(state State, reason string) {
	changed := state != sl.state
	if !changed && reason == sl.reason {
		return
	}
	sl.state, sl.reason = state, reason
	if changed {
		sl.since = time.Now()
	}
	switch {
	case state == Running:
		sl.logger.Info("shovel or federation link running")
	case state == Failed:
		sl.logger.Warn("shovel or federation link failed", "error", reason)
	case state == Paused && sl.defined.Pause == topology.PausedByUpgrade:
		sl.logger.Warn("shovel or federation link is paused", "reason", reason)
	case state == Paused:
		sl.logger.Info("shovel or federation link is paused", "reason", reason)
	case !changed:
		return
	}
	publishStatus(sl.s.cfg.Events, &sl.defined.Spec, state, reason)
}

func (sl *slot) report() Report {
	sl.mu.Lock()
	attempt, earlier := sl.attempt, sl.forwarded
	r := Report{Key: sl.defined.Key, Generation: sl.assignment.Generation, State: sl.state, Reason: sl.reason, Since: sl.since, Failures: sl.failures}
	sl.mu.Unlock() // unlock before calling Stats, which may take a provider's lock; Handle.Running takes sl.mu under that lock
	if attempt != nil {
		r.Stats = attempt.Stats()
	}
	if r.Failure != "" {
		r.State, r.Reason = Failed, r.Failure
	}
	r.Forwarded += earlier
	return r
}
