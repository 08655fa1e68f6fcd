package queue

import (
	"encoding/binary"
	"maps"
	"slices"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/internal/varint"
	"github.com/warrenmq/warren/internal/xmaps"
)

// Presettle reserves the messages of its own log entry for a no-ack consumer of the current leader. That leader may deliver a presettled
// message before it commits the removal, because any later leader removes the message without delivering it. The messages stay in the
// queue until then, so the leader can take the reservation back if the consumer has left.
//
// The command takes effect after all other commands of its entry, and only if that entry has added to the queue. It presettles the messages
// from Within.First to the end of the queue, or nothing if the queue has grown beyond Within.Last. A zero Within ends the reservation.
// The command is ignored in an entry of another term than Term, because its proposer is then no longer the leader.
type Presettle struct {
	Queue  ID
	Within Range
	Term   uint64
	// Bytes is the consumer's byte credit. The proposer checks it against the messages of this entry. Earlier messages that are not
	// presettled yet are included only if the whole queue fits into it.
	Bytes uint64
}

func (Presettle) command() {}

// Level returns the lowest level that supports the command.
func (Presettle) Level() uint64 { return level.Fifth }

const (
	presettleBytes = commandBytes + 4*8
	controlHead    = 2 + 4

	// hasPresettled is set in a snapshot's level if the snapshot lists presettled messages.
	hasPresettled = 1 << 33
)

func (c Presettle) append(dst []byte) []byte {
	return appendU64s(appendTag(dst, tagPresettle, c.Queue), c.Within.First, c.Within.Last, c.Term, c.Bytes)
}

// WithPresettle returns a copy of a session's publish batch, or of a result of JoinPublish, that begins with the given commands. The
// result is nil for any other batch.
func WithPresettle(batch []byte, list []Presettle) []byte {
	others, count, messages := []byte(nil), uint32(0), batch
	if isKind(batch, kindMixed) {
		control, rest, err := splitMixed(batch)
		if err != nil || len(control) < controlHead {
			return nil
		}
		others, count, messages = control[controlHead:], binary.LittleEndian.Uint32(control[2:]), rest
	}
	if !hasSession(messages) {
		return nil
	}
	control := append(make([]byte, 0, controlHead+len(list)*presettleBytes+len(others)), batchVersion, kindControl)
	control = binary.LittleEndian.AppendUint32(control, count+uint32(len(list)))
	for _, c := range list {
		control = c.append(control)
	}
	return joinBatches(append(control, others...), messages)
}

// isPresettledPublish reports whether batch is a session's publish batch with no other commands than Presettle.
func isPresettledPublish(batch []byte) bool {
	if !isKind(batch, kindMixed) {
		return false
	}
	control, messages, err := splitMixed(batch)
	if err != nil || len(control) <= controlHead || !hasSession(messages) {
		return false
	}
	for at := controlHead; at < len(control); at += presettleBytes {
		if control[at] != tagPresettle {
			return false
		}
	}
	return true
}

// presettled has the range of presettled messages of each queue that has any.
type presettled map[ID]presettledRange

type presettledRange struct {
	Range
	term uint64 // the term of the leader that may deliver the messages
}

// Presettled returns the range of a queue's presettled messages. ok is false if none of them is left.
func (s *State) Presettled(id ID) (r Range, ok bool) {
	p, ok := s.presettled[id]
	if !ok || s.queues[id] == nil || s.queues[id].live(p.Range) == 0 {
		return Range{}, false
	}
	return p.Range, true
}

// PresettledTerm returns the term of the leader that has presettled a queue's messages.
func (s *State) PresettledTerm(id ID) uint64 { return s.presettled[id].term }

// pendingPresettle is a Presettle command that waits for the other commands of its entry.
type pendingPresettle struct {
	Presettle
	next uint64 // the queue's next sequence number before the entry
}

// presettlesOf returns the Presettle commands that are valid in an entry. It must be called before the entry is applied.
func (s *State) presettlesOf(e Entry) (list []pendingPresettle) {
	for _, c := range e.Commands {
		if c, ok := c.(Presettle); ok && (c.Term == e.Term || e.Term == 0) { // an unreplicated log has no terms
			next := uint64(1)
			if q := s.queues[c.Queue]; q != nil {
				next = q.next
			}
			list = append(list, pendingPresettle{c, next})
		}
	}
	return list
}

// presettle applies the Presettle commands of an entry.
func (s *State) presettle(list []pendingPresettle) {
	for _, c := range list {
		if c.Within == (Range{}) {
			s.on(c.Queue, func(*Queue) uint64 { return 0 }) // a copy of the queue must learn of this change
			delete(s.presettled, c.Queue)
		} else {
			s.on(c.Queue, func(q *Queue) uint64 { s.extendPresettled(q, c); return 0 })
		}
	}
}

func (s *State) extendPresettled(q *Queue, c pendingPresettle) {
	r := Range{First: c.Within.First, Last: q.next - 1}
	if q.next <= c.next || r.First == 0 || r.First > r.Last || r.Last > c.Within.Last || q.settings.Stream || q.settings.Paused {
		return
	}
	old, ok := s.Presettled(q.id)
	if ok && (old.First != r.First || s.PresettledTerm(q.id) != c.Term) { // replacing the range could release a message that was delivered
		return
	}
	// Refusing every gap would keep the second commit under a steady load, because each refused publish is the gap of the next one.
	gap := Range{First: max(r.First, old.Last+1), Last: c.next - 1}
	if q.bytes > c.Bytes && gap.First <= gap.Last && q.live(gap) > 0 {
		return
	}
	xmaps.Put(&s.presettled, q.id, presettledRange{r, c.Term})
	q.mark = max(q.mark, r.Last) // so that a queue's first delivery needs no Mark command either
}

// trimPresettled drops a queue's range once all its messages are gone.
func (s *State) trimPresettled(id ID) {
	if _, ok := s.Presettled(id); !ok {
		delete(s.presettled, id)
	}
}

func (p presettled) append(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(p)))
	for _, id := range slices.Sorted(maps.Keys(p)) {
		dst = varint.AppendUvarints(dst, uint64(id), p[id].First, p[id].Last, p[id].term)
	}
	return dst
}

func (r *reader) presettled() presettled {
	p, before := make(presettled), ID(0)
	for range r.Count(4) {
		id, in := ID(r.Uvarint()), Range{First: r.Uvarint(), Last: r.Uvarint()}
		if id <= before || in.First == 0 || in.First > in.Last {
			r.Fail()
		}
		p[id], before = presettledRange{in, r.Uvarint()}, id
	}
	if len(p) == 0 {
		r.Fail()
	}
	return p
}
