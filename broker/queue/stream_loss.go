package queue

import (
	"slices"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue/internal/archive"
)

// GiveUpSegment is LoseSegment without a limit on Keep. The ledger counts the messages as removed by an operator, or else as corrupt.
type GiveUpSegment struct {
	Queue      ID
	Number     uint64
	ByOperator bool
	Keep       []Segment
	LastChunks []uint64 // for each part of Keep, the first sequence number of its last chunk; estimated if it is missing or invalid
}

// ReturnSegment puts back a segment of State.LostSegments, after a replica has verified its file. The segment replaces the parts that were
// kept of it, and its messages no longer count as removed. Result.Count is their number, and Result.Seq the segment's new number.
// Result.Status is Stale if the segment cannot return.
type ReturnSegment struct {
	Queue  ID
	Number uint64 // the number that the segment had when it was given up
}

func (GiveUpSegment) command() {}
func (ReturnSegment) command() {}

// Level returns the lowest level that supports the command.
func (GiveUpSegment) Level() uint64 { return level.Fifth }

// Level returns the lowest level that supports the command.
func (ReturnSegment) Level() uint64 { return level.Fifth }

func (c GiveUpSegment) stream() ID { return c.Queue }
func (c ReturnSegment) stream() ID { return c.Queue }

func (c GiveUpSegment) appendTo(dst []byte) []byte {
	dst = appendLoss(appendTag(dst, tagGiveUpSegment, c.Queue), c.Number, c.ByOperator, c.Keep)
	return appendU64s(appendCount32(dst, len(c.LastChunks)), c.LastChunks...)
}

func (c ReturnSegment) appendTo(dst []byte) []byte {
	return appendU64s(appendTag(dst, tagReturnSegment, c.Queue), c.Number)
}

func (c GiveUpSegment) applyToStream(q *Queue, m moment) Result {
	if c.ByOperator {
		return q.loseSegment(m, c.Number, c.Keep, c.LastChunks, DiscardedByOperator)
	}
	return q.loseSegment(m, c.Number, c.Keep, c.LastChunks, DiscardedCorrupt)
}

func (c ReturnSegment) applyToStream(q *Queue, m moment) Result {
	h := m.history()
	at := slices.IndexFunc(h.Lost(), func(l archive.Lost) bool { return l.Queue == q.id && l.Number == c.Number })
	if at < 0 || q.counts == nil {
		return Result{Status: Stale}
	}
	f, a := h.Lost()[at].File, &q.needStream().archive
	i := a.Search(f.First)
	j, kept := i, uint64(0)
	for ; j < len(a.Files()) && f.Contains(&a.Files()[j].Segment); j++ {
		kept += a.Files()[j].Messages()
	}
	counts, returned, valid := q.counts.without(h.Within(&f))
	overlaps := f.Last >= q.firstInLog() || (j < len(a.Files()) && a.Files()[j].First <= f.Last)
	if !valid || overlaps || kept+returned != f.Messages() {
		return Result{Status: Stale}
	}
	for _, part := range a.Files()[i:j] {
		m.segments.Remove(part.Number)
	}
	h.Return(&f)
	f.Number, *q.counts = m.segments.NextNumber(), counts
	a.Delete(i, j)
	a.Insert(i, f)
	m.segments.Add(a, &f.Segment)
	return Result{Status: Applied, Seq: f.Number, Count: returned}
}

// without returns the counts as they were before some losses, and the number of the lost messages.
func (c *counts) without(losses []archive.Lost) (rest counts, messages uint64, valid bool) {
	rest = *c
	for _, l := range losses {
		if Counter(l.Reason).Class() != ClassDiscarded || rest[l.Reason] < l.Count {
			return rest, 0, false
		}
		rest[l.Reason], messages = rest[l.Reason]-l.Count, messages+l.Count
	}
	return rest, messages, true
}

// history returns the group's history of segments for modification.
func (m *moment) history() *archive.History {
	if m.level >= level.Fifth {
		m.segments.History.Replicate()
	}
	return &m.segments.History
}

// recordTrim must be called before retention removes a stream's messages up to a sequence number.
func (q *Queue) recordTrim(m moment, through uint64) {
	if q.settings.Stream && m.segments.Last > 0 {
		m.history().Trim(q.id, &q.streamOrEmpty().archive, through)
	}
}

// recordDeletion must be called before a queue is deleted.
func (q *Queue) recordDeletion(m moment) {
	if q.mayBeStream() && m.segments.Last > 0 {
		m.history().Delete(q.id, &q.streamOrEmpty().archive, q.next-1)
	}
}

// LostSegments lists the segments that were given up, and that ReturnSegment can put back. A segment precedes the parts that were kept of
// it. Retention ends a segment's time on this list. The list is empty below level 5.
func (s *State) LostSegments() (list []Segment) {
	for _, l := range s.segments.History.Lost() {
		list = append(list, l.Segment)
	}
	return list
}

// SegmentRemoved reports whether the state proves that retention or a deletion has removed the segment with the given range. False does not
// mean that the segment is listed: it may have been given up, or belong to another state.
func (s *State) SegmentRemoved(stream ID, r Range) bool {
	if s.segments.History.Removed(stream, r) {
		return true
	}
	// The history lacks what happened below level 5. A stream that has never lost a message has only retention to explain its start.
	q := s.queues[stream]
	if q == nil || q.counts == nil || r.Last >= q.First() {
		return false
	}
	ledger := Ledger{Counts: q.counts[:]}
	return ledger.Removed() > 0 && ledger.Removed() == ledger.Count(DiscardedRetention)
}
