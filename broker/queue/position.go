package queue

import (
	"encoding/binary"

	"github.com/warrenmq/warren/broker/queue/internal/archive"
	"github.com/warrenmq/warren/internal/varint"
	"github.com/warrenmq/warren/internal/xmaps"
)

// Position says how much of a queue a copy in another cluster has received. A copy keeps the numbers of its source.
type Position struct {
	Next       uint64 // the next sequence number
	Scheduled  uint64 // the last number of a scheduled message
	DeadLetter uint64 // the last number of a dead letter
	Rest       []byte // the progress of other state, such as deduplication windows; only this package reads it
}

// Position.Rest is encoded as
//
//	first sequence number of a stream uv, or 0; then for each window, in ascending order: exchange uv, entries uv, the newest entry
//
// A window's position is its content, because the positions of entries differ even between replicas. Rest is empty if all that is zero.

// maxPositionWindows limits the windows in a position. The source replaces the others whenever the queue has changed.
const maxPositionWindows = 1024

// Position returns what the queue has received, if it is a copy. It is equally valid for a source that becomes a copy.
func (q *Queue) Position() Position { return q.position(losses{}) }

// PositionOf is like Queue.Position, but lets the source find out that a stream has lost its oldest messages.
func (s *State) PositionOf(q *Queue) Position { return q.position(s.losses[q.id]) }

func (q *Queue) position(l losses) Position {
	p := Position{Next: q.next, Scheduled: q.LastScheduled(), DeadLetter: q.died}
	var first uint64
	if q.settings.Stream {
		first = q.retainedFrom(l)
	}
	if first == 0 && q.DeduplicationIDs() == 0 {
		return p
	}
	p.Rest = binary.AppendUvarint(nil, first)
	if q.windows != nil {
		for _, w := range q.windows.list[:min(len(q.windows.list), maxPositionWindows)] {
			p.Rest = append(varint.AppendUvarints(p.Rest, w.exchange, uint64(w.len())), w.entry(w.end-1)...)
		}
	}
	return p
}

// copyPosition is a decoded Position.
type copyPosition struct {
	known   bool
	last    lastNumbers
	first   uint64
	windows map[uint64]windowPosition // by exchange

	messages, bytes uint64 // an estimate of what the copy lacks
	sizes           archive.Sizes
}

type windowPosition struct {
	entries uint32
	newest  [entryBytes]byte
}

func readPosition(p Position) (copyPosition, error) {
	c := copyPosition{known: true, last: lastNumbers{max(p.Next, 1) - 1, p.Scheduled, p.DeadLetter}}
	if len(p.Rest) == 0 {
		return c, nil
	}
	r := newReader(p.Rest)
	c.first = r.Uvarint()
	for r.Len() > 0 && len(c.windows) < maxPositionWindows {
		exchange, w := r.Uvarint(), windowPosition{entries: r.Uvarint32()}
		copy(w.newest[:], r.Take(uint64(entryBytes)))
		xmaps.Put(&c.windows, exchange, w)
	}
	if !r.Done() || c.first > c.last[queuedList]+1 {
		return copyPosition{}, malformed("position of a copy")
	}
	return c, nil
}
