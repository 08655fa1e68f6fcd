package leader

import (
	"slices"
)

// sub is a subscription: a consumer of a queue, or the holder of what basic.get took.
type sub struct {
	id       uint64
	at       *attachment
	q        *queueRuntime
	consumer Consumer
	messages int // message credit; meaningless when unlimited
	bytes    int64
	active   bool   // is a consumer; false: only holds
	standby  bool   // another is the queue's single active consumer
	fresh    bool   // subscribed during the takeover: an exclusive one may turn up
	unacked  int    // how many entries of q.unacked belong to this subscription
	deferred int    // deliveries that wait for a commit
	next     uint64 // of a stream's consumer or a browser: the message that comes next

	reader *reader // of a browser, or a stream's consumer with a filter

	view     *filteredView // of a queue's consumer with a filter
	owner    *keyOwner     // its keys, in a queue with message groups
	withheld bool          // with message groups: a deferred delivery was taken back, so those behind it must be too
}

// hasCredit is false while the edge is away: what it would get it would not see,
// and a message for a no_ack consumer would be lost.
func (s *sub) hasCredit() bool {
	return s.active && !s.standby && s.at.attached && s.bytes > 0 && (s.messages > 0 || s.consumer.Messages < 0)
}

// eachUnacked calls f for each delivery in spans that s has not settled yet.
func (s *sub) eachUnacked(spans []Span, f func(seq uint64)) {
	for _, span := range spans {
		visit := func(seq uint64) {
			if h := s.q.unacked[seq]; h.s == s && h.returned == span.Returned {
				f(seq)
			}
		}
		if span.Last-span.First < uint64(len(s.q.unacked)) {
			for n := range span.Last - span.First + 1 {
				visit(span.First + n)
			}
			continue
		}
		for _, seq := range s.q.unackedBy(s) { // the span is wider than the number of unacknowledged messages
			if span.First <= seq && seq <= span.Last {
				visit(seq)
			}
		}
	}
}

// pick returns the consumer whose turn it is: of the highest priority that
// has credit, round robin among equals. Nil when nobody has credit.
func (q *queueRuntime) pick() *sub {
	n := len(q.subs)
	var best *sub
	at := 0
	for i := range n {
		j := (q.turn + i) % n
		s := q.subs[j]
		if s.hasCredit() && (best == nil || s.consumer.Priority > best.consumer.Priority) {
			best, at = s, j
		}
	}
	q.picked = at
	return best
}

// pass gives the turn to the next: the one that pick returned has got a message.
func (q *queueRuntime) pass() { q.turn = (q.picked + 1) % len(q.subs) }

// wanted tells whether somebody has credit for messages.
func (q *queueRuntime) wanted() bool {
	return len(q.gets) > 0 || slices.ContainsFunc(q.subs, (*sub).hasCredit)
}

func (q *queueRuntime) consumers() int {
	n := 0
	for _, s := range q.subs {
		if s.active {
			n++
		}
	}
	return n
}

func (q *queueRuntime) exclusive() bool {
	return slices.ContainsFunc(q.subs, func(s *sub) bool { return s.active && s.consumer.Exclusive })
}

// rivals are the consumers beside which s may not stand, other than old, whose place it takes.
func (q *queueRuntime) rivals(s, old *sub) (list []*sub) {
	for _, o := range q.subs {
		if s.active && o.active && o != old && (o.consumer.Exclusive || s.consumer.Exclusive) {
			list = append(list, o)
		}
	}
	return list
}

// add puts s among the subscriptions, by age: one that is resumed may be older
// than others that are there.
func (q *queueRuntime) add(s *sub) {
	at := len(q.subs)
	for at > 0 && q.subs[at-1].consumer.Since.After(s.consumer.Since) {
		at--
	}
	q.subs = slices.Insert(q.subs, at, s)
	if s.view != nil {
		q.filtered++
	}
	if at < q.turn {
		q.turn++
	}
}

// drop takes s off the queue, with what it waits for.
func (q *queueRuntime) drop(s *sub) {
	q.gets = slices.DeleteFunc(q.gets, func(g pendingGet) bool { return g.s == s })
	if i := slices.Index(q.subs, s); i >= 0 {
		q.subs = slices.Delete(q.subs, i, i+1)
		if s.view != nil {
			q.filtered--
		}
		if i < q.turn {
			q.turn--
		}
	}
	if q.turn >= len(q.subs) {
		q.turn = 0
	}
}
