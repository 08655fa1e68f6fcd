package edge

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/cluster/internal/settlepacer"
	"github.com/warrenmq/warren/internal/broker/consume"
	"github.com/warrenmq/warren/internal/lineage"
	"github.com/warrenmq/warren/internal/wait"
)

// attachment holds this node's consumer state for one Target: the subscriptions, their unacknowledged messages and the link to the current
// leader.
//
// Lock order: a.events, then a.mu. Handlers hold a.events, so that sinks receive one event at a time even when the link changes.
type attachment struct {
	e      *Edge
	target Target
	wake   chan struct{}
	stop   context.CancelFunc // stops the run goroutine; guarded by e.mu until that goroutine starts

	events sync.Mutex

	overdraft atomic.Int64 // bytes of unwritten deliveries that exceed the memory budget; they reduce the link's window

	mu             sync.Mutex
	over           bool // set once the node that hosted the target's transient queues is gone; new subscriptions then fail
	subs           map[uint64]*subscription
	work           []*subscription // subscriptions with requests to send
	advanced       []*subscription // direct consumers that have advanced recently
	urgent         bool            // whether to send pending requests without waiting for earlier settlements to commit
	number         uint64          // sequence number of the last settlement
	unsettled      []leader.Settle // uncommitted settlements, sent or unsent, in sequence order
	awaited        uint64          // sequence number of the last settlement that the leader was told to commit at once
	hurry          bool            // whether the next flush tells the leader to commit at once
	pacer          settlepacer.Pacer
	returns        bool // whether a requeue or rejection is unsent; it skips the batching delay, as another consumer may be waiting
	link           *consumeLink
	renewed        time.Time           // when a delivery lease was last renewed, on any link
	pendingCancels map[uint64]struct{} // ended subscriptions, kept until the engine confirms their cancellation
	term           uint64              // highest term seen from a leader
	announcedAt    lineage.Point       // the position of the latest StreamStatus, beyond which no direct consumer reads
	releasing      int                 // number of subscriptions that wait only for their last settlements to commit
	progress       chan struct{}       // closed when a settlement commits or a subscription ends
}

// history is a position in a group's history; see leader.Resume.
type history struct {
	group uint64
	point lineage.Point
}

// consumeLink is one connection to an engine, local or remote.
type consumeLink struct {
	node   string
	term   uint64
	send   func(leader.Request) error
	close  func()
	fail   func()          // ends the link and interrupts a blocked send; close must still follow
	broken <-chan struct{} // closed when the link has ended
	window deliveryWindow
	lease  atomic.Pointer[leader.Lease] // lease for the deliveries received over this link
	pings  []time.Time                  // send times of the unanswered pings; guarded by attachment.mu

	resumes resumes // guarded by attachment.mu
}

// maxUnsettled is the number of uncommitted settlements at which only urgent requests are sent.
const maxUnsettled = 4096

func newAttachment(e *Edge, t Target) *attachment {
	a := &attachment{
		e: e, target: t, wake: make(chan struct{}, 1),
		subs: make(map[uint64]*subscription), pendingCancels: make(map[uint64]struct{}),
	}
	a.pacer = settlepacer.New(t.Group != 0, a.signal)
	return a
}

func (a *attachment) signal() { wait.Signal(a.wake) }

// busy reports whether the attachment needs a leader. The caller holds mu.
func (a *attachment) busy() bool { return len(a.subs) > 0 || len(a.unsettled) > 0 }

// add begins a subscription.
func (a *attachment) add(s *subscription) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.over {
		return leader.ErrNoQueue // match the error from attachment.abandon
	}
	s.home.Store(a)
	a.subs[s.id] = s
	a.queue(s, true)
	return nil
}

// run keeps a link to the leader open while one is needed. It returns when ctx ends or the host of the transient queues is gone.
func (a *attachment) run(ctx context.Context) {
	for tries := 0; ctx.Err() == nil; {
		a.mu.Lock()
		busy := a.busy()
		a.mu.Unlock()
		if !busy {
			if !wait.On(ctx, a.wake) {
				return
			}
			tries = 0
			continue
		}
		link, err := a.connect(ctx)
		if errors.Is(err, errHomeGone) {
			a.end()
			return
		}
		if err != nil {
			if tries++; !pause(ctx, tries) {
				return
			}
			continue
		}
		tries = 0
		a.use(ctx, link)
		link.close()
		if !pause(ctx, 0) {
			return
		}
	}
}

// use resumes the subscriptions on a new link, listing their unacknowledged messages. It then sends requests until the link breaks.
func (a *attachment) use(ctx context.Context, link *consumeLink) {
	a.events.Lock()
	a.mu.Lock()
	a.link = link
	a.term = max(a.term, link.term)
	requests := a.resumption()
	if time.Since(a.renewed) > leader.LeaseDuration { // otherwise no leader can have dropped the consumers
		link.resumes = resumesIn(requests)
	}
	a.mu.Unlock()
	a.events.Unlock()
	defer func() {
		a.events.Lock()
		a.mu.Lock()
		a.link = nil
		a.endReservations()
		clear(a.pendingCancels)
		a.progressed()
		a.mu.Unlock()
		a.events.Unlock()
	}()
	renew := time.NewTicker(leader.PingInterval)
	defer renew.Stop()
	requests = append(a.renewLease(link), requests...)
	for periodic := false; ; {
		if first := a.memoryRequests(link, periodic); first != nil {
			requests = append(first, requests...)
		}
		if periodic {
			requests = a.appendProgress(requests)
		}
		periodic = false
		for _, r := range a.pingIfExpired(link, requests) {
			if link.send(r) != nil {
				return
			}
		}
		requests = a.flush()
		if len(requests) > 0 {
			select {
			case <-renew.C: // check the timer here too, or a link that always has requests to send would never renew its lease
				requests, periodic = append(requests, a.renewLease(link)...), true
			default:
			}
			continue
		}
		select {
		case <-ctx.Done():
			return
		case <-link.broken:
			return
		case <-renew.C:
			requests, periodic = a.renewLease(link), true
		case <-a.wake:
			requests = a.flush()
		}
	}
}

// resumption returns the first requests for a new link: Resume requests, which list the unacknowledged messages, and all unconfirmed
// outcomes. The caller holds mu.
//
// Resending an outcome is safe, because it carries the message's requeue count and so cannot match a later delivery. The exception is
// Unseen, which requeues a message that never reached a client without raising that count. Unseen outcomes are therefore dropped instead of
// resent. The effect is the same, because the leader requeues the messages that no Resume lists.
func (a *attachment) resumption() []leader.Request {
	a.unsettled = slices.DeleteFunc(a.unsettled, func(u leader.Settle) bool { return u.Answer == leader.Unseen })
	a.progressed()
	for _, s := range a.work {
		s.queued = false
	}
	clear(a.work)
	a.work, a.returns = a.work[:0], false
	var requests, after []leader.Request
	sent := make(map[uint64][]leader.Settle) // the uncommitted settlements of each subscription
	for _, u := range a.unsettled {
		sent[u.Sub] = append(sent[u.Sub], u)
	}
	for _, id := range slices.Sorted(maps.Keys(a.subs)) {
		s := a.subs[id]
		resume, later := s.resume(sent[id])
		if after = append(after, later...); resume == nil {
			continue
		}
		requests = append(requests, resume)
		a.queue(s, true) // schedule a flush, in case s has a Release request to send
	}
	a.pacer.Sending()
	a.awaited = a.number
	for _, settle := range a.unsettled {
		requests = append(requests, settle)
	}
	return append(append(requests, leader.Resumed{}), after...)
}

// resume prepares s for a leader that does not know it, and numbers its unsent outcomes. It takes the uncommitted settlements of s. It
// returns the Resume request, unless s is still subscribing, and the requests that must follow Resumed. The caller holds a.mu.
func (s *subscription) resume(sent []leader.Settle) (resume leader.Request, after []leader.Request) {
	s.outcomes[leader.Unseen], s.arrived = nil, false
	s.resumed = s.resumed || s.unacked.Len() > 0
	s.drainSent = false   // the next flush resends the drain request
	s.releaseSent = false // the Resume request creates the subscription again
	if s.direct != nil {
		s.direct.drain = nil
	}
	firstNew := len(s.a.unsettled)
	s.numberModified(nil)
	for kind, spans := range s.outcomes {
		if len(spans) > 0 {
			s.newSettle(leader.Outcome(kind), 0)
		}
	}
	uncommitted := append(sent, s.a.unsettled[firstNew:]...)
	s.cancel = false // the Resume request carries the cancellation
	consumer := s.takeCredit()
	switch s.state {
	case subscribing:
		return nil, []leader.Request{s.startRequest()}
	case getting: // repeat the unanswered Get after the Resume, which requeues any message that the first Get left unacknowledged
		after = append(after, s.startRequest())
	case cancelling:
		after = append(after, leader.Cancel{Sub: s.id, Closing: s.closing})
	}
	from := s.history
	switch {
	case s.a.link.term < s.a.term: // a deposed leader may lack the position, although nothing is lost
		from.point = lineage.Point{}
	case s.direct != nil:
		from = history{s.a.target.Group, s.a.announcedAt}
	}
	return leader.Resume{
		Sub: s.id, Queue: s.queue, Consumer: consumer, Cancelled: s.state != consuming, Held: s.heldSpans(uncommitted),
		Get: s.sink == nil, Active: s.active && s.state == consuming, History: from.point, Foreign: from.group != s.a.target.Group,
	}, after
}

// heldSpans lists the messages that s holds and the messages with an uncommitted settlement. The leader must not deliver them to another
// consumer. The caller holds a.mu.
func (s *subscription) heldSpans(uncommitted []leader.Settle) (spans []leader.Span) {
	for seq, returned := range s.unacked.All() {
		spans = appendSpan(spans, seq, returned)
	}
	for _, u := range uncommitted {
		spans = append(spans, u.Spans...)
	}
	slices.SortFunc(spans, func(x, y leader.Span) int { return cmp.Compare(x.First, y.First) })
	return spans
}

// appendSpan adds a delivery to spans, and extends the last span if possible.
func appendSpan(spans []leader.Span, seq uint64, returned uint32) []leader.Span {
	if n := len(spans); n > 0 && spans[n-1].Last+1 == seq && spans[n-1].Returned == returned {
		spans[n-1].Last = seq
		return spans
	}
	return append(spans, leader.Span{First: seq, Last: seq, Returned: returned})
}

// flush returns the requests to send now.
func (a *attachment) flush() []leader.Request {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.due() {
		return nil
	}
	maxDelay, before := a.pacer.Sending(), a.number
	if a.hurry || a.returns {
		maxDelay = 0
	}
	var requests []leader.Request
	for _, s := range a.work {
		requests = s.flush(requests, maxDelay)
	}
	switch {
	case a.number > before && maxDelay == 0:
		a.awaited = a.number
	case a.hurry && len(a.unsettled) > 0 && a.awaited < a.number: // the leader may still be gathering
		requests = append(requests, leader.Settle{Number: a.number, Answer: leader.Ack})
		a.awaited = a.number
	}
	clear(a.work)
	a.work, a.urgent, a.returns, a.hurry = a.work[:0], false, false, false
	return requests
}

// due reports whether there are requests to send now. To batch settlements, requests that are not urgent wait for a commit in progress
// and for the pacer. The caller holds mu.
func (a *attachment) due() bool {
	switch {
	case len(a.work) == 0:
		return false
	case a.urgent:
		return true
	case len(a.unsettled) >= maxUnsettled, len(a.unsettled) > 0 && a.unsettled[0].Number <= a.awaited:
		return false
	}
	return a.returns || a.pacer.Due()
}

// event handles an event from the engine behind link.
func (a *attachment) event(link *consumeLink, event leader.Event, at lineage.Point) {
	a.events.Lock()
	defer a.events.Unlock()
	a.mu.Lock()
	if a.link != link || link.term < a.term {
		a.mu.Unlock()
		return
	}
	from := history{a.target.Group, at}
	var sink consume.Sink
	var list []leader.Delivery
	var gone error
	var notify func()
	switch ev := event.(type) {
	case leader.Deliveries:
		a.arrived(ev.Sub, event)
		if s := a.subs[ev.Sub]; s != nil {
			s.history = from
			sink, list = s.delivered(ev.List, link.lease.Load())
		}
	case leader.Subscribed:
		if s := a.subs[ev.Sub]; s != nil && s.state == subscribing {
			s.history = from
			s.subscribed(ev)
		}
	case leader.Got:
		a.arrived(ev.Sub, event)
		if s := a.subs[ev.Sub]; s != nil && s.state == getting {
			s.history = from
			s.gotten(ev, link.lease.Load())
		}
	case leader.Cancelled:
		if s := a.subs[ev.Sub]; s != nil && errors.Is(ev.Err, leader.ErrRelocated) {
			a.e.relocations.depart(s)
		} else if s != nil {
			sink, gone = s.cancelled(link.resumes.explain(ev))
		}
		a.cancelConfirmed(ev.Sub)
	case leader.Active:
		if s := a.subs[ev.Sub]; s != nil {
			notify = s.activated(ev.Active)
		}
	case leader.Drained:
		if s := a.subs[ev.Sub]; s != nil {
			notify = s.drained(ev)
		}
	case leader.Position:
		if s := a.subs[ev.Sub]; s != nil {
			s.history, s.next = from, cmp.Or(ev.Next, s.next)
		}
	case leader.StreamStatus:
		a.announcedAt = at
		a.e.streams.Announce(link.node, link.term, ev)
	case leader.Settled:
		a.settled(ev.Number)
	case leader.Reserve:
		a.reserve(link, ev)
	case leader.Pong:
		if ev.Leased && len(link.pings) > 0 {
			a.renewed = link.pings[0]
		}
		link.pong(ev)
	}
	a.mu.Unlock()
	switch {
	case notify != nil:
		notify()
	case sink != nil && gone != nil:
		sink.Cancelled(gone)
	case sink != nil:
		sink.Deliver(list)
	}
}

// cancelConfirmed wakes the callers that wait for a consumer's cancellation. The caller holds mu.
func (a *attachment) cancelConfirmed(sub uint64) {
	if _, waits := a.pendingCancels[sub]; waits {
		delete(a.pendingCancels, sub)
		a.progressed()
	}
}

// settled drops the committed settlements, up to the given sequence number. The caller holds mu.
func (a *attachment) settled(number uint64) {
	a.unsettled = slices.DeleteFunc(a.unsettled, func(u leader.Settle) bool { return u.Number <= number })
	a.progressed()
	if a.due() {
		a.signal()
	}
	if a.releasing == 0 {
		return
	}
	for _, s := range a.subs {
		switch {
		case s.state != releasing || s.queued || !s.committed():
		case s.releaseSent:
			s.finishRelease()
		default:
			a.queue(s, true)
		}
	}
}

// queue marks s as having requests to send. The caller holds mu.
func (a *attachment) queue(s *subscription, urgent bool) {
	if !s.queued {
		s.queued = true
		a.work = append(a.work, s)
	}
	a.urgent = a.urgent || urgent
	if a.due() {
		a.signal()
	}
}

// announced handles a node's announcement that it leads in the given term, and closes any link to another node or from an older term. It
// reports whether the attachment has subscriptions or settlements to resume on the new leader.
func (a *attachment) announced(node string, term uint64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.link != nil && (a.link.node != node || a.link.term < term) {
		a.link.fail()
	}
	return a.busy()
}

// abandon cancels all consumers. It is called when the node hosting their transient queues is gone.
func (a *attachment) abandon() {
	a.events.Lock()
	defer a.events.Unlock()
	a.mu.Lock()
	a.over = true
	subs := a.subs
	a.subs, a.unsettled, a.work, a.releasing = make(map[uint64]*subscription), nil, nil, 0
	var sinks []consume.Sink
	for _, s := range subs {
		if sink := s.abandoned(); sink != nil {
			sinks = append(sinks, sink)
		}
	}
	a.progressed()
	a.mu.Unlock()
	for _, sink := range sinks {
		sink.Cancelled(leader.ErrNoQueue)
	}
}
