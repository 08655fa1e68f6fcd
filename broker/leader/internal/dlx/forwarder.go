package dlx

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/leader/internal/control"
	"github.com/warrenmq/warren/broker/leader/internal/loop"
	"github.com/warrenmq/warren/broker/leader/internal/store"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/backoff"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/xmaps"
)

const (
	// maxInFlight and MaxBytesInFlight limit the messages that one queue has in flight.
	maxInFlight      = 256
	MaxBytesInFlight = 1 << 20
	// maxRetryQueueBytes limits the memory of one queue's retry queues. Below the limit, a full target does not delay
	// messages for other targets. Above it, all messages wait.
	maxRetryQueueBytes = 32 << 20
	// warnInterval is the minimum time between warnings about one queue's dead-lettering failures.
	warnInterval = time.Minute
)

// retryBackoff is the delay before a failed dead-lettered message is retried.
var retryBackoff = backoff.Exponential{First: 100 * time.Millisecond, Limit: 5 * time.Second}

// Env is shared by all queues of an engine.
type Env struct {
	Loop   *loop.Loop
	Store  *store.Reader
	Batch  *control.Batch
	Router Router
	Memory *budget.Budget // nil means unlimited
}

// Router sends messages to their targets.
type Router interface {
	// Route has the same contract as leader.Config.DeadLetter.
	Route(s *queue.Settings, m Message, done func(error))
	// Classify interprets an error that Route passed to its callback.
	Classify(err error) Result
	// Saturated reports whether the node has reached its limit of bytes in flight.
	Saturated() bool
}

// Message is the subset of leader.Dead that is filled in by a Forwarder.
type Message struct {
	Reason         queue.Reason
	DeadLetteredAt time.Time
	Message        queue.Message
	Safe           []queue.ID
	Avoid          func(queue.ID) bool
	Dropped        func(queue.Counter)
}

// Result identifies the full or unresponsive targets that made a send fail. It is zero after a success or any other kind of failure.
type Result struct {
	Safe []queue.ID // the queues that have stored the message

	Full   bool // Target rejected the message
	Target queue.ID

	Overdue bool // the queues in Silent have not responded yet, and another result will follow
	Silent  []queue.ID
}

// Host is the engine's side of one Forwarder.
type Host interface {
	// Schedule and ScheduleBy request another call of Forward.
	Schedule()
	ScheduleBy(time.Time)
	// Removed reports whether the queue has been removed.
	Removed() bool
}

// Forwarder tracks the delivery of one queue's dead-lettered messages to their targets. Messages stay pending in
// the log until their arrival is committed, and a new leader resends all pending messages. A move keeps the record of confirmed targets.
type Forwarder struct {
	env      *Env
	host     Host
	id       queue.ID
	settings *queue.Settings
	memory   memory
	pause    context.Context // nothing is sent until it ends; may be nil

	pending     uint64 // number of pending messages in the state machine
	after       uint64 // number of the latest dead-lettered message that was sent
	inFlight    int    // number of sent messages awaiting a result
	bytes       int    // size of the messages in flight
	failing     []*attempt
	retryQueues map[retryTarget]*retryQueue // one for each full or unresponsive target
	blocked     blockedTargets              // targets with a retry queue; only that queue may send to them
	moving      map[uint64]struct{}         // messages that an operator is moving or dropping
	warned      time.Time                   // when a failure was last logged
	readAgain   time.Time                   // when an unreadable message is read again, or zero; the others wait for it
	former      *queue.Settings             // the settings before the dead-letter exchange was removed, or nil
	sent        map[uint64][]queue.ID       // by message number, the targets that have confirmed it; excludes messages in retry queues
	inherited   backlog                     // confirmations from before a move; a message is removed when this leader first sends it
}

// attempt is one dead-lettered message with its retry state.
type attempt struct {
	queue.DeadLetter
	safe    []queue.ID    // targets that already have the message
	skipped []retryTarget // blocked targets that the last send skipped
	silent  []retryTarget // targets whose response is overdue
	aside   bool          // a target's response is overdue, so the message no longer counts toward the in-flight limits
	hops    uint8
	outcome queue.Counter // the counter to increment if the latest send succeeds
	tries   int
	due     time.Time
}

// New returns the Forwarder of a queue. The caller keeps settings up to date.
func New(env *Env, host Host, id queue.ID, settings *queue.Settings) *Forwarder {
	return &Forwarder{env: env, host: host, id: id, settings: settings}
}

// Sync updates the number of pending messages from the state machine. The caller holds the state's lock.
func (f *Forwarder) Sync(sq *queue.Queue) { f.pending = sq.PendingDeadLetters() }

// Pending returns the number of messages that had not reached their targets at the last Sync.
func (f *Forwarder) Pending() uint64 { return f.pending }

// InFlight returns the number of messages that were sent and await a result, unless that result is overdue.
func (f *Forwarder) InFlight() int { return f.inFlight }

// Pause implements leader.Engine.PauseDeadLetters.
func (f *Forwarder) Pause(ctx context.Context) (awaited []queue.ID) {
	f.pause = ctx
	for to, rq := range f.retryQueues {
		if rq.silent > 0 { // it gets no further messages anyway, and must not delay the other targets
			f.pause, awaited = nil, append(awaited, to.target)
		}
	}
	if f.inFlight > 0 {
		awaited = append(awaited, 0)
	}
	f.host.Schedule()
	context.AfterFunc(ctx, func() { f.env.Loop.Post(f.host.Schedule) })
	return awaited
}

// Reconfigure applies changed settings.
func (f *Forwarder) Reconfigure(before *queue.Settings) {
	if before.DeadLetters && !f.settings.DeadLetters {
		f.former = new(*before)
	}
}

// BeginMove pauses forwarding of a message while an operator moves or drops it. It returns false if the message is already paused.
func (f *Forwarder) BeginMove(number uint64) bool {
	if _, moving := f.moving[number]; moving {
		return false
	}
	xmaps.Put(&f.moving, number, struct{}{})
	return true
}

// EndMove undoes BeginMove.
func (f *Forwarder) EndMove(number uint64) { delete(f.moving, number) }

// Forward sends as many pending dead-lettered messages as the in-flight limits allow.
func (f *Forwarder) Forward() {
	if f.pause != nil && f.pause.Err() == nil {
		return
	}
	if !f.readAgain.IsZero() && time.Now().Before(f.readAgain) {
		f.host.ScheduleBy(f.readAgain)
	} else {
		f.readAgain = time.Time{}
	}
	f.sendWaiting()
	if f.pending == 0 {
		return
	}
	f.sendAgain()
	f.sendParked()
	for f.hasCapacity() && !f.mustWait() && f.retryQueueBytes() < maxRetryQueueBytes {
		var list []queue.DeadLetter
		f.env.Store.With(f.id, func(sq *queue.Queue) {
			list = sq.DeadLetters(f.after, min(64, maxInFlight-f.inFlight-len(f.failing)))
		})
		if len(list) == 0 {
			return
		}
		for i := range list {
			if !f.hasCapacity() || f.mustWait() {
				return
			}
			f.after = list[i].Number
			if !f.send(&attempt{DeadLetter: list[i], safe: f.inherit(f.after)}, retryTarget{}) {
				return
			}
		}
	}
}

func (f *Forwarder) hasCapacity() bool {
	return f.inFlight+len(f.failing) < maxInFlight && f.bytes < MaxBytesInFlight
}

// mustWait reports whether the memory budget, the node-wide limit or an unreadable message makes a queue wait before it sends its next
// dead-lettered message.
func (f *Forwarder) mustWait() bool {
	return f.memory.waiting != nil || (f.inFlight > 0 && f.env.Router.Saturated()) || !f.readAgain.IsZero()
}

// sendAgain resends the failed dead-lettered messages whose backoff has elapsed.
func (f *Forwarder) sendAgain() {
	now := time.Now()
	waiting := f.failing[:0]
	var due []*attempt
	for _, m := range f.failing {
		if m.due.After(now) {
			waiting = append(waiting, m)
			f.host.ScheduleBy(m.due)
			continue
		}
		due = append(due, m)
	}
	clear(f.failing[len(waiting):])
	f.failing = waiting
	for i, m := range due {
		if f.mustWait() {
			f.failing = append(f.failing, due[i:]...)
			return
		}
		if _, ok := f.Lookup(m.Number); ok { // resend only if it is still pending; an operator may have moved it
			f.send(m, retryTarget{})
		} else {
			delete(f.sent, m.Number)
		}
	}
}

// Lookup finds a dead-lettered message that is not yet known to have reached its targets.
func (f *Forwarder) Lookup(number uint64) (dead queue.DeadLetter, ok bool) {
	f.env.Store.With(f.id, func(sq *queue.Queue) {
		if list := sq.DeadLetters(number-1, 1); len(list) > 0 && list[0].Number == number {
			dead, ok = list[0], true
		}
	})
	return dead, ok
}

// sendLater schedules a retry of m after a backoff.
func (f *Forwarder) sendLater(m *attempt) {
	m.due = time.Now().Add(retryBackoff.Delay(m.tries))
	m.tries++
	f.failing = append(f.failing, m)
	f.host.ScheduleBy(m.due)
}

// send sends one message, and returns false if the message cannot be read or must wait for memory. The second argument
// identifies the retry queue that the message came from, or is zero. If an operator is moving the message,
// send skips it and checks again later.
func (f *Forwarder) send(m *attempt, retrying retryTarget) bool {
	xmaps.Put(&f.sent, m.Number, m.safe)
	if _, moving := f.moving[m.Number]; moving {
		if from := f.retryQueues[retrying]; from != nil {
			from.inFlight--
		}
		f.sendLater(m)
		return true
	}
	msg, _, err := f.env.Store.Message(&m.Item)
	if err != nil {
		f.env.Store.Report(err, "queue", f.id, "dead_letter", m.Number)
		f.readAgain = time.Now().Add(store.ReadRetry)
		if from := f.retryQueues[retrying]; from != nil {
			from.inFlight--
			from.add(m.Number, m.safe)
			delete(f.sent, m.Number)
		} else {
			f.failing = append(f.failing, m) // it is due at once
		}
		f.host.ScheduleBy(f.readAgain)
		return false
	}
	m.hops, m.aside = msg.Hops, false
	size := msg.PayloadSize()
	fits := f.reserve(m, retrying, int64(size))
	if !fits {
		return false
	}
	msg.Unpin()
	f.inFlight++
	f.bytes += size
	dead := Message{Reason: m.Reason, DeadLetteredAt: m.Died, Message: msg, Safe: m.safe, Avoid: f.avoid(m, retrying)}
	m.outcome = queue.DeadLetterConfirmed
	dead.Dropped = func(outcome queue.Counter) { m.outcome = outcome }
	settings := f.settings
	firstAttempt := m.tries == 0 && retrying == retryTarget{}
	if former := f.former; former != nil && !settings.DeadLetters && firstAttempt {
		settings = former // the dead-letter exchange was removed while the message was pending; try the old exchange once
	}
	f.env.Router.Route(settings, dead, func(err error) {
		f.env.Loop.Post(func() { f.handleResult(m, size, retrying, err) })
	})
	return true
}

// handleResult handles the result of sending m.
func (f *Forwarder) handleResult(m *attempt, size int, from retryTarget, err error) {
	if f.host.Removed() {
		return
	}
	f.host.Schedule()
	result := f.env.Router.Classify(err)
	if !m.aside {
		f.inFlight--
		f.bytes -= size
		f.retryQueues[from].recordResult(from, result, err)
	}
	f.await(m, result.Silent)
	m.aside = result.Overdue
	if result.Overdue {
		f.sent[m.Number] = result.Safe
		return
	}
	if err == nil || result.Full {
		delete(f.sent, m.Number)
	}
	f.release(int64(size))
	f.blocked.release(m.skipped)
	if err == nil {
		f.env.Batch.EndDeadLetter(f.id, m.Number, m.outcome)
		return
	}
	if now := time.Now(); now.Sub(f.warned) > warnInterval {
		f.warned = now
		f.env.Loop.Logger.Warn("dead-lettering is delayed; retrying", "vhost", f.settings.VHost, "queue", f.settings.Name,
			"dead_letter_exchange", f.settings.DeadLetterExchange, "pending", f.pending, "error", err)
	}
	if result.Full {
		f.park(m, result.Safe, retryTarget{result.Target, m.hops})
		return
	}
	f.sendLater(m)
}
