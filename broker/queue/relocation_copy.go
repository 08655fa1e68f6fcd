package queue

import (
	"errors"
	"fmt"
	"slices"

	"github.com/warrenmq/warren/broker/queue/internal/flow"
	"github.com/warrenmq/warren/broker/queue/internal/jobids"
	"github.com/warrenmq/warren/internal/lineage"
	"github.com/warrenmq/warren/internal/varint"
	"github.com/warrenmq/warren/internal/xmaps"
)

// ErrInTransit means that a queue was held or has changed its group while it was being read. A later attempt finds it.
var ErrInTransit = errors.New("the queue is moving to another queue group")

// RecordQueue returns a Recording of one queue for its copy in another group, as of now. It is already cut. If the queue is held, the
// Removals end with the state that a standby does not copy, and held is set. number is the move's; see ChangedAfter for since.
func (s *State) RecordQueue(id ID, number, since uint64) (r *Recording, held bool, err error) {
	stored, _ := s.stored(id)
	q, phase := s.queues[stored], s.relocations[id].Phase
	if q == nil || phase == Copying {
		return nil, false, fmt.Errorf("queue %d is not in this group", id)
	}
	if phase == OnHold && s.relocations[id].Number != number { // the queue is about to return from a canceled move, and will change again
		return nil, false, ErrInTransit
	}
	recorded := &recordedQueue{id: id, start: q.image(since, true), cut: q.cutImage(since), removes: true}
	if phase == OnHold {
		recorded.handover = s.handoverOf(id, q)
	}
	r = &Recording{state: s, since: since, level: s.level, queues: map[ID]*recordedQueue{id: recorded}}
	r.copiedBytes = recordedQueueBytes + recorded.start.memory() + recorded.cut.memory()
	return r, phase == OnHold, nil
}

// StoredBytesOf is like StoredBytes for one queue, which may be in transit.
func (s *State) StoredBytesOf(id ID) uint64 {
	stored, _ := s.stored(id)
	q := s.queues[stored]
	if q == nil {
		return 0
	}
	return q.Bytes() + q.ScheduledBytes() + q.deadBytes + storedMessageBytes*(q.Messages()+q.Scheduled()+q.dead.messages)
}

// CopyPosition returns what the copy of a moving queue has received, or false if the group has no such copy.
func (s *State) CopyPosition(id ID) (Position, bool) {
	if s.relocations[id].Phase != Copying {
		return Position{}, false
	}
	return s.queues[CopyID(id)].Position(), true
}

// handover is the last step of a move's copy. It sets the state that belongs to the cluster and not to the messages.
//
//	three last numbers uv, mark uv, held messages uv, held bytes uv, bytes of dead letters uv, first job uv, counts as in a snapshot,
//	excess: three uv, promoted u8, [three uv], for each list: lost ranges as in a snapshot, claims as in a snapshot
//
// From level 7 its kind is stepProvenHandover, and the queue's holds, trail and notes come first.
type handover struct {
	holds                                    lineage.Holds
	trail                                    lineage.Trail
	notes                                    string
	last                                     lastNumbers
	mark, heldMessages, heldBytes, deadBytes uint64
	firstJob                                 uint64 // see Queue.firstJob
	counts                                   *counts
	excess                                   excess
	promoted                                 *promotedPosition
	lost                                     [listKinds][]Range
	claims                                   []byte // encoded, so that no copy shares them
}

func (s *State) handoverOf(id ID, q *Queue) *handover {
	h := &handover{
		last: q.lastNumbers(), mark: q.mark, heldMessages: q.heldMessages, heldBytes: q.heldBytes, deadBytes: q.deadBytes,
		excess: s.excess[id], promoted: q.promoted, lost: s.losses[id].ranges, firstJob: q.firstJob(), holds: s.relocations[id].holds,
	}
	if r := s.relocations[id]; r.holds != "" {
		h.trail, h.notes = r.trail.Extend(&s.lineage, r.since), r.Notes
	}
	if q.counts != nil {
		h.counts = new(*q.counts)
	}
	own := make(flow.Claims)
	if claims := s.claims[id]; claims != nil {
		own[id] = claims
	}
	h.claims = own.Append(nil)
	return h
}

func (h *handover) append(dst []byte) []byte {
	if h.holds == "" {
		dst = append(dst, stepHandover)
	} else {
		dst = varint.AppendString(h.trail.Append(h.holds.Append(append(dst, stepProvenHandover))), h.notes)
	}
	dst = varint.AppendUvarints(dst, h.last[:]...)
	dst = h.counts.append(varint.AppendUvarints(dst, h.mark, h.heldMessages, h.heldBytes, h.deadBytes, h.firstJob), 0)
	dst = varint.AppendBool(varint.AppendUvarints(dst, h.excess.next, h.excess.messages, h.excess.bytes), h.promoted != nil)
	if p := h.promoted; p != nil {
		dst = varint.AppendUvarints(dst, p.next, p.scheduled, p.deadLetter)
	}
	for _, ranges := range h.lost {
		dst = appendAscending(dst, 0, ranges)
	}
	return append(dst, h.claims...)
}

func (r *reader) handover(proven bool) *handover {
	h := new(handover)
	if proven {
		if h.holds, h.trail, h.notes = lineage.ReadHolds(&r.Reader), lineage.ReadTrail(&r.Reader), string(r.Bytes()); h.holds == "" {
			r.Fail()
		}
	}
	h.last = lastNumbers{r.Uvarint(), r.Uvarint(), r.Uvarint()}
	h.mark, h.heldMessages, h.heldBytes, h.deadBytes = r.Uvarint(), r.Uvarint(), r.Uvarint(), r.Uvarint()
	h.firstJob = r.Uvarint()
	h.counts = r.counts(r.Uvarint())
	h.excess = excess{next: r.Uvarint(), messages: r.Uvarint(), bytes: r.Uvarint()}
	if r.Bool() {
		h.promoted = &promotedPosition{next: r.Uvarint(), scheduled: r.Uvarint(), deadLetter: r.Uvarint()}
	}
	for kind := range h.lost {
		h.lost[kind] = r.ascending(0)
	}
	claims := make(flow.Claims)
	claims.Restore(&r.Reader)
	h.claims = claims.Append(nil)
	return h
}

// applyTo refuses a copy whose ledger would not balance, because that copy has other messages than its source.
func (h *handover) applyTo(q *Queue, s *State, _ moment, _ *mirror) Status {
	ledger := Ledger{Held: q.Messages() + q.Scheduled(), Pending: q.dead.messages}
	if h.counts != nil {
		ledger.Counts = h.counts[:]
	}
	if !q.inTransit || q.lastNumbers() != h.last || !ledger.Balanced() {
		return Stale
	}
	if h.promoted != nil && s.freeze.Epoch == 0 { // a new group is about to learn of the promotion, and cannot store the position before
		return Gap
	}
	q.mark, q.heldMessages, q.heldBytes, q.counts, q.promoted = h.mark, h.heldMessages, h.heldBytes, nil, h.promoted
	if h.counts != nil {
		q.counts = new(*h.counts)
	}
	if q.dead.messages > 0 {
		q.deadBytes = h.deadBytes
	}
	// The copy has read the IDs of messages that hold none in the source. Their consumers would not know to commit an ack before a publish.
	q.jobs.Free(jobids.Queued, 0, max(h.firstJob, 1)-1)
	StartJobs{Ranges: []Range{{Last: h.mark}}}.applyTo(q) // any of these may be running
	s.promoted = s.promoted || h.promoted != nil
	id := q.id &^ copyBit
	record := s.relocations[id]
	record.Partial, record.Notes, record.holds, record.trail = false, h.notes, h.holds, h.trail
	s.setRelocation(id, record)
	s.forgetAttributes(id)
	if h.excess.next > 0 {
		xmaps.Put(&s.excess, id, h.excess)
	}
	if len(slices.Concat(h.lost[:]...)) > 0 {
		xmaps.Put(&s.losses, id, losses{ranges: h.lost})
	}
	claims, r := make(flow.Claims), newReader(h.claims)
	if claims.Restore(&r.Reader); claims[id] != nil {
		s.claims[id] = claims[id]
	}
	return Applied
}
