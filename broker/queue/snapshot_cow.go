package queue

import (
	"encoding/binary"
	"slices"

	"github.com/warrenmq/warren/broker/queue/internal/retained"
	"github.com/warrenmq/warren/internal/xmaps"
)

// Snapshot is a copy-on-write snapshot of a State. Its queues are encoded a few at a time, between calls to Apply. If Apply is about to
// modify a queue that is not encoded yet, it encodes the queue first. The methods of Snapshot must not run concurrently with Apply.
type Snapshot struct {
	state *State
	head  []byte
	ids   []ID
	parts [][]byte // the encoded queues, parallel to ids; nil until encoded
	next  int      // index of the next queue to encode

	schedules map[ID]*schedule // immutable copies, taken when each queue is encoded; Parts encodes them later
	windows   map[ID][][]byte  // see Queue.deduplicationParts; the bytes are immutable and shared with the state
	retained  retained.Store   // an immutable copy, which Parts encodes
}

// StartSnapshot starts a copy-on-write snapshot of the current state. The previous snapshot must have ended.
func (s *State) StartSnapshot() *Snapshot {
	f := &Snapshot{state: s, head: s.appendHead(nil), ids: s.ids(), retained: s.retained.Freeze()}
	f.parts = make([][]byte, len(f.ids))
	f.head = binary.AppendUvarint(f.head, uint64(len(f.ids)))
	s.snapshot = f
	return f
}

// keep must be called before q changes. It encodes q into the snapshot, unless q is already encoded or was created after the snapshot
// began. The receiver may be nil.
func (f *Snapshot) keep(q *Queue) {
	if f == nil {
		return
	}
	if i, found := slices.BinarySearch(f.ids, q.id); found && f.parts[i] == nil {
		f.encode(i, q)
	}
}

func (f *Snapshot) encode(i int, q *Queue) {
	f.parts[i] = q.appendSnapshot(nil)
	if q.windows != nil || q.jobs != nil {
		xmaps.Put(&f.windows, q.id, q.deduplicationParts())
	}
	if q.schedule != nil {
		xmaps.Put(&f.schedules, q.id, q.schedule.freeze())
	}
}

// Encode encodes queues until it has produced the given number of bytes. It reports whether any queues remain.
func (f *Snapshot) Encode(bytes int) (more bool) {
	for ; f.next < len(f.ids) && bytes > 0; f.next++ {
		if f.parts[f.next] == nil {
			f.encode(f.next, f.state.queues[f.ids[f.next]])
			bytes -= len(f.parts[f.next])
		}
	}
	return f.next < len(f.ids)
}

// End stops the copy-on-write: Apply no longer encodes queues for this snapshot.
func (f *Snapshot) End() {
	if f.state.snapshot == f {
		f.state.snapshot = nil
	}
}

// Size returns the total length of Parts. Encoding must be complete.
func (f *Snapshot) Size() int {
	size := 0
	for part := range f.Parts {
		size += len(part)
	}
	return size
}

// Parts yields the snapshot in pieces. Their concatenation equals the output of AppendSnapshot at the time of StartSnapshot. Call Parts
// only after Encode has finished.
func (f *Snapshot) Parts(yield func([]byte) bool) {
	if !yield(f.head) {
		return
	}
	before := ID(0)
	for i, id := range f.ids {
		if !yield(binary.AppendUvarint(nil, uint64(id-before))) || !yield(f.parts[i]) {
			return
		}
		for part := range f.schedules[id].parts {
			if !yield(part) {
				return
			}
		}
		for _, part := range f.windows[id] {
			if !yield(part) {
				return
			}
		}
		before = id
	}
	f.retained.Parts(yield)
}
