package leader

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

// Head is the first message of a queue, whether ready or unacknowledged.
type Head struct {
	Queue      queue.ID
	Properties []byte
}

// first is the log position of a queue's Head.
type first struct {
	queue queue.ID
	ref   queue.Ref
}

// firstOf locates a queue's Head. It returns false for a missing queue, an empty queue or a stream.
func firstOf(sq *queue.Queue) (first, bool) {
	if sq == nil || sq.Settings().Stream {
		return first{}, false
	}
	it, ok := sq.After(0)
	return first{sq.ID(), it.Ref}, ok
}

// Heads reads the first message of each queue, and stops early if ctx ends. It omits missing queues, empty queues and
// streams.
func (e *Engine) Heads(ctx context.Context, ids []queue.ID) (heads []Head, err error) {
	all, err := inspect(ctx, e, ids, func(s *queue.State) (all []first) {
		for _, id := range ids {
			if f, ok := firstOf(s.Queue(id)); ok {
				all = append(all, f)
			}
		}
		return all
	})
	inLogOrder(all)
	for _, f := range all {
		if ctx.Err() != nil {
			break
		}
		if m, _, err := e.log.Message(f.ref); err == nil { // skip an unreadable message: it was just settled, or the error will be reported when it is delivered
			heads = append(heads, Head{f.queue, bytes.Clone(m.Properties)}) // the copy lets the log entry be freed
		}
	}
	return heads, err
}

// HeadColumn computes one value per queue from the properties of the queue's first message. The include callback selects the queues, and
// may still be called after ctx has ended. HeadColumn stops at the time limit, but reads at least one message.
func (e *Engine) HeadColumn(ctx context.Context, limit time.Duration, include func(id queue.ID, vhost string) bool,
	value func(properties []byte) float64) (c Column, err error) {
	all, err := inspect(ctx, e, nil, func(s *queue.State) (all []first) {
		s.Each(func(sq *queue.Queue) {
			if f, ok := firstOf(sq); ok && include(f.queue, sq.Settings().VHost) {
				all = append(all, f)
			}
		})
		return all
	})
	inLogOrder(all)
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for i, f := range all {
		if i > 0 && ctx.Err() != nil {
			c.Unread = append(c.Unread, f.queue)
		} else if m, _, err := e.log.Message(f.ref); err == nil { // skip an unreadable message: it was just settled, or the error will be reported when it is delivered
			if v := value(m.Properties); v != 0 {
				c.Values = append(c.Values, Value{f.queue, v})
			}
		}
	}
	return c, err
}

// inLogOrder sorts the queues' first messages by log index, so that a log entry that holds several of them is read only once.
func inLogOrder(all []first) {
	slices.SortFunc(all, func(a, b first) int { return cmp.Compare(a.ref.Index, b.ref.Index) })
}
