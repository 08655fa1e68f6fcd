package queue

import (
	"cmp"
	"encoding/binary"
	"maps"
	"slices"

	"github.com/warrenmq/warren/broker/level"
)

// IDBytes is about how much memory a deduplication ID takes on each replica.
const IDBytes = 75

// hasWindowLimit is set in a snapshot's level if the limit of LimitWindows follows, as a uv.
const hasWindowLimit = 1 << 35

// LimitWindows limits the WindowIDs of each queue of a group. A leader proposes it when memory is short, so that the replicas need not
// agree on their memory. A queue above the limit forgets its oldest IDs and producers with each publish or TrimWindows.
type LimitWindows struct {
	IDs uint64 // 0 removes the limit
}

func (LimitWindows) command() {}

// Level returns the lowest level that supports the command.
func (LimitWindows) Level() uint64 { return level.Seventh }

// WindowLimit returns the limit of the latest LimitWindows.
func WindowLimit(s *State) uint64 { return s.windowLimit }

// WindowIDs returns the number of IDs in a queue's deduplication windows, plus as many as take the memory of its producers.
func WindowIDs(q *Queue) uint64 { return q.DeduplicationIDs() - q.jobs.Len() + q.producers.ids() }

// HeldIDs is WindowIDs plus the state that cannot be forgotten early: the IDs of unique jobs, and a stream's publishers and offsets.
func HeldIDs(q *Queue) uint64 {
	ids := q.DeduplicationIDs() + q.producers.ids()
	if q.stream != nil {
		ids += 3 * uint64(len(q.stream.offsets)+q.stream.publishers.Len())
	}
	return ids
}

// ids returns the number of IDs that take about as much memory as the table, which may be nil.
func (t *producers) ids() uint64 {
	if t == nil {
		return 0
	}
	return producerIDs(len(t.byID), t.numbers)
}

func producerIDs(producers, numbers int) uint64 { return uint64(2*producers + numbers/8) }

// ExceedsLimit reports whether TrimWindows would shorten a queue. A table of producers can end up slightly above the limit.
func ExceedsLimit(q *Queue, limit uint64) bool {
	return limit > 0 && (hasSpareProducer(q, limit) || WindowIDs(q)-q.producers.ids() > limitBeside(q.producers.ids(), limit))
}

// limitBeside returns the part of a limit that the windows leave to the producers, or the reverse. Each may keep at least half.
func limitBeside(others, limit uint64) uint64 { return limit - min(others, limit/2) }

func hasSpareProducer(q *Queue, limit uint64) bool {
	t := q.producers
	return t != nil && producerIDs(len(t.byID)-1, t.numbers-len(t.order.Front().Value.(*producer).numbers)) >= limitBeside(WindowIDs(q)-t.ids(), limit)
}

// shortenToLimit applies the limit of LimitWindows.
func shortenToLimit(q *Queue, limit uint64) {
	if limit == 0 {
		return
	}
	removed := 0
	for ; removed < 2*TrimLimit && hasSpareProducer(q, limit); removed++ {
		q.producers.removeOldest()
	}
	if removed > 0 {
		q.producers.shrink(removed)
	}
	if q.windows != nil {
		q.windows.shorten(limitBeside(q.producers.ids(), limit))
	}
}

// shrink replaces the map if many producers have just left, because a map never frees memory.
func (t *producers) shrink(removed int) {
	if removed > len(t.byID)/8 {
		t.byID = maps.Collect(maps.All(t.byID))
	}
}

// keepProducers makes a copy forget the producers that its source has forgotten under a limit.
//
//	count uv
type keepProducers struct{ count uint64 }

func (c *keepProducers) append(dst []byte) []byte {
	return binary.AppendUvarint(append(dst, stepKeepProducers), c.count)
}

func (c *keepProducers) applyTo(q *Queue, _ *State, _ moment, _ *mirror) Status {
	if t := q.producers; t != nil {
		before := len(t.byID)
		for uint64(len(t.byID)) > max(c.count, 1) {
			t.removeOldest()
		}
		t.shrink(before - len(t.byID))
	}
	return Applied
}

// idShare returns the number of IDs that a queue may hold although its group has reached MaxDeduplicationIDs.
func idShare(s *State) uint64 {
	if s.level < level.Seventh {
		return 0
	}
	return MaxDeduplicationIDs / uint64(max(len(s.queues), 1))
}

// mustEvict reports whether the group's limit lets a queue with the given number of IDs in its windows add one only in place of another.
func (m moment) mustEvict(ids uint64) bool {
	return ids >= m.idShare && m.totals.DeduplicationIDs+ids >= MaxDeduplicationIDs
}

// shorten cuts the longest window toward an even share, if the windows exceed the limit together. Its bound lets it keep up with full batches.
func (ws *windows) shorten(limit uint64) {
	if ws.ids <= limit {
		return
	}
	w := slices.MaxFunc(ws.list, func(a, b *window) int { return cmp.Compare(a.len(), b.len()) })
	w.peak = max(w.peak, int(w.len()))
	for n := 0; n < 2*TrimLimit && ws.ids > limit && uint64(w.len()) > max(limit/uint64(len(ws.list)), 1); n++ {
		w.removeOldest()
		ws.ids--
	}
	if len(w.newest) <= w.peak/2 && (ws.ids == limit || len(ws.list) > 1) {
		w.shrink()
	}
}
