package queue

import "github.com/warrenmq/warren/internal/lineage"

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
		p.Hold = r.holds.Last()
	}
	stored, _ := s.stored(id)
	if q := s.queues[stored]; q != nil {
		p.Received = q.Published() + q.LastScheduled() + q.died
	}
	return p
}

// Passed reports whether the group has received everything that the queue had in the given hold.
func (r Relocation) Passed(hold uint64) bool { return r.holds.Contains(hold) }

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

// arrival returns since for a queue that takes the step Arrive in the given entry. served is set if the group already serves the queue.
func (r Relocation) arrival(index uint64, served bool) uint64 {
	switch {
	case r.Phase == Copying && !r.Partial && r.holds == "": // the source was below level 7
		return 0
	case served || r.Phase.inTransit():
		return max(r.since, 1)
	}
	return index
}

// Honors reports whether the sequence numbers that the queue had issued at p mean no other messages now. It takes the group's history, and
// whether p is a position in another group's. It is for Warren's own use.
func (r Relocation) Honors(own *lineage.History, p lineage.Point, foreign bool) bool {
	unproven := r.Number > 0 && r.holds == "" && r.since == 0 // a move below level 7 carries no trail
	return r.trail.Honors(p) || (foreign && unproven) || (!foreign && own.Honors(p, r.since))
}
