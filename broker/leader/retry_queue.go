package leader

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

// Full is the error for a dead-lettered message that a target rejects.
type Full struct {
	Target queue.ID
	Safe   []queue.ID // the targets that have it
	Err    error
}

func (f *Full) Error() string { return fmt.Sprintf("target queue with ID %d: %v", f.Target, f.Err) }

// Unwrap is what the target said.
func (f *Full) Unwrap() error { return f.Err }

// Silent lists the targets whose response to an in-flight dead-lettered message is overdue. They may still accept
// the message, so it must not be sent again until they respond.
type Silent struct{ Targets []queue.ID }

func (s *Silent) Error() string { return fmt.Sprintf("target queues %v are not responding", s.Targets) }

// retryTarget identifies a retry queue by target queue and hop count. The hop count is part of the key because a
// full target may still accept messages that were dead-lettered more often.
type retryTarget struct {
	target queue.ID
	hops   uint8
}

// retryQueue holds, in order, the dead-lettered messages that wait for one retryTarget. The first is retried with
// backoff. Once the target accepts it, the others follow in a growing window.
type retryQueue struct {
	backlog
	inFlight int
	allowed  int // window size: the limit for inFlight
	tries    int // failed attempts of the first message
	silent   int // messages whose response from the target is overdue; nothing is sent while there are any
	due      time.Time
}

// recordResult records the result of a message that was sent from this retry queue. The receiver is nil if the
// message did not come from a retry queue.
func (u *retryQueue) recordResult(from retryTarget, err error) {
	if u == nil {
		return
	}
	u.inFlight--
	taken := err == nil
	if full, ok := errors.AsType[*Full](err); ok {
		taken = slices.Contains(full.Safe, from.target)
	} else if silent, ok := errors.AsType[*Silent](err); ok {
		taken = !slices.Contains(silent.Targets, from.target)
	}
	if taken {
		u.allowed, u.tries = min(u.allowed+1, maxDeadLettersInFlight), 0
	}
}

// retryQueueBytes returns the memory use of all retry queues.
func (l *deadLetterState) retryQueueBytes() (bytes int) {
	for _, rq := range l.retryQueues {
		bytes += rq.bytes
	}
	return bytes
}

// sendParked sends messages from the retry queues that are due.
func (e *Engine) sendParked(q *queueRuntime) {
	l := &q.deadLetters
	now := time.Now()
	for to, rq := range l.retryQueues {
		if rq.silent > 0 {
			continue
		}
		if rq.due.After(now) {
			e.scheduleBy(q, rq.due)
			continue
		}
		for rq.inFlight < rq.allowed && !rq.empty() && l.hasCapacity() && !e.nodeLimitReached(l) {
			number, safe := rq.take()
			dead, ok := e.pendingDeadLetter(q.id, number)
			if !ok {
				continue
			}
			rq.inFlight++
			if !e.sendDeadLetter(q, &deadLetterAttempt{DeadLetter: dead, safe: safe}, to) {
				return
			}
		}
		if rq.empty() && rq.inFlight == 0 && l.blocked.unblock(to) {
			delete(l.retryQueues, to)
		}
	}
}

// park adds m to the retry queue of a target. safe lists the targets that already have m. When several messages
// are rejected together, only one of them extends the backoff. Messages that skipped the target do not extend it.
func (e *Engine) park(q *queueRuntime, m *deadLetterAttempt, safe []queue.ID, to retryTarget) {
	rq := q.deadLetters.retryQueueFor(to)
	rq.add(m.Number, safe)
	first := rq.first() == m.Number && !slices.Contains(m.skipped, to)
	if now := time.Now(); rq.allowed == 0 || (!rq.due.After(now) && first) {
		rq.allowed = 1
		rq.due = now.Add(deadLetterBackoff(rq.tries))
		rq.tries++
	}
	e.scheduleBy(q, rq.due)
}

// retryQueueFor returns the retry queue of a target. If there is none, it creates one and blocks the target for
// other messages.
func (l *deadLetterState) retryQueueFor(to retryTarget) *retryQueue {
	rq := l.retryQueues[to]
	if rq == nil {
		rq = &retryQueue{}
		if l.retryQueues == nil {
			l.retryQueues = make(map[retryTarget]*retryQueue)
		}
		l.retryQueues[to] = rq
		l.blocked.block(to)
	}
	return rq
}

// await records which targets are overdue in responding to m; silent is nil if there are none left. The retry
// queues of targets that have responded resume.
func (l *deadLetterState) await(m *deadLetterAttempt, silent *Silent) {
	was := m.silent
	m.silent = nil
	if silent != nil {
		for _, target := range silent.Targets {
			to := retryTarget{target, m.hops}
			m.silent = append(m.silent, to)
			l.retryQueueFor(to).silent++
		}
	}
	for _, to := range was {
		rq := l.retryQueues[to]
		rq.silent--
		if rq.silent == 0 {
			rq.allowed, rq.due = max(rq.allowed, 1), time.Time{}
		}
	}
}

// refused parks m if err says that a target rejected it, and reports whether it did.
func (e *Engine) refused(q *queueRuntime, m *deadLetterAttempt, err error) bool {
	full, ok := errors.AsType[*Full](err)
	if !ok {
		return false
	}
	e.park(q, m, full.Safe, retryTarget{full.Target, m.hops})
	return true
}

// avoid returns the Dead.Avoid function for m. It skips all blocked targets except turn, the one that is being
// retried.
func (l *deadLetterState) avoid(m *deadLetterAttempt, turn retryTarget) func(queue.ID) bool {
	m.skipped = nil
	return func(target queue.ID) bool {
		to := retryTarget{target, m.hops}
		if to == turn || !l.blocked.skip(to) {
			return false
		}
		m.skipped = append(m.skipped, to)
		return true
	}
}
