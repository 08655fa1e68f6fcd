package leader

import (
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

// browsers are the subscriptions that read a queue without consuming from it (Consumer.Browse). They are not among the
// queue's subs, so nothing that counts, elects or waits for consumers sees them.
type browsers struct {
	subs []*sub
	turn int
}

// addBrowser starts a browser, or resumes it.
func (e *Engine) addBrowser(at *attachment, id uint64, q *queueRuntime, c Consumer) (*sub, error) {
	s := &sub{id: id, at: at, q: q, consumer: c, messages: c.Messages, bytes: c.Bytes, active: true}
	if err := e.begin(s); err != nil {
		return nil, err
	}
	if q.browsers == nil {
		q.browsers = new(browsers)
	}
	q.browsers.subs = append(q.browsers.subs, s)
	at.subs[id] = s
	e.schedule(q)
	return s, nil
}

// resumeBrowser replaces old, which may be nil. A cancelled browser holds nothing, so it needs no subscription.
func (e *Engine) resumeBrowser(at *attachment, q *queueRuntime, r Resume, old *sub) {
	if old != nil {
		e.release(old)
	}
	if r.Cancelled {
		return
	}
	if _, err := e.addBrowser(at, r.Sub, q, r.Consumer); err != nil {
		at.out.Send(Cancelled{Sub: r.Sub, Err: err})
	}
}

// dropBrowser removes an active browser.
func (q *queueRuntime) dropBrowser(s *sub) {
	b := q.browsers
	b.subs = slices.DeleteFunc(b.subs, func(o *sub) bool { return o == s })
	if len(b.subs) == 0 {
		q.browsers = nil
	}
}

// takeBrowsers removes all browsers and returns them.
func (q *queueRuntime) takeBrowsers() (list []*sub) {
	if q.browsers != nil {
		list, q.browsers = q.browsers.subs, nil
	}
	return list
}

func (e *Engine) feedBrowsers(q *queueRuntime) {
	if b := q.browsers; b != nil {
		e.feed(q, b.subs, &b.turn)
	}
}

// readiness says which of the messages in a queue's state a browser gets. It is valid during one read.
type readiness struct {
	q       *queueRuntime
	now     time.Time
	leaving []queue.Range // settled, but perhaps still in the state; sorted
}

func (e *Engine) readiness(q *queueRuntime, now time.Time) readiness {
	r := readiness{q: q, now: now}
	if q.leaving == 0 {
		return r
	}
	for _, s := range append(slices.Concat(e.control.flights...), e.control.settles...) {
		if s.queue == q.id && s.fate != deadLettered && !s.fate.returns() {
			r.leaving = append(r.leaving, s.ranges...)
		}
	}
	r.leaving = merged(r.leaving)
	return r
}

// returning reports whether a requeue of the message is in flight, whose outcome decides whether it is ready.
func (r *readiness) returning(it *queue.Item) bool { return r.q.gone[it.Seq] }

// has reports whether a message is ready. As in the queue's statistics, that includes one that waits for a delayed retry.
func (r *readiness) has(it *queue.Item) bool {
	if r.q.taken(it.Seq) && !r.q.retries.waits(it.Seq) {
		return false
	}
	if r.q.hasTTL() && !it.Deadline.IsZero() && !it.Deadline.After(r.now) {
		return false
	}
	_, leaving := slices.BinarySearchFunc(r.leaving, it.Seq, func(in queue.Range, seq uint64) int {
		switch {
		case in.Last < seq:
			return -1
		case in.First > seq:
			return 1
		}
		return 0
	})
	return !leaving
}
