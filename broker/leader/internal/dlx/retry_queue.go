package dlx

import (
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/xmaps"
)

// retryTarget identifies a retry queue by target queue and hop count (the number of times a message was dead-lettered). A full target may
// still accept messages with a higher hop count, so these get their own retry queue and do not wait behind the rejected ones.
type retryTarget struct {
	target queue.ID
	hops   uint8
}

// retryQueue is the ordered list of dead-lettered messages waiting for one retryTarget. The first message is retried with backoff. Once the
// target accepts that message, the rest are sent with a growing window size.
type retryQueue struct {
	backlog
	inFlight int
	allowed  int // window size: the limit for inFlight
	tries    int // failed attempts of the first message
	silent   int // number of overdue responses from the target; sending pauses while it is nonzero
	due      time.Time
}

// recordResult records the result of a message that was sent from this retry queue. The receiver is nil if the
// message did not come from a retry queue.
func (u *retryQueue) recordResult(from retryTarget, result Result, err error) {
	if u == nil {
		return
	}
	u.inFlight--
	taken := err == nil
	if result.Full {
		taken = slices.Contains(result.Safe, from.target)
	} else if result.Overdue {
		taken = !slices.Contains(result.Silent, from.target)
	}
	if taken {
		u.allowed, u.tries = min(u.allowed+1, maxInFlight), 0
	}
}

// retryQueueBytes returns the memory use of all retry queues.
func (f *Forwarder) retryQueueBytes() (bytes int) {
	for _, rq := range f.retryQueues {
		bytes += rq.bytes
	}
	return bytes
}

// sendParked sends messages from each retry queue whose backoff has elapsed.
func (f *Forwarder) sendParked() {
	now := time.Now()
	for to, rq := range f.retryQueues {
		if rq.silent > 0 {
			continue
		}
		if rq.due.After(now) {
			f.host.ScheduleBy(rq.due)
			continue
		}
		for rq.inFlight < rq.allowed && !rq.empty() && f.hasCapacity() && !f.mustWait() {
			number, safe := rq.take()
			dead, ok := f.Lookup(number)
			if !ok {
				continue
			}
			rq.inFlight++
			if !f.send(&attempt{DeadLetter: dead, safe: safe}, to) {
				return
			}
		}
		if !rq.empty() || rq.inFlight != 0 {
			continue
		}
		if f.blocked.unblock(to) {
			delete(f.retryQueues, to)
		}
	}
}

// park adds m to a target's retry queue. safe lists the targets that already have m. The queue's backoff grows once per failed round,
// however many messages were rejected. A message that merely skipped the blocked target is not a failure.
func (f *Forwarder) park(m *attempt, safe []queue.ID, to retryTarget) {
	rq := f.retryQueueFor(to)
	rq.add(m.Number, safe)
	first := rq.first() == m.Number && !slices.Contains(m.skipped, to)
	if now := time.Now(); rq.allowed == 0 || (!rq.due.After(now) && first) {
		rq.allowed = 1
		rq.due = now.Add(retryBackoff.Delay(rq.tries))
		rq.tries++
	}
	f.host.ScheduleBy(rq.due)
}

// retryQueueFor returns the retry queue of a target. If there is none, it creates one and blocks the target for
// other messages.
func (f *Forwarder) retryQueueFor(to retryTarget) *retryQueue {
	rq := f.retryQueues[to]
	if rq == nil {
		rq = &retryQueue{}
		xmaps.Put(&f.retryQueues, to, rq)
		f.blocked.block(to)
	}
	return rq
}

// await pauses the retry queues of the targets in silent, which are late in responding to m. If a target that was late before has now
// responded and owes no other response, its retry queue resumes.
func (f *Forwarder) await(m *attempt, silent []queue.ID) {
	was := m.silent
	m.silent = nil
	for _, target := range silent {
		to := retryTarget{target, m.hops}
		m.silent = append(m.silent, to)
		f.retryQueueFor(to).silent++
	}
	for _, to := range was {
		rq := f.retryQueues[to]
		rq.silent--
		if rq.silent == 0 {
			rq.allowed, rq.due = max(rq.allowed, 1), time.Time{}
		}
	}
}

// avoid returns the Dead.Avoid function for m, which skips every blocked target except the one being retried.
func (f *Forwarder) avoid(m *attempt, turn retryTarget) func(queue.ID) bool {
	m.skipped = nil
	return func(target queue.ID) bool {
		to := retryTarget{target, m.hops}
		if to == turn || !f.blocked.skip(to) {
			return false
		}
		m.skipped = append(m.skipped, to)
		return true
	}
}

// blockedTargets is the set of full or unresponsive dead-letter targets, which the router skips. A message that skips a target joins that
// target's retry queue later, when the router reports its result. The target stays blocked until all such messages have joined, or newer
// messages could overtake them.
type blockedTargets struct {
	mu    sync.Mutex
	count map[retryTarget]int // per blocked target, the number of messages that skipped it and await a result
}

// block makes messages skip a target from now on.
func (d *blockedTargets) block(to retryTarget) {
	d.mu.Lock()
	defer d.mu.Unlock()
	xmaps.Put(&d.count, to, 0)
}

// unblock unblocks a target. It does nothing and returns false if any message has skipped the target and still awaits a result.
func (d *blockedTargets) unblock(to retryTarget) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.count[to] > 0 {
		return false
	}
	delete(d.count, to)
	return true
}

// skip reports whether a message must skip a target, and counts the message if so.
func (d *blockedTargets) skip(to retryTarget) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	n, blocked := d.count[to]
	if blocked {
		d.count[to] = n + 1
	}
	return blocked
}

// release records that a message that skipped the given targets has its result, so it no longer keeps them blocked.
func (d *blockedTargets) release(left []retryTarget) {
	if len(left) == 0 {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, to := range left {
		d.count[to]--
	}
}
