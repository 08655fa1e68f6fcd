package queue

import (
	"encoding/binary"
	"math"

	"github.com/warrenmq/warren/broker/queue/internal/bitmap"
)

// This file encodes and decodes the runs of a snapshot. snapshot.go describes the format.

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

func (x *extra) settledAt(o uint32) bool { return x.settled != nil && x.settled.Has(o) }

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
	x.settled = bitmap.New(v.count)
	for i := range x.settled {
		x.settled[i] = binary.LittleEndian.Uint64(words[8*i:])
	}
	if rest := v.count % 64; rest > 0 && x.settled[len(x.settled)-1]>>rest != 0 {
		return false
	}
	v.live = x.settled.Missing(0, v.count)
	return v.live < v.count && !x.settled.Has(0) && !x.settled.Has(v.count-1)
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
