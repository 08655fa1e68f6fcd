package queue

import (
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
//	[freeze state: see hasFreeze],
//	then the state added by later levels (tx_encoding.go, trial_nextlevel.go)
//	sessions uv, by incarnation: incarnation u64, epoch uv, seq uv, batches with refusals uv
//	batch with refusals: seq uv, ordinals uv, each uv, sealed queues uv, each uv
//	queues uv, by id: id uv as a delta, settings,
//	    flags u8 (1: sealed, 2: producers, 4: windows, 8: schedule, 16: restore, 64: modifications, 128: ledger),
//	    [producers, from level 2: see producers.append], [restore, from level 3: see restore.go],
//	    [ledger and stream state, from level 4: see ledger.go],
//	    next uv, mark uv, bytes uv, held messages uv, held bytes uv, runs uv, last dead letter uv,
//	    bytes of dead letters uv, runs of dead letters uv, [modifications, from level 3: see modify.go],
//	    [flag 32: runs of schedule.owners uv], [schedule, from level 3: see schedule.go],
//	    [deduplication windows, from level 3: see windows.parts]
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
		for _, part := range s.queues[id].windows.parts() {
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
		for _, part := range s.queues[id].windows.parts() {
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
		dst = varint.AppendUvarints(dst, p.epoch, p.seq, uint64(len(p.refused)))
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

func (l *list) append(dst []byte, dead bool) []byte {
	runs := 0
	for _, c := range l.chunks {
		runs += c.size()
	}
	dst = binary.AppendUvarint(dst, uint64(runs))
	var before run
	for _, c := range l.chunks {
		if c.packed != nil {
			dst = c.packed.append(dst, &before)
			before = c.packed.tail
			continue
		}
		for i := range c.runs {
			dst = appendRun(dst, &c.runs[i], &before, c.extra(i), dead)
			before = c.runs[i]
		}
	}
	return dst
}

func appendRun(dst []byte, r, before *run, x *extra, dead bool) []byte {
	at := len(dst)
	dst = appendRunHead(dst, 0, r, before)
	if x == nil {
		return dst
	}
	d := x.detail()
	if dead {
		dst = x.death.append(dst, r)
	}
	var flags byte
	if r.live < r.count {
		flags |= hasSettled
		for i := uint32(0); i < r.count; i += 64 {
			dst = binary.LittleEndian.AppendUint64(dst, x.word(r, i))
		}
	}
	dst = appendColumn(dst, &flags, hasReturned, x.returned, r, x)
	dst = appendColumn(dst, &flags, hasFailed, d.failed, r, x)
	dst = appendColumn(dst, &flags, hasTTLs, d.ttls, r, x)
	dst = appendColumn(dst, &flags, hasPriorities, d.priorities, r, x)
	dst = appendColumn(dst, &flags, hasSizes, d.sizes, r, x)
	if d.owner != 0 {
		flags |= hasOwner
		dst = binary.LittleEndian.AppendUint64(dst, d.owner)
	}
	dst[at] = flags
	return dst
}

// appendRunHead encodes the part of a run that precedes its per-message data. Only this part depends on the previous run.
func appendRunHead(dst []byte, flags byte, r, before *run) []byte {
	dst = binary.AppendVarint(append(dst, flags), int64(r.index-before.index))
	dst = binary.AppendVarint(dst, r.at-before.at)
	dst = binary.AppendUvarint(dst, r.first-before.end())
	dst = binary.AppendUvarint(dst, uint64(r.ordinal))
	dst = binary.AppendUvarint(dst, uint64(r.count))
	return binary.AppendUvarint(dst, uint64(r.bytes))
}

// end returns the sequence number after the run, or 1 for the zero run.
func (r *run) end() uint64 { return max(r.first+uint64(r.count), 1) }

// word returns 64 bits of the run's settled bitmap, starting at message i.
func (x *extra) word(r *run, i uint32) uint64 {
	from := uint32(r.first-x.base) + i
	w := x.settled[from/64] >> (from % 64)
	if next := int(from/64) + 1; from%64 > 0 && next < len(x.settled) {
		w |= x.settled[next] << (64 - from%64)
	}
	if rest := r.count - i; rest < 64 { // clear the bits after the end of the run
		w &= 1<<rest - 1
	}
	return w
}

func (d *death) append(dst []byte, r *run) []byte {
	dst = binary.AppendVarint(append(dst, byte(d.reason)), d.at-r.at)
	if d.refused {
		return append(dst, 0)
	}
	return binary.AppendUvarint(dst, r.first+d.shift)
}

// appendColumn encodes a column, ignoring the values of settled messages. A replica that applied the whole log still has those values, but
// one restored from a snapshot does not, and both must produce identical snapshots.
func appendColumn[T number](dst []byte, flags *byte, flag byte, c column[T], r *run, x *extra) []byte {
	if len(c) == 0 {
		return dst
	}
	base := uint32(r.first - x.base)
	first := c.get(base) // a run's first message is always unsettled
	uniform := true
	for i := uint32(0); uniform && len(c) > 1 && i < r.count; i++ {
		uniform = x.settledAt(base+i) || c[base+i] == first
	}
	switch {
	case uniform && first == 0:
		return dst
	case uniform:
		*flags |= flag
		return binary.AppendUvarint(append(dst, same), uint64(first))
	}
	*flags |= flag
	dst = append(dst, differ)
	for i := range r.count {
		v := c[base+i]
		if x.settledAt(base + i) {
			v = 0
		}
		dst = binary.AppendUvarint(dst, uint64(v))
	}
	return dst
}

func (x *extra) settledAt(o uint32) bool { return x.settled != nil && x.settled.has(o) }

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
		q.tx = s.txs.holds[id]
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
		if err := q.restoreSegments(&s.segments); err != nil {
			return nil, fmt.Errorf("queue %d: %w", id, err)
		}
		s.queues[id] = q
		s.count(q)
	}
	if err := s.attachPromoted(r.promoted); err != nil {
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
		if p.seq == 0 {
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

// restore decodes the list and returns its last message number plus 1.
func (l *list) restore(r *reader, dead bool) (end uint64, err error) {
	var before run
	for range r.Count(leastRun) {
		run, x, err := r.run(&before, dead)
		if err != nil {
			return 0, err
		}
		l.push(run, x)
		before = run
	}
	return before.end(), nil
}

// runHead decodes the output of appendRunHead.
func (r *reader) runHead(before *run) (v run, flags byte) {
	flags = r.Byte()
	v.index, v.at, v.first = before.index+uint64(r.Varint()), before.at+r.Varint(), before.end()+r.Uvarint()
	v.ordinal, v.count, v.bytes = r.Uvarint32(), r.Uvarint32(), r.Uvarint32()
	v.live = v.count
	return v, flags
}

// run decodes and validates the output of appendRun.
func (r *reader) run(before *run, dead bool) (run, *extra, error) {
	v, flags := r.runHead(before)
	sameEntry := v.index == before.index && before.count > 0
	switch {
	case r.Failed(), flags > allRunFlags, v.count == 0, v.first < before.end(),
		v.first > highest-uint64(v.count),
		uint64(v.ordinal)+uint64(v.count) > math.MaxUint32,
		!dead && v.index < before.index, // entry indexes must not decrease, except among dead letters
		!dead && sameEntry && uint64(v.ordinal) < uint64(before.ordinal)+uint64(before.count):
		return run{}, nil, malformed("run")
	}
	if flags == 0 && !dead {
		return v, nil, nil
	}
	x := r.extra(&v, flags, dead, new(extraSpace))
	switch {
	case r.Failed():
		return run{}, nil, malformed("per-message data of a run")
	case dead && !x.death.validFor(&v):
		return run{}, nil, malformed("dead letters of a run")
	}
	return v, x, nil
}

// extra decodes the per-message data of v into space, and sets v.live.
func (r *reader) extra(v *run, flags byte, dead bool, space *extraSpace) *extra {
	x, d := &space.extra, &space.details
	x.base = v.first
	if dead {
		space.death = r.death(v)
		x.death = &space.death
	}
	if flags&hasSettled != 0 && !r.bitmap(v, x) {
		r.Fail()
	}
	x.returned = readColumn(r, flags&hasReturned, v, x, &space.returned)
	d.failed = readColumn(r, flags&hasFailed, v, x, &space.failed)
	d.ttls = readColumn(r, flags&hasTTLs, v, x, &space.ttl)
	d.priorities = readColumn(r, flags&hasPriorities, v, x, &space.priority)
	d.sizes = readColumn(r, flags&hasSizes, v, x, &space.size)
	if flags&hasOwner != 0 {
		d.owner = r.Uint64()
		if d.owner == 0 {
			r.Fail()
		}
	}
	if flags > hasSettled|hasReturned {
		x.details = d
	}
	return x
}

func (r *reader) death(v *run) death {
	d := death{reason: Reason(r.Byte()), at: v.at + r.Varint()}
	if seq := r.Uvarint(); seq == 0 {
		d.refused = true
	} else {
		d.shift = seq - v.first
	}
	return d
}

func (d *death) validFor(v *run) bool {
	return d.reason >= Rejected && d.reason <= DeliveryLimited && (d.refused || v.first+d.shift <= highest-uint64(v.count))
}

// bitmapBytes returns the size of an encoded bitmap for a run of count messages.
func bitmapBytes(count uint32) uint64 { return (uint64(count) + 63) / 64 * 8 }

// bitmap reads a run's bitmap of settled messages. At least one bit must be set, and the first and last bits must be clear.
func (r *reader) bitmap(v *run, x *extra) bool {
	words := r.Take(bitmapBytes(v.count))
	if r.Failed() {
		return false
	}
	x.settled = newBitmap(v.count)
	for i := range x.settled {
		x.settled[i] = binary.LittleEndian.Uint64(words[8*i:])
	}
	if rest := v.count % 64; rest > 0 && x.settled[len(x.settled)-1]>>rest != 0 {
		return false
	}
	v.live = x.settled.missing(0, v.count)
	return v.live < v.count && !x.settled.has(0) && !x.settled.has(v.count-1)
}

// readColumn decodes the output of appendColumn. A flag of 0 means that the column was omitted. A uniform column is stored in space.
func readColumn[T number](r *reader, flag byte, v *run, x *extra, space *[1]T) column[T] {
	if flag == 0 || r.Failed() {
		return nil
	}
	switch form := r.Byte(); {
	case form == same:
		value := r.Uvarint()
		if value == 0 || value > uint64(^T(0)) {
			r.Fail()
		}
		space[0] = T(value)
		return space[:]
	case form != differ, uint64(v.count) > uint64(r.Len()):
		r.Fail()
		return nil
	}
	c := make(column[T], v.count)
	differs := false
	for i := range c {
		value := r.Uvarint()
		settled := x.settledAt(uint32(i))
		if value > uint64(^T(0)) || (settled && value > 0) {
			r.Fail()
			return nil
		}
		c[i] = T(value)
		differs = differs || (!settled && c[i] != c[0])
	}
	if !differs {
		r.Fail()
	}
	return c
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
