package leader

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

const (
	// maxDeadLettersInFlight and letterBytesAhead bound the dead letters of a queue that are
	// on their way at once.
	maxDeadLettersInFlight     = 256
	maxDeadLetterBytesInFlight = 1 << 20
	// maxRetryQueueBytes bounds the lines of those of a queue whose targets are known to be full, and
	// which others overtake: beyond it the others wait as well.
	maxRetryQueueBytes = 32 << 20
	// The first and the longest pause before one that failed is tried again.
	minDeadLetterBackoff = 100 * time.Millisecond
	maxDeadLetterBackoff = 5 * time.Second
	// deadLetterWarnInterval is how often a queue whose dead letters fail is complained about.
	deadLetterWarnInterval = time.Minute
	// drainTimeout is how long a deleted queue waits for its dead letters.
	drainTimeout = 30 * time.Second
)

// maxNodeBytesInFlight bounds the dead letters of a node that are on their way at once. Each queue may have one beyond it, so
// that those whose targets do not answer hold up no others.
const maxNodeBytesInFlight = 64 << 20

// Underway counts the bytes of dead letters on their way. The zero value is ready, for any goroutine.
type Underway struct{ bytes atomic.Int64 }

func (u *Underway) full() bool { return u.bytes.Load() >= maxNodeBytesInFlight }

// carry counts a letter until done is called for the last time.
func (u *Underway) carry(size int, done func(error)) func(error) {
	u.bytes.Add(int64(size))
	return func(err error) {
		if _, waits := errors.AsType[*Silent](err); !waits {
			u.bytes.Add(-int64(size))
		}
		done(err)
	}
}

// deadLetterState are a queue's dead deadLetterState on their way. What is pending is in the log:
// a new leader sends again what this one did not see arrive.
type deadLetterState struct {
	pending     uint64 // in the state
	after       uint64 // the highest number that was sent
	inFlight    int    // sent, and not answered
	bytes       int    // of those
	failing     []*deadLetterAttempt
	retryQueues map[retryTarget]*retryQueue // where there is no room
	blocked     blockedTargets              // around those
	moving      map[uint64]struct{}         // an operator moves or drops them
	warned      time.Time                   // that they fail
}

// deadLetterAttempt is one that is tried again.
type deadLetterAttempt struct {
	queue.DeadLetter
	safe    []queue.ID    // the targets that have it
	skipped []retryTarget // out, when it was sent last, for they are full
	silent  []retryTarget // which have not answered for long
	aside   bool          // it was sent, and does not count as flying any more, for some are silent
	hops    uint8
	tries   int
	due     time.Time
}

// sendDeadLetters sends what there is room for.
func (e *Engine) sendDeadLetters(q *queueRuntime) {
	l := &q.deadLetters
	if e.deadLetter == nil || l.pending == 0 {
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

// nodeLimitReached tells whether a queue's next letter has to wait for an answer to one before.
func (e *Engine) nodeLimitReached(l *deadLetterState) bool {
	return l.inFlight > 0 && e.cfg.Underway.full()
}

// sendAgain sends those that failed and have waited.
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

// pendingDeadLetter finds a dead letter that is not known to be safe.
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

// sendLater lets a letter wait before it is sent again.
func (e *Engine) sendLater(q *queueRuntime, m *deadLetterAttempt) {
	m.due = time.Now().Add(deadLetterBackoff(m.tries))
	m.tries++
	q.deadLetters.failing = append(q.deadLetters.failing, m)
	e.scheduleBy(q, m.due)
}

// sendDeadLetter sends one, out of a line unless that is of no target; false when it cannot be read.
// One that an operator moves is left to that, and looked at again later.
func (e *Engine) sendDeadLetter(q *queueRuntime, m *deadLetterAttempt, retrying retryTarget) bool {
	if _, moving := q.deadLetters.moving[m.Number]; moving {
		if from := q.deadLetters.retryQueues[retrying]; from != nil {
			from.inFlight--
		}
		e.sendLater(q, m)
		return true
	}
	message, _, err := e.cfg.Log.Message(m.Ref)
	if err != nil {
		e.logger.Error("cannot read a dead-lettered message from the log", "queue", q.id, "number", m.Number, "error", err)
		e.fail(err)
		return false
	}
	m.hops, m.aside = message.Hops, false
	size := len(message.Body) + len(message.Properties)
	q.deadLetters.inFlight++
	q.deadLetters.bytes += size
	dead := Dead{Reason: m.Reason, Died: m.Died, Message: message, Safe: m.safe, Avoid: q.deadLetters.avoid(m, retrying)}
	e.deadLetter(q.settings, dead, func(err error) {
		e.inbox.post(func() { e.handleDeadLetterResult(q, m, size, retrying, err) })
	})
	return true
}

// handleDeadLetterResult hears what became of one.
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
	if m.aside = waits; waits {
		return
	}
	l.blocked.release(m.skipped)
	if err == nil {
		e.control.settle(q.id, deadLettered, m.Number, 0)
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

// drainDeleted forgets a deleted queue once its dead letters are safe, or at last.
func (e *Engine) drainDeleted(q *queueRuntime) {
	q.stalled = false
	e.sendDeadLetters(q)
	late := !time.Now().Before(q.drainDeadline)
	if !late && (q.deadLetters.pending > 0 || q.leaving > 0) {
		e.scheduleBy(q, q.drainDeadline)
		return
	}
	if late {
		e.logger.Warn("queue deleted with undelivered dead-lettered messages, which are dropped", "vhost", q.settings.VHost, "queue", q.settings.Name, "messages", q.deadLetters.pending)
	}
	q.drainDeadline = time.Now().Add(drainTimeout) // asked for once in a while
	e.control.submit(queue.Forget{Queue: q.id}, nil)
}
