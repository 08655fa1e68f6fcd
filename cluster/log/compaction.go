package log

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math"
	"path"
	"slices"
	"time"
)

// compaction writes one segment that will replace several.
type compaction struct {
	r     *compactor
	segs  []*segment
	files []File
	out   *segment
	file  File
	pos   int64 // file offset of the end of buf
	from  int64 // file offset of the start of buf
	since int64 // bytes written since the last sync
	buf   []byte
	moved map[uint64]move
}

// move records which of a group's entries a compaction may have removed, for updating the group's entry locations afterward.
type move struct {
	spanned uint64 // compaction may have dropped any entry up to this index; later entries were copied unchanged
	gone    uint64 // all entries up to this index were removed
}

// compact replaces consecutive segments with one new segment that holds their live data. After ErrNoSpace, errPinned or ErrCorrupt, the log
// is unchanged.
func (r *compactor) compact(ctx context.Context, from []candidate) (*segment, error) {
	w := &compaction{r: r, moved: map[uint64]move{}}
	defer func() {
		for _, s := range w.segs[:len(w.files)] {
			r.l.files.release(s)
		}
	}()
	var generation uint32
	var freed int64
	for _, c := range from {
		w.segs = append(w.segs, c.segment)
		generation = max(generation, c.generation)
		freed += c.size
		f, err := r.l.files.acquire(c.segment)
		if err != nil {
			return nil, err
		}
		w.files = append(w.files, f)
	}
	var nonce [8]byte
	rand.Read(nonce[:]) // never fails
	first, last := w.segs[0], w.segs[len(w.segs)-1]
	w.out = newCompacted(r.l.dir, first.number, last.through, generation+1, binary.LittleEndian.Uint64(nonce[:]), 0)
	if err := r.prepare(); err != nil {
		return nil, err
	}
	if r.spare == nil {
		return nil, fmt.Errorf("compact segments: %w", ErrNoSpace)
	}
	w.file, w.pos, w.from = r.spare, blockBytes, blockBytes
	if err := w.write(ctx); err != nil {
		return nil, w.abandon(err)
	}
	if err := w.name(); err != nil {
		return nil, err
	}
	w.swap()
	r.l.stats.compacted.Add(uint64(len(w.segs)))
	r.l.stats.compactedBytes.Add(uint64(w.out.size))
	r.l.cfg.Logger.Debug("log segments compacted", "first_segment", first.number, "last_segment", last.through, "segments", len(w.segs),
		"bytes_before", freed, "bytes_after", w.out.size)
	if err := r.remove(w.segs, w.files); err != nil {
		return nil, err
	}
	return w.out, r.prepare()
}

// abandon discards the partly written file and reserves space for the next compaction.
func (w *compaction) abandon(err error) error {
	r := w.r
	name := path.Join(r.l.dir, compactionName)
	failed := errors.Join(r.spare.Close(), r.l.fs.Remove(name))
	r.spare = nil
	if failed != nil {
		return fmt.Errorf("clean up after failed compaction: %w", errors.Join(failed, err))
	}
	if again := r.prepare(); !NoDescriptor(again) { // prepare the next output file; a lack of file descriptors is not reported, because it is retried later
		err = errors.Join(err, again)
	}
	return err
}

// write writes the compacted segment to the output file and syncs it.
func (w *compaction) write(ctx context.Context) error {
	ids := map[uint64]bool{}
	for _, s := range w.segs {
		s.mu.RLock()
		for id := range s.index {
			ids[id] = true
		}
		s.mu.RUnlock()
	}
	for _, id := range slices.Sorted(maps.Keys(ids)) {
		if err := w.group(ctx, id); err != nil {
			return err
		}
	}
	w.out.end = w.pos
	w.out.lost = w.segs[0].lost // a segment with lost data is always compacted alone, so only segs[0] can have the flag
	w.out.left, w.out.sealed = w.out.lost, !w.out.lost
	if w.out.sealed { // a segment with lost data gets no footer, so that every startup rescans it and detects the loss
		record, trailer := w.out.footer(w.out.index, w.pos)
		w.buf = append(append(w.buf, record...), trailer...)
		w.pos += int64(len(record) + len(trailer))
		w.out.index.dropOffsets()
	}
	if err := w.flush(0); err != nil {
		return err
	}
	w.out.size, w.out.allocated, w.out.checked = w.pos, w.pos, time.Now()
	return spaceError(w.r.pulse.Each(
		func() error { return w.file.WriteV([][]byte{w.out.headerBlock()}, 0) },
		func() error { return w.file.Truncate(w.pos) },
		w.file.Sync,
	))
}

// group copies the records that one group still needs to the output file.
func (w *compaction) group(ctx context.Context, id uint64) error {
	g := w.r.l.Group(id)
	v := g.view()
	all, err := v.survivors(w.segs, w.files)
	if err != nil {
		return err
	}
	split, _ := slices.BinarySearchFunc(all, true, func(c survivor, adopted bool) int {
		if c.ingested {
			return 0
		}
		return -1
	})
	own, ingested := all[:split], all[split:]
	var p mergedSteps
	for _, s := range w.segs {
		s.mu.RLock()
		if x := s.index[id]; x != nil {
			for _, e := range x.events {
				p.add(e)
			}
		}
		s.mu.RUnlock()
	}
	m := move{spanned: v.released}
	if w.out.number == 1 {
		firstLeft := uint64(math.MaxUint64)
		if len(own) > 0 {
			firstLeft = own[0].index
		}
		p.head(v.released, firstLeft)
		m.gone = math.MaxUint64
		for _, s := range p {
			if s.kind == kindSpan {
				m.gone = min(m.gone, s.first-1)
			}
		}
	}
	w.moved[id] = m
	for i, s := range p {
		if s.kind != kindSpan {
			w.control(head{kind: s.kind, group: id, index: s.first})
			w.out.index.group(id).control(s.kind, s.first)
			continue
		}
		if err := w.span(ctx, g, s, v.released, p.survivors(i, own)); err != nil {
			return err
		}
	}
	for i := range ingested {
		if err := w.entry(ctx, g, &ingested[i]); err != nil {
			return err
		}
	}
	return nil
}

// span writes the entries in s's index range that survive compaction. It covers the omitted indexes with span records, so that they do not
// look lost. Entries that Raft has released may be omitted, and entries that Raft still needs are copied unchanged.
func (w *compaction) span(ctx context.Context, g *Group, s step, released uint64, left []survivor) error {
	next := s.first
	gap := func(last uint64) {
		if next > last {
			return
		}
		w.control(head{kind: kindSpan, group: g.id, index: next, term: last})
		w.out.index.group(g.id).span(next, last)
		next = last + 1
	}
	gap(min(s.last, released))
	for i := range left {
		c := &left[i]
		if c.index > released {
			gap(c.index - 1) // cover any gap before c with a span record; such entries are missing only because Raft truncated them
			next = c.index + 1
		}
		if err := w.entry(ctx, g, c); err != nil {
			return err
		}
	}
	gap(s.last)
	return nil
}

func (w *compaction) entry(ctx context.Context, g *Group, c *survivor) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	e, err := w.r.read(w.files[slices.Index(w.segs, c.seg)], g, c)
	if err != nil {
		return err
	}
	if !c.keepAll && w.r.l.cfg.Thin != nil {
		e.Data = w.r.l.cfg.Thin(e.Data, c.ordinals)
	}
	h, checksums := encodeEntry(nil, g.id, &e)
	if c.ingested {
		h.kind = kindIngested
	}
	at := w.pos
	if at+h.size() > maxFileBytes/2 {
		return fmt.Errorf("compacted segment %d would be too large: %w", w.out.number, errPinned)
	}
	w.control(h)
	w.add(e.Extensions)
	for len(e.Data) > writeMax/4 { // write a large entry in parts, so that the buffer never holds a copy of it
		w.add(e.Data[:writeMax/4])
		e.Data = e.Data[writeMax/4:]
		if err := w.flush(0); err != nil {
			return err
		}
	}
	w.add(e.Data)
	w.add(padding[:h.size()-headBytes-int64(h.bodyBytes)])
	if len(checksums) > 0 {
		stamp(checksums, w.out.seed, blockBytes)
		w.add(checksums)
	}
	if x := w.out.index.group(g.id); c.ingested {
		x.ingest(c.index, uint32(at), h.size())
	} else {
		x.entry(c.index, uint32(at), h.size())
	}
	w.r.pace.add(h.size())
	return w.flush(writeMax / 4)
}

// control writes a record that has no body.
func (w *compaction) control(h head) {
	var b [headBytes]byte
	h.put(b[:])
	stamp(b[:], w.out.seed, blockBytes)
	w.add(b[:])
}

// add appends bytes to the output.
func (w *compaction) add(b []byte) {
	w.buf = append(w.buf, b...)
	w.pos += int64(len(b))
}

// flush writes the buffer if its size exceeds atLeast. It syncs in small steps, because a large sync would delay log appends.
func (w *compaction) flush(atLeast int) error {
	if len(w.buf) <= atLeast {
		return nil
	}
	err := w.r.pulse.Each(func() error { return w.file.WriteV([][]byte{w.buf}, w.from) })
	if err != nil {
		return spaceError(err)
	}
	w.since += int64(len(w.buf))
	w.from, w.buf = w.pos, w.buf[:0]
	if w.since < writeMax {
		return nil
	}
	w.since = 0
	return w.r.pulse.Each(w.file.Sync)
}

// name durably renames the output file to its final name. After the rename, that file supersedes the source segments.
func (w *compaction) name() error {
	l := w.r.l
	err := w.r.pulse.Each(
		w.r.spare.Close,
		func() error { return l.fs.Rename(path.Join(l.dir, compactionName), w.out.name) },
	)
	w.r.spare = nil
	if err == nil {
		err = w.r.syncNames()
	}
	if err != nil {
		return fmt.Errorf("rename compacted segment %d: %w", w.out.number, err)
	}
	return nil
}

// swap makes all groups read from the compacted segment instead of the segments that it replaces.
func (w *compaction) swap() {
	l := w.r.l
	for _, g := range l.allGroups() {
		g.moved(w)
	}
	l.mu.Lock()
	at := slices.Index(l.segments, w.segs[0])
	l.segments = slices.Replace(l.segments, at, at+len(w.segs), w.out)
	l.mu.Unlock()
	for _, s := range w.segs {
		l.files.retire(s)
	}
}

// moved updates the locations of the group's entries after compaction has copied them to a new segment.
func (g *Group) moved(w *compaction) {
	g.mu.Lock()
	defer g.mu.Unlock()
	m := w.moved[g.id]
	here := func(x extent) bool { return slices.Contains(w.segs, x.seg) }
	if slices.ContainsFunc(g.extents, here) {
		var extents []extent
		for _, x := range g.extents {
			if !here(x) {
				extents = append(extents, x)
				continue
			}
			x.seg, x.first = w.out, max(x.first, m.gone+1)
			if x.first > x.last {
				continue
			}
			if x.first <= m.spanned {
				extents = appendExtent(extents, extent{w.out, x.first, min(x.last, m.spanned), true})
				x.first = m.spanned + 1
			}
			if x.first <= x.last {
				extents = appendExtent(extents, extent{w.out, x.first, x.last, false})
			}
		}
		g.extents = extents
	}
	if slices.ContainsFunc(g.ingested, here) {
		var left event
		if x := w.out.index[g.id]; x != nil {
			left = x.ingested
		}
		var ingested []extent
		for _, x := range g.ingested {
			if !here(x) {
				ingested = append(ingested, x)
			} else if n := len(ingested); left.count > 0 && (n == 0 || ingested[n-1].seg != w.out) {
				ingested = append(ingested, extent{w.out, left.first, left.last, true})
			}
		}
		g.ingested = ingested
	}
}

func appendExtent(extents []extent, x extent) []extent {
	if n := len(extents); n > 0 {
		if last := &extents[n-1]; last.seg == x.seg && last.span == x.span && last.last+1 == x.first {
			last.last = x.last
			return extents
		}
	}
	return append(extents, x)
}
