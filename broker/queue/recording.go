package queue

import (
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue/internal/archive"
	"github.com/warrenmq/warren/internal/lineage"
)

// Each replica notes the log index at which a queue, or one kind of its state, last changed. These indexes are not replicated, and are zero
// in a state from RestoreState. An index "since" is therefore valid only if the state has applied every later entry itself. The value 0
// stands for all changes.

func changedAfter(changed, since uint64) bool { return since == 0 || changed > since }

// willChange must be called before a command changes q.
func (s *State) willChange(q *Queue) {
	s.snapshot.keep(q)
	s.noteChange(q)
}

func (s *State) noteChange(q *Queue) {
	for _, r := range s.recordings {
		r.keep(q)
	}
	q.changed, s.changed = s.index, s.index
}

// ChangedAfter yields the queues that entries after the log index since have changed, in no particular order. If since is 0, it yields all
// queues. Any other index must not precede the snapshot from which the state was restored.
func (s *State) ChangedAfter(since uint64) iter.Seq[*Queue] {
	return func(yield func(*Queue) bool) {
		if !changedAfter(s.changed, since) {
			return
		}
		for _, q := range s.queues {
			if changedAfter(q.changed, since) && !q.inTransit && !yield(q) {
				return
			}
		}
	}
}

// Lineage returns the identity of the entries that the state has applied since level 6. The caller must not modify or retain it.
func (s *State) Lineage() *lineage.History { return &s.lineage }

// storedMessageBytes estimates what a message takes on a disk besides its body.
const storedMessageBytes = 64

// StoredBytes estimates the size of all messages, in the way that Recording.Select does.
func (s *State) StoredBytes() uint64 {
	t := &s.totals
	bytes := t.Bytes + t.ScheduledBytes + storedMessageBytes*(t.Messages+t.Scheduled+t.DeadLetters)
	if t.DeadLetters > 0 {
		for _, q := range s.holding {
			if !q.inTransit {
				bytes += q.deadBytes
			}
		}
	}
	return bytes
}

// TieredBytes returns the part of StoredBytes that belongs to tiered streams, and the part of that which is in the object store.
func (s *State) TieredBytes() (bytes, offloaded uint64) {
	if s.segments.Last == 0 {
		return 0, 0
	}
	for _, q := range s.holding {
		if _, remote := q.Offloaded(); remote > 0 || q.settings.Local.Set() {
			size := q.Bytes() + storedMessageBytes*q.Messages()
			bytes, offloaded = bytes+size, offloaded+share(size, 0, remote, max(q.Bytes(), 1))
		}
	}
	return bytes, offloaded
}

// ErrCopyAhead means that the copy of a queue has numbers that its source has not assigned.
var ErrCopyAhead = errors.New("the copy is ahead of its source")

// A Recording collects what a copy of a group's queues in another cluster lacks. It has each changed queue as it was at the start, every
// message that was added until the cut, and the deduplication state at the cut. MirrorBuilder turns its pieces into log entries.
//
// Call Copy, Cut, Select, Additions and Removals in that order. Copy, Cut and End must not run concurrently with Apply. The others may.
type Recording struct {
	state *State
	since uint64
	level uint64 // of the state at the start; no piece needs a higher one

	started   uint64 // the last entry before the start
	inTransit []ID   // the queues that were held or being copied at the start

	uncopied      []*Queue // changed before the start; Copy or their next change copies them
	queues        map[ID]*recordedQueue
	deadLettering map[ID]struct{}
	presettled    presettled // nil unless the group was frozen at the start
	recordedBytes int        // memory of the added messages
	copiedBytes   int        // memory of the rest

	selected    []*recordedQueue
	unsent      []*recordedQueue // the selected queues with additions that are not emitted yet, except those in shared
	shared      sharedAdditions
	tieredBytes uint64
}

// recordedQueue is one queue of a Recording.
type recordedQueue struct {
	id     ID
	source *Queue // a later queue with the same ID is an orphan that a late publish has created, and is not recorded

	start   queueImage
	removes bool // whether the queue had changed before the start

	runs      []run
	scheduled []scheduledRecord
	dead      []DeadLetter

	since    uint64    // Recording.since, or 0 if the queue has arrived after that
	moved    bool      // the group has not served the queue all the time, so the queue cannot be selected
	handover *handover // see RecordQueue

	cut  cutImage
	copy copyPosition // set by Select
}

// The memory of a Recording's parts, and the limit for the added messages.
const (
	recordedQueueBytes      = 640
	recordedRunBytes        = 40
	recordedDeadLetterBytes = 136
)

var maxRecordedBytes = 32 << 20 // tests lower it

// Record starts a Recording of the queues that change after the log index since; see ChangedAfter. The caller must end it.
func (s *State) Record(since uint64) *Recording {
	r := &Recording{state: s, since: since, level: s.level, queues: make(map[ID]*recordedQueue), deadLettering: make(map[ID]struct{})}
	r.uncopied = slices.Collect(s.ChangedAfter(since))
	if s.totals.DeadLetters > 0 {
		for _, q := range s.holding {
			if q.dead.messages > 0 && !q.inTransit {
				r.deadLettering[q.id] = struct{}{}
			}
		}
	}
	if s.freeze.Frozen { // a running leader may still take a reservation back, and the copy must then deliver the messages
		r.presettled = maps.Clone(s.presettled)
		for id := range r.presettled {
			if q := s.queues[id]; q != nil {
				r.keep(q)
				r.queues[id].removes = true
			}
		}
	}
	r.started, r.inTransit = s.index, s.InTransit()
	s.recordings = append(s.recordings, r)
	return r
}

// Copy copies up to n queues as they were at the start, and reports whether any remain. Entries may be applied between the calls.
func (r *Recording) Copy(n int) (more bool) {
	n = min(n, len(r.uncopied))
	for _, q := range r.uncopied[:n] {
		r.keep(q)
	}
	r.uncopied = r.uncopied[n:]
	return len(r.uncopied) > 0
}

// keep copies q, unless the recording has it already.
func (r *Recording) keep(q *Queue) {
	if r.queues[q.id] != nil || q.inTransit {
		return
	}
	since := r.since
	if r.state.relocations[q.id].changed > since {
		since = 0
	}
	recorded := &recordedQueue{id: q.id, source: q, since: since, start: q.image(since, true), removes: changedAfter(q.changed, since)}
	im, lost := &recorded.start, r.state.losses[q.id]
	im.presettled, im.lost, im.first = r.presettled[q.id].Range, lost.ranges, q.retainedFrom(lost)
	if q.counts != nil && r.level >= level.Sixth {
		im.trimmed = q.counts[DiscardedRetention]
	}
	r.queues[q.id] = recorded
	r.copiedBytes += recordedQueueBytes + recorded.start.memory()
}

// recordings are the open recordings of a state.
type recordings []*Recording

// add calls record for q in each recording that has room for the given bytes.
func (rs *recordings) add(q *Queue, bytes int, record func(*recordedQueue)) {
	for _, r := range *rs {
		r.recordedBytes = min(r.recordedBytes+bytes, maxRecordedBytes+1)
		if recorded := r.queues[q.id]; recorded != nil && recorded.source == q && r.recordedBytes <= maxRecordedBytes {
			record(recorded)
		}
	}
}

func (rs *recordings) addRun(q *Queue, r run) {
	rs.add(q, recordedRunBytes, func(to *recordedQueue) { to.runs = append(to.runs, r) })
}

func (rs *recordings) addScheduled(q *Queue, r scheduledRecord) {
	rs.add(q, recordedRunBytes, func(to *recordedQueue) { to.scheduled = append(to.scheduled, r) })
}

// addDeadLetters records the pending dead letters in numbers.
func (rs *recordings) addDeadLetters(q *Queue, numbers Range) {
	for _, r := range *rs {
		if !q.inTransit {
			r.deadLettering[q.id] = struct{}{}
		}
	}
	rs.add(q, recordedDeadLetterBytes*int(rangeSize(numbers)), func(to *recordedQueue) { to.dead = q.AppendDeadLetters(to.dead, numbers) })
}

// Cut ends the recording. It returns the changed queues, and the queues that had a pending dead letter at any time since the start, both in
// ascending order. It fails if too many messages were added.
func (r *Recording) Cut() (changed, deadLettering []ID, err error) {
	r.Copy(len(r.uncopied))
	r.End()
	if r.recordedBytes > maxRecordedBytes {
		return nil, nil, fmt.Errorf("the index of the messages added during one round exceeds %d MiB", maxRecordedBytes>>20)
	}
	for _, q := range r.queues {
		if q.cut = q.source.cutImage(q.since); r.state.windowLimit > 0 && q.source.producers != nil {
			q.cut.kept = uint64(len(q.source.producers.byID))
		}
		q.source = nil
		q.moved = r.state.relocations[q.id].changed > r.started
		r.copiedBytes += q.cut.memory()
	}
	for _, id := range append(r.inTransit, r.state.InTransit()...) {
		r.queues[id] = &recordedQueue{id: id, moved: true}
	}
	return slices.Sorted(maps.Keys(r.queues)), slices.Sorted(maps.Keys(r.deadLettering)), nil
}

// PassedOn reports whether a transaction or an operator may have moved a message from the queue to another one after the index since.
// It must not run concurrently with Apply. It assumes such a move before the replica's snapshot, and in the queue's previous group.
func (r *Recording) PassedOn(id ID) bool {
	s := r.state
	return s.queues[id] != nil && max(s.queues[id].passedOn, s.relocations[id].changed) > r.since
}

// End stops recording. It may be called more than once.
func (r *Recording) End() {
	r.state.recordings = slices.DeleteFunc(r.state.recordings, func(other *Recording) bool { return other == r })
}

// Memory estimates the bytes that the recording holds. Before the cut, it must not run concurrently with Apply.
func (r *Recording) Memory() int { return r.recordedBytes + r.copiedBytes }

// Select includes a changed queue in Additions and Removals, given the untrusted position of its copy. It returns the approximate size of
// the additions.
func (r *Recording) Select(id ID, p Position) (bytes uint64, err error) {
	q := r.queues[id]
	if q == nil || q.source != nil || q.copy.known {
		return 0, fmt.Errorf("%w: queue %d is selected twice, or is not among the changed queues of the cut", ErrMalformed, id)
	}
	if q.moved {
		return 0, fmt.Errorf("queue %d: %w", id, ErrInTransit)
	}
	position, err := readPosition(p)
	if err != nil {
		return 0, fmt.Errorf("queue %d: %w", id, err)
	}
	for kind, last := range position.last {
		if last > q.cut.last[kind] {
			return 0, fmt.Errorf("queue %d: %w: it has %v up to number %d, and the source up to %d",
				id, ErrCopyAhead, listKind(kind), last, q.cut.last[kind])
		}
	}
	q.copy = position
	q.copy.messages, q.copy.bytes = q.lacking()
	r.selected = append(r.selected, q)
	if q.copy.last != q.cut.last {
		r.unsent = append(r.unsent, q)
	}
	bytes = q.copy.bytes + storedMessageBytes*q.copy.messages
	if q.start.settings.Local.Set() || slices.ContainsFunc(q.start.segments, func(f archive.File) bool { return f.Offloaded }) {
		r.tieredBytes += bytes
	}
	return bytes, nil
}

// TieredBytes returns the part of Select's results that belongs to tiered streams.
func (r *Recording) TieredBytes() uint64 { return r.tieredBytes }
