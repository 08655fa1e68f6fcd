package worker

import (
	"context"
	"errors"
	"log/slog"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/events"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/workerstate"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// leaseCheck is the interval between checks of the metadata lease. While the node has no lease, it uses leaseRetry instead. A node
	// without runnable workers does not check at all.
	leaseCheck = 500 * time.Millisecond
	leaseRetry = 50 * time.Millisecond
	// reconcileShare throttles reconciliation to 1/reconcileShare of the elapsed time when the definitions keep changing.
	reconcileShare = 20
	// shutdownWait limits the wait for workers to stop during node shutdown.
	shutdownWait = 3 * time.Second
)

// Config holds the dependencies of a Supervisor. All but Closed are required.
type Config struct {
	Self        workerstate.Process
	Store       Store
	Definitions Definitions
	Providers   map[Kind]Provider
	NodeName    func(serverID string) string
	Events      events.Publisher
	Logger      *slog.Logger
	// Closed returns the reason why the cluster runs no workers, such as being a standby, or "". Call Recheck when the result changes.
	Closed func() string
}

// Supervisor runs the workers that are assigned to this node.
type Supervisor struct {
	cfg     Config
	catalog catalog
	batcher batcher
	wake    chan struct{}
	runs    sync.WaitGroup

	// Only Run's goroutine uses these.
	verified time.Time // last time that this node held the metadata lease
	planned  []workerstate.Wanted

	mu        sync.Mutex
	slots     map[Key]*slot
	releasing map[workerstate.Assignment]bool // assignments with a Release command in flight
}

// New returns a supervisor that watches the definitions. No worker starts until Run is called.
func New(cfg Config) *Supervisor {
	if cfg.Closed == nil {
		cfg.Closed = func() string { return "" }
	}
	s := &Supervisor{
		cfg:       cfg,
		catalog:   catalog{definitions: cfg.Definitions, providers: cfg.Providers},
		batcher:   batcher{store: cfg.Store, wake: make(chan struct{}, 1)},
		wake:      make(chan struct{}, 1),
		slots:     make(map[Key]*slot),
		releasing: make(map[workerstate.Assignment]bool),
	}
	cfg.Definitions.Watch(func(changes []topology.Change) {
		if s.catalog.changed(changes) {
			wait.Signal(s.wake)
		}
	})
	cfg.Store.Watch(func() { wait.Signal(s.wake) })
	return s
}

// Recheck makes the supervisor call Config.Closed again. It does not block.
func (s *Supervisor) Recheck() { wait.Signal(s.wake) }

// Run supervises the workers until ctx ends, and then stops them.
func (s *Supervisor) Run(ctx context.Context) error {
	s.cfg.Store.Manage(func() []workerstate.Wanted {
		_, wanted := s.catalog.current()
		return wanted
	})
	// The batcher must outlive ctx, because workers save their last checkpoints while they are stopping.
	sending, stopSending := context.WithCancel(context.WithoutCancel(ctx))
	var sender sync.WaitGroup
	sender.Go(func() { s.batcher.run(sending) })
	defer sender.Wait()
	defer stopSending()

	for ctx.Err() == nil {
		began := time.Now()
		active := s.reconcile()
		wait.Sleep(ctx, min(reconcileShare*time.Since(began), leaseCheck))
		s.awaitChange(ctx, active)
	}
	s.shutDown()
	return nil
}

// awaitChange blocks until there is a change to reconcile. If the node has workers to run, losing or regaining the lease
// counts as a change.
func (s *Supervisor) awaitChange(ctx context.Context, active bool) {
	for owned := s.owns(); ; {
		var check <-chan time.Time
		if active && owned {
			check = time.After(min(leaseCheck, workerstate.FenceAfter-time.Since(s.verified)))
		} else if active {
			check = time.After(leaseRetry)
		}
		select {
		case <-check:
			if (!owned && s.cfg.Store.Current()) || (owned && !s.verify()) {
				return
			}
		case <-s.wake:
			return
		case <-ctx.Done():
			return
		}
	}
}

// owns reports whether this node has held the metadata lease recently enough to keep running the workers assigned to it.
func (s *Supervisor) owns() bool { return time.Since(s.verified) < workerstate.FenceAfter }

// verify checks the metadata lease and reports whether this node can still trust its assignments.
func (s *Supervisor) verify() bool {
	if now := time.Now(); s.cfg.Store.Current() {
		s.verified = now
	}
	return s.owns()
}

// reconcile starts and stops workers to match the assignments and the definitions. It reports whether any worker
// should run on this node.
func (s *Supervisor) reconcile() (active bool) {
	// The state is read twice. The first read only decides whether the metadata lease must be checked. That check guarantees freshness only
	// for later reads, hence the second read. The definitions are read after the assignments, so that no assignment refers to a newer
	// definition than the one read.
	records := s.ownRecords()
	workers, _ := s.catalog.current()
	for key, r := range records {
		d := workers[key]
		active = active || (r.Owner.Process == s.cfg.Self && d != nil && d.runnable())
	}
	owned := active && s.verify()
	if active {
		records = s.ownRecords()
	}
	workers, wanted := s.catalog.current()
	if !slices.Equal(wanted, s.planned) {
		s.planned = wanted
		s.cfg.Store.Replan()
	}
	closed := s.cfg.Closed() != "" // read after the definitions, so that a copied deletion cannot trigger a cleanup upstream

	s.mu.Lock()
	defer s.mu.Unlock()
	for key, slot := range s.slots {
		r, d := records[key], workers[key]
		if cause := s.stopCause(slot, &r, d, owned, closed); cause != nil {
			slot.stop(cause)
		}
		if slot.idle() && (closed || d == nil || r.Owner.Process != s.cfg.Self) {
			delete(s.slots, key)
			if d == nil {
				slot.removed()
			}
		}
	}
	if closed {
		return false
	}
	for key, r := range records {
		s.release(&r)
		if d := workers[key]; d != nil && r.Owner.Process == s.cfg.Self {
			s.start(&r, d, owned)
		}
	}
	return active
}

// ownRecords returns the records of the workers that this process owns, or used to own and has not released yet.
func (s *Supervisor) ownRecords() map[Key]workerstate.Record {
	records := make(map[Key]workerstate.Record)
	own := func(a workerstate.Assignment) bool { return a.Process == s.cfg.Self }
	s.cfg.Store.Read(func(state *workerstate.State) {
		for r := range state.Records() {
			if own(r.Owner) || slices.ContainsFunc(r.Stopping, own) {
				records[r.Key] = r
			}
		}
	})
	return records
}

// stopCause returns the reason to stop a slot's worker, or nil if the worker may continue. If the worker's stored record no longer lists
// this process, the caller passes a zero r.
func (s *Supervisor) stopCause(slot *slot, r *workerstate.Record, d *defined, owned, closed bool) error {
	run := slot.run
	switch {
	case run == nil:
		return nil
	case r.Key == Key{} && d != nil:
		return ErrFenced // the worker still exists but its record no longer lists this process, so it may be running elsewhere
	case closed:
		return errClosed
	case d == nil:
		return ErrDeleted
	case d.Pause != topology.NotPaused:
		return ErrPaused
	case d.Revision != run.Revision || d.Err != nil || !sameDefinition(d, run.defined):
		return ErrChanged
	case r.Owner.Process != s.cfg.Self:
		return ErrMoved
	case r.Owner != run.assignment:
		return ErrRestarted
	case !owned:
		return ErrFenced
	}
	return nil
}

func sameDefinition(a, b *defined) bool {
	return a == b || (a.Parameter == b.Parameter && a.ReconnectDelay == b.ReconnectDelay && reflect.DeepEqual(a.Definition, b.Definition))
}

// start starts a worker assigned to this process, or records why the worker cannot run. The caller holds mu.
func (s *Supervisor) start(r *workerstate.Record, d *defined, owned bool) {
	slot := s.slots[r.Key]
	if slot == nil {
		slot = newSlot(s, r.Key)
		s.slots[r.Key] = slot
	}
	if !slot.idle() {
		return
	}
	slot.adopt(d, r.Owner)
	switch {
	case d.Pause != topology.NotPaused:
		slot.set(Paused, PauseReason(d.Key.Kind, d.Pause))
	case d.Err != nil:
		slot.set(Failed, d.Err.Error())
	case r.Revision != d.Revision || len(r.Stopping) > 0:
		slot.set(Starting, reasonHandover)
	case !owned:
		slot.set(Starting, reasonNoLease)
	default:
		slot.start()
	}
}

// release tells the meta group that this process has stopped a reassigned worker, so the new owner can start. The caller holds mu.
func (s *Supervisor) release(r *workerstate.Record) {
	for _, a := range r.Stopping {
		slot := s.slots[r.Key]
		if a.Process != s.cfg.Self || s.releasing[a] || (slot != nil && !slot.idle()) {
			continue
		}
		s.releasing[a] = true
		s.batcher.submit(workerstate.Command{Action: workerstate.Release, Key: r.Key, Assignment: a}, func(err error) {
			s.mu.Lock()
			delete(s.releasing, a)
			s.mu.Unlock()
			if err != nil && !errors.Is(err, ErrFenced) {
				time.AfterFunc(leaseCheck, func() { wait.Signal(s.wake) }) // reconcile retries the Release
			}
		})
	}
}

func (s *Supervisor) shutDown() {
	s.mu.Lock()
	for _, slot := range s.slots {
		slot.stop(ErrShutdown)
	}
	s.mu.Unlock()
	stopped := make(chan struct{})
	go func() {
		s.runs.Wait()
		close(stopped)
	}()
	select {
	case <-stopped:
	case <-time.After(shutdownWait):
		s.cfg.Logger.Warn("some shovels or federation links did not stop in time", "waited", shutdownWait)
	}
}

// AwaitEmpty waits until all workers have left this node, or ctx ends.
func (s *Supervisor) AwaitEmpty(ctx context.Context) {
	for ctx.Err() == nil {
		s.mu.Lock()
		left := len(s.slots)
		s.mu.Unlock()
		if left == 0 {
			return
		}
		wait.Sleep(ctx, leaseRetry)
	}
}

// The errors of Restart.
var (
	ErrNotFound    = errors.New("no such shovel or federation link")
	ErrNotRunnable = errors.New("a paused shovel or federation link cannot be restarted; resume it instead")
)

// Restart restarts a worker anywhere in the cluster, skipping any retry backoff.
func (s *Supervisor) Restart(ctx context.Context, key Key) error {
	workers, _ := s.catalog.current()
	switch d := workers[key]; {
	case d == nil:
		return ErrNotFound
	case d.Pause != topology.NotPaused:
		return ErrNotRunnable
	}
	// A refused Restart is not an error. It means that the worker has not been assigned yet, so the worker is about to start anyway.
	_, err := s.cfg.Store.Apply(ctx, []workerstate.Command{{Action: workerstate.Restart, Key: key}})
	return err
}
