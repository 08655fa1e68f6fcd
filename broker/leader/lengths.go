package leader

import (
	"context"
	"strings"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/xmaps"
)

// Length is a number of messages, by state.
type Length struct {
	Ready, Unacked uint64
	InStreams      uint64 // the part of Ready that streams hold
}

// lengths holds the message counts of the group's queues as of the last update. An unchanged queue costs nothing
// to update.
type lengths struct {
	known   bool                  // the initial count of all queues is done
	touched map[queue.ID]struct{} // queues that changed since the last update
	of      map[queue.ID]counted  // omits empty queues
	vhosts  map[string]Length
	settled atomic.Pointer[map[string]Length] // cached per-vhost counts, which Engine.Changed returns; nil if outdated

	oldest      int64        // publish time of the oldest message in any queue, in Unix nanoseconds; 0 if there is none
	oldestQueue queue.ID     // the queue with the oldest message
	oldestGone  bool         // the oldest message has been removed
	waiting     atomic.Int64 // copy of oldest as of the last update, for other goroutines to read
}

type counted struct {
	Length
	vhost  string
	oldest int64 // the first message's publish time in Unix nanoseconds; 0 for an empty queue or a stream
}

func (l *lengths) changed(id queue.ID) {
	l.settled.Store(nil)
	xmaps.Put(&l.touched, id, struct{}{})
}

// note records a queue's current length. It ignores the hidden queues of exchanges.
func (l *lengths) note(sq *queue.Queue, f *Figures) {
	if s := sq.Settings(); s.Delays == "" && !strings.HasPrefix(s.Name, "amq.history.") {
		now := counted{Length: Length{Ready: f.Ready, Unacked: f.Unacked}, vhost: f.VHost}
		if s.Stream {
			now.InStreams = f.Ready
		} else if first, ok := sq.After(0); ok {
			now.oldest = first.At.UnixNano()
		}
		l.set(f.Queue, now)
	}
}

// findOldest rescans all non-empty queues for the oldest message, but only if the previous oldest was removed.
func (l *lengths) findOldest() {
	if l.oldestGone {
		l.oldestGone, l.oldest, l.oldestQueue = false, 0, 0
		for id, c := range l.of {
			l.age(id, c.oldest)
		}
	}
	l.waiting.Store(l.oldest)
}

// age records when the first message of a queue was published.
func (l *lengths) age(id queue.ID, oldest int64) {
	switch {
	case oldest != 0 && (l.oldest == 0 || oldest < l.oldest):
		l.oldest, l.oldestQueue = oldest, id
	case id == l.oldestQueue && oldest != l.oldest:
		l.oldestGone = true
	}
}

func (l *lengths) set(id queue.ID, now counted) {
	before := l.of[id]
	if before == now {
		return
	}
	sum := l.vhosts[before.vhost]
	sum.Ready -= before.Ready
	sum.Unacked -= before.Unacked
	sum.InStreams -= before.InStreams
	l.vhosts[before.vhost] = sum
	sum = l.vhosts[now.vhost]
	sum.Ready += now.Ready
	sum.Unacked += now.Unacked
	sum.InStreams += now.InStreams
	l.vhosts[now.vhost] = sum
	l.age(id, now.oldest)
	if now.Length == (Length{}) {
		delete(l.of, id)
		return
	}
	l.of[id] = now
}

// Changed returns statistics for each queue changed since the last call. It also returns each virtual host's message counts, which the
// caller must not modify. The first call has no baseline, so it counts all queues but returns an empty list. Changed does not wake an idle
// engine.
func (e *Engine) Changed(ctx context.Context) (list []Figures, vhosts map[string]Length, err error) {
	if settled := e.stats.lengths.settled.Load(); settled != nil && !e.loop.Ended() {
		return nil, *settled, nil
	}
	type changes struct {
		list   []Figures
		vhosts map[string]Length
	}
	seen, err := inspect(ctx, e, nil, func(s *queue.State) changes {
		l := &e.stats.lengths
		c := changes{e.stats.update(s), make(map[string]Length, len(l.vhosts))}
		for vhost, sum := range l.vhosts {
			if sum != (Length{}) {
				c.vhosts[vhost] = sum
			}
		}
		l.settled.Store(&c.vhosts)
		return c
	})
	return seen.list, seen.vhosts, err
}

// update brings lengths up to date. The caller holds the state's lock.
func (t *statistics) update(s *queue.State) (list []Figures) {
	l := &t.lengths
	defer l.findOldest()
	touched := l.touched
	l.touched = nil
	for id := range touched {
		if q := t.queues[id]; q != nil {
			q.statsDirty = false
		}
	}
	if !l.known {
		l.known, l.of, l.vhosts = true, make(map[queue.ID]counted), make(map[string]Length)
		t.losses = make(losses)
		s.Each(func(sq *queue.Queue) {
			f := t.of(s, sq)
			l.note(sq, &f)
			t.losses.update(sq)
		})
		return nil
	}
	for id := range touched {
		sq := s.Queue(id)
		before := l.of[id]
		if sq == nil {
			l.set(id, counted{vhost: before.vhost})
			delete(t.losses, id)
			list = append(list, Figures{Queue: id, Gone: true})
			continue
		}
		f := t.of(s, sq)
		f.Before, f.NewLosses = before.Length, t.losses.update(sq)
		l.note(sq, &f)
		list = append(list, f)
	}
	return list
}

// losses holds each queue's counts of lost messages at the previous call of Engine.Changed. It omits queues that never lost one.
type losses map[queue.ID]queue.LossCounts

// update records a queue's counts, and returns their increase.
func (l losses) update(sq *queue.Queue) map[queue.Counter]uint64 {
	now, earlier := sq.LossCounts(), l[sq.ID()]
	if now == earlier {
		return nil
	}
	l[sq.ID()] = now
	return now.Since(&earlier)
}
