package leader

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/leader/internal/dispatch"
	"github.com/warrenmq/warren/broker/leader/internal/dlx"
	"github.com/warrenmq/warren/broker/leader/internal/loop"
	"github.com/warrenmq/warren/broker/leader/internal/schedule"
	"github.com/warrenmq/warren/broker/leader/internal/store"
	"github.com/warrenmq/warren/broker/leader/internal/tracker"
	"github.com/warrenmq/warren/broker/leader/internal/txn"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/broker/queuelog"
)

// Engine serves one group while this node leads it.
type Engine struct {
	cfg  Config
	log  queuelog.Log
	loop *loop.Loop

	browsing chan struct{} // semaphore: only one Browse at a time may have a whole message in memory
	browsed  StreamOpener  // guarded by browsing

	deliveryEvents atomic.Uint64
	busy           atomic.Int64 // see BusyTime
	holds          atomic.Int32 // the calls of Hold that have suspended their queues
	hasHeld        atomic.Bool  // whether there ever was such a call

	// Only Run's goroutine may use the remaining fields, except for any atomic values in them.
	queues     map[queue.ID]*queueRuntime
	edges      map[EdgeID]*attachment
	dirty      map[queue.ID]struct{} // queues scheduled for processing
	processing map[queue.ID]struct{} // the queues that e.work is processing, taken from dirty; empty outside e.work
	unfinished []*queueRuntime       // the queues that have called Continue, in the order of their turns
	resigning  bool                  // a leadership transfer is in progress, so nothing is delivered
	takeover
	settings  settingsCheck
	postponed postponements
	control   pendingCommit

	presettling presettling

	store         *store.Reader
	trackerEnv    tracker.Env
	dispatchEnv   dispatch.Env
	deadLetterEnv dlx.Env
	router        router
	releaser      *schedule.Releaser
	txs           txn.Manager
	stats         statistics
	writes        writes

	demandWatches     map[queue.ID][]*demandWatch // nil until the first AwaitDemand
	moves             map[*moveMemory]struct{}    // the memory of the moves in progress
	annotationsWarned time.Time                   // when dropped annotations were last logged
}

// New creates an engine. Run starts it.
func New(cfg Config) *Engine {
	cfg = cfg.withDefaults()
	e := &Engine{
		cfg:        cfg,
		log:        queuelog.Complete(cfg.Log),
		browsing:   make(chan struct{}, 1),
		loop:       loop.New(cfg.Logger, ErrNotLeading),
		moves:      make(map[*moveMemory]struct{}),
		queues:     make(map[queue.ID]*queueRuntime),
		edges:      make(map[EdgeID]*attachment),
		dirty:      make(map[queue.ID]struct{}),
		processing: make(map[queue.ID]struct{}),
		takeover: takeover{
			pending: make(map[EdgeID]bool), lastAtStart: make(map[queue.ID]uint64), excess: make(map[queue.ID]*tracker.Excess),
		},
		postponed: postponements{queues: make(map[*queueRuntime]*postponedOutcomes)},
		control:   pendingCommit{toReport: make(map[queue.ID]struct{})},
	}
	e.presettling.offers.Log, e.presettling.offers.Term = e.log, cfg.Term
	batch, now := &e.control.Batch, cfg.Clock.Now
	e.store = store.NewReader(e.log, e.loop)
	e.trackerEnv = tracker.Env{Loop: e.loop, Memory: cfg.Memory, Store: e.store, Batch: batch, Now: now, CountReturns: cfg.CountReturns}
	e.trackerEnv.Trimmed, e.trackerEnv.Closing = e.logOvertaken, cfg.Closing
	e.dispatchEnv = dispatch.Env{Loop: e.loop, Store: e.store, Shared: &e.trackerEnv, Now: now, Filters: cfg.Filters}
	e.deadLetterEnv = dlx.Env{Loop: e.loop, Store: e.store, Batch: batch, Router: &e.router, Memory: cfg.Memory}
	e.releaser = schedule.NewReleaser(e.loop, e.log, e.store, now, cfg.Releases, e.touched)
	e.txs = txn.Manager{Loop: e.loop, Log: e.log, Store: e.store, Batch: batch, Host: txHost{e}, Peers: cfg.TxPeers}
	e.stats = statistics{log: e.log, queues: e.queues}
	if cfg.VHosts != nil {
		e.log.Locked(e.writes.begin) // record the baseline now: Publish may be called before Run, and those messages must be counted
	}
	if cfg.Ledger != nil {
		e.log.Locked(func(s *queue.State) { s.ObserveLedgers(cfg.Term, cfg.Ledger) })
	}
	return e
}

// Run serves until ctx ends. The caller must cancel ctx when leadership is lost or the node stops. The log must already be applied up to
// the start of this term (a Raft barrier). An error means that the engine's view of the log may be wrong. After an error, the node must
// start a new engine if it is still the leader.
func (e *Engine) Run(ctx context.Context) error {
	ctx = e.loop.Start(ctx)
	defer e.loop.Close()
	defer e.releaseMemory()
	defer e.control.gathering.rider.Discard()
	defer e.presettling.offers.CloseAll()
	e.trackerEnv.Since = e.cfg.Clock.Now()
	e.settings = settingsCheck{
		verified: e.cfg.SettingsVerified, since: time.Now(), initial: e.cfg.SettingsVerified != nil, waiting: make(map[*queueRuntime]struct{}),
	}
	defer e.dropPostponed()
	e.router = router{ctx, e.cfg.DeadLetter, e.cfg.Underway}
	defer func() {
		for _, q := range e.queues {
			q.msgs.ReleaseMemory()
		}
	}()
	if e.cfg.Frozen {
		e.startFrozen(ctx)
	} else {
		e.takeOver(ctx)
	}
	started := time.Now()
	for woke := time.Duration(0); ; {
		e.work()
		e.loop.Arm()
		e.busy.Add(int64(time.Since(started) - woke))
		select {
		case <-ctx.Done():
			return e.loop.Err()
		case <-e.loop.Due():
			woke = time.Since(started)
			e.loop.Fire()
		case <-e.settings.verified:
			woke = time.Since(started)
			e.settingsVerified()
		case <-e.loop.Ready():
			woke = time.Since(started)
		}
		// Handle applied entries before requests, so that a request sees the effects of all earlier commits.
		posted, touched := e.loop.Take()
		e.trackerEnv.RefillSteps()
		e.writes.count(e.log, e.cfg.VHosts, touched)
		for _, id := range touched {
			e.touched(id)
		}
		for _, f := range posted {
			f()
			if e.loop.Err() != nil {
				return e.loop.Err() // the log's state is unknown, so no further response may be sent
			}
		}
	}
}

// work processes the scheduled queues and then proposes the collected commands. Proposing comes last, because delivering a message can add
// a command that raises the queue's delivery mark.
func (e *Engine) work() {
	if e.serving {
		waiting := len(e.unfinished)
		e.serveScheduled()
		e.serveUnfinished(waiting)
	} else {
		e.settleDuringTakeover()
	}
	if !e.resigning {
		e.releaser.ReleaseDue()
	}
	e.flushControl()
	if e.serving && len(e.dirty)+len(e.unfinished) > 0 { // another pass is needed
		e.loop.Wake()
	}
}

// BusyTime returns how long Run has worked, as opposed to waiting for work.
func (e *Engine) BusyTime() time.Duration { return time.Duration(e.busy.Load()) }

// Applied tells the engine which queues an applied entry touched. It never blocks.
func (e *Engine) Applied(touched []queue.ID) { e.loop.Touch(touched) }

// touched schedules a queue that an applied log entry has changed. An idle queue without consumers has no runtime state, and touched
// creates that state only if the queue now has work to do, such as enforcing a TTL.
func (e *Engine) touched(id queue.ID) {
	e.stats.lengths.changed(id)
	if e.cfg.Frozen {
		e.dropRuntime(id)
		return
	}
	if q := e.queues[id]; q != nil && q.missedHold() {
		e.forget(q)
	}
	q := e.queues[id]
	if q == nil {
		e.log.Locked(func(s *queue.State) {
			if sq := s.Queue(id); sq != nil {
				e.releaser.Watch(sq)
				if busy(sq) || arrives(s, id) {
					q = e.newRuntime(s, sq)
				}
			} else {
				e.releaser.Forget(id)
			}
		})
		if q != nil {
			q.start()
		}
		return
	}
	if !q.refresh() {
		e.releaser.Forget(id)
		e.forget(q)
		return
	}
	q.Schedule()
}

// busy reports whether a queue may have work to do without consumers.
func busy(sq *queue.Queue) bool {
	s := sq.Settings()
	return sq.PendingDeadLetters() > 0 || sq.Timed() ||
		s.MessageTTL.Set || s.Expires.Set || s.MaxLength.Set || s.MaxLengthBytes.Set || s.MaxAge.Set || s.FairKey != ""
}

func arrives(s *queue.State, id queue.ID) bool {
	r, _ := s.Relocation(id)
	return r.Phase == queue.Arriving
}

// forget drops the runtime state of a queue that was deleted or is moving, and cancels its consumers.
func (e *Engine) forget(q *queueRuntime) {
	delete(e.queues, q.id)
	delete(e.lastAtStart, q.id) // if this queue ID reappears, a stale entry could wrongly clear the redelivered flag of its messages
	delete(e.dirty, q.id)
	delete(e.settings.waiting, q)
	e.endPostponement(q)
	q.dropSettling()
	q.withdrawOffer()
	q.msgs.Close()
	e.loop.Cancel(&q.timer)
	delete(e.excess, q.id)
	q.deadLetters.Close()
	q.dismiss(e.Explain(q.id, ErrNoQueue))
}

// runtimeOf returns the runtime state of a queue, and creates it on first use. It returns nil if the group does not have the queue, or if
// the queue is deleted and remains only to forward its dead letters, or if a move has suspended it.
func (e *Engine) runtimeOf(id queue.ID) *queueRuntime {
	if q := e.resumable(id); q != nil && !q.suspended() {
		return q
	}
	return nil
}

// resumable is like runtimeOf, but also returns a suspended queue.
func (e *Engine) resumable(id queue.ID) *queueRuntime {
	if q := e.queues[id]; q != nil {
		if q.draining() {
			return nil
		}
		return q
	}
	var q *queueRuntime
	e.log.Locked(func(s *queue.State) {
		if sq := s.Queue(id); sq != nil {
			q = e.newRuntime(s, sq)
		}
	})
	if q != nil {
		q.start()
	}
	return q
}

// Publish appends a publish batch and calls done once with the result. Results arrive in call order. After an error, the outcome is
// unknown.
func (e *Engine) Publish(batch []byte, done func(queue.Result, error)) {
	e.control.gathering.rider.Publish(&e.presettling.offers, batch, func(answers []queue.Result, err error) {
		if err != nil {
			done(queue.Result{}, err)
			return
		}
		done(answers[0], nil)
	})
}

// Ended is closed when Run has returned.
func (e *Engine) Ended() <-chan struct{} { return e.loop.Done() }
