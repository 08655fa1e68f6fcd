package queue

import "slices"

// If messages are published one at a time, a backlog has one run per message. A run takes 40 bytes, or about 260 with per-message data
// (type extra) of its own. To save memory, idle chunks are packed, which takes 12 to 35 bytes per run. Packing is transparent, because
// list.at unpacks a chunk before returning it. Replicas may pack different chunks.
//
//   - Plain runs are cheap enough that each list leaves its newChunks newest chunks unpacked, and the openChunks that it used last.
//   - Runs with per-message data are packed as soon as a few have arrived. The lists of a State share one allowance of groupOpenChunks
//     unpacked chunks of them, so that many short backlogs cost no more per message than one long backlog. The allowance grows up to
//     maxGroupOpenChunks if more backlogs than that are consumed at the same time, and does not shrink.
//   - Long runs with per-message data are never packed. They cost little per message, and unpacking them would be slow.

// These are variables so that tests can lower them.
var (
	chunkRuns          = 64 // maximum runs per chunk
	newChunks          = 16 // number of newest chunks left unpacked, so short queues of plain runs are never packed
	tailRuns           = 8  // number of runs with per-message data that are packed together
	groupOpenChunks    = 16
	maxGroupOpenChunks = 256 // about 4 MiB
)

const (
	// openChunks is how many older chunks stay unpacked. Deliveries and settlements often use different chunks, so 1 would cause thrashing.
	openChunks = 4
	// longRun is the average number of messages from which runs with per-message data stay unpacked.
	longRun = 16
	// packedBytes is the size up to which packed chunks are joined. It limits the cost of accessing a random message.
	packedBytes = 1024
)

// opened is a ring of the most recently unpacked chunks.
type opened struct {
	chunks []*chunk
	turn   int
	added  uint64 // the number of calls of add
}

func newOpened(size int) *opened { return &opened{chunks: make([]*chunk, size)} }

// add puts c in the ring, and packs the chunk that it replaces.
func (o *opened) add(c *chunk) {
	if before := o.chunks[o.turn]; before != nil {
		before.pack()
	}
	o.chunks[o.turn] = c
	o.added++
	o.turn = (o.turn + 1) % len(o.chunks)
}

// grow makes room for one more chunk, so that the next call of add packs none.
func (o *opened) grow() { o.chunks = slices.Insert(o.chunks, o.turn, nil) }

// sharedRing is one list's access to the ring that all lists of a State share.
type sharedRing struct {
	ring   *opened
	recent [2]opening // two, because deliveries and settlements often use different chunks
}

// opening records that a list added a chunk to the ring.
type opening struct {
	last   uint64 // the chunk's last sequence number
	number uint64 // opened.added before the chunk was added
}

// growIfEvicted must be called before the list adds p to the ring. It enlarges the ring if p is one of the list's recent chunks, and was
// evicted while still in use. A chunk that list.joinSparse has packed early does not count, because a larger ring would not keep it.
func (s *sharedRing) growIfEvicted(p *packed) {
	o, now := s.ring, opening{p.tail.last(), s.ring.added}
	for i, before := range s.recent {
		if before.last != now.last {
			continue
		}
		if size := len(o.chunks); size < maxGroupOpenChunks && now.number-before.number > uint64(size) {
			o.grow()
		}
		s.recent[i] = now
		return
	}
	s.recent = [2]opening{now, s.recent[0]}
}

// at returns chunk i, unpacking it if needed. Only a few older chunks stay unpacked, so a later call may pack this chunk again. Callers
// must therefore fetch the chunk again after accessing another one, in any list of the State.
func (l *list) at(i int) *chunk {
	if c := l.chunks[i]; c.packed == nil {
		return c
	}
	return l.open(i)
}

func (l *list) open(i int) *chunk {
	c := l.chunks[i]
	p, ring := c.packed, l.groupOpened.ring
	if p.extras {
		l.groupOpened.growIfEvicted(p)
	} else {
		if l.opened == nil {
			l.opened = newOpened(openChunks)
		}
		ring = l.opened
	}
	ring.add(c)
	c.runs, c.extras = p.decode()
	c.packed, c.image = nil, p // if the chunk is only read, packing it again is free
	if !p.extras {
		return c
	}
	// A run can change its kind, if only its settled messages had TTLs or priorities.
	var now kinds
	for _, x := range c.extras {
		now.count(x, 1)
	}
	if now != p.kinds {
		l.kinds.add(p.kinds, -1)
		l.kinds.add(now, 1)
		c.image = nil
	}
	return c
}

// packable reports whether the chunk is packed, or has runs that are worth packing.
func (c *chunk) packable() bool {
	messages, extras := uint64(0), false
	for i, x := range c.extras {
		messages, extras = messages+uint64(c.runs[i].count), extras || x != nil
	}
	return c.size() > 0 && (!extras || messages < longRun*uint64(len(c.runs)))
}

// pack replaces the chunk's runs with their encoding, unless the chunk is growing or not packable.
func (c *chunk) pack() {
	if !c.growing && c.packable() {
		*c = chunk{packed: c.encoded()}
	}
}

// tail returns the chunk to which a run with the per-message data x is appended. It packs the chunks that are no longer new.
func (l *list) tail(x *extra) *chunk {
	if n := len(l.chunks); n > 0 && l.chunks[n-1].growing {
		c := l.chunks[n-1]
		size := len(c.runs)
		// A restore from a backup sets the counts of a run after appending it, so x does not show them.
		costly := size >= tailRuns && (x != nil || c.extra(size-1).counted()) && c.packable()
		if !costly && size < chunkRuns {
			return c
		}
		c.growing = false
		if costly && !l.joinPrevious(n-1) {
			c.pack()
		}
	}
	c := l.spare
	if c == nil {
		c = &chunk{}
	}
	if n := len(l.chunks); n > newChunks {
		old := l.chunks[n-1-newChunks]
		runs := old.runs
		if old.pack(); old.packed != nil && x == nil && cap(runs) > cap(c.runs) {
			c.runs = runs[:0] // a long backlog will probably fill this chunk too
		}
	}
	l.spare, c.growing = nil, true
	l.chunks = append(l.chunks, c)
	return c
}

// joinPrevious moves the runs of chunk i to the previous chunk, which it packs. It returns false if they do not fit. Chunk i must be
// unpacked and packable, and must not be growing.
func (l *list) joinPrevious(i int) bool {
	if i == 0 {
		return false
	}
	before, c := l.chunks[i-1], l.chunks[i]
	if before.size()+c.size() > chunkRuns || !before.packable() {
		return false
	}
	c.image = c.encoded()
	p := before.encoded()
	if len(p.runs)+len(c.image.runs) > packedBytes {
		return false
	}
	*before = chunk{packed: p.concat(c.image)}
	*c = chunk{runs: c.runs[:0]}
	l.removeChunks(i, i+1)
	return true
}

// joinSparse joins chunk i, which must not be the first, with the previous one if both have few messages left. Priorities and TTLs remove
// messages from all over a backlog, and the fixed cost of the chunks would otherwise outweigh the remaining runs.
func (l *list) joinSparse(i int) {
	c := l.chunks[i]
	if c.extras == nil || c.growing || len(c.runs) >= chunkRuns/2 {
		return
	}
	if c.packable() && l.chunks[i-1].messages()+c.messages() <= uint64(chunkRuns/2) {
		l.joinPrevious(i)
	}
}

// size returns the number of runs.
func (c *chunk) size() int {
	if c.packed != nil {
		return int(c.packed.size)
	}
	return len(c.runs)
}

// messages returns the number of unsettled messages.
func (c *chunk) messages() (n uint64) {
	if c.packed != nil {
		return c.packed.messages
	}
	for i := range c.runs {
		n += uint64(c.runs[i].live)
	}
	return n
}

// head returns a copy of the first run. Its field live is not valid.
func (c *chunk) head() run {
	if c.packed != nil {
		return c.packed.cursor().run
	}
	return c.runs[0]
}

// end returns the last run.
func (c *chunk) end() *run {
	if c.packed != nil {
		return &c.packed.tail
	}
	return &c.runs[len(c.runs)-1]
}

// minIndex returns the lowest log index of the runs.
func (c *chunk) minIndex() uint64 {
	if c.packed != nil {
		return c.packed.minIndex
	}
	index := c.runs[0].index
	for i := range c.runs {
		index = min(index, c.runs[i].index)
	}
	return index
}

// firstDeath returns when the first run was dead-lettered. The chunk must hold dead letters.
func (c *chunk) firstDeath() int64 {
	if c.packed != nil {
		return c.packed.cursor().died
	}
	return c.extras[0].death.at
}
