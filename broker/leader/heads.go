package leader

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

// Head is the first message of a queue, whoever has it.
type Head struct {
	Queue      queue.ID
	Properties []byte
}

// first is where the Head of a queue lies.
type first struct {
	queue queue.ID
	ref   queue.Ref
}

// firstOf finds none in a queue that is not there, that is empty, or that is a stream.
func firstOf(sq *queue.Queue) (first, bool) {
	if sq == nil || sq.Settings().Stream {
		return first{}, false
	}
	it, ok := sq.After(0)
	return first{sq.ID(), it.Ref}, ok
}

// Heads reads the first messages of queues, as far as it gets until ctx ends. Those that are not there, that are
// empty, or that are streams have none.
func (e *Engine) Heads(ctx context.Context, ids []queue.ID) (heads []Head, err error) {
	all, err := lookAt(ctx, e, ids, func(s *queue.State) (all []first) {
		for _, id := range ids {
			if f, ok := firstOf(s.Queue(id)); ok {
				all = append(all, f)
			}
		}
		return all
	})
	e.readHeads(ctx, all, func(h Head) { heads = append(heads, h) })
	return heads, err
}

// HeadsSince is ValuesSince for what of says of the properties of a queue's Head; a queue without one has 0.
// It reads for so long at most, and names the queues that it has not come to as Again.
func (e *Engine) HeadsSince(ctx context.Context, position uint64, also []queue.ID, patience time.Duration, of func(properties []byte) float64) (Changes, error) {
	type look struct {
		Changes
		all []first
	}
	l, err := lookAt(ctx, e, nil, func(s *queue.State) (l look) {
		var ids []queue.ID
		if l.Changes, ids = e.changedSince(position, also); l.Whole {
			s.Each(func(sq *queue.Queue) {
				if f, ok := firstOf(sq); ok {
					l.all = append(l.all, f)
				}
			})
		}
		l.all = slices.Grow(l.all, len(ids))
		for _, id := range ids {
			if f, ok := firstOf(s.Queue(id)); ok {
				l.all = append(l.all, f)
			} else {
				l.Values = append(l.Values, Value{Queue: id})
			}
		}
		return l
	})
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	l.Values = slices.Grow(l.Values, len(l.all))
	l.Again = e.readHeads(ctx, l.all, func(h Head) {
		if v := of(h.Properties); v != 0 || !l.Whole {
			l.Values = append(l.Values, Value{h.Queue, v})
		}
	})
	return l.Changes, err
}

// readHeads reads in the order of the log, so that an entry is fetched once however many queues begin in it, and
// returns the queues that are left: those that it has not come to when ctx ends, and those whose message was
// settled meanwhile or cannot be read (who consumes it is told).
func (e *Engine) readHeads(ctx context.Context, all []first, found func(Head)) (left []queue.ID) {
	slices.SortFunc(all, func(a, b first) int { return cmp.Compare(a.ref.Index, b.ref.Index) })
	for _, f := range all {
		if ctx.Err() == nil {
			if m, _, err := e.cfg.Log.Message(f.ref); err == nil {
				found(Head{f.queue, m.Properties})
				continue
			}
		}
		left = append(left, f.queue)
	}
	return left
}
