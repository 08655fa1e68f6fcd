package dispatch

import "github.com/warrenmq/warren/broker/queue"

// stream is the dispatcher for streams. Each consumer reads from its own position, and nothing is removed.
type stream struct{ plain }

func (s stream) traits() Traits            { return Traits{KeepsMessages: true} }
func (s stream) open(c, _ *Consumer) error { return s.q.openReader(c) }
func (s stream) caughtUp(c *Consumer) bool { return s.q.unread(c) == 0 }

func (s stream) serve() {
	r := &s.q.consumers
	if r.len == s.q.direct { // direct consumers have no credit here, and there may be thousands
		return
	}
	s.q.feed(r.len, func() *Consumer {
		c := r.turn()
		r.advance(c)
		return c
	})
}

func (s stream) stats(sq *queue.Queue, _ uint64) Stats {
	slowest := sq.NextSeq()
	for c := range s.q.consumers.all() {
		slowest = min(slowest, c.position)
	}
	return Stats{Unread: sq.MessagesFrom(slowest)}
}
