package queue

import (
	"slices"
	"sort"
)

// list is an ordered list of runs. A queue uses one list for its unsettled messages, ordered by sequence number. It uses another for its
// pending dead letters, ordered by dead letter number.
type list struct {
	chunks   []*chunk // nonempty chunks; call list.at to unpack a chunk before using its runs
	spare    *chunk   // an empty chunk, kept for reuse
	messages uint64
	kinds    kinds
	owned    ownedBytes

	opened      *opened    // the older chunks of plain runs that are currently unpacked; nil until the first is unpacked
	groupOpened sharedRing // the same for chunks with per-message data

	read  position // position of the last read
	write position // position of the last settlement
}

// position locates a run. Removals shift runs, so a saved position is only a hint.
type position struct{ chunk, run int }

// seek moves p to the first run that ends at or after seq, and returns false if there is none. Access is usually sequential or at the head,
// so seek tries the position p, the next one and the first one before it falls back to a binary search.
func (l *list) seek(seq uint64, p *position) bool {
	if !l.seekChunk(seq, p) {
		return false
	}
	p.run = l.at(p.chunk).seek(seq, p.run)
	return true
}

// seekChunk is like seek, but finds only the chunk, and does not unpack it.
func (l *list) seekChunk(seq uint64, p *position) bool {
	n, i := len(l.chunks), p.chunk
	switch {
	case i < n && l.chunks[i].last() >= seq && (i == 0 || l.chunks[i-1].last() < seq):
		return true
	case n == 0 || l.chunks[n-1].last() < seq:
		return false
	case i+1 < n && l.chunks[i].last() < seq && l.chunks[i+1].last() >= seq:
		i++
	case l.chunks[0].last() >= seq:
		i = 0
	default:
		i = sort.Search(n, func(i int) bool { return l.chunks[i].last() >= seq })
	}
	*p = position{chunk: i}
	return true
}

// seek returns the first run that ends at or after seq, which must exist. It tries run i first.
func (c *chunk) seek(seq uint64, i int) int {
	runs := c.runs
	switch {
	case i < len(runs) && runs[i].last() >= seq && (i == 0 || runs[i-1].last() < seq):
		return i
	case i+1 < len(runs) && runs[i].last() < seq && runs[i+1].last() >= seq:
		return i + 1
	case runs[0].last() >= seq:
		return 0
	}
	return sort.Search(len(runs), func(i int) bool { return runs[i].last() >= seq })
}

// find returns the run of an unsettled message and its per-message data, or a nil run. The results must not be modified. Priorities and
// TTLs make lookups jump around in a backlog, so find decodes a short run with per-message data alone, and leaves its chunk packed.
func (l *list) find(seq uint64) (r *run, x *extra) {
	if !l.seekChunk(seq, &l.read) {
		return nil, nil
	}
	if p := l.chunks[l.read.chunk].packed; p != nil && p.extras {
		at := p.cursor()
		for at.run.last() < seq {
			at.next()
		}
		if seq < at.run.first || at.settledAt(uint32(seq-at.run.first)) {
			return nil, nil
		}
		if at.run.count < longRun {
			return at.decode()
		}
	}
	c := l.at(l.read.chunk)
	i := c.seek(seq, l.read.run)
	l.read.run = i
	if seq < c.runs[i].first || c.nextIn(i, seq) != seq {
		return nil, nil
	}
	return &c.runs[i], c.extra(i)
}

func (l *list) nextPosition(p position) position {
	if p.chunk < len(l.chunks) && p.run+1 < l.chunks[p.chunk].size() {
		return position{p.chunk, p.run + 1}
	}
	return position{p.chunk + 1, 0}
}

// push appends a run without merging it. The caller has already assigned the run's sequence numbers.
func (l *list) push(r run, x *extra) {
	l.tail(x).push(r, x)
	l.messages += uint64(r.live)
	l.kinds.count(x, 1)
	l.owned.add(x, r.bytes)
}

// extend appends a run, merging it into the last run if the two are contiguous and have equal attributes. Only runs created by the entry
// being applied may be merged. An older run may be represented differently on a replica restored from a snapshot, so merging with it could
// make the replicas diverge.
func (l *list) extend(r run, x *extra) {
	if n := len(l.chunks); n > 0 && l.chunks[n-1].growing {
		c := l.chunks[n-1]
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
	} else if l.write.chunk > 0 {
		l.joinSparse(l.write.chunk)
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
// It must not unpack a chunk of any list either, because that may pack the chunk that it is visiting.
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
