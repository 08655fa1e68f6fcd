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
	"github.com/warrenmq/warren/internal/defaults"
	"github.com/warrenmq/warren/internal/dryrun"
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
	catalog *catalog
	batcher batcher
	wake    chan struct{}
	runs    sync.WaitGroup

	// Only Run's goroutine uses these.
	verified time.Time // last time that this node held the metadata lease
	planned  uint64    // the version of the catalog at the last call of Replan
	records  ownRecords

	mu        sync.Mutex
	slots     map[Key]*slot
	releasing map[workerstate.Assignment]bool // assignments with a Release command in flight
}

// New returns a supervisor that watches the definitions. No worker starts until Run is called.
func New(cfg Config) *Supervisor {
	defaults.Set(&cfg.Closed, func() string { return "" })
	s := &Supervisor{
		cfg:       cfg,
		catalog:   newCatalog(cfg.Definitions, cfg.Providers),
		batcher:   batcher{store: cfg.Store, wake: make(chan struct{}, 1)},
		wake:      make(chan struct{}, 1),
		records:   ownRecords{index: make(map[Key]int)},
		slots:     make(map[Key]*slot),
		releasing: make(map[workerstate.Assignment]bool),
	}
	cfg.Definitions.Watch(func(changes []topology.Change) {
		if s.catalog.changes.record(changes) {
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
	var wanted []workerstate.Wanted // reused, because the leader is done with one list before it asks for the next
	s.cfg.Store.Manage(func() []workerstate.Wanted {
		s.catalog.read(func(l *listing) { wanted = l.appendWanted(wanted[:0]) })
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
	s.records.load(s.cfg.Store, s.cfg.Self)
	s.catalog.read(func(l *listing) {
		active = slices.ContainsFunc(s.records.list, func(r workerstate.Record) bool {
			d := l.byKey[r.Key]
			return r.Owner.Process == s.cfg.Self && d != nil && d.runnable()
		})
	})
	owned := active && s.verify()
	if active {
		s.records.load(s.cfg.Store, s.cfg.Self)
	}
	var version uint64
	s.catalog.read(func(l *listing) {
		version = l.version
		active = s.updateSlots(l.byKey, owned) && active
	})
	if version != s.planned {
		s.planned = version
		s.cfg.Store.Replan()
	}
	return active
}

// updateSlots stops and starts workers, and reports whether the cluster may run any. It allocates nothing for an unchanged worker.
func (s *Supervisor) updateSlots(workers map[Key]*defined, owned bool) (open bool) {
	closed := s.cfg.Closed() != "" // read after the definitions, so that a copied deletion cannot trigger a cleanup upstream

	s.mu.Lock()
	defer s.mu.Unlock()
	for key, slot := range s.slots {
		r, d := s.records.get(key), workers[key]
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
	for i := range s.records.list {
		r := &s.records.list[i]
		s.release(r.Key, r.Stopping)
		if d := workers[r.Key]; d != nil && r.Owner.Process == s.cfg.Self {
			s.start(r, d, owned)
		}
	}
	return true
}

// ownRecords has the records of the workers that this process owns, or used to own and has not released yet. It reuses its memory.
type ownRecords struct {
	list  []workerstate.Record
	index map[Key]int
}

func (o *ownRecords) load(store Store, self workerstate.Process) {
	o.list = o.list[:0]
	clear(o.index)
	own := func(a workerstate.Assignment) bool { return a.Process == self }
	store.Read(func(state *workerstate.State) {
		for r := range state.Records() {
			if own(r.Owner) || slices.ContainsFunc(r.Stopping, own) {
				o.index[r.Key], o.list = len(o.list), append(o.list, r)
			}
		}
	})
	clear(o.list[len(o.list):cap(o.list)]) // frees the checkpoints of former workers
}

// get returns a worker's record, or the zero record.
func (o *ownRecords) get(key Key) workerstate.Record {
	if i, found := o.index[key]; found {
		return o.list[i]
	}
	return workerstate.Record{}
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
		slot.set(Paused, d.pauseReason)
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
func (s *Supervisor) release(key Key, stopping []workerstate.Assignment) {
	for _, a := range stopping {
		slot := s.slots[key]
		if a.Process != s.cfg.Self || s.releasing[a] || (slot != nil && !slot.idle()) {
			continue
		}
		s.releasing[a] = true
		s.batcher.submit(workerstate.Command{Action: workerstate.Release, Key: key, Assignment: a}, func(err error) {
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
	if !wait.Within(shutdownWait, stopped) {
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
	var d *defined
	s.catalog.read(func(l *listing) { d = l.byKey[key] })
	switch {
	case d == nil:
		return ErrNotFound
	case d.Pause != topology.NotPaused:
		return ErrNotRunnable
	case dryrun.Active(ctx):
		return nil
	}
	// A refused Restart is not an error. It means that the worker has not been assigned yet, so the worker is about to start anyway.
	_, err := s.cfg.Store.Apply(ctx, []workerstate.Command{{Action: workerstate.Restart, Key: key}})
	return err
}
