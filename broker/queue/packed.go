package queue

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
	c.runs, c.extras = nil, nil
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
