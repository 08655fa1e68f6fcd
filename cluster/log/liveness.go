package log

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// queryMaxOrdinals limits the ordinals collected per LiveEntries call, so that the state machine's lock is held only briefly.
	queryMaxOrdinals = 16 << 10
	queryMaxEntries  = 4 << 10

	// sweepMax limits the number of live entries that one compactor pass recounts. The next pass continues with the remaining segments. The
	// limit does not apply to new segments, or to segments with newly released entries.
	sweepMax = 64 << 10

	measuresMax = 64 // maximum number of segments measured in one pass
	samplesMax  = 16 // entries sampled per group and segment to estimate the bytes saved by removing their dead messages
	// sampleMaxBytes is the size above which an entry is sampled only if it has dead messages.
	sampleMaxBytes = 512 << 10
)

// liveness holds the compactor's estimates of the live data in an inactive segment.
type liveness struct {
	known bool
	need  int64 // estimated live bytes
	live  count // count of live entries and messages when the live bytes were last estimated

	counted bool
	last    count     // the most recent count
	fell    time.Time // when the live data last shrank
}

// count measures the live data of a segment in entries and messages, not bytes.
type count struct {
	entries  uint64 // entries with live messages
	ordinals uint64 // number of live messages
	kept     uint64 // entries that Raft needs
	used     bool   // whether any group has live or dead data in the segment
	pinned   bool   // whether compaction is blocked, by a Hold or because liveness cannot be computed now
}

// total returns the sum of the counters. The sum decreases whenever the live data shrinks.
func (c count) total() uint64 { return c.entries + c.ordinals + c.kept }

// fewer reports whether the live data has shrunk by more than 1/16 from c to now. Such a drop justifies measuring the segment again.
func (c count) fewer(now count) bool {
	was, is := c.total(), now.total()
	return is < was-was/16 || now.entries+now.kept < c.entries+c.kept-(c.entries+c.kept)/16
}

// view is a point-in-time copy of a group's state.
type view struct {
	bounds
	group    *Group
	extents  []extent
	ingested []extent
	live     Live
	pinned   bool

	heldThrough uint64 // see Hold
	bodiesKnown uint64 // the index up to which live knows the ingested bodies
}

func (g *Group) view() view {
	g.mu.RLock()
	defer g.mu.RUnlock()
	v := view{
		bounds: g.bounds, group: g, live: g.live,
		extents: slices.Clone(g.extents), ingested: slices.Clone(g.ingested),
		pinned: g.corrupt != nil || g.live == nil || g.held, heldThrough: g.heldThroughLocked(), bodiesKnown: g.released,
	}
	if live, ok := g.live.(LiveAhead); ok && live.Ahead() {
		v.pinned, v.bodiesKnown = g.corrupt != nil, math.MaxUint64
	}
	return v
}

// visitLive calls visit for each live entry in [first, last]. It queries Live in batches of limited size.
func (v *view) visitLive(first, last uint64, visit func(index uint64, ordinals []uint32)) {
	for more := true; more && first <= last; {
		more = false
		entries, ordinals := 0, 0
		v.live.LiveEntries(first, last, func(index uint64, live []uint32) bool {
			visit(index, live)
			entries, ordinals = entries+1, ordinals+len(live)
			first = index + 1
			more = entries >= queryMaxEntries || ordinals >= queryMaxOrdinals
			return !more
		})
	}
}

// counts holds the amount of live data in each segment. It has an element for every segment that any group uses.
type counts map[*segment]*count

func (cs counts) of(s *segment) *count {
	c := cs[s]
	if c == nil {
		c = &count{}
		cs[s] = c
	}
	return c
}

// outline adds the group's entries that Raft still needs to each segment's count, and marks the segments that must not be compacted.
func (v *view) outline(cs counts) {
	for _, x := range v.extents {
		c := cs.of(x.seg)
		c.used, c.pinned = true, c.pinned || v.pinned || x.first <= v.heldThrough
		if x.last > v.released {
			c.kept += x.last - max(x.first, v.released+1) + 1
		}
	}
	for _, x := range v.ingested {
		c := cs.of(x.seg)
		c.used, c.pinned = true, c.pinned || v.pinned || x.last > v.bodiesKnown || x.first <= v.heldThrough
	}
}

// count adds the group's live entries to cs, but only for the requested segments.
func (v *view) count(cs counts, asked map[*segment]bool) {
	if v.pinned {
		return
	}
	for i := 0; i < len(v.extents); {
		j := i // find a run of consecutive extents in requested segments
		for j < len(v.extents) && asked[v.extents[j].seg] && v.extents[j].first <= v.released {
			j++
		}
		if i < j {
			v.countLive(cs, v.extents[i:j], v.released)
		}
		i = max(j, i+1)
	}
	for i, x := range v.ingested {
		if asked[x.seg] && x.first <= v.bodiesKnown {
			v.countLive(cs, v.ingested[i:i+1], v.bodiesKnown)
		}
	}
}

// countLive adds the live entries of extents, which must be in ascending order, up to the given index.
func (v *view) countLive(cs counts, extents []extent, through uint64) {
	at := 0
	v.visitLive(extents[0].first, min(through, extents[len(extents)-1].last), func(index uint64, ordinals []uint32) {
		for at < len(extents) && extents[at].last < index {
			at++
		}
		if at < len(extents) && index >= extents[at].first {
			c := cs.of(extents[at].seg)
			c.entries++
			c.ordinals += uint64(len(ordinals))
		}
	})
}

// survivor is an entry that compaction keeps.
type survivor struct {
	pair
	seg      *segment
	ingested bool
	keepAll  bool     // whether to copy the entry unchanged, because Raft needs it or all its messages are live
	ordinals []uint32 // the entry's live messages; unused if keepAll is set
}

// catalog returns the locations of a group's entries in an inactive segment, including truncated and dropped entries. If two events contain
// the same index, the later event wins.
func (s *segment) catalog(f File, group uint64) (own, ingested []pair, err error) {
	s.mu.RLock()
	var events []event
	var bodies event
	if g := s.index[group]; g != nil {
		events, bodies = slices.Clone(g.events), g.ingested
	}
	s.mu.RUnlock()
	for _, e := range events {
		switch e.kind {
		case kindDrop:
			own = own[:0]
			continue
		case kindRelease:
			continue
		}
		at, _ := slices.BinarySearchFunc(own, e.first, comparePair)
		own = own[:at]
		if e.count == 0 {
			continue
		}
		places, err := e.all(f, s.seed)
		if err != nil {
			return nil, nil, fmt.Errorf("read footer of segment %d: %w", s.number, err)
		}
		own = append(own, places...)
	}
	if bodies.count > 0 {
		if ingested, err = bodies.all(f, s.seed); err != nil {
			return nil, nil, fmt.Errorf("read footer of segment %d: %w", s.number, err)
		}
	}
	return own, ingested, nil
}

// all returns the locations of all entries of the event.
func (e *event) all(f File, seed uint32) ([]pair, error) {
	if e.kind != kindEntry && e.pairs == nil {
		return e.readPairs(f, seed, 0, int(e.count))
	}
	return e.places(f, seed, e.first, e.last+1, int(e.count))
}

func comparePair(p pair, index uint64) int { return cmp.Compare(p.index, index) }

// within returns the pairs whose index is in [first, last].
func within(pairs []pair, first, last uint64) []pair {
	from, _ := slices.BinarySearchFunc(pairs, first, comparePair)
	to, there := slices.BinarySearchFunc(pairs, last, comparePair)
	if there {
		to++
	}
	return pairs[from:max(from, to)]
}

var errPinned = errors.New("cannot determine yet which log entries are still needed")

// survivors returns the entries that compaction must keep from segs. Raft entries come first, sorted by index, and ingested bodies follow.
// files[i] is the file of segs[i].
func (v *view) survivors(segs []*segment, files []File) ([]survivor, error) {
	var own, bodies []survivor
	for i, s := range segs {
		o, a, err := s.catalog(files[i], v.group.id)
		in := func(x extent) bool { return x.seg == s }
		if err != nil && (slices.ContainsFunc(v.extents, in) || slices.ContainsFunc(v.ingested, in)) {
			return nil, v.group.log.reportBackgroundCorruption(location{group: v.group, seg: s}, err)
		}
		if err != nil {
			return nil, err
		}
		own = collect(own, s, v.extents, o, false)
		bodies = collect(bodies, s, v.ingested, a, true)
	}
	if len(own)+len(bodies) == 0 {
		return nil, nil
	}
	if v.pinned {
		return nil, errPinned
	}
	slices.SortStableFunc(own, compareSurvivor) // after a Raft truncation, a later segment can hold lower indexes than an earlier one
	slices.SortStableFunc(bodies, compareSurvivor)
	if n := len(bodies); n > 0 && bodies[n-1].index > v.bodiesKnown {
		return nil, errPinned
	}
	oldest := slices.Concat(own[:min(1, len(own))], bodies[:min(1, len(bodies))]) // save the oldest entry of each list for the Hold check below, before filterLive overwrites the lists
	live := append(v.filterLive(own, v.released), v.filterLive(bodies, v.bodiesKnown)...)
	// Check for Holds after querying liveness, not before. A Hold taken after this check is still honored: it protects only entries that
	// are live at that time, and those were also live during the query, so compaction copies them.
	if slices.ContainsFunc(oldest, v.group.isHeld) {
		return nil, errPinned
	}
	return live, nil
}

func compareSurvivor(a, b survivor) int { return cmp.Compare(a.index, b.index) }

func collect(to []survivor, s *segment, extents []extent, pairs []pair, ingested bool) []survivor {
	for _, x := range extents {
		if x.seg != s {
			continue
		}
		for _, p := range within(pairs, x.first, x.last) {
			to = append(to, survivor{pair: p, seg: s, ingested: ingested})
		}
	}
	return to
}

// filterLive removes the dead entries up to the given index from the list. The list must be sorted by index.
func (v *view) filterLive(candidates []survivor, through uint64) []survivor {
	if len(candidates) == 0 {
		return nil
	}
	kept := candidates[:0]
	var released []survivor
	for i, c := range candidates {
		if c.index > through {
			released, candidates = candidates[:i:i], candidates[i:]
			break
		}
	}
	if released == nil && candidates[len(candidates)-1].index <= through {
		released, candidates = candidates, nil
	}
	if len(released) > 0 {
		at := 0
		v.visitLive(released[0].index, released[len(released)-1].index, func(index uint64, ordinals []uint32) {
			for at < len(released) && released[at].index < index {
				at++
			}
			for ; at < len(released) && released[at].index == index; at++ {
				c := released[at]
				c.ordinals, c.keepAll = slices.Clone(ordinals), ordinals == nil
				kept = append(kept, c)
			}
		})
	}
	for _, c := range candidates {
		c.keepAll = true
		kept = append(kept, c)
	}
	return kept
}

// measure estimates the live bytes of a segment.
func (r *compactor) measure(s *segment) (int64, error) {
	f, err := r.l.files.acquire(s)
	if err != nil {
		return 0, err
	}
	defer r.l.files.release(s)
	s.mu.RLock()
	ids := slices.Sorted(maps.Keys(s.index))
	end := s.end
	s.mu.RUnlock()
	offsets := []uint32{uint32(end)}
	var all [][]survivor
	for _, id := range ids {
		v := r.l.Group(id).view()
		live, err := v.survivors([]*segment{s}, []File{f})
		if err != nil {
			return 0, err
		}
		own, ingested, err := s.catalog(f, id)
		if err != nil {
			return 0, err
		}
		for _, p := range slices.Concat(own, ingested) {
			offsets = append(offsets, p.offset)
		}
		all = append(all, live)
	}
	slices.Sort(offsets)
	var need int64
	for i, live := range all {
		fullBytes, partialBytes := int64(0), int64(0)
		for j := range live {
			c := &live[j]
			at, _ := slices.BinarySearch(offsets, c.offset)
			size := int64(0)
			if at+1 < len(offsets) {
				size = int64(offsets[at+1] - c.offset)
			}
			if !c.keepAll && size > sampleMaxBytes {
				c.keepAll = r.isFullyLive(f, c)
			}
			if c.keepAll {
				fullBytes += size
			} else {
				partialBytes += size
			}
		}
		if partialBytes > 0 {
			share, err := r.sample(f, r.l.Group(ids[i]), live)
			if err != nil {
				return 0, err
			}
			partialBytes = int64(share * float64(partialBytes))
		}
		need += fullBytes + partialBytes
	}
	return need, nil
}

// isFullyLive reports whether all messages of an entry are live. It does not verify the body's checksum, so the result may be used only
// for estimates. After any error it returns false, which leaves the entry to sample and its handling of corruption.
func (r *compactor) isFullyLive(f File, c *survivor) bool {
	var b [headBytes]byte
	if r.l.cfg.CountMessages == nil || readWritten(f, b[:], int64(c.offset)) != nil {
		return false
	}
	h, ok := parseHead(b[:], c.seg.seed)
	if !ok {
		return false
	}
	start, size := int64(c.offset)+headBytes+int64(h.extBytes), int64(h.bodyBytes)-int64(h.extBytes)
	n, err := r.l.cfg.CountMessages(size, func(b []byte, offset int64) error { return readWritten(f, b, start+offset) })
	return err == nil && n == len(c.ordinals)
}

// sample estimates the fraction of bytes left after Config.Thin removes the dead messages from the given entries.
func (r *compactor) sample(f File, g *Group, live []survivor) (float64, error) {
	if r.l.cfg.Thin == nil {
		return 1, nil
	}
	before, after := 1, 1
	step := max(1, len(live)/samplesMax)
	for i := 0; i < len(live); i += step {
		if live[i].keepAll {
			continue
		}
		e, err := r.read(f, g, &live[i])
		if err != nil {
			return 0, err
		}
		before += len(e.Data) + headBytes
		after += len(r.l.cfg.Thin(e.Data, live[i].ordinals)) + headBytes
	}
	return float64(after) / float64(before), nil
}

// read reads an entry that compaction must keep. A failed read marks the entry's group corrupt.
func (r *compactor) read(f File, g *Group, c *survivor) (raft.Log, error) {
	p := location{group: g, index: c.index, seg: c.seg, ingested: c.ingested}
	e, err := r.try(f, p, c.offset)
	if err != nil {
		return raft.Log{}, r.l.reportBackgroundCorruption(p, err)
	}
	return e, nil
}

// try reads the entry p from the given file offset. A failed read does not mark the group corrupt.
func (r *compactor) try(f File, p location, offset uint32) (raft.Log, error) {
	p.seg.mu.RLock()
	limit := p.seg.end
	p.seg.mu.RUnlock()
	if err := checkOffset(offset, limit); err != nil {
		return raft.Log{}, err
	}
	head, err := readStart(f, make([]byte, min(firstRead, limit-int64(offset))), int64(offset))
	if err != nil {
		return raft.Log{}, fmt.Errorf("read segment %d: %w: %w", p.seg.number, ErrCorrupt, err)
	}
	e, err := p.seg.entry(f, head, int64(offset), p, limit)
	if err != nil {
		return raft.Log{}, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	r.pace.add(int64(headBytes + len(e.Data) + len(e.Extensions)))
	return e, nil
}
