package queue

import (
	"encoding/binary"
	"maps"
	"slices"

	"github.com/warrenmq/warren/broker/level"
)

// Presettle reserves the messages of its own log entry for a no-ack consumer of the current leader. That leader may deliver a presettled
// message before it commits the removal, because any later leader removes the message without delivering it. The messages stay in the
// queue until then, so the leader can take the reservation back if the consumer has left.
//
// The command takes effect after all other commands of its entry, and only if that entry has changed the queue. It presettles the messages
// from Within.First to the end of the queue, or nothing if the queue has grown beyond Within.Last. A zero Within ends the reservation.
type Presettle struct {
	Queue  ID
	Within Range
}

func (Presettle) command() {}

// Level returns the lowest level that supports the command.
func (Presettle) Level() uint64 { return level.Fifth }

const (
	presettleBytes = commandBytes + 2*8
	controlHead    = 2 + 4

	// hasPresettled is set in a snapshot's level if the snapshot lists presettled messages.
	hasPresettled = 1 << 33
)

func (c Presettle) append(dst []byte) []byte {
	dst = binary.LittleEndian.AppendUint64(appendTag(dst, tagPresettle, c.Queue), c.Within.First)
	return binary.LittleEndian.AppendUint64(dst, c.Within.Last)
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
type presettled map[ID]Range

// Presettled returns the range of a queue's presettled messages. ok is false if none of them is left.
func (s *State) Presettled(id ID) (r Range, ok bool) {
	if r, ok = s.presettled[id]; !ok || s.queues[id] == nil || s.queues[id].live(r) == 0 {
		return Range{}, false
	}
	return r, true
}

// presettle applies the Presettle commands of an entry.
func (s *State) presettle(commands []Command) {
	for _, c := range commands {
		switch c, ok := c.(Presettle); {
		case !ok:
		case c.Within == Range{}:
			delete(s.presettled, c.Queue)
		default:
			s.on(c.Queue, func(q *Queue) uint64 { s.extendPresettled(q, c.Within); return 0 })
		}
	}
}

func (s *State) extendPresettled(q *Queue, within Range) {
	r := Range{First: within.First, Last: q.next - 1}
	if q.touched != s.applies || r.First == 0 || r.First > r.Last || r.Last > within.Last || q.settings.Stream || q.settings.Paused {
		return
	}
	if old, ok := s.Presettled(q.id); ok && old.First != r.First { // replacing the range could release a message that was delivered
		return
	}
	if s.presettled == nil {
		s.presettled = make(presettled)
	}
	s.presettled[q.id] = r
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
		dst = binary.AppendUvarint(dst, uint64(id))
		dst = binary.AppendUvarint(binary.AppendUvarint(dst, p[id].First), p[id].Last)
	}
	return dst
}

func (r *reader) presettled() presettled {
	p, before := make(presettled), ID(0)
	for range r.Count(3) {
		id, in := ID(r.Uvarint()), Range{First: r.Uvarint(), Last: r.Uvarint()}
		if id <= before || in.First == 0 || in.First > in.Last {
			r.Fail()
		}
		p[id], before = in, id
	}
	if len(p) == 0 {
		r.Fail()
	}
	return p
}
