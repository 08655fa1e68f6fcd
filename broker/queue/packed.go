package queue

import "encoding/binary"

// packed holds the runs of a chunk in the snapshot encoding, with a summary that spares most queries from decoding them. It is immutable,
// so a list and its images share it.
//
// The encoding omits the attributes of settled messages. Decoding therefore yields the runs as a replica that was restored from a snapshot
// has them, which may differ in form from the runs that were encoded.
type packed struct {
	runs     []byte
	first    uint64 // sequence number of the first message
	messages uint64
	newest   int64 // latest append time of any run; may differ from tail.at due to clock skew between leaders
	tail     run   // the last run
	kinds    kinds // what the runs add to list.kinds

	minIndex, maxIndex uint64 // bounds of the runs' log indexes; dead letters are not in log order

	size    int32 // number of runs
	extras  bool  // whether a run has per-message data
	counted bool  // whether a message may have been requeued
	dead    bool  // whether the runs are dead letters
}

// encoded returns the packed form of a nonempty chunk, without changing the chunk.
func (c *chunk) encoded() *packed {
	switch {
	case c.packed != nil:
		return c.packed
	case c.image != nil:
		return c.image
	}
	var room [2 * packedBytes]byte
	b, before := room[:0], &run{}
	p := packed{size: int32(len(c.runs)), first: c.runs[0].first, newest: c.runs[0].at, minIndex: c.runs[0].index}
	for i := range c.runs {
		r := &c.runs[i]
		if x := c.extra(i); x == nil {
			b = appendRunHead(b, 0, r, before)
			p.kinds.plain++
		} else {
			p.extras, p.dead, p.counted = true, x.death != nil, p.counted || x.counted()
			b = appendRun(b, r, before, x, p.dead)
			p.kinds.count(x, 1)
		}
		before = r
		p.messages += uint64(r.live)
		p.newest = max(p.newest, r.at)
		p.minIndex, p.maxIndex = min(p.minIndex, r.index), max(p.maxIndex, r.index)
	}
	p.runs, p.tail = append(make([]byte, 0, len(b)), b...), *before
	return &p
}

// concat returns the runs of p followed by those of next. It decodes neither.
func (p *packed) concat(next *packed) *packed {
	var room [2 * packedBytes]byte
	b := next.append(append(room[:0], p.runs...), &p.tail)
	both := &packed{
		runs:  append(make([]byte, 0, len(b)), b...),
		first: p.first, messages: p.messages + next.messages, newest: max(p.newest, next.newest), tail: next.tail, kinds: p.kinds,
		minIndex: min(p.minIndex, next.minIndex), maxIndex: max(p.maxIndex, next.maxIndex),
		size: p.size + next.size, extras: p.extras || next.extras, counted: p.counted || next.counted, dead: p.dead,
	}
	both.kinds.add(next.kinds, 1)
	return both
}

// append appends the runs to an encoding that ends with the given run. Each run is encoded relative to the previous one, so only the start
// of the first must be encoded again.
func (p *packed) append(dst []byte, before *run) []byte {
	r := newReader(p.runs)
	first, flags := r.runHead(&run{})
	return append(appendRunHead(dst, flags, &first, before), r.Rest()...)
}

// decode returns the runs and their per-message data, in the form of a chunk's fields.
func (p *packed) decode() (runs []run, extras []*extra) {
	runs = make([]run, p.size)
	var spaces []extraSpace
	if p.extras {
		extras, spaces = make([]*extra, p.size), make([]extraSpace, p.size)
	}
	r, before := newReader(p.runs), &run{}
	for i := range runs {
		var flags byte
		if runs[i], flags = r.runHead(before); flags != 0 || p.dead {
			extras[i] = r.extra(&runs[i], flags, p.dead, &spaces[i])
		}
		before = &runs[i]
	}
	mustBePacked(r.Done())
	return runs, extras
}

// mustBePacked panics unless the bytes of a packed chunk were valid. They always are, because only chunk.encoded produces them.
func mustBePacked(valid bool) {
	if !valid {
		panic("queue: a packed run is malformed")
	}
}

// packedCursor steps through the runs of a packed chunk. It skips their columns, and does not allocate.
type packedCursor struct {
	rest []byte // the runs after the current one
	dead bool

	run     run // its field live is not valid
	flags   byte
	data    []byte // starts with the encoding of the run's per-message data
	settled []byte // the run's bitmap of settled messages; nil if it has none
	died    int64  // see death.at
}

// cursor returns a cursor at the first run.
func (p *packed) cursor() packedCursor {
	c := packedCursor{rest: p.runs, dead: p.dead}
	c.next()
	return c
}

// next advances to the next run. It returns false if there is none.
func (c *packedCursor) next() bool {
	if len(c.rest) == 0 {
		return false
	}
	r := newReader(c.rest)
	c.run, c.flags = r.runHead(&c.run)
	c.data, c.settled = r.Rest(), nil
	if c.dead {
		c.died = r.death(&c.run).at
	}
	if c.flags&hasSettled != 0 {
		c.settled = r.Take(bitmapBytes(c.run.count))
	}
	for flag := byte(hasReturned); flag <= hasSizes; flag <<= 1 {
		if c.flags&flag != 0 {
			r.skipColumn(c.run.count)
		}
	}
	if c.flags&hasOwner != 0 {
		r.Uint64()
	}
	mustBePacked(!r.Failed())
	c.rest = r.Rest()
	return true
}

// skipColumn skips what readColumn reads.
func (r *reader) skipColumn(count uint32) {
	if r.Byte() == same {
		count = 1
	}
	for range count {
		_, n := binary.Uvarint(r.Rest())
		r.Take(uint64(n))
	}
}

// settledAt reports whether the run's message n is settled. The first message is number 0.
func (c *packedCursor) settledAt(n uint32) bool {
	return c.settled != nil && c.settled[n/8]>>(n%8)&1 != 0
}

// decode returns a copy of the current run, and its per-message data, which may be nil.
func (c *packedCursor) decode() (*run, *extra) {
	if c.flags == 0 && !c.dead {
		return new(c.run), nil
	}
	v := &struct {
		run
		extraSpace
	}{run: c.run}
	r := newReader(c.data)
	x := r.extra(&v.run, c.flags, c.dead, &v.extraSpace)
	mustBePacked(!r.Failed())
	return &v.run, x
}
