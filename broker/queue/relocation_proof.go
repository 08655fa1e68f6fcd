package queue

import (
	"encoding/binary"

	"github.com/warrenmq/warren/internal/lineage"
)

// After a restore, each group can continue from a different moment, so a move's number does not show who has the messages. From level 7,
// each hold therefore gets a name that never repeats. The names travel with the last round of a copy. A group that knows a name has received
// everything that the queue had in that hold.

// Proof describes what a group has of a queue.
type Proof struct {
	// Hold names the hold whose state the group has. It is 0 if the group serves the queue or has a partial copy.
	Hold uint64
	// Received counts the messages that the queue has ever received. It is compared only if there is no hold.
	Received uint64
}

// Proof returns what the group has of a queue.
func (s *State) Proof(id ID) (p Proof) {
	if r := s.relocations[id]; r.Phase.inTransit() {
		p.Hold = r.holds.last()
	}
	stored, _ := s.stored(id)
	if q := s.queues[stored]; q != nil {
		p.Received = q.Published() + q.LastScheduled() + q.died
	}
	return p
}

// Passed reports whether the group has received everything that the queue had in the given hold.
func (r Relocation) Passed(hold uint64) bool {
	for h := r.holds; h != ""; h = h[:len(h)-holdBytes] {
		if h.last() == hold {
			return true
		}
	}
	return false
}

func (s *State) vouch(c Relocate) Result {
	r, own := s.relocations[c.Queue], s.Proof(c.Queue)
	if r.Passed(c.Proof.Hold) || (c.Proof.Hold == 0 && !r.Partial && r.Phase != Gone && own.Received >= c.Proof.Received) {
		return Result{Status: Applied, Count: own.Hold}
	}
	return Result{Status: Stale, Count: own.Hold}
}

// coveredBy reports whether the group has nothing of a queue that the holder of the proof lacks.
func (s *State) coveredBy(id ID, p Proof) bool {
	switch own := s.Proof(id); {
	case own.Hold != 0:
		return own.Hold == p.Hold
	case s.relocations[id].Phase.inTransit():
		return own.Received <= p.Received
	default: // a queue that is served may have received other messages under the same numbers
		return own.Received == 0 && !s.InTransaction(id)
	}
}

// drained reports whether the queue has no message of any kind, and expects none from a transaction.
func (q *Queue) drained() bool { return q.Messages()+q.Scheduled()+q.dead.messages == 0 && q.tx == nil }

// holds lists the names of a queue's latest holds, oldest first. It is a string, so that a Relocation stays comparable.
type holds string

const (
	holdBytes = 8
	// maxHolds limits the list. A group that is unavailable for more moves of the queue gets no proof, and its messages arrive twice.
	maxHolds = 16
)

// last returns the name of the latest hold, or 0.
func (h holds) last() uint64 {
	if h == "" {
		return 0
	}
	return binary.LittleEndian.Uint64([]byte(h[len(h)-holdBytes:]))
}

// with adds a hold that begins at a time in Unix nanoseconds.
func (h holds) with(at int64) holds {
	kept := h[max(len(h)-(maxHolds-1)*holdBytes, 0):]
	return holds(binary.LittleEndian.AppendUint64([]byte(kept), max(lineage.Floor(at), h.last()+1)))
}

// append appends: count u8, and each name u64.
func (h holds) append(dst []byte) []byte { return append(append(dst, byte(len(h)/holdBytes)), h...) }

func (r *reader) holds() holds {
	count := int(r.Byte())
	h := holds(r.Take(uint64(count * holdBytes)))
	if count > maxHolds || len(h) != count*holdBytes {
		r.Fail()
		return ""
	}
	return h
}
