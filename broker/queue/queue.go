package queue

import (
	"math"
	"time"

	"github.com/warrenmq/warren/broker/queue/internal/jobids"
	"github.com/warrenmq/warren/broker/queue/internal/restoring"
)

// Queue is one queue in a State. It tracks the unsettled messages and their log positions. Like State, it is not safe for concurrent use.
// Even concurrent reads are unsafe, because a read updates a cached position.
type Queue struct {
	id       ID
	name     string
	settings *Settings // immutable and without the name; see sharedSettings
	revision uint64    // settings revision; see Revise
	sealed   bool
	// inTransit is set if the queue is held or is a copy. Its ID is then a CopyID, and it counts in no totals.
	inTransit bool
	next      uint64 // sequence number of the next message, starting at 1
	mark      uint64
	bytes     uint64 // size of the messages in list, which excludes a stream's segments
	added     uint64 // see AddedBytes

	heldMessages, heldBytes uint64 // count and size of the unacknowledged messages, as last logged by the leader (see Held)

	list             // unsettled messages
	dead      list   // pending dead letters
	deadBytes uint64 // total body size of the dead letters; may be an estimate, see Bytes
	died      uint64 // last dead letter number assigned

	producers *producers    // deduplication table for stamped messages; nil if empty
	windows   *windows      // deduplication windows; nil unless the queue has deduplicated by message ID
	jobs      *jobids.Table // nil unless the queue has unique jobs
	tx        *txHold       // nil unless a prepared transaction concerns the queue
	schedule  *schedule     // nil if no message was ever scheduled

	stream *streamState // nil unless the queue has had segments, stored offsets or named publishers

	restored *restoring.Record // nil if the queue was never restored from a backup
	promoted *promotedPosition // nil unless the queue has seen a forced promotion

	modified modifications
	counts   *counts // ledger counters; nil while all are zero

	// The last log entries that changed the queue, and the counts or modifications of its messages; see recording.go.
	changed, countsChanged uint64
	passedOn               uint64 // the last one that settled a message in a transaction, or moved one to another queue

	place           int    // 1-based index in State.holding, or 0 if absent
	touched         uint64 // number of the last Apply call that reported this queue as changed; prevents reporting it twice per call
	deadLetterApply uint64 // number of the last Apply call (State.applies) in which the queue dead-lettered a message
	fresh           uint64 // first dead letter number assigned in the Apply call deadLetterApply; only runs from here on may be merged
}

// newQueue returns an empty queue for the state, without adding it.
func (s *State) newQueue(id ID) *Queue {
	return &Queue{id: id, settings: &noSettings, next: 1, list: list{groupOpened: sharedRing{ring: s.opened}}, dead: list{groupOpened: sharedRing{ring: s.opened}}}
}

// ID returns the queue's ID.
func (q *Queue) ID() ID { return q.id }

// Settings returns the queue's current settings.
func (q *Queue) Settings() Settings {
	s := *q.settings
	s.Name = q.name
	return s
}

// Sealed reports whether the queue is sealed for deletion and accepts no messages.
func (q *Queue) Sealed() bool { return q.sealed }

// NextSeq returns the sequence number for the next message. Sequence numbers start at 1.
func (q *Queue) NextSeq() uint64 { return q.next }

// AddedBytes returns the size of the messages that this replica has seen published to q, whether or not it has stored them. Only the
// difference between two calls has a meaning.
func AddedBytes(q *Queue) uint64 { return q.added }

// markTo applies a Mark command.
func (q *Queue) markTo(m moment, c Mark) {
	switch c.Term {
	case 0:
		q.mark = max(q.mark, c.Seq)
	case m.term:
		q.mark = min(q.mark, c.Seq)
	}
}

// Mark returns the highest sequence number that may already have been delivered.
func (q *Queue) Mark() uint64 { return q.mark }

// Messages returns the number of unsettled messages.
func (q *Queue) Messages() uint64 { return q.messages + q.streamOrEmpty().archive.Messages() }

// Bytes returns the total body size of the unsettled messages. The result is always exact if the queue has a byte limit. Otherwise it
// becomes an estimate after a partial purge or after a message exceeds the delivery limit. It is exact again once the queue has been
// emptied. From level 5, a stream counts its new messages whole, with their properties and headers, unless they come from a backup.
func (q *Queue) Bytes() uint64 { return q.bytes + q.streamOrEmpty().archive.Bytes() }

// Timed reports whether any message in the queue has its own TTL. It may stay true for a while after the last such
// message is removed.
func (q *Queue) Timed() bool { return q.kinds.timed > 0 && !q.settings.Stream && !q.settings.Ageless }

// Ranked reports whether the queue's messages may differ in priority. It may stay true for a while after the differing messages are
// removed.
func (q *Queue) Ranked() bool {
	mixed := q.settings.DefaultPriority > 0 && q.kinds.zero > 0 && q.kinds.plain > 0
	return q.settings.MaxPriority > 0 && (q.kinds.ranked > 0 || mixed)
}

// After returns the first unsettled message with a sequence number above seq. Sequential access costs O(1), and random access costs O(log
// runs). For a message in a segment, Item.At is the segment's earliest append time.
func (q *Queue) After(seq uint64) (it Item, ok bool) {
	if seq == math.MaxUint64 {
		return it, false
	}
	if files := q.streamOrEmpty().archive.From(seq + 1); len(files) > 0 {
		return segmentItem(&files[0].Segment, files[0].Next(seq+1)), true
	}
	if !q.seek(seq+1, &q.read) {
		return it, false
	}
	c, i := q.at(q.read.chunk), q.read.run
	q.item(&it, &c.runs[i], c.extra(i), c.nextIn(i, max(seq+1, c.runs[i].first)))
	return it, true
}

// Lookup returns the unsettled message with the given sequence number.
func (q *Queue) Lookup(seq uint64) (it Item, ok bool) {
	if files := q.streamOrEmpty().archive.From(seq); len(files) > 0 && files[0].Next(seq) == seq {
		return segmentItem(&files[0].Segment, seq), true
	}
	r, x := q.find(seq)
	if r == nil {
		return it, false
	}
	q.item(&it, r, x, seq)
	return it, true
}

func (q *Queue) item(it *Item, r *run, x *extra, seq uint64) {
	it.Seq = seq
	it.Ref = Ref{Index: r.index, Ordinal: r.ordinal + uint32(seq-r.first)}
	it.At = time.Unix(0, r.at)
	ttl, priority := uint64(0), uint16(0)
	if q.settings.Stream {
		return // streams ignore TTLs and priorities, though some may have been stored before the settings arrived
	}
	it.Modification = q.modified.bySeq[seq]
	it.Delivered = q.restored != nil && seq <= q.restored.Delivered
	if x != nil {
		o, d := uint32(seq-x.base), x.detail()
		it.Returned = x.returned.get(o)
		it.Failed = it.Modification.failures(q.failures(x, o))
		priority = d.priorities.get(o)
		ttl = d.ttls.get(o)
	}
	it.Priority = q.settings.priority(priority)
	if (ttl > 0 || q.settings.MessageTTL.Set) && !q.settings.Ageless {
		it.Deadline = q.deadline(r.at, ttl)
	}
}

// failures returns a message's failed-delivery count. A quorum queue stores that count directly, in details.failed. In other queues almost
// every requeue is a failure, so the field counts the requeues that were not, and the result is the requeue count minus that.
func (q *Queue) failures(x *extra, o uint32) uint32 {
	if q.settings.Quorum {
		return x.detail().failed.get(o)
	}
	returned := x.returned.get(o)
	return returned - min(returned, x.detail().failed.get(o))
}

// deadline computes a message's expiry time from its publish time and TTL. ttl is the per-message TTL in nanoseconds plus 1, or 0 for none.
// The result is zero if the message never expires or the time would overflow.
func (q *Queue) deadline(at int64, ttl uint64) time.Time {
	least := uint64(math.MaxUint64)
	if ttl > 0 {
		least = ttl - 1
	}
	if ms, ok := q.settings.MessageTTL.get(); ok && ms <= math.MaxInt64/uint64(time.Millisecond) {
		least = min(least, ms*uint64(time.Millisecond))
	}
	if least > math.MaxInt64 || at > math.MaxInt64-int64(least) {
		return time.Time{}
	}
	return time.Unix(0, at+int64(least))
}

// oldest returns the lowest entry index that the queue needs. It scans all chunks of dead letters, because they are not in log
// order.
func (q *Queue) oldest() (index uint64, ok bool) {
	if len(q.chunks) > 0 {
		index, ok = q.chunks[0].head().index, true
	}
	if first, found := q.schedule.stretchFrom(0); found && (!ok || first.index < index) {
		index, ok = first.index, true
	}
	for _, c := range q.dead.chunks {
		if first := c.minIndex(); !ok || first < index {
			index, ok = first, true
		}
	}
	return index, ok
}

func clamp32(v uint64) uint32 { return uint32(min(v, math.MaxUint32)) }

// requeue increments the requeue count of the unsettled messages in r.
func (q *Queue) requeue(r Range, failed bool) (n uint64) {
	failed = failed && q.settings.Quorum // only quorum queues store failures; other queues derive them from the requeue count
	q.runsIn(r, func(c *chunk, i int, first, last uint64) { n += c.requeue(i, first, last, failed) })
	q.jobs.SetRunning(r.First, r.Last, false)
	return n
}

// subtractBytes subtracts the size of settled messages from the queue's byte count.
func (q *Queue) subtractBytes(bytes uint64) {
	q.bytes -= min(bytes, q.bytes)
	if q.messages == 0 {
		q.bytes = 0
	}
}

// MessagesAfter counts the queue's messages in log entries after the given index. The count may be too high if some of those messages were
// settled out of order.
func (q *Queue) MessagesAfter(index uint64) uint64 {
	s, ok := q.list.from(index + 1)
	if !ok {
		return 0
	}
	return min(q.messages, q.next-s.run().first)
}
