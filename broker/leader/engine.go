package leader

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
)

// markAhead is how many sequence numbers a Mark reserves (design §5).
const markAhead = 4096

// chunkBytes is about how much one Deliveries event carries.
const chunkBytes = 128 << 10

// Config is what an engine is made of.
type Config struct {
	Log Log
	// Term is that of this leadership, 0 where there is never another.
	Term uint64
	// Edges lists the edges that may hold deliveries of this group from
	// before: each is asked by Announce. Nil where there can be none.
	Edges func() []EdgeID
	// Announce tells an edge that this node now leads. attached says whether
	// the edge will Resume subscriptions; an error means that it could not be asked.
	Announce func(ctx context.Context, edge EdgeID) (attached bool, err error)
	// EdgeGone tells whether an edge's process is known to have ended. A suspicion is not enough:
	// its messages are requeued at once, without waiting for its delivery lease to expire.
	EdgeGone func(EdgeID) bool
	// NetworkStable reports that this node's connections have not been recovering from an outage, so an
	// edge that does not respond is probably down. A takeover then waits for that edge only until its
	// delivery lease has expired. Nil: it always waits for Grace.
	NetworkStable func() bool
	// Unused hears that a queue has lost its last consumer. It must not block.
	Unused func(queue.ID)
	// Expired hears that a queue was unused for as long as its settings allow, and
	// hears it again while it stays so. It must not block.
	Expired func(queue.ID)
	// Stopping reports whether the queues are about to be lost because their process is stopping. Nil: they outlive it.
	Stopping func() bool
	// DeadLetter takes one dead letter to where s says. done is called once, from
	// any goroutine: nil when it is safe in every target, or has none (then it is
	// dropped); a Full when one does not take it; another error when it should be tried
	// again. Before that it may hear of Silent targets, but for what an operator moves.
	// It must not block. Nil: dead letters wait.
	DeadLetter func(ctx context.Context, s queue.Settings, d Dead, done func(error))
	// TxPeers reaches the other logs of a transaction. Nil: only its coordinator can end a transaction.
	TxPeers TxPeers
	// Underway limits the dead-lettered messages that all engines of a node have in flight, because their bodies are
	// in memory. If it is nil, this engine has its own limit.
	Underway *Underway
	// CountReturns lets every return of a message count against its queue's delivery
	// limit, as RabbitMQ did before 4.3, and not only those that failed.
	// queue.Settings.Counting overrides it.
	CountReturns bool
	// VHosts count the messages that are written to disk and read from it. Nil where the log is in memory.
	VHosts *stats.VHosts
	// Filters counts the work of consumer filters. It may be nil.
	Filters *stats.Filters
	// Releases counts the scheduled messages that became due. It may be nil.
	Releases *stats.Releases
	// DroppedAnnotations counts the modifications whose annotations exceeded a limit. It may be nil.
	DroppedAnnotations *atomic.Uint64
	// Ledger is notified of the messages that are removed in this term: see queue.State.ObserveLedgers. It may be nil.
	Ledger queue.LedgerObserver
	// SettingsVerified is closed when the queues' settings are at least as new as the definitions were at the start of
	// this term. Nil: they are.
	SettingsVerified <-chan struct{}
	// Grace bounds how long a live edge that cannot be reached is waited for
	// before what it holds is delivered again. Default 5 s.
	Grace  time.Duration
	Logger *slog.Logger

	Clock TimeSource // nil: the system clock
}

// Dead is a message that died in a queue. Its slices are immutable and may be kept.
type Dead struct {
	Reason  queue.Reason
	Died    time.Time
	Message queue.Message
	Moves   bool         // out of this node's memory, which has its room again once it has arrived
	To      *Destination // where an operator moves it, dead or not; nil: what its queue's settings say
	Safe    []queue.ID   // the targets that have it
	// Avoid tells, just before a target would be asked, that it is known to be full and is not
	// to be: the error is a Full as well. Nil: all are asked.
	Avoid func(queue.ID) bool
	// Dropped is called before done(nil) if no queue has received the message. It may be nil.
	Dropped func(outcome queue.Counter)
}

func (c Config) withDefaults() Config {
	if c.Grace <= 0 {
		c.Grace = 5 * time.Second
	}
	if c.Logger == nil {
		c.Logger = slog.Default()
	}
	if c.Underway == nil {
		c.Underway = new(Underway)
	}
	if c.Edges == nil {
		c.Edges = func() []EdgeID { return nil }
	}
	if c.EdgeGone == nil {
		c.EdgeGone = func(EdgeID) bool { return false }
	}
	if c.NetworkStable == nil {
		c.NetworkStable = func() bool { return false }
	}
	if c.Unused == nil {
		c.Unused = func(queue.ID) {}
	}
	if c.Expired == nil {
		c.Expired = func(queue.ID) {}
	}
	return c
}

// Engine serves one group while this node leads it.
type Engine struct {
	cfg    Config
	logger *slog.Logger

	inbox inbox
	away  atomic.Int64 // unacknowledged and leaving messages of all queues

	// below: owned by Run
	queues     map[queue.ID]*queueRuntime
	edges      map[EdgeID]*attachment
	dirty      map[queue.ID]struct{} // queues scheduled for processing
	processing map[queue.ID]struct{} // the previous dirty set during a pass of work; empty otherwise
	pending    map[EdgeID]bool       // edges that are still to resume, true once they have responded; no deliveries while there are any
	serving    bool                  // the takeover is over
	resigns    bool                  // the leadership is being handed over: nothing goes out
	waiting    []func()              // what cannot be said before
	control    controlBatch
	settings   settingsCheck
	clock      clock
	since      time.Time // when Run began
	found      search
	find       func(*queue.State)                      // found.in
	deadLetter func(queue.Settings, Dead, func(error)) // calls Config.DeadLetter; nil if that is nil
	releaser   releaser
	restores   restoreHolds
	helpers    sync.WaitGroup // the goroutines that Run waits for
	lengths    lengths
	writes     writes
	txs        transactions
	before     map[queue.ID]uint64 // the last message when this leader began, where more numbers were reserved
	stop       context.CancelFunc
	err        error

	demandWatches map[queue.ID][]*demandWatch // of federated queues; nil until the first one

	annotationsWarned time.Time // when dropped annotations were last logged
}

// New makes an engine; Run starts it.
func New(cfg Config) *Engine {
	cfg = cfg.withDefaults()
	e := &Engine{
		cfg:        cfg,
		logger:     cfg.Logger,
		inbox:      newInbox(),
		queues:     make(map[queue.ID]*queueRuntime),
		edges:      make(map[EdgeID]*attachment),
		dirty:      make(map[queue.ID]struct{}),
		processing: make(map[queue.ID]struct{}),
		pending:    make(map[EdgeID]bool),
		before:     make(map[queue.ID]uint64),
	}
	e.find = e.found.in
	e.restores = restoreHolds{clock: &e.clock, logger: e.logger, wake: e.touched}
	if cfg.VHosts != nil {
		cfg.Log.Locked(e.writes.begin) // not in Run: Publish does not wait for that
	}
	if cfg.Ledger != nil {
		cfg.Log.Locked(func(s *queue.State) { s.ObserveLedgers(cfg.Term, cfg.Ledger) })
	}
	return e
}

// Run serves until ctx ends: leadership lost, or the node stops. The log must
// be applied up to the start of this leader's term (Raft's barrier) before. An
// error means that the engine's picture of the log may be wrong: a leader that
// still leads starts a new one.
func (e *Engine) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	e.stop = cancel
	e.clock, e.since = newClock(), e.cfg.Clock.Now()
	defer e.clock.timer.Stop()
	e.settings = settingsCheck{e.cfg.SettingsVerified, time.Now().Add(settingsPatience)}
	if e.cfg.DeadLetter != nil {
		e.deadLetter = func(s queue.Settings, d Dead, done func(error)) {
			e.cfg.DeadLetter(ctx, s, d, e.cfg.Underway.carry(d.Message.PayloadSize(), done))
		}
	}
	defer e.helpers.Wait()
	defer cancel()
	defer e.inbox.close()
	e.takeOver(ctx, &e.helpers)
	for {
		e.work()
		e.clock.arm()
		select {
		case <-ctx.Done():
			return e.err
		case <-e.clock.timer.C:
			e.clock.fire()
		case <-e.settings.verified:
			e.settings.verified = nil
			for id, q := range e.queues {
				e.touched(id)
				if e.queues[id] == q {
					e.comeBack(q, q.resumeExpiry())
				}
			}
		case <-e.inbox.ready:
		}
		// Applied entries are handled before requests, so a request that follows a commit
		// sees its effects.
		posted, touched := e.inbox.take()
		e.countWrites(touched)
		for _, id := range touched {
			e.touched(id)
		}
		for _, f := range posted {
			f()
			if e.err != nil {
				return e.err // what is in the log is not known any more, and nobody is told of it
			}
		}
	}
}

// work processes the scheduled queues and then flushes the control batch. The batch goes last because a delivery
// may add a Mark to it.
func (e *Engine) work() {
	if e.serving {
		e.dirty, e.processing = e.processing, e.dirty
		for id := range e.processing {
			if q := e.queues[id]; q != nil {
				e.serve(q)
			}
		}
		clear(e.processing)
	}
	e.releaseDue()
	e.flushControl()
	if e.serving && len(e.dirty) > 0 { // another pass is needed
		e.inbox.wake()
	}
}

// schedule marks q for processing in the next pass of work.
func (e *Engine) schedule(q *queueRuntime) {
	e.dirty[q.id] = struct{}{}
}

// upToDate processes q now if it is scheduled, so that a request does not see messages that should already have
// expired or been dropped.
func (e *Engine) upToDate(q *queueRuntime) {
	if _, ok := e.dirty[q.id]; ok && e.serving {
		delete(e.dirty, q.id)
		e.serve(q)
	}
}

// serve does what there is to do in a queue. Consumers that wait come first:
// what they get neither expires nor counts towards a limit.
func (e *Engine) serve(q *queueRuntime) {
	if !q.drainDeadline.IsZero() {
		e.drainDeleted(q)
		return
	}
	if q.stream {
		q.stalled = false
		if !q.settings.Paused {
			e.feed(q, q.subs, &q.turn)
		}
		if !e.settings.pending() {
			e.retain(q)
		}
		e.finishDrains(q)
		return
	}
	if q.expiry.revising > 0 {
		return
	}
	if e.settings.withholds(&q.settings) {
		e.scheduleBy(q, e.settings.deadline)
		return
	}
	e.retry(q)
	e.elect(q)
	if q.settings.Paused {
		e.servePaused(q)
	} else {
		e.dispatch(q)
	}
	e.expire(q)
	if !e.settings.pending() {
		e.enforce(q)
		e.checkUnused(q)
	}
	e.feedBrowsers(q)
	e.sendDeadLetters(q)
	e.scheduleRetries(q)
	e.queueUnackedReport(q)
	e.reportDemand(q)
	e.finishDrains(q)
}

// later schedules q for processing after d.
func (e *Engine) later(q *queueRuntime, d time.Duration) { e.scheduleBy(q, time.Now().Add(d)) }

// scheduleBy schedules q for processing at the given time or earlier.
func (e *Engine) scheduleBy(q *queueRuntime, at time.Time) { e.clock.by(&q.timer, at) }

// Applied tells the engine which queues an applied entry touched. It never blocks.
func (e *Engine) Applied(touched []queue.ID) { e.inbox.touch(touched) }

// touched schedules a queue that an applied entry changed. A queue without runtime state gets one only if it has
// work to do without consumers.
func (e *Engine) touched(id queue.ID) {
	e.lengths.changed(id)
	q := e.queues[id]
	if q == nil {
		e.cfg.Log.Locked(func(s *queue.State) {
			if sq := s.Queue(id); sq != nil {
				e.watchSchedule(sq)
				if busy(sq) {
					q = e.newRuntime(sq)
				}
			} else {
				e.restores.forget(id)
			}
		})
		if q != nil {
			e.takeUp(q)
		}
		return
	}
	if !e.refresh(q) {
		e.restores.forget(id)
		e.forget(q)
		return
	}
	e.schedule(q)
}

// busy tells whether a queue may have something to do without consumers.
func busy(sq *queue.Queue) bool {
	s := sq.Settings()
	return sq.PendingDeadLetters() > 0 || sq.Timed() ||
		s.MessageTTL.Set || s.Expires.Set || s.MaxLength.Set || s.MaxLengthBytes.Set || s.MaxAge.Set
}

// refresh takes over what has been applied; false when the queue is gone.
func (e *Engine) refresh(q *queueRuntime) bool {
	var before queue.Settings
	there, changed := false, false
	e.cfg.Log.Locked(func(s *queue.State) {
		sq := s.Queue(q.id)
		if sq == nil {
			return
		}
		there = true
		if now := sq.Settings(); now != q.settings {
			before, changed = q.settings, true
			q.settings = now
			q.stream = q.stream || now.Stream
		}
		q.note(sq)
		e.watchSchedule(sq)
	})
	if changed {
		e.configured(q, before)
	}
	return there
}

// configured lets new settings have their effect on what is there.
func (e *Engine) configured(q *queueRuntime, before queue.Settings) {
	if before.MessageTTL != q.settings.MessageTTL || before.Name != q.settings.Name {
		q.expiry.restart()
	}
	if before.DeadLetters && !q.settings.DeadLetters {
		q.deadLetters.former = new(before)
	}
	if before.Expires != q.settings.Expires {
		q.used = time.Now()
	}
	if !before.MaxLengthBytes.Set && q.settings.MaxLengthBytes.Set {
		e.weigh(q)
	}
	if before.GroupKey != q.settings.GroupKey {
		e.regroup(q)
	}
	q.lastReported.known = false
	q.head = head{trimming: q.head.trimming}
}

// forget drops a queue that was deleted and tells its consumers.
func (e *Engine) forget(q *queueRuntime) {
	delete(e.queues, q.id)
	delete(e.before, q.id) // this leader may have delivered more since
	delete(e.dirty, q.id)
	e.away.Add(-int64(len(q.unacked) + q.leaving))
	e.clock.stop(&q.timer)
	e.dismiss(q)
}

// dismiss tells the consumers of a queue that it is gone.
func (e *Engine) dismiss(q *queueRuntime) {
	for _, s := range append(q.takeBrowsers(), q.subs...) {
		s.at.out.Send(Cancelled{Sub: s.id, Err: ErrNoQueue})
		delete(s.at.subs, s.id)
		s.active = false
	}
	q.subs, q.gets, q.drains, q.sole = nil, nil, nil, nil
}

// runtimeOf returns the runtime state of a queue, and creates it on first use. It returns nil if the group does
// not have the queue or the queue is deleted and draining.
func (e *Engine) runtimeOf(id queue.ID) *queueRuntime {
	if q := e.queues[id]; q != nil {
		if !q.drainDeadline.IsZero() {
			return nil
		}
		return q
	}
	var q *queueRuntime
	e.cfg.Log.Locked(func(s *queue.State) {
		if sq := s.Queue(id); sq != nil {
			q = e.newRuntime(sq)
		}
	})
	if q != nil {
		e.takeUp(q)
	}
	return q
}

// takeUp serves a queue from now on.
func (e *Engine) takeUp(q *queueRuntime) {
	q.timer.do = func() { e.schedule(q) }
	q.allAway, q.since, q.clock = &e.away, e.since, e.cfg.Clock
	e.queues[q.id] = q
	e.schedule(q)
}

// Publish appends a publish batch. done is called once, in the order of the
// calls, with the batch's answer; an error says that the outcome is not known.
func (e *Engine) Publish(batch []byte, done func(queue.Answer, error)) {
	e.cfg.Log.Propose(batch, func(answers []queue.Answer, err error) {
		if err != nil {
			done(queue.Answer{}, err)
			return
		}
		done(answers[0], nil)
	})
}

// Ended is closed when Run has returned.
func (e *Engine) Ended() <-chan struct{} { return e.inbox.closed }
