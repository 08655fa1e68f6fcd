package queue

import (
	"slices"
	"sort"
)

// list is an ordered list of runs. A queue uses one list for its unsettled messages, ordered by sequence number. It uses another for its
// pending dead letters, ordered by dead letter number.
type list struct {
	chunks   []*chunk // nonempty chunks; call list.at to unpack a chunk before using its runs
	opened   *opened  // tracks the older chunks that are currently unpacked; nil until the first is unpacked
	spare    *chunk   // an empty chunk, kept for reuse
	messages uint64
	kinds    kinds
	owned    ownedBytes

	read  position // position of the last read
	write position // position of the last settlement
}

// position locates a run. Removals shift runs, so a saved position is only a hint.
type position struct{ chunk, run int }

// seek moves p to the first run that ends at or after seq, and returns false if there is none. Access is usually sequential or at the head,
// so seek tries the run at p, the next run and the first run before it falls back to a binary search.
func (l *list) seek(seq uint64, p *position) bool {
	if n := len(l.chunks); n == 0 || l.chunks[n-1].last() < seq {
		return false
	}
	if l.isAt(*p, seq) {
		return true
	}
	if next := l.nextPosition(*p); l.isAt(next, seq) {
		*p = next
		return true
	}
	if l.chunks[0].last() >= seq && l.at(0).runs[0].last() >= seq {
		*p = position{}
		return true
	}
	p.chunk = sort.Search(len(l.chunks), func(i int) bool { return l.chunks[i].last() >= seq })
	runs := l.at(p.chunk).runs
	p.run = sort.Search(len(runs), func(i int) bool { return runs[i].last() >= seq })
	return true
}

func (l *list) nextPosition(p position) position {
	if p.chunk < len(l.chunks) && p.run+1 < l.chunks[p.chunk].size() {
		return position{p.chunk, p.run + 1}
	}
	return position{p.chunk + 1, 0}
}

// isAt reports whether p is the position of the first run that ends at or after seq.
func (l *list) isAt(p position, seq uint64) bool {
	if p.chunk >= len(l.chunks) || p.run >= l.chunks[p.chunk].size() {
		return false
	}
	if l.chunks[p.chunk].last() < seq || (p.chunk > 0 && l.chunks[p.chunk-1].last() >= seq) {
		return false
	}
	runs := l.at(p.chunk).runs
	return runs[p.run].last() >= seq && (p.run == 0 || runs[p.run-1].last() < seq)
}

// push appends a run without merging it. The caller has already assigned the run's sequence numbers.
func (l *list) push(r run, x *extra) {
	n := len(l.chunks)
	if n == 0 || l.chunks[n-1].size() >= chunkRuns {
		if n > newChunks {
			l.chunks[n-1-newChunks].pack()
		}
		c := l.spare
		if c == nil {
			c = &chunk{}
		}
		l.spare = nil
		l.chunks = append(l.chunks, c)
		n++
	}
	l.at(n-1).push(r, x)
	l.messages += uint64(r.live)
	l.kinds.count(x, 1)
	l.owned.add(x, r.bytes)
}

// extend appends a run, merging it into the last run if the two are contiguous and have equal attributes. Only runs created by the entry
// being applied may be merged. An older run may be represented differently on a replica restored from a snapshot, so merging with it could
// make the replicas diverge.
func (l *list) extend(r run, x *extra) {
	if n := len(l.chunks); n > 0 {
		c := l.at(n - 1)
		i := len(c.runs) - 1
		last := &c.runs[i]
		if last.index == r.index && last.at == r.at && last.ordinal+last.count == r.ordinal && last.first+uint64(last.count) == r.first && x.like(c.extra(i)) {
			last.count += r.count // the current entry created this run, so it has no settled messages and no settlement bitmap to extend
			last.live += r.count
			c.image = nil
			last.bytes = clamp32(uint64(last.bytes) + uint64(r.bytes))
			l.messages += uint64(r.count)
			l.owned.add(x, r.bytes)
			return
		}
	}
	l.push(r, x)
}

// lastRun returns the last run. The list must not be empty.
func (l *list) lastRun() *run { return l.chunks[len(l.chunks)-1].end() }

// settle removes the messages in r. Its cost is linear in the number of runs that overlap r.
func (l *list) settle(r Range, total *removed) {
	if r.First > r.Last || !l.seek(r.First, &l.write) {
		return
	}
	messages := total.messages
	from, to := 0, 0 // the contiguous range of chunks that became empty
	run := l.write.run
	for i := l.write.chunk; i < len(l.chunks); i++ {
		if p := l.chunks[i].packed; p != nil && p.first > r.Last {
			break
		}
		c := l.at(i)
		more := c.settle(run, r.First, r.Last, total, l)
		if len(c.runs) == 0 {
			if from == to {
				from = i
			}
			to = i + 1
		}
		if !more {
			break
		}
		run = 0
	}
	if from < to {
		l.removeChunks(from, to)
	}
	l.messages -= total.messages - messages
}

// removeChunks drops the empty chunks [from, to). It closes the gap by moving the chunks on whichever side has fewer. If one unacknowledged
// message keeps the first chunk alive, every gap opens near the front, and always moving the later chunks would copy almost the whole list
// each time.
func (l *list) removeChunks(from, to int) {
	if c := l.chunks[to-1]; cap(c.runs) <= spareRuns {
		c.extras = nil
		l.spare = c
	}
	if from < len(l.chunks)-to {
		copy(l.chunks[to-from:to], l.chunks[:from])
		clear(l.chunks[:to-from])
		l.chunks = l.chunks[to-from:]
	} else {
		l.chunks = slices.Delete(l.chunks, from, to)
	}
	if len(l.chunks) == 0 {
		l.opened = nil
		if cap(l.chunks) > spareRuns {
			l.chunks = nil
		}
	}
}

// runsIn calls visit for each run that overlaps r, passing the bounds of the overlap. The callback must not add or remove runs.
func (l *list) runsIn(r Range, visit func(c *chunk, i int, first, last uint64)) {
	if r.First > r.Last || !l.seek(r.First, &l.write) {
		return
	}
	for p := l.write; p.chunk < len(l.chunks); p = l.nextPosition(p) {
		if k := l.chunks[p.chunk].packed; k != nil && k.first > r.Last {
			break
		}
		c := l.at(p.chunk)
		run := &c.runs[p.run]
		if run.first > r.Last {
			break
		}
		visit(c, p.run, max(r.First, run.first), min(r.Last, run.last()))
	}
}

// live counts the unsettled messages of one range.
func (l *list) live(r Range) (n uint64) {
	for r.First <= r.Last {
		at := sort.Search(len(l.chunks), func(i int) bool { return l.chunks[i].last() >= r.First })
		if at == len(l.chunks) {
			break
		}
		last := min(l.chunks[at].last(), r.Last)
		if p := l.chunks[at].packed; p != nil && r.First <= p.first && p.tail.last() <= r.Last {
			n += p.messages
		} else {
			l.runsIn(Range{First: r.First, Last: last}, func(c *chunk, i int, first, last uint64) { n += uint64(c.liveIn(i, first, last)) })
		}
		if last == r.Last {
			break
		}
		r.First = last + 1
	}
	return n
}

// If messages are published one at a time, the backlog has one run per message. To save memory, idle chunks of runs are packed to about a
// quarter of their size. A chunk stays unpacked if it is new, was recently used, or has per-message data (type extra). Packing is
// transparent, because list.at unpacks a chunk before returning it.

var (
	chunkRuns = 64 // maximum runs per chunk; tests lower it
	newChunks = 16 // number of newest chunks left unpacked, so short queues are never packed
)

// openChunks is how many older chunks stay unpacked. Deliveries and settlements often use different chunks, so 1 would cause thrashing.
const openChunks = 4

// opened is a ring of the most recently unpacked chunks.
type opened struct {
	chunks [openChunks]*chunk
	turn   int
}

// packed holds the runs of a chunk in the snapshot encoding.
type packed struct {
	runs     []byte
	size     int
	first    uint64 // sequence number of the first message
	messages uint64
	newest   int64 // latest append time of any run; may differ from tail.at due to clock skew between leaders
	tail     run   // the last run
}

// at returns chunk i, unpacking it if needed. Only a few older chunks stay unpacked, so a later call may pack this chunk again. Callers
// must therefore fetch the chunk again after accessing another one.
func (l *list) at(i int) *chunk {
	if c := l.chunks[i]; c.packed == nil {
		return c
	}
	return l.open(i)
}

func (l *list) open(i int) *chunk {
	if l.opened == nil {
		l.opened = new(opened)
	}
	o, c := l.opened, l.chunks[i]
	if before := o.chunks[o.turn]; before != nil {
		before.pack()
	}
	o.chunks[o.turn] = c
	o.turn = (o.turn + 1) % openChunks
	c.unpack()
	return c
}

// pack compresses the chunk's runs to save memory. It does nothing if any run has per-message data (type extra).
func (c *chunk) pack() {
	if c.packed != nil || len(c.runs) == 0 {
		return
	}
	for _, x := range c.extras {
		if x != nil {
			return
		}
	}
	var (
		room   [1024]byte
		b      = room[:0]
		before run
		p      = packed{size: len(c.runs), first: c.runs[0].first, newest: c.runs[0].at}
	)
	for i := range c.runs {
		r := &c.runs[i]
		b = appendRun(b, r, &before, nil, false)
		before = *r
		p.messages += uint64(r.live)
		p.newest = max(p.newest, r.at)
	}
	p.runs, p.tail = append(make([]byte, 0, len(b)), b...), before
	c.packed = &p
	c.runs, c.extras, c.image = nil, nil, nil
}

// unpack undoes pack.
func (c *chunk) unpack() {
	r := newReader(c.packed.runs)
	c.runs = make([]run, c.packed.size)
	var before run
	for i := range c.runs {
		c.runs[i] = r.packedRun(&before)
		before = c.runs[i]
	}
	c.packed = nil
}

// packedRun decodes one run of a packed chunk.
func (r *reader) packedRun(before *run) run {
	v, _, err := r.run(before, false)
	if err != nil {
		panic("queue: a packed run is malformed") // impossible: the bytes come from chunk.pack
	}
	return v
}

// append appends the runs to a snapshot. Each run is encoded relative to the previous one, so only the first must be re-encoded.
func (p *packed) append(dst []byte, before *run) []byte {
	r := newReader(p.runs)
	first := r.packedRun(&run{})
	return append(appendRun(dst, &first, before, nil, false), r.Rest()...)
}

// size returns the number of runs.
func (c *chunk) size() int {
	if c.packed != nil {
		return c.packed.size
	}
	return len(c.runs)
}

// end returns the last run.
func (c *chunk) end() *run {
	if c.packed != nil {
		return &c.packed.tail
	}
	return &c.runs[len(c.runs)-1]
}
