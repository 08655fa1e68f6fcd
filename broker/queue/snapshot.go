package queue

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"maps"
	"math"
	"slices"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue/internal/restoring"
	"github.com/warrenmq/warren/internal/varint"
)

// A snapshot holds the whole state except message bodies. Equal states have equal snapshots. uv is a minimal unsigned
// varint, and fixed-width numbers are little-endian:
//
//	version u8 = 1, level uv, [last segment number uv: see hasSegments], [presettled ranges: see hasPresettled],
//	[freeze state: see hasFreeze], [limit of the windows: see hasWindowLimit],
//	then the state added by later levels (tx_encoding.go, trial_nextlevel.go)
//	sessions uv, by incarnation: incarnation u64, epoch uv, seq uv, [from level 6: first voided batch uv], batches with refusals uv
//	batch with refusals: seq uv, ordinals uv, each uv, sealed queues uv, each uv
//	queues uv, by id: id uv as a delta, settings,
//	    flags u8 (1: sealed, 2: producers, 4: windows, 8: schedule, 16: restore, 64: modifications, 128: ledger),
//	    [producers, from level 2: see producers.append], [restore, from level 3: see restore.go],
//	    [ledger and stream state, from level 4: see ledger.go],
//	    next uv, mark uv, bytes uv, held messages uv, held bytes uv, runs uv, last dead letter uv,
//	    bytes of dead letters uv, runs of dead letters uv, [modifications, from level 3: see modify.go],
//	    [flag 32: runs of schedule.owners uv], [schedule, from level 3: see schedule.go],
//	    [deduplication windows, from level 3: see windows.parts], [if the settings have unique jobs: see jobids.Table.AppendParts]
//	[retained MQTT messages, from level 4: see RetainedStore.parts]
//	run: flags u8, index as a delta, zigzag uv, appended-at as a delta, zigzag uv,
//	    first uv as the gap after the previous run, ordinal uv, count uv, bytes uv,
//	    for dead letters: reason u8, died zigzag uv as a delta from appended-at, sequence number uv (0: it had none),
//	    by flags 1: settled bitmap of count bits, in u64 words,
//	    2: returned, 4: failed, 8: ttls, 16: priorities, 32: sizes, and from level 3, 64: owner u64
//	each of 2 to 32 is a column, which is left out when all are 0: 0 u8 and count times uv, 0 for a
//	settled message; or 1 u8 and uv, when all unsettled messages have the same value
const (
	snapshotVersion = 1

	isSealed     = 1
	hasProducers = 2
	hasWindows   = 4

	hasSettled    = 1
	hasReturned   = 2
	hasFailed     = 4
	hasTTLs       = 8
	hasPriorities = 16
	hasSizes      = 32
	hasOwner      = 64
	allRunFlags   = 127

	differ = 0
	same   = 1

	leastSession = 8 + 1 + 1 + 1
	leastQueue   = 1 + 12 + 1 + 9
	leastRun     = 1 + 6

	// highest is the maximum sequence number allowed in a snapshot. The limit prevents later numbers from overflowing.
	highest = math.MaxInt64
)

// AppendSnapshot appends the state to dst.
func (s *State) AppendSnapshot(dst []byte) []byte {
	dst = s.appendHead(dst)
	ids := s.ids()
	dst = binary.AppendUvarint(dst, uint64(len(ids)))
	before := ID(0)
	for _, id := range ids {
		dst = binary.AppendUvarint(dst, uint64(id-before))
		dst = s.queues[id].schedule.append(s.queues[id].appendSnapshot(dst))
		for _, part := range s.queues[id].deduplicationParts() {
			dst = append(dst, part...)
		}
		before = id
	}
	for part := range s.retained.Parts {
		dst = append(dst, part...)
	}
	return dst
}

// Hash returns a hash of the state, for comparing replicas that have applied the same entries.
func (s *State) Hash() uint64 {
	h := fnv.New64a()
	buf := s.appendHead(nil)
	h.Write(buf)
	for _, id := range s.ids() {
		buf = binary.AppendUvarint(buf[:0], uint64(id))
		buf = s.queues[id].appendSnapshot(buf)
		h.Write(buf)
		for part := range s.queues[id].schedule.parts {
			h.Write(part)
		}
		for _, part := range s.queues[id].deduplicationParts() {
			h.Write(part)
		}
	}
	for part := range s.retained.Parts {
		h.Write(part)
	}
	return h.Sum64()
}

func (s *State) appendSessions(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(s.sessions)))
	for _, incarnation := range slices.Sorted(maps.Keys(s.sessions)) {
		p := s.sessions[incarnation]
		dst = binary.LittleEndian.AppendUint64(dst, incarnation)
		if dst = varint.AppendUvarints(dst, p.epoch, p.seq); s.level >= level.Sixth {
			dst = binary.AppendUvarint(dst, p.voided)
		}
		dst = binary.AppendUvarint(dst, uint64(len(p.refused)))
		for _, r := range p.refused {
			dst = varint.AppendUvarints(dst, r.seq, uint64(len(r.ordinals)))
			for _, o := range r.ordinals {
				dst = binary.AppendUvarint(dst, uint64(o))
			}
			dst = binary.AppendUvarint(dst, uint64(len(r.sealed)))
			for _, id := range r.sealed {
				dst = binary.AppendUvarint(dst, uint64(id))
			}
		}
	}
	return dst
}

// appendSnapshot encodes a queue, except for its schedule and deduplication windows.
func (q *Queue) appendSnapshot(dst []byte) []byte {
	settings := q.Settings()
	dst = settings.append(dst)
	var flags byte
	if q.sealed {
		flags = isSealed
	}
	if q.windows != nil {
		flags |= hasWindows
	}
	if q.schedule != nil {
		flags |= hasSchedule
	}
	if q.schedule.hasOwners() {
		flags |= hasScheduledOwners
	}
	if q.restored != nil {
		flags |= hasRestore
	}
	if q.modified.bySeq != nil {
		flags |= hasModifications
	}
	if q.hasLedger() {
		flags |= hasLedger
	}
	if q.producers == nil {
		dst = append(dst, flags)
	} else {
		dst = q.producers.append(append(dst, flags|hasProducers))
	}
	dst = binary.AppendUvarint(q.appendLedger(q.restored.Append(dst)), q.next)
	dst = varint.AppendUvarints(dst, q.mark, q.bytes, q.heldMessages, q.heldBytes)
	dst = q.list.append(dst, false)
	dst = varint.AppendUvarints(dst, q.died, q.deadBytes)
	dst = q.modified.append(q.dead.append(dst, true))
	if q.schedule.hasOwners() {
		dst = q.schedule.owners.append(dst, false)
	}
	return dst
}

// RestoreState decodes and validates the output of AppendSnapshot. It returns level.ErrUnknown for a snapshot written
// at an unsupported level.
func RestoreState(snapshot []byte) (*State, error) {
	r := newReader(snapshot)
	switch v := r.Byte(); {
	case v > snapshotVersion:
		return nil, fmt.Errorf("%w: snapshot version %d, supported up to %d", ErrVersion, v, snapshotVersion)
	case v != snapshotVersion:
		return nil, malformed("snapshot version 0")
	}
	s := NewState()
	if err := s.restoreLevel(&r); err != nil {
		return nil, err
	}
	if err := s.restoreSessions(&r); err != nil {
		return nil, err
	}
	id := ID(0)
	for range r.Count(leastQueue) {
		step := ID(r.Uvarint())
		if id+step <= id {
			return nil, malformed("order of queues")
		}
		id += step
		q := s.newQueue(id)
		q.tx, q.inTransit = s.txs.holds[id], id&copyBit != 0 && s.relocations[id&^copyBit].Phase.inTransit()
		q.passedOn = 1 // unknown; see Recording.PassedOn
		s.settings.assign(q, r.settings())
		if err := q.restore(&r, s.level); err != nil {
			return nil, fmt.Errorf("queue %d: %w", id, err)
		}
		if err := q.schedule.restore(&r); err != nil {
			return nil, fmt.Errorf("queue %d: %w", id, err)
		}
		if err := q.windows.restore(&r); err != nil {
			return nil, fmt.Errorf("queue %d: %w", id, err)
		}
		if err := q.restoreJobs(&r); err != nil {
			return nil, fmt.Errorf("queue %d: %w", id, err)
		}
		if err := q.restoreSegments(&s.segments); err != nil {
			return nil, fmt.Errorf("queue %d: %w", id, err)
		}
		s.queues[id] = q
		s.count(q)
	}
	if err := cmp.Or(s.attachPromoted(r.promoted), s.checkRelocated()); err != nil {
		return nil, err
	}
	if s.level >= level.Fourth && r.Len() > 0 {
		s.retained.Restore(&r.Reader)
	}
	if !r.Done() {
		return nil, malformed("queues of a snapshot")
	}
	return s, nil
}

func (s *State) restoreSessions(r *reader) error {
	before := uint64(0)
	for i := range r.Count(leastSession) {
		incarnation := r.Uint64()
		if i > 0 && incarnation <= before {
			return malformed("order of sessions")
		}
		p := progress{epoch: r.Uvarint(), seq: r.Uvarint()}
		if s.level >= level.Sixth {
			p.voided = r.Uvarint()
		}
		if p.seq == 0 || p.voided > p.seq {
			return malformed("session without a batch")
		}
		if err := r.refusals(&p); err != nil {
			return err
		}
		s.sessions[incarnation] = p
		before = incarnation
	}
	if r.Failed() {
		return malformed("sessions")
	}
	return nil
}

// restore decodes the part of appendSnapshot's output that follows the settings.
func (q *Queue) restore(r *reader, stateLevel uint64) (err error) {
	flags := r.Byte()
	if q.settings.level() > stateLevel {
		return malformed("settings above the level of the snapshot")
	}
	if flags&hasWindows != 0 && stateLevel >= level.Third {
		q.windows, flags = new(windows), flags&^hasWindows
	}
	if flags&hasSchedule != 0 && stateLevel >= level.Third {
		q.schedule, flags = new(schedule), flags&^hasSchedule
	}
	scheduledOwners := flags&hasScheduledOwners != 0 && q.schedule != nil
	if scheduledOwners {
		flags &^= hasScheduledOwners
	}
	restored := flags&hasRestore != 0 && stateLevel >= level.Third
	if restored {
		flags &^= hasRestore
	}
	modified := flags&hasModifications != 0 && stateLevel >= level.Third
	if modified {
		flags &^= hasModifications
	}
	ledger := flags&hasLedger != 0 && stateLevel >= level.Fourth
	if ledger {
		flags &^= hasLedger
	}
	if flags > isSealed|hasProducers || (flags&hasProducers != 0 && stateLevel < level.Second) {
		return malformed("flags of a queue")
	}
	q.sealed = flags&isSealed != 0
	if flags&hasProducers != 0 {
		if q.producers, err = r.producers(); err != nil {
			return err
		}
	}
	if restored {
		q.restored = restoring.ReadRecord(&r.Reader)
	}
	if ledger {
		q.restoreLedger(r)
	}
	q.next, q.mark, q.bytes = r.Uvarint(), r.Uvarint(), r.Uvarint()
	q.heldMessages, q.heldBytes = r.Uvarint(), r.Uvarint()
	end, err := q.list.restore(r, false)
	if err != nil {
		return err
	}
	q.died = r.Uvarint()
	q.deadBytes = r.Uvarint()
	deadEnd, err := q.dead.restore(r, true)
	if err == nil && modified {
		err = q.restoreModifications(r)
	}
	if err == nil && scheduledOwners {
		err = q.schedule.restoreOwners(r, q.groupOpened.ring)
	}
	if err != nil {
		return err
	}
	badNumbers := q.next < end || q.died < deadEnd-1 || q.next > highest || q.died > highest
	strayBytes := (q.messages == 0 && q.bytes > 0) || (q.dead.messages == 0 && q.deadBytes > 0)
	if r.Failed() || badNumbers || strayBytes {
		return malformed("queue of a snapshot")
	}
	return nil
}

// refusals reads the rejections recorded for a session's recent batches.
func (r *reader) refusals(p *progress) error {
	before := uint64(0)
	for range r.Count(3) {
		f := refusal{seq: r.Uvarint()}
		if f.seq <= before || f.seq > p.seq || f.seq+refusalsKept <= p.seq {
			return malformed("order of refusals")
		}
		before = f.seq
		for range r.Count(1) {
			o := r.Uvarint32()
			if n := len(f.ordinals); n > 0 && o <= f.ordinals[n-1] {
				return malformed("order of refused ordinals")
			}
			f.ordinals = append(f.ordinals, o)
		}
		for range r.Count(1) {
			id := ID(r.Uvarint())
			if n := len(f.sealed); id == 0 || (n > 0 && id <= f.sealed[n-1]) {
				return malformed("order of sealed queues")
			}
			f.sealed = append(f.sealed, id)
		}
		if len(f.ordinals) == 0 && len(f.sealed) == 0 {
			return malformed("refusals of nothing")
		}
		p.refused = append(p.refused, f)
	}
	return nil
}
