package leader

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

// Full is the error of a dead letter that a target does not take.
type Full struct {
	Target queue.ID
	Safe   []queue.ID // the targets that have it
	Err    error
}

func (f *Full) Error() string { return fmt.Sprintf("target queue with ID %d: %v", f.Target, f.Err) }

// Unwrap is what the target said.
func (f *Full) Unwrap() error { return f.Err }

// Silent says of a dead letter that is on its way which targets have not answered for long. They
// may still take it: it must not be sent again before they have.
type Silent struct{ Targets []queue.ID }

func (s *Silent) Error() string { return fmt.Sprintf("target queues %v are not responding", s.Targets) }

// retryTarget is where dead letters find no room: at a target, and for those that were passed on
// equally often. There may be room for those that were more often.
type retryTarget struct {
	target queue.ID
	hops   uint8
}

// retryQueue are the dead letters that wait for one way, in their order. The first is tried now
// and then; once it is taken the others follow, ever more at once.
type retryQueue struct {
	backlog
	inFlight int
	allowed  int // to fly
	tries    int // of the first, in vain
	silent   int // letters that its target has, and does not answer for: until then no other is sent
	due      time.Time
}

// recordResult hears of one that was sent out of the line, if it was, which is nil then.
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

// retryQueueBytes is how many bytes the lines take.
func (l *deadLetterState) retryQueueBytes() (bytes int) {
	for _, rq := range l.retryQueues {
		bytes += rq.bytes
	}
	return bytes
}

// sendParked tries those again whose target was full.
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

// park puts a letter that some targets have into the line for a way. Of those that were
// refused together, one moves the next try; those that left it out do not.
func (e *Engine) park(q *queueRuntime, m *deadLetterAttempt, safe []queue.ID, to retryTarget) {
	rq := q.deadLetters.retryQueueFor(to)
	rq.add(m.Number, safe)
	first := rq.first() == m.Number && !slices.Contains(m.skipped, to)
	if now := time.Now(); rq.allowed == 0 || !rq.due.After(now) && first {
		rq.allowed = 1
		rq.due = now.Add(deadLetterBackoff(rq.tries))
		rq.tries++
	}
	e.scheduleBy(q, rq.due)
}

// retryQueueFor returns that for a way, which others leave out from now on.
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

// await notes who is silent about a letter that was sent, nil: nobody any more. The ways of those that have
// answered are tried again.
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
		if rq.silent--; rq.silent == 0 {
			rq.allowed, rq.due = max(rq.allowed, 1), time.Time{}
		}
	}
}

// refused parks a letter that a target did not take.
func (e *Engine) refused(q *queueRuntime, m *deadLetterAttempt, err error) bool {
	full, ok := errors.AsType[*Full](err)
	if !ok {
		return false
	}
	e.park(q, m, full.Safe, retryTarget{full.Target, m.hops})
	return true
}

// avoid tells whoever passes m on which targets are full for it, but for the one whose turn it is.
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
