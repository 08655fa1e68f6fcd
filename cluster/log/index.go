package log

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"
	"sort"
)

// index describes the content of one segment, by group. A sealed segment's entry offsets are not kept in memory. They are read from the
// footer on demand.
type index map[uint64]*groupIndex

// groupIndex describes one group's records in a segment.
type groupIndex struct {
	events   []event
	ingested event  // bodies from snapshot payloads; kind is 0 if there are none
	bytes    uint64 // size of the group's entries, including record heads
}

// event describes what some of a segment's records do to one group's log. It is a run of consecutive entries, a span (a range with gaps
// from compaction), a truncate, release or drop record, or the set of all ingested bodies. Later events override earlier ones.
type event struct {
	kind    kind // kindEntry means a run
	first   uint64
	last    uint64   // last index of a run, a span or the ingested bodies
	count   uint32   // number of entries present
	section uint32   // file position of this event's footer section; set once the segment is sealed
	offsets *offsets // file offsets of a run's entries; only in an unsealed segment
	pairs   []pair   // sorted locations for a span or ingested bodies; only in an unsealed segment
}

// pair maps an entry's index to its file offset.
type pair struct {
	index  uint64
	offset uint32
}

// pairBytes is the size of a pair on disk: index, offset and checksum.
const pairBytes = 16

func (e *event) holds(index uint64) bool {
	return (e.kind == kindEntry || e.kind == kindSpan) && index >= e.first && index <= e.last
}

func (x index) group(id uint64) *groupIndex {
	g := x[id]
	if g == nil {
		g = &groupIndex{}
		x[id] = g
	}
	return g
}

// entry adds an entry to the index.
func (g *groupIndex) entry(index uint64, offset uint32, bytes int64) {
	g.bytes += uint64(bytes)
	if n := len(g.events); n > 0 {
		switch last := &g.events[n-1]; {
		case last.kind == kindSpan && index <= last.last:
			last.count++
			last.pairs = append(last.pairs, pair{index, offset})
			return
		case last.kind == kindEntry && index == last.last+1:
			last.last = index
			last.count++
			last.offsets.add(offset)
			return
		}
	}
	e := event{kind: kindEntry, first: index, last: index, count: 1, offsets: &offsets{}}
	e.offsets.add(offset)
	g.events = append(g.events, e)
}

// span adds an index range in which compaction may have left gaps. The caller then adds the entries that remain in the range.
func (g *groupIndex) span(first, last uint64) {
	g.events = append(g.events, event{kind: kindSpan, first: first, last: last})
}

// ingest records the location of a body from a snapshot payload. It replaces any earlier body with the same index.
func (g *groupIndex) ingest(index uint64, offset uint32, bytes int64) {
	g.bytes += uint64(bytes)
	e := &g.ingested
	if e.kind == 0 {
		*e = event{kind: kindIngested, first: index}
	}
	at, there := e.search(index)
	if there {
		e.pairs[at].offset = offset
		return
	}
	e.pairs = slices.Insert(e.pairs, at, pair{index, offset})
	e.first, e.last, e.count = e.pairs[0].index, e.pairs[len(e.pairs)-1].index, uint32(len(e.pairs))
}

func (e *event) search(index uint64) (int, bool) {
	return slices.BinarySearchFunc(e.pairs, index, func(p pair, index uint64) int { return cmp.Compare(p.index, index) })
}

// control adds a control record (truncate, release or drop) to the index.
func (g *groupIndex) control(k kind, index uint64) {
	switch k {
	case kindDrop:
		g.events, g.bytes, g.ingested = g.events[:0], 0, event{}
	case kindTruncate:
		for n := len(g.events); n > 0; n = len(g.events) {
			last := &g.events[n-1]
			if last.kind != kindEntry && last.kind != kindSpan {
				break
			}
			if last.holds(index) && index > last.first {
				last.cut(index)
				return
			}
			if last.first < index {
				break
			}
			g.events = g.events[:n-1]
		}
	}
	g.events = append(g.events, event{kind: k, first: index})
}

// cut removes the entries at index and above. The event must start before index.
func (e *event) cut(index uint64) {
	e.last = index - 1
	if e.kind == kindEntry {
		e.count = uint32(index - e.first)
		e.offsets.cut(int(e.count))
		return
	}
	at, _ := e.search(index)
	e.pairs = e.pairs[:at]
	e.count = uint32(at)
}

// find returns the newest event that contains a group's entry. The same event is valid for all indexes in [index, next).
func (x index) find(group, index uint64) (e event, next uint64, ok bool) {
	g := x[group]
	if g == nil {
		return event{}, 0, false
	}
	next = math.MaxUint64
	for i := len(g.events) - 1; i >= 0; i-- {
		e := &g.events[i]
		if e.holds(index) {
			return *e, min(next, e.last+1), true
		}
		if e.first > index && e.kind != kindRelease && e.kind != kindDrop {
			next = min(next, e.first)
		}
	}
	return event{}, 0, false
}

// content returns the number and total size of a group's entries in the segment, including truncated and dropped entries.
func (x index) content(group uint64) (entries, bytes uint64) {
	g := x[group]
	if g == nil {
		return 0, 0
	}
	for _, e := range g.events {
		entries += uint64(e.count)
	}
	return entries + uint64(g.ingested.count), g.bytes
}

// places returns up to n entry locations from the range [index, next). For a sealed segment, it reads the locations from f.
func (e *event) places(f File, seed uint32, index, next uint64, n int) ([]pair, error) {
	if e.kind == kindEntry {
		return e.runPlaces(f, index, next, n)
	}
	return e.pairPlaces(f, seed, index, next, n)
}

func (e *event) runPlaces(f File, index, next uint64, n int) ([]pair, error) {
	at := index - e.first
	count := min(next-index, uint64(e.count)-at, uint64(n))
	places := make([]pair, 0, count)
	add := func(offset uint32) { places = append(places, pair{index + uint64(len(places)), offset}) }
	if e.offsets != nil {
		e.offsets.each(int(at), int(count), add)
		return places, nil
	}
	b := make([]byte, 4*count)
	if err := readWritten(f, b, int64(e.section)+4*int64(at)); err != nil {
		return nil, err
	}
	for ; len(b) > 0; b = b[4:] {
		add(binary.LittleEndian.Uint32(b))
	}
	return places, nil
}

// pairBlock is how many pairs are read at once, and singlePairBlock how many if only one is needed.
const (
	pairBlock       = 256
	singlePairBlock = 32
)

func (e *event) pairPlaces(f File, seed uint32, index, next uint64, n int) ([]pair, error) {
	if e.count == 0 {
		return nil, nil
	}
	if e.pairs != nil {
		at, _ := e.search(index)
		places := e.pairs[at:]
		end, _ := slices.BinarySearchFunc(places, next, func(p pair, index uint64) int { return cmp.Compare(p.index, index) })
		return slices.Clone(places[:min(end, n)]), nil
	}
	var failed error
	block := func(at, count int) []pair {
		pairs, err := e.readPairs(f, seed, at, count)
		if err != nil && failed == nil {
			failed = err
		}
		return pairs
	}
	step := pairBlock
	if n == 1 {
		step = singlePairBlock
	}
	blocks := (int(e.count) + step - 1) / step
	first := sort.Search(blocks, func(i int) bool { // the first block that starts after index
		p := block(i*step, 1)
		return failed != nil || p[0].index > index
	})
	var places []pair
	for at := max(0, first-1) * step; at < int(e.count) && len(places) < n && failed == nil; at += step {
		for _, p := range block(at, step) {
			if p.index >= next {
				return places, failed
			}
			if p.index >= index && len(places) < n {
				places = append(places, p)
			}
		}
	}
	return places, failed
}

// readPairs reads pairs[at:at+count] from the footer, or fewer pairs if the event ends earlier.
func (e *event) readPairs(f File, seed uint32, at, count int) ([]pair, error) {
	b := make([]byte, pairBytes*min(count, int(e.count)-at))
	if err := readWritten(f, b, int64(e.section)+pairBytes*int64(at)); err != nil {
		return nil, err
	}
	pairs := make([]pair, len(b)/pairBytes)
	for i := range pairs {
		p, ok := parsePair(b[pairBytes*i:], seed)
		if !ok {
			return nil, errPair
		}
		pairs[i] = p
	}
	return pairs, nil
}

// appendPair appends an index/offset pair with a checksum. Without the checksum, a corrupt index would make a lookup find nothing, and the
// entry would look compacted rather than corrupt.
func appendPair(b []byte, p pair, seed uint32) []byte {
	at := len(b)
	b = binary.LittleEndian.AppendUint64(b, p.index)
	b = binary.LittleEndian.AppendUint32(b, p.offset)
	return binary.LittleEndian.AppendUint32(b, seeded(seed, b[at:]))
}

func parsePair(b []byte, seed uint32) (pair, bool) {
	le := binary.LittleEndian
	return pair{le.Uint64(b), le.Uint32(b[8:])}, le.Uint32(b[12:]) == seeded(seed, b[:12])
}
