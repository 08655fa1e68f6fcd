package leader

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

const (
	// maxDeadLettersInFlight and maxDeadLetterBytesInFlight limit the dead-lettered messages that one queue has in
	// flight.
	maxDeadLettersInFlight     = 256
	maxDeadLetterBytesInFlight = 1 << 20
	// maxRetryQueueBytes limits the memory of one queue's retry queues. Below the limit, messages for other targets
	// overtake those that wait for a full target. Above it, they wait too.
	maxRetryQueueBytes = 32 << 20
	// The shortest and longest delay before a failed dead-lettered message is retried.
	minDeadLetterBackoff = 100 * time.Millisecond
	maxDeadLetterBackoff = 5 * time.Second
	// deadLetterWarnInterval is the minimum time between warnings about one queue's dead-lettering failures.
	deadLetterWarnInterval = time.Minute
	// drainTimeout is how long a deleted queue waits for its dead-lettered messages to reach their targets.
	drainTimeout = 30 * time.Second
)

// maxNodeBytesInFlight limits the dead-lettered messages that a node has in flight. Each queue may exceed it by
// one message, so that queues with unresponsive targets do not block the others.
const maxNodeBytesInFlight = 64 << 20

// Underway counts the bytes of dead-lettered messages in flight. The zero value is ready for use, and it is safe
// for concurrent use.
type Underway struct{ bytes atomic.Int64 }

func (u *Underway) full() bool { return u.bytes.Load() >= maxNodeBytesInFlight }

// carry counts a message as in flight until the returned function is called with a final result.
func (u *Underway) carry(size int, done func(error)) func(error) {
	u.bytes.Add(int64(size))
	return func(err error) {
		if _, waits := errors.AsType[*Silent](err); !waits {
			u.bytes.Add(-int64(size))
		}
		done(err)
	}
}

// deadLetterState tracks the delivery of one queue's dead-lettered messages to their targets. The pending messages
// are recorded in the log, so a new leader resends those whose arrival this leader has not committed.
type deadLetterState struct {
	pending     uint64 // number of pending messages in the state machine
	after       uint64 // the highest number that was sent
	inFlight    int    // sent and waiting for a result
	bytes       int    // size of the messages in flight
	failing     []*deadLetterAttempt
	retryQueues map[retryTarget]*retryQueue // one for each full or unresponsive target
	blocked     blockedTargets              // the targets that have a retry queue, which other messages skip
	moving      map[uint64]struct{}         // messages that an operator is moving or dropping
	warned      time.Time                   // when a failure was last logged
	former      *queue.Settings             // from before the dead-letter exchange was removed; nil if it never was
}

// deadLetterAttempt is one dead-lettered message with its retry state.
type deadLetterAttempt struct {
	queue.DeadLetter
	safe    []queue.ID    // targets that already have the message
	skipped []retryTarget // blocked targets that the last send skipped
	silent  []retryTarget // targets whose response is overdue
	aside   bool          // sent, but no longer counted as in flight because a response is overdue
	hops    uint8
	outcome queue.Counter // if the last send succeeds
	tries   int
	due     time.Time
}

// sendDeadLetters sends as many pending dead-lettered messages as the in-flight limits allow.
func (e *Engine) sendDeadLetters(q *queueRuntime) {
	l := &q.deadLetters
	if e.deadLetter == nil || l.pending == 0 || e.settings.pending() {
		return
	}
	e.sendAgain(q)
	e.sendParked(q)
	for l.hasCapacity() && !e.nodeLimitReached(l) && l.retryQueueBytes() < maxRetryQueueBytes {
		var list []queue.DeadLetter
		e.cfg.Log.Locked(func(st *queue.State) {
			if sq := st.Queue(q.id); sq != nil {
				list = sq.DeadLetters(l.after, min(64, maxDeadLettersInFlight-l.inFlight-len(l.failing)))
			}
		})
		if len(list) == 0 {
			return
		}
		for i := range list {
			if !l.hasCapacity() || e.nodeLimitReached(l) {
				return
			}
			l.after = list[i].Number
			if !e.sendDeadLetter(q, &deadLetterAttempt{DeadLetter: list[i]}, retryTarget{}) {
				return
			}
		}
	}
}

func deadLetterBackoff(tries int) time.Duration {
	return min(minDeadLetterBackoff<<min(tries, 10), maxDeadLetterBackoff)
}

func (l *deadLetterState) hasCapacity() bool {
	return l.inFlight+len(l.failing) < maxDeadLettersInFlight && l.bytes < maxDeadLetterBytesInFlight
}

// nodeLimitReached reports whether the node-wide limit makes a queue wait for a result before it sends its next
// dead-lettered message.
func (e *Engine) nodeLimitReached(l *deadLetterState) bool {
	return l.inFlight > 0 && e.cfg.Underway.full()
}

// sendAgain resends the failed dead-lettered messages whose backoff has elapsed.
func (e *Engine) sendAgain(q *queueRuntime) {
	l := &q.deadLetters
	now := time.Now()
	waiting := l.failing[:0]
	var due []*deadLetterAttempt
	for _, m := range l.failing {
		if m.due.After(now) {
			waiting = append(waiting, m)
			e.scheduleBy(q, m.due)
			continue
		}
		due = append(due, m)
	}
	clear(l.failing[len(waiting):])
	l.failing = waiting
	for i, m := range due {
		if e.nodeLimitReached(l) {
			l.failing = append(l.failing, due[i:]...)
			return
		}
		if _, ok := e.pendingDeadLetter(q.id, m.Number); ok { // no operator has moved it
			e.sendDeadLetter(q, m, retryTarget{})
		}
	}
}

// pendingDeadLetter looks up a dead-lettered message that is not yet known to have reached its targets.
func (e *Engine) pendingDeadLetter(id queue.ID, number uint64) (dead queue.DeadLetter, ok bool) {
	e.cfg.Log.Locked(func(s *queue.State) {
		if sq := s.Queue(id); sq != nil {
			if list := sq.DeadLetters(number-1, 1); len(list) > 0 && list[0].Number == number {
				dead, ok = list[0], true
			}
		}
	})
	return dead, ok
}

// sendLater schedules a retry of m after a backoff.
func (e *Engine) sendLater(q *queueRuntime, m *deadLetterAttempt) {
	m.due = time.Now().Add(deadLetterBackoff(m.tries))
	m.tries++
	q.deadLetters.failing = append(q.deadLetters.failing, m)
	e.scheduleBy(q, m.due)
}

// sendDeadLetter sends one message, and returns false if it cannot be read from the log. retrying identifies the
// retry queue that the message was taken from, and is zero if there is none. A message that an operator is moving
// is not sent now, but checked again later.
func (e *Engine) sendDeadLetter(q *queueRuntime, m *deadLetterAttempt, retrying retryTarget) bool {
	if _, moving := q.deadLetters.moving[m.Number]; moving {
		if from := q.deadLetters.retryQueues[retrying]; from != nil {
			from.inFlight--
		}
		e.sendLater(q, m)
		return true
	}
	message, _, err := e.readMessage(&m.Item)
	if err != nil {
		e.logger.Error("cannot read a dead-lettered message from the log", "queue", q.id, "number", m.Number, "error", err)
		e.fail(err)
		return false
	}
	m.hops, m.aside = message.Hops, false
	size := message.PayloadSize()
	q.deadLetters.inFlight++
	q.deadLetters.bytes += size
	dead := Dead{Reason: m.Reason, Died: m.Died, Message: message, Safe: m.safe, Avoid: q.deadLetters.avoid(m, retrying)}
	m.outcome = queue.DeadLetterConfirmed
	dead.Dropped = func(outcome queue.Counter) { m.outcome = outcome }
	settings := &q.settings
	firstAttempt := m.tries == 0 && retrying == retryTarget{}
	if former := q.deadLetters.former; former != nil && !settings.DeadLetters && firstAttempt {
		settings = former // removing the exchange drops only the messages that their targets have refused
	}
	e.deadLetter(*settings, dead, func(err error) {
		e.inbox.post(func() { e.handleDeadLetterResult(q, m, size, retrying, err) })
	})
	return true
}

// handleDeadLetterResult handles the result of sending m.
func (e *Engine) handleDeadLetterResult(q *queueRuntime, m *deadLetterAttempt, size int, from retryTarget, err error) {
	if e.queues[q.id] != q {
		return
	}
	l := &q.deadLetters
	e.schedule(q)
	silent, waits := errors.AsType[*Silent](err)
	if !m.aside {
		l.inFlight--
		l.bytes -= size
		l.retryQueues[from].recordResult(from, err)
	}
	l.await(m, silent)
	m.aside = waits
	if waits {
		return
	}
	l.blocked.release(m.skipped)
	if err == nil {
		e.control.endDeadLetter(q.id, m.Number, m.outcome)
		return
	}
	if now := time.Now(); now.Sub(l.warned) > deadLetterWarnInterval {
		l.warned = now
		e.logger.Warn("dead-lettering is delayed; retrying", "vhost", q.settings.VHost, "queue", q.settings.Name,
			"dead_letter_exchange", q.settings.DeadLetterExchange, "pending", l.pending, "error", err)
	}
	if e.refused(q, m, err) {
		return
	}
	e.sendLater(q, m)
}

// drainDeleted removes a deleted queue once its dead-lettered messages have reached their targets, or when
// drainTimeout has passed.
func (e *Engine) drainDeleted(q *queueRuntime) {
	q.stalled = false
	e.sendDeadLetters(q)
	late := !time.Now().Before(q.drainDeadline)
	if !late && (q.deadLetters.pending > 0 || q.leaving > 0) {
		e.scheduleBy(q, q.drainDeadline)
		return
	}
	q.drainDeadline = time.Now().Add(drainTimeout) // asked for once in a while
	e.control.submit(queue.Forget{Queue: q.id}, nil)
}
