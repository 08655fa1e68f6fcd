package leader

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

// HeadQuestion asks for one value of the Head of each queue, as far as that may have changed.
type HeadQuestion struct {
	Position uint64     // of an earlier answer
	Again    []queue.ID // what that has left
	Rest     bool       // these alone: changes wait for the next question
	VHosts   map[string]bool
	Patience time.Duration // for so long messages are read, and one at least
	// Of is the value of a message. It is the same in all questions, as values are kept.
	Of func(properties []byte) float64
}

// headValues are those that were read, so that a message is read once while it is the first of its queue, whoever
// asks and whatever else happens to the queue. They go when nobody has asked for JournalKept.
type headValues struct {
	of   map[queue.ID]headValue
	drop timerEvent
}

type headValue struct {
	ref   queue.Ref
	value float64
}

// headLook is an answer but for the messages that are still to be read.
type headLook struct {
	Changes
	unread []first
}

// HeadsSince is ValuesSince for the queues of some virtual hosts. One without a Head has 0, as has one whose
// Head cannot be read: that counts as a change. Those that it has not come to are named as Again.
func (e *Engine) HeadsSince(ctx context.Context, q HeadQuestion) (Changes, error) {
	l, err := inspect(ctx, e, nil, func(s *queue.State) headLook { return e.lookAtHeads(s, &q) })
	if len(l.unread) == 0 {
		return l.Changes, err
	}
	inLogOrder(l.unread)
	ctx, cancel := context.WithTimeout(ctx, q.Patience)
	defer cancel()
	read := make(map[queue.ID]headValue, len(l.unread))
	var failed []queue.ID // settled meanwhile, or not to be read now
	for i, f := range l.unread {
		if i > 0 && ctx.Err() != nil {
			l.Again = append(l.Again, f.queue)
			continue
		}
		var value float64
		if m, _, err := e.cfg.Log.Message(f.ref); err == nil {
			value = q.Of(m.Properties)
			read[f.queue] = headValue{f.ref, value}
		} else {
			failed = append(failed, f.queue)
		}
		l.tell(f.queue, value)
	}
	e.inbox.post(func() {
		e.keepHeads(read)
		for _, id := range failed {
			e.jotID(id)
		}
	})
	return l.Changes, nil
}

// lookAtHeads tells what is known without a read. The caller holds the state's lock.
func (e *Engine) lookAtHeads(s *queue.State, q *HeadQuestion) (l headLook) {
	e.keepHeads(nil)
	known := e.heads.of
	var ids []queue.ID
	switch l.Changes, ids = e.changedSince(q.Position, q.Again); {
	case l.Whole:
		maps.DeleteFunc(known, func(id queue.ID, _ headValue) bool { return s.Queue(id) == nil })
		ids = e.lengths.mayHaveMessages(s)
	case q.Rest:
		l.Position, ids = q.Position, q.Again
	}
	l.Values = make([]Value, 0, len(ids))
	for _, id := range ids {
		f, vhost, ok := e.lengths.firstOf(s, id)
		if !ok {
			delete(known, id)
			l.tell(id, 0)
			continue
		}
		switch v, read := known[id]; {
		case !q.VHosts[vhost]:
		case read && v.ref == f.ref:
			l.tell(id, v.value)
		default:
			l.unread = append(l.unread, f)
		}
	}
	return l
}

// mayHaveMessages are all queues that have any, and some more. The caller holds the state's lock.
func (l *lengths) mayHaveMessages(s *queue.State) []queue.ID {
	if !l.known {
		return slices.Collect(s.Queues())
	}
	ids := slices.AppendSeq(make([]queue.ID, 0, len(l.of)+len(l.touched)), maps.Keys(l.of))
	for id := range l.touched {
		if _, listed := l.of[id]; !listed {
			ids = append(ids, id)
		}
	}
	return ids
}

// firstOf looks at a queue only if it has changed since it was counted: that is slow, as its
// parts lie far apart. The caller holds the state's lock.
func (l *lengths) firstOf(s *queue.State, id queue.ID) (f first, vhost string, ok bool) {
	if _, changed := l.touched[id]; l.known && !changed {
		c := l.of[id]
		return first{id, c.head}, c.vhost, c.oldest != 0
	}
	if f, ok = firstOf(s.Queue(id)); ok {
		vhost = s.Queue(id).Settings().VHost
	}
	return f, vhost, ok
}

func (l *headLook) tell(id queue.ID, value float64) {
	if value != 0 || !l.Whole {
		l.Values = append(l.Values, Value{id, value})
	}
}

// keepHeads takes over values that were read, and keeps all for another while.
func (e *Engine) keepHeads(read map[queue.ID]headValue) {
	if e.heads == nil {
		e.heads = &headValues{drop: timerEvent{do: func() { e.heads = nil }}}
	}
	if len(e.heads.of) == 0 {
		e.heads.of = read
	} else {
		maps.Copy(e.heads.of, read)
	}
	e.clock.at(&e.heads.drop, time.Now().Add(JournalKept))
}
