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
	// relocationPatience replaces relocationRetry for a subscription while the queue's move is active. It is also the least time that a
	// subscription stays with the old group after the switch, so that the deliveries in transit arrive.
	relocationPatience = 250 * time.Millisecond
)

// relocations follows the queues that move between groups.
type relocations struct {
	e    *Edge
	wake chan struct{}
	// waiting has the subscriptions that are between two groups. It never has a link, and its mu is taken after that of other attachments.
	waiting   *attachment
	transfers atomic.Uint64 // counts the subscriptions that have entered or left waiting

	mu       sync.Mutex
	switched map[queue.ID]time.Time // the queues that may still have subscriptions in their old group
	asked    map[queue.ID]question  // the arriving queues whose leader is waiting for this node, or has given up
}

// question records when a leader first called resuming for a move.
type question struct {
	group, number uint64
	lastSub       uint64 // later subscriptions have begun after the hold
}

// departure records where a waiting subscription has come from.
type departure struct {
	from Target
	at   time.Time
}

func newRelocations(e *Edge) *relocations {
	return &relocations{
		e: e, wake: make(chan struct{}, 1), waiting: newAttachment(e, Target{}),
		switched: make(map[queue.ID]time.Time), asked: make(map[queue.ID]question),
	}
}

func (r *relocations) signal() { wait.Signal(r.wake) }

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
	e.relocations.collectLater(id)
}

func (r *relocations) collectLater(id queue.ID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.switched[id] = time.Now()
	r.signal()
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
func (r *relocations) run(ctx context.Context) {
	for began := time.Now(); ; {
		var again <-chan time.Time
		if r.advance() {
			again = time.After(min(max(time.Since(began)/8, relocationPoll), relocationRetry))
		}
		select {
		case <-ctx.Done():
			return
		case <-r.wake:
			began = time.Now()
		case <-again:
		}
	}
}

// advance reports whether work is left.
func (r *relocations) advance() bool {
	r.e.mu.RLock()
	detours := slices.Collect(maps.Keys(r.e.detours))
	r.e.mu.RUnlock()
	for _, id := range detours {
		r.e.endDetour(id)
	}
	r.mu.Lock()
	overdue := make(map[queue.ID]question)
	for id, at := range r.switched {
		if time.Since(at) >= relocationPatience {
			overdue[id] = r.asked[id]
			delete(r.switched, id)
		}
	}
	left := len(r.switched)
	r.mu.Unlock()
	for id, asked := range overdue {
		r.collect(id, asked.group)
	}
	return r.resubscribe()+left+len(detours) > 0
}

// collect takes a queue's subscriptions from its old group, whose leader may have failed before it ended them. With outdated definitions,
// the queue can be back in that group. So the subscriptions stay until the new group asks for them, or the old one has long been silent.
func (r *relocations) collect(id queue.ID, waitingGroup uint64) {
	to, defined := r.e.target(id)
	for _, a := range r.e.allAttachments() {
		if !defined || a.target == to || a == r.waiting {
			continue
		}
		a.events.Lock()
		a.mu.Lock()
		for _, s := range a.subs {
			switch {
			case s.queue != id:
			case s.requested && waitingGroup != to.Group && time.Since(a.renewed) <= 3*leader.LeaseDuration: // longer than an election
				r.collectLater(id)
			default:
				if r.depart(s); a.link != nil { // the leader keeps s until the link ends, if the queue has already moved back
					a.link.fail()
				}
			}
		}
		a.mu.Unlock()
		a.events.Unlock()
	}
}

// depart makes a subscription wait for its queue's next group. The caller holds the events and mu of its attachment.
func (r *relocations) depart(s *subscription) {
	a := s.a
	if a.link != nil && s.unacked.Len() > 0 { // this link's pings must not vouch for deliveries that another leader can requeue
		a.link.lease.Store(a.link.lease.Load().Successor())
	}
	s.memory.Unreserve()
	a.cancelConfirmed(s.id)
	r.waiting.mu.Lock()
	s.departure = departure{a.target, time.Now()}
	r.transfer(s, r.waiting)
	r.waiting.mu.Unlock()
	a.settled(0)
	r.signal()
}

// transfer moves a subscription to another attachment, with its uncommitted settlements. The caller holds the mu of both.
func (r *relocations) transfer(s *subscription, to *attachment) {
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

	s.id = r.e.subs.Add(1) // so that a late event of the earlier leader cannot end it again
	for i := range s.modified {
		s.modified[i].Sub = s.id
	}
	s.a, s.queued, s.last, s.checked, s.arrived = to, false, 0, 0, true
	s.home.Store(to)
	to.subs[s.id] = s
	r.transfers.Add(1)
}

// resubscribe passes the waiting subscriptions to their queues' groups, and returns how many are left.
func (r *relocations) resubscribe() (left int) {
	w := r.waiting
	w.mu.Lock()
	subs := slices.Collect(maps.Values(w.subs))
	w.mu.Unlock()
	for _, s := range subs { // only this goroutine takes a subscription out of w, or changes its departure afterward
		t, defined := r.e.target(s.queue)
		if !defined {
			r.cancel(s)
			continue
		}
		patience := relocationRetry
		if moving := r.e.cfg.Moving; moving != nil && moving(s.queue) {
			patience = relocationPatience
		}
		a, err := r.e.attachment(t) // fails only while the node stops
		if err != nil || (t == s.departure.from && time.Since(s.departure.at) < patience) {
			left++
			continue
		}
		a.mu.Lock()
		w.mu.Lock()
		r.transfer(s, a)
		w.mu.Unlock()
		a.queue(s, true)
		a.mu.Unlock()
	}
	return left
}

// cancel ends a waiting subscription whose queue was deleted.
func (r *relocations) cancel(s *subscription) {
	w := r.waiting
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
	first := len(s.a.unsettled)
	resume, after := s.resume(nil)
	if resume != nil {
		requests = append(requests, resume)
		for _, settle := range s.a.unsettled[first:] {
			requests = append(requests, settle)
		}
		requests = append(requests, leader.Resumed{})
	}
	return append(requests, after...)
}

// resuming reports whether this node has a subscription of an arriving queue that the group's leader may not know yet. To find out, it
// sends an empty settlement for each. Its report follows the Resume request, and any ErrRelocated that is still in transit.
func (r *relocations) resuming(group uint64, id queue.ID, number uint64) (yes bool) {
	r.mu.Lock()
	if r.asked[id].number != number {
		r.asked[id] = question{group, number, r.e.subs.Load()}
	}
	lastSub := r.asked[id].lastSub
	r.mu.Unlock()
	transfers := r.transfers.Load()
	for _, a := range r.e.allAttachments() {
		a.mu.Lock()
		for _, s := range a.subs {
			switch {
			case s.queue != id:
			case s.state == subscribing, s.state == getting: // a response with messages may be in transit; later requests are refused
				yes = yes || (s.requested && s.id <= lastSub && a != r.waiting)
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
	if yes || r.transfers.Load() != transfers {
		return true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.asked, id)
	return false
}

// allAttachments includes relocations.waiting.
func (e *Edge) allAttachments() []*attachment {
	e.mu.RLock()
	defer e.mu.RUnlock()
	return append(slices.Collect(maps.Values(e.attachments)), e.relocations.waiting)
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
