package queue

import (
	"encoding/binary"
	"maps"
	"slices"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/internal/lineage"
	"github.com/warrenmq/warren/internal/varint"
	"github.com/warrenmq/warren/internal/xmaps"
)

// A relocation moves a queue to another group, from level 6. The meta group numbers each queue's moves and decides their outcomes. A group
// records the latest number that it has seen, so a late step of an earlier move has no effect.
//
//	source:  Present ─Hold─► OnHold ─Leave─► Gone       target:  Gone ─OpenCopy─► Copying ─Arrive─► Arriving ─Serve─► Present
//
// If the move is canceled, the source takes the step Arrive, and the target takes Leave.
//
// A held queue and a copy are stored under CopyID. Commands and lookups therefore miss them, while snapshots, compaction and repairs do not.

// Phase says what a group has of a queue that has taken part in a move.
type Phase uint8

// The phases of a queue in one group.
const (
	Present  Phase = iota // the group serves the queue
	Arriving              // the queue accepts publishes, and waits for the edges to report its unacknowledged messages
	OnHold                // the group has the whole queue, and changes nothing in it
	Copying               // the group has a copy, which may be incomplete
	Gone                  // the queue is in another group
)

// Serves reports whether the group accepts commands for the queue.
func (p Phase) Serves() bool { return p <= Arriving }

func (p Phase) inTransit() bool { return p == OnHold || p == Copying }

// Relocation is a group's record of a queue's latest move. It stays until the queue is deleted, because an edge may still have old batches.
type Relocation struct {
	Number uint64
	Phase  Phase
	// Partial is set while the copy lacks its last round. It is never set for a copy that was opened below level 7.
	Partial bool
	// Notes are those of the latest Hold, until the step Serve, a Renew or a Freeze. They travel with the last round of the copy.
	Notes string

	// From level 7.
	holds lineage.Holds
	trail lineage.Trail // where the queue has been before
	since uint64        // the entry from which this group has had the queue or its copy, or 0 if a move without a trail may have brought it

	writer  uint64 // only pieces with this number can change the copy
	changed uint64 // the entry that last changed the phase; not replicated, see recording.go
}

// RelocationStep selects what a Relocate command does.
type RelocationStep uint8

// The steps of a move.
const (
	// OpenCopy creates or reopens the copy. Result.Count is the epoch for MirrorBuilder.Seal, which invalidates all earlier ones.
	OpenCopy RelocationStep = iota + 1
	// Hold stops all changes to the queue. It is refused while a transaction, a deletion or a presettled message concerns the queue.
	Hold
	// Arrive makes the held queue or the copy the queue itself.
	Arrive
	// Serve ends the phase Arriving.
	Serve
	// Leave drops whatever the group has of the queue. From level 7, it is refused while the group serves any message of the queue.
	Leave

	// The remaining steps need level 7, and use Relocate.Proof.

	// RestartCopy is like OpenCopy, but starts with an empty copy. Result.Status is Gap if the copy is ahead of the source.
	RestartCopy
	// Vouch changes nothing. It is Applied if the group has received everything that the proof describes. Result.Count is the group's own
	// Proof.Hold.
	Vouch
	// Yield is like Leave, but ignores the number. It is refused if the group has anything that the proof does not cover.
	Yield
)

// Relocate applies one step of a move. It is safe to repeat. Result.Status is Stale if the step is outdated or not possible now.
type Relocate struct {
	Queue  ID
	Number uint64
	Step   RelocationStep
	Proof  Proof // what the sender's group has
	// Notes is what the leader has only in memory, for the leader that serves the queue next. Only Hold has any, from level 7.
	Notes string
}

// notesBit is set in the encoded step of a command that has notes.
const notesBit = 0x80

func (Relocate) command() {}

// Level returns the lowest level that supports the command.
func (c Relocate) Level() uint64 {
	if c.Step > Leave || c.Notes != "" {
		return level.Seventh
	}
	return level.Sixth
}

const copyBit = 1 << 63 // above the IDs of all queues

// CopyID returns the ID to which the pieces of a moving queue are addressed.
func CopyID(id ID) ID { return id | copyBit }

// Relocation returns the group's record of a queue. ok is false if the queue has never moved to or from this group.
func (s *State) Relocation(id ID) (r Relocation, ok bool) {
	r, ok = s.relocations[id]
	return r, ok
}

// Relocated lists the queues that have a Relocation, in ascending order.
func (s *State) Relocated() []ID { return slices.Sorted(maps.Keys(s.relocations)) }

// InTransit lists the queues that are held or being copied, in ascending order. It does not visit other queues.
func (s *State) InTransit() []ID {
	if len(s.transit) == 0 {
		return nil
	}
	return slices.Sorted(maps.Keys(s.transit))
}

// away reports whether a move keeps the group from serving a queue.
func (s *State) away(id ID) bool { return !s.relocations[id].Phase.Serves() }

// stored returns the ID under which the group stores a queue, or false if the queue has left.
func (s *State) stored(id ID) (ID, bool) {
	phase := s.relocations[id].Phase
	if phase.inTransit() {
		id = CopyID(id)
	}
	return id, phase != Gone
}

func (s *State) relocate(m moment, c Relocate) Result {
	s.level = max(s.level, c.Level())
	r, q := s.relocations[c.Queue], s.queues[c.Queue]
	later, same := c.Number > r.Number, c.Number == r.Number
	opens, proves := c.Step == OpenCopy || c.Step == RestartCopy, s.level >= level.Seventh
	switch {
	case c.Step == Vouch:
		return s.vouch(c)
	case c.Step == Yield && s.coveredBy(c.Queue, c.Proof):
		s.dropRelocated(c.Queue)
		r, c.Number = Relocation{Phase: Gone, writer: r.writer, changed: r.changed}, max(c.Number, r.Number)
	case c.Step == Serve && r.Phase == Arriving: // whatever the number, which a canceled move may have raised since
		r.Phase, r.Notes, c.Number = Present, "", r.Number
	case !later && !same, s.freeze.Frozen && (opens || c.Step == Hold):
		return Result{Status: Stale}
	case opens && later && proves && r.Phase.inTransit(): // the group must first get a proof for what an earlier move has left
		return Result{Status: Stale}
	case c.Step == RestartCopy && r.Phase == Copying && !s.coveredBy(c.Queue, c.Proof):
		return Result{Status: Gap}
	case opens && q == nil && (later || r.Phase == Copying):
		if later || c.Step == RestartCopy {
			s.dropRelocated(c.Queue)
			s.addCopy(c.Queue)
			r.Partial, r.Notes, r.holds, r.trail, r.since = proves, "", "", "", 0
			if proves {
				r.since = m.index
			}
		}
		r.Phase, r.writer = Copying, r.writer+1
	case c.Step == Hold && same && r.Phase == OnHold:
	case c.Step == Hold && later && r.Phase == Present && s.mayHold(q):
		s.touch(q)
		s.rename(q, true)
		if r.Phase = OnHold; proves {
			r.Notes, r.holds = c.Notes, r.holds.With(m.at)
		}
	case c.Step == Arrive && (later || r.Phase != Gone):
		if proves && (later || !r.Phase.Serves()) {
			r.since = r.arrival(m.index, q != nil)
		}
		if !r.Phase.Serves() {
			s.arrive(c.Queue)
			r.Phase, r.Partial = Arriving, false
		}
	case c.Step == Leave && (later || !r.Phase.Serves()) && (!proves || q == nil || q.drained()):
		s.dropRelocated(c.Queue)
		r = Relocation{Phase: Gone, writer: r.writer, changed: r.changed}
	default:
		return Result{Status: Stale}
	}
	if r.Number = c.Number; r.Phase.Serves() != s.relocations[c.Queue].Phase.Serves() {
		r.changed = m.index
	}
	s.setRelocation(c.Queue, r)
	return Result{Status: Applied, Count: r.writer}
}

func (s *State) setRelocation(id ID, r Relocation) {
	xmaps.Put(&s.relocations, id, r)
	if r.Phase.inTransit() {
		xmaps.Put(&s.transit, id, struct{}{})
	} else {
		delete(s.transit, id)
	}
}

// InTransaction reports whether a prepared transaction concerns a queue.
func (s *State) InTransaction(id ID) bool { return s.txs.holds[id] != nil }

func (s *State) mayHold(q *Queue) bool {
	if q == nil {
		return false
	}
	_, presettled := s.Presettled(q.id)
	return !presettled && q.tx == nil && !q.unfinished() && !q.settings.Stream
}

func (s *State) addCopy(id ID) {
	q := s.newQueue(CopyID(id))
	q.inTransit, s.queues[q.id] = true, q
}

// rename stores a queue under its CopyID, or under its own ID again.
func (s *State) rename(q *Queue, inTransit bool) {
	s.willChange(q)
	s.totals.remove(q)
	s.setUnfinished(q.id, false)
	delete(s.queues, q.id)
	if q.id, q.inTransit = q.id&^copyBit, inTransit; inTransit {
		q.id = CopyID(q.id)
	}
	s.queues[q.id] = q
	s.noteChange(q)
	s.count(q)
}

// arrive leaves it to the next Revise to create a queue whose copy was lost in a forced recovery.
func (s *State) arrive(id ID) {
	delete(s.excess, CopyID(id))
	delete(s.losses, CopyID(id))
	if q := s.queues[CopyID(id)]; q != nil {
		s.rename(q, false)
		s.touch(q)
	}
}

// dropRelocated removes a queue or its copy without counting the messages as discarded, because another group has them.
func (s *State) dropRelocated(id ID) {
	for _, id := range [...]ID{id, CopyID(id)} {
		if q := s.queues[id]; q != nil {
			s.willChange(q)
			s.totals.remove(q)
			s.unlist(q)
		}
		s.forgetAttributes(id)
	}
}

// forgetRelocation prepares for the Forget command of a deleted queue. A held queue returns, so that its messages are counted as discarded.
func (s *State) forgetRelocation(id ID) {
	switch s.relocations[id].Phase {
	case OnHold:
		s.arrive(id)
	case Copying:
		s.dropRelocated(id)
	default:
	}
	delete(s.relocations, id)
	delete(s.transit, id)
}

// copying reports whether an entry consists of Mirroring and the pieces of one moving queue, and whether they may be applied.
func (s *State) copying(commands []Command) (is, current bool) {
	if len(commands) < 2 || s.level < level.Sixth {
		return false, false
	}
	head, mirrored := commands[0].(Mirroring)
	first, ok := commands[1].(mirror)
	if !mirrored || !ok || first.queue&copyBit == 0 {
		return false, false
	}
	r := s.relocations[first.queue&^copyBit]
	foreign := slices.ContainsFunc(commands[1:], func(c Command) bool {
		piece, ok := c.(mirror)
		return !ok || piece.queue != first.queue
	})
	return true, r.Phase == Copying && r.writer == head.Epoch && !foreign && !s.freeze.Frozen
}

// VoidedBatches is how many batch numbers a session skips after a batch for a queue that has moved. It exceeds the batches that an edge has
// in flight. Each of them gets the status Relocated, however often it is sent, so the edge can regroup their messages and keep them in order.
const VoidedBatches = 16

// awayAmong lists the target queues that the group does not serve because of a move, in ascending order.
func (s *State) awayAmong(sections []Section) (ids []ID) {
	for i := 0; i < len(sections) && len(s.relocations) > 0; i++ {
		for _, id := range sections[i].Queues {
			if s.away(id) {
				ids = append(ids, id)
			}
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// checkRelocations refuses a transaction's part until its queues have arrived. The coordinator then looks them up again.
func (s *State) checkRelocations(c Tx) TxRefusal {
	if away := s.awayAmong(c.Messages.Sections); len(away) > 0 {
		return TxRefusal{TxLocked, away[0]}
	}
	for _, t := range c.Settlements {
		if s.relocations[t.Queue].Phase != Present {
			return TxRefusal{TxLocked, t.Queue}
		}
	}
	return TxRefusal{}
}

func (c Relocate) append(dst []byte) []byte {
	dst = append(appendU64s(appendTag(dst, tagRelocate, c.Queue), c.Number), byte(c.Step))
	if c.Notes != "" {
		dst[len(dst)-1] |= notesBit
		dst = varint.AppendString(dst, c.Notes)
	}
	if c.Step > Leave {
		dst = appendU64s(dst, c.Proof.Hold, c.Proof.Received)
	}
	return dst
}

func (r *reader) relocate(id ID) Relocate {
	c := Relocate{Queue: id, Number: r.Uint64(), Step: RelocationStep(r.Byte())}
	if c.Step == Hold|notesBit {
		if c.Step, c.Notes = Hold, string(r.Bytes()); c.Notes == "" {
			r.Fail()
		}
	}
	if id&copyBit != 0 || c.Number == 0 || c.Step < OpenCopy || c.Step > Yield {
		r.Fail()
	}
	if c.Step > Leave {
		c.Proof = Proof{Hold: r.Uint64(), Received: r.Uint64()}
	}
	return c
}

// appendRelocations appends: queues uv, and by queue ID: ID uv, number uv, phase uv, writer uv, and from level 7: partial u8, holds,
// trail, since uv, notes.
func (s *State) appendRelocations(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(s.relocations)))
	for _, id := range s.Relocated() {
		r := s.relocations[id]
		dst = varint.AppendUvarints(dst, uint64(id), r.Number, uint64(r.Phase), r.writer)
		if s.level >= level.Seventh {
			dst = binary.AppendUvarint(r.trail.Append(r.holds.Append(varint.AppendBool(dst, r.Partial))), r.since)
			dst = varint.AppendString(dst, r.Notes)
		}
	}
	return dst
}

func (s *State) restoreRelocations(r *reader) {
	id := ID(0)
	for range r.Count(4) {
		id = r.idAfter(id)
		number, phase := r.Uvarint(), r.Uvarint()
		if id&copyBit != 0 || phase > uint64(Gone) {
			r.Fail()
		}
		record := Relocation{Number: number, Phase: Phase(phase), writer: r.Uvarint()}
		if s.level >= level.Seventh {
			record.Partial, record.holds = r.Bool(), lineage.ReadHolds(&r.Reader)
			record.trail, record.since, record.Notes = lineage.ReadTrail(&r.Reader), r.Uvarint(), string(r.Bytes())
		}
		s.setRelocation(id, record)
	}
}

// checkRelocated verifies that a restored state stores each moving queue as its record says.
func (s *State) checkRelocated() error {
	for id, r := range s.relocations {
		if (s.queues[CopyID(id)] != nil) != r.Phase.inTransit() || (s.queues[id] != nil && !r.Phase.Serves()) {
			return malformed("moving queue of a snapshot")
		}
	}
	return nil
}
