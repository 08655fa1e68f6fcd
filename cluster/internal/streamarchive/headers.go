package streamarchive

import (
	"context"
	"math"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/budget"
)

// headerMeter closes a segment early if its messages have large headers. For a run from below level 5 or from a backup, the state knows
// only the size of the bodies, so the leader reads the rest from its log. It reads a run at most once: when a segment is due, or when the
// group has applied enough bytes to reach the limit. It is owned by the archiver's goroutine.
type headerMeter struct {
	archive *Archive
	tallies map[queue.ID]headerTally
}

// headerTally describes the oldest runs of a stream that have been measured.
type headerTally struct {
	first, next uint64 // their range of sequence numbers
	runs        int
	bytes       uint64 // their size without bodies
	applied     int64  // the group's applied bytes at the last measurement
}

// boundary is the result of inspecting a stream without a pending segment.
type boundary struct {
	queue.CloseSegment
	due   bool
	first uint64 // sequence number of the oldest message in the log, or 0
}

// adjust returns an earlier boundary if the headers reach their limit before b.
func (m *headerMeter) adjust(ctx context.Context, b boundary, now time.Time) boundary {
	a := m.archive
	limits, applied := &a.node.cfg.Storage.Limits, a.group.AppliedBytes()
	t, known := m.tallies[b.Queue]
	delete(m.tallies, b.Queue)
	if b.first == 0 { // the stream is deleted, or has no message in the log
		return b
	}
	if !known {
		t.applied = applied
	}
	wasFull := t.bytes >= limits.Headers // more such messages may follow, even if the group is idle now
	if t.first != b.first {
		t = headerTally{first: b.first, next: b.first, applied: t.applied}
	}
	switch {
	case b.due:
		m.measure(ctx, b.Queue, b.Last, &t)
	case wasFull, t.bytes+uint64(applied-t.applied) >= limits.Headers:
		m.measure(ctx, b.Queue, math.MaxUint64, &t)
		t.applied = applied
	}
	if t.bytes >= limits.Headers && (!b.due || t.next <= b.Last) {
		a.group.Locked(func(s *queue.State) {
			if q := s.Queue(b.Queue); q != nil {
				byRuns := queue.SegmentLimits{Bytes: limits.Bytes, MinBytes: limits.Bytes, Runs: t.runs, Age: limits.Age}
				if c, due := q.NextBoundary(byRuns, now); due {
					b.CloseSegment, b.due = c, true
				}
			}
		})
	}
	m.tallies[b.Queue] = t
	return b
}

// bound returns the size of a run's entry if that is close enough to the size of the run's bodies to stand for the run's size. This saves
// reading the large runs of a busy stream. The estimated headers are at most half of the bodies.
func (m *headerMeter) bound(run queue.StreamRun) (size uint64, ok bool) {
	const leastBytes = 16 << 10 // smaller entries are cheaper to read together than to measure one by one
	if run.Bytes < leastBytes {
		return 0, false
	}
	stored, known := m.archive.Entries.StoredSize(run.Ref.Index)
	if !known || uint64(stored) > uint64(run.Bytes)*3/2 {
		return 0, false
	}
	return uint64(stored), true
}

// measure adds the runs up to a sequence number to a tally, until the tally reaches a limit.
func (m *headerMeter) measure(ctx context.Context, id queue.ID, last uint64, t *headerTally) {
	const perLock = 1024
	a := m.archive
	limits := &a.node.cfg.Storage.Limits
	memory := a.node.cfg.Storage.Memory.Account(budget.Reading, "")
	defer memory.Close()
	buffer := logBuffer(ctx, memory)
	var space []byte
	for more := true; more; {
		var runs []queue.StreamRun
		a.group.Locked(func(s *queue.State) {
			if q := s.Queue(id); q != nil {
				for run := range q.Runs(t.next) {
					if run.First > last || len(runs) == perLock {
						break
					}
					runs = append(runs, run)
				}
			}
		})
		more = len(runs) == perLock
		for _, run := range runs {
			if t.bytes >= limits.Headers || t.runs >= limits.Runs || ctx.Err() != nil {
				return
			}
			size, bounded := m.bound(run)
			for rest := run; !bounded && rest.Count > 0; {
				if space == nil {
					space = make([]byte, 0, copyBytes)
				}
				buffer.Reuse(space)
				n, err := a.group.ReadRun(rest.Ref, rest.First, rest.Count, rest.At, &buffer, copyBytes)
				memory.Set(0)
				if err != nil { // the segment's writer reports the error, and retries
					break
				}
				size, rest = size+uint64(len(buffer.Chunks[0].Data)), rest.From(rest.First+uint64(n))
			}
			t.next, t.runs, t.bytes = run.Next(), t.runs+1, t.bytes+size-min(size, uint64(run.Bytes))
		}
	}
}
