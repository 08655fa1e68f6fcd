package edge

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/wait"
)

// This file is the edge's side of the protocol that leader/relocation.go describes. detour.go handles the publishes.

const (
	// relocationPoll is the least time between two checks of the moves in progress, and relocationRetry the most.
	relocationPoll = 2 * time.Millisecond
	// relocationRetry is also how long a refused request waits before it goes to the same group again. Publishes back off from there.
	relocationRetry = 20 * time.Millisecond
	// relocationPatience replaces relocationRetry for a subscription while the queue's move is active. It is also how long a subscription
	// stays with the old group after the switch, so that the deliveries in transit arrive.
	relocationPatience = 250 * time.Millisecond
)

// moves follows the queues that move between groups.
type moves struct {
	e    *Edge
	wake chan struct{}
	// waiting has the subscriptions that are between two groups. It never has a link, and its mu is taken after that of other attachments.
	waiting   *attachment
	transfers atomic.Uint64 // counts the subscriptions that have entered or left waiting

	mu       sync.Mutex
	switched map[queue.ID]time.Time // the queues that may still have subscriptions in their old group
	asked    map[queue.ID]question  // the arriving queues whose leader is waiting for this node
}

// question records when a leader first called resuming for a move.
type question struct {
	number  uint64
	lastSub uint64 // later subscriptions have begun after the hold
}

// departure records where a waiting subscription has come from.
type departure struct {
	from Target
	at   time.Time
}

func newMoves(e *Edge) *moves {
	return &moves{
		e: e, wake: make(chan struct{}, 1), waiting: newAttachment(e, Target{}),
		switched: make(map[queue.ID]time.Time), asked: make(map[queue.ID]question),
	}
}

func (m *moves) signal() { wait.Signal(m.wake) }

// Relocated tells the edge that a move of a queue has ended, with the queue at the given target.
func (e *Edge) Relocated(id queue.ID, to Target) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.relocated(id, to)
}

func (e *Edge) relocated(id queue.ID, to Target) {
	e.forgets++
	if from, known := e.targets[id]; known && from != to {
		e.targets[id] = to
		e.divert(id, from)
	}
	e.moves.mu.Lock()
	e.moves.switched[id] = time.Now()
	e.moves.mu.Unlock()
	e.moves.signal()
}

// Reset is like ForgetAll, but follows the moves that the reset has skipped. It takes the targets of all replicated queues.
func (e *Edge) Reset(targets map[queue.ID]Target) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.forgets++
	for id, from := range e.targets {
		if to, defined := targets[id]; !defined {
			delete(e.targets, id)
		} else if to != from {
			e.relocated(id, to)
		}
	}
}

// run follows the moves until ctx ends. It polls, because a move ends within milliseconds, and many events can unblock it.
func (m *moves) run(ctx context.Context) {
	for began := time.Now(); ; {
		var again <-chan time.Time
		if m.advance() {
			again = time.After(min(max(time.Since(began)/8, relocationPoll), relocationRetry))
		}
		select {
		case <-ctx.Done():
			return
		case <-m.wake:
			began = time.Now()
		case <-again:
		}
	}
}

// advance reports whether work is left.
func (m *moves) advance() bool {
	e := m.e
	e.mu.RLock()
	detours := slices.Collect(maps.Keys(e.detours))
	e.mu.RUnlock()
	for _, id := range detours {
		e.endDetour(id)
	}
	m.mu.Lock()
	var overdue []queue.ID
	for id, at := range m.switched {
		if time.Since(at) >= relocationPatience {
			overdue = append(overdue, id)
			delete(m.switched, id)
		}
	}
	left := len(m.switched)
	m.mu.Unlock()
	for _, id := range overdue {
		m.collect(id)
	}
	return m.resubscribe()+left+len(detours) > 0
}

// collect takes a queue's subscriptions from its old group, whose leader has not ended them. That leader may have failed.
func (m *moves) collect(id queue.ID) {
	to, defined := m.e.target(id)
	for _, a := range m.e.allAttachments() {
		if !defined || a.target == to || a == m.waiting {
			continue
		}
		a.events.Lock()
		a.mu.Lock()
		for _, s := range a.subs {
			if s.queue != id {
				continue
			}
			if m.depart(s); a.link != nil { // the leader keeps s until the link ends, if the queue has already moved back
				a.link.fail()
			}
		}
		a.mu.Unlock()
		a.events.Unlock()
	}
}

// depart makes a subscription wait for its queue's next group. The caller holds the events and mu of its attachment.
func (m *moves) depart(s *subscription) {
	a := s.a
	if a.link != nil && s.unacked.Len() > 0 { // this link's pings must not vouch for deliveries that another leader can requeue
		a.link.lease.Store(a.link.lease.Load().Successor())
	}
	s.memory.Unreserve()
	a.cancelConfirmed(s.id)
	m.waiting.mu.Lock()
	s.departure = departure{a.target, time.Now()}
	m.transfer(s, m.waiting)
	m.waiting.mu.Unlock()
	a.settled(0)
	m.signal()
}

// transfer moves a subscription to another attachment, with its uncommitted settlements. The caller holds the mu of both.
func (m *moves) transfer(s *subscription, to *attachment) {
	from := s.a
	var uncommitted []leader.Settle
	from.unsettled = slices.DeleteFunc(from.unsettled, func(u leader.Settle) bool {
		if u.Sub == s.id && u.Answer != leader.Unseen { // see attachment.resumption
			uncommitted = append(uncommitted, u)
		}
		return u.Sub == s.id
	})
	s.modified = append(uncommitted, s.modified...)
	if s.queued {
		from.work = slices.DeleteFunc(from.work, func(other *subscription) bool { return other == s })
	}
	if s.state == releasing {
		from.releasing, to.releasing = from.releasing-1, to.releasing+1
	}
	delete(from.subs, s.id)
	from.progressed()

	s.id = m.e.subs.Add(1) // so that a late event of the earlier leader cannot end it again
	for i := range s.modified {
		s.modified[i].Sub = s.id
	}
	s.a, s.queued, s.last, s.checked, s.arrived = to, false, 0, 0, true
	s.home.Store(to)
	to.subs[s.id] = s
	m.transfers.Add(1)
}

// resubscribe passes the waiting subscriptions to their queues' groups, and returns how many are left.
func (m *moves) resubscribe() (left int) {
	w := m.waiting
	w.mu.Lock()
	subs := slices.Collect(maps.Values(w.subs))
	w.mu.Unlock()
	for _, s := range subs { // only this goroutine takes a subscription out of w, or changes its departure afterward
		t, defined := m.e.target(s.queue)
		if !defined {
			m.cancel(s)
			continue
		}
		patience := relocationRetry
		if moving := m.e.cfg.Moving; moving != nil && moving(s.queue) {
			patience = relocationPatience
		}
		a, err := m.e.attachment(t) // fails only while the node stops
		if err != nil || (t == s.departure.from && time.Since(s.departure.at) < patience) {
			left++
			continue
		}
		a.mu.Lock()
		w.mu.Lock()
		m.transfer(s, a)
		w.mu.Unlock()
		a.queue(s, true)
		a.mu.Unlock()
	}
	return left
}

// cancel ends a waiting subscription whose queue was deleted.
func (m *moves) cancel(s *subscription) {
	w := m.waiting
	w.events.Lock()
	defer w.events.Unlock()
	w.mu.Lock()
	w.work = slices.DeleteFunc(w.work, func(other *subscription) bool { return other == s })
	s.resumed = true
	sink, gone := s.cancelled(leader.ErrNoQueue)
	w.mu.Unlock()
	if sink != nil {
		sink.Cancelled(gone)
	}
}

// flushArrived appends the requests that resume a transferred subscription over a link that is already in use. The caller holds a.mu.
func (s *subscription) flushArrived(requests []leader.Request) []leader.Request {
	if !s.arrived {
		return requests
	}
	a := s.a
	first := len(a.unsettled)
	resume, after := s.resume(nil)
	if resume != nil {
		requests = append(requests, resume)
		for _, settle := range a.unsettled[first:] {
			requests = append(requests, settle)
		}
		requests = append(requests, leader.Resumed{})
	}
	return append(requests, after...)
}

// resuming reports whether this node has a subscription of an arriving queue that the group's leader may not know yet. To find out, it
// sends an empty settlement for each. Its report follows the Resume request, and any ErrRelocated that is still in transit.
func (m *moves) resuming(group uint64, id queue.ID, number uint64) (yes bool) {
	m.mu.Lock()
	if m.asked[id].number != number {
		m.asked[id] = question{number, m.e.subs.Load()}
	}
	lastSub := m.asked[id].lastSub
	m.mu.Unlock()
	transfers := m.transfers.Load()
	for _, a := range m.e.allAttachments() {
		a.mu.Lock()
		for _, s := range a.subs {
			switch {
			case s.queue != id:
			case s.state == subscribing, s.state == getting: // a response with messages may be in transit; later requests are refused
				yes = yes || (s.requested && s.id <= lastSub && a != m.waiting)
			case a.target.Group != group:
				yes = true
			case s.checked != number:
				s.checked, s.probe, s.modified = number, 0, append(s.modified, leader.Settle{Sub: s.id, Queue: id, Answer: leader.Ack})
				s.hurry()
				yes = true
			case s.probe == 0, len(a.unsettled) > 0 && a.unsettled[0].Number <= s.probe:
				s.hurry()
				yes = true
			}
		}
		a.mu.Unlock()
	}
	if yes || m.transfers.Load() != transfers {
		return true
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.asked, id)
	return false
}

// allAttachments includes moves.waiting.
func (e *Edge) allAttachments() []*attachment {
	e.mu.RLock()
	defer e.mu.RUnlock()
	return append(slices.Collect(maps.Values(e.attachments)), e.moves.waiting)
}

// lock takes the mu of the subscription's attachment, after which s.a is valid.
func (s *subscription) lock() {
	for {
		a := s.home.Load()
		a.mu.Lock()
		if s.home.Load() == a {
			return
		}
		a.mu.Unlock()
	}
}

// lockEvents is like lock, but first takes the attachment's events, which waits for any Deliver call in progress.
func (s *subscription) lockEvents() {
	for {
		a := s.home.Load()
		a.events.Lock()
		a.mu.Lock()
		if s.home.Load() == a {
			return
		}
		a.mu.Unlock()
		a.events.Unlock()
	}
}
