package log

import (
	"bytes"
	"errors"
	"fmt"
)

// recovered is the result of recovery: the initial state of the writer and the preallocator.
type recovered struct {
	tail  *segment   // the last segment with records
	end   int64      // end offset of the tail segment's records
	open  bool       // whether the writer can keep appending to the tail segment
	next  uint64     // number for a new segment
	spare *segment   // an empty preallocated segment
	seal  []*segment // finished segments that still need sealing
}

func (r *recovered) initialize(w *writer, k *preallocator) {
	k.next, k.spare, k.queue = r.next, r.spare, r.seal
	w.seg, w.pos, w.synced, w.start = r.tail, r.end, r.end, r.end
	if r.open {
		w.file = r.tail.handle.file // recovery has already acquired the file
	}
}

// recover reads the log directory, rebuilds each group's state and finds the end of the log.
func (l *Log) recover() error {
	all, err := l.find()
	if err != nil {
		return err
	}
	l.start.next = 1
	if n := len(all); n > 0 {
		l.start.next = all[n-1].seg.through + 1
	}
	if all, err = l.spares(all); err != nil {
		return err
	}
	next := uint64(1)
	for i := range all {
		if err := l.settle(all, i); err != nil {
			return fmt.Errorf("segment %d: %w", all[i].seg.number, err)
		}
		if all[i].seg.number != next {
			l.markAllCorrupt(fmt.Errorf("segment %d is missing: %w", next, ErrCorrupt))
		}
		next = all[i].seg.through + 1
		l.replay(all[i])
	}
	for _, g := range l.groups {
		g.checkComplete()
		g.tail = g.bounds
	}
	l.isolateScanned(all)
	l.sealRepaired(all)
	return nil
}

// sealRepaired queues segments with bad records for sealing, unless an affected group is still marked corrupt. Startup scans only unsealed
// segments, so sealing earlier would make the next startup miss the corruption. A CorruptRecord does not prevent sealing, because every
// read detects it again.
func (l *Log) sealRepaired(all []found) {
	for _, f := range all {
		if f.scan == nil || f.seg == l.start.tail || f.seg.lost || !f.scan.corrupt() || len(f.scan.unread) > 0 {
			continue
		}
		repaired := true
		for _, it := range f.scan.items {
			if it.state == badBody && l.groups[it.group].check() != nil {
				repaired = false
			}
		}
		if repaired {
			f.seg.left = false
			l.start.seal = append(l.start.seal, f.seg)
		}
	}
}

// checkComplete marks the group corrupt if any entry that Raft still needs is missing.
func (g *Group) checkComplete() {
	if g.possibleLoss != nil && !g.used() {
		g.markCorrupt(g.possibleLoss)
	}
	for _, x := range g.extents {
		if x.span && x.last > g.released {
			g.markCorrupt(fmt.Errorf("entries %d to %d in segment %d were compacted, but Raft needs all entries from index %d: %w",
				x.first, x.last, x.seg.number, g.released+1, ErrCorrupt))
			return
		}
	}
}

// spares removes trailing empty segments from the list. One of these segments is zeroed and kept as the writer's next segment.
func (l *Log) spares(all []found) ([]found, error) {
	var stray bool
	for len(all) > 0 {
		last := all[len(all)-1]
		if last.scan == nil {
			break
		}
		last.scan.cut()
		if len(last.scan.items) > 0 || last.scan.corrupt() || len(last.scan.unread) > 0 {
			break
		}
		all = all[:len(all)-1]
		if l.start.spare != nil {
			if err := l.fs.Remove(l.start.spare.name); err != nil {
				return nil, fmt.Errorf("remove preallocated segment: %w", err)
			}
		}
		l.start.spare, l.start.next, stray = last.seg, last.seg.number+1, last.scan.stray
	}
	if s := l.start.spare; s != nil && stray {
		if err := l.clean(s, blockBytes); err != nil {
			return nil, fmt.Errorf("preallocated segment %d: %w", s.number, err)
		}
	}
	return all, nil
}

// settle decides which records of an unsealed segment are valid, and makes that decision durable.
func (l *Log) settle(all []found, i int) error {
	seg, sc := all[i].seg, all[i].scan
	isTail := i == len(all)-1
	if isTail {
		l.start.tail = seg
	}
	if sc == nil {
		if isTail {
			l.start.end = seg.end
		}
		return nil
	}
	if !isTail {
		all[i].precedes(&all[i+1])
	}
	proven := sc.synced
	if sc.cut() {
		l.cfg.Logger.Info("discarded an incomplete write at the end of a log segment", "segment", seg.number, "offset", sc.end)
	}
	seg.end = sc.end
	switch {
	case isTail:
		return l.settleTail(seg, sc, proven)
	case !sc.corrupt() && len(sc.unread) == 0:
		l.start.seal = append(l.start.seal, seg)
	}
	return nil
}

// precedes learns how far segment f was synced from the "begin" record of the next segment. No valid record lies beyond that offset, so
// unreadable pages there do not count as corruption.
func (f *found) precedes(next *found) {
	if next.prev == f.seg.number {
		f.scan.synced = max(f.scan.synced, int64(min(next.prevEnd, maxFileBytes)))
		f.scan.blind = 0
	}
}

// settleTail syncs the valid records of the last segment, zeroes the rest of the file, and prepares the segment for the writer.
//
// If the segment is corrupt or partly unreadable, the writer starts a new one, because appending could fail or hide the corruption. The new
// segment's "begin" record declares the old segment synced as far as its records may have reached. Later startups therefore still treat the
// lost records as corruption, not as a torn write.
func (l *Log) settleTail(seg *segment, sc *scan, proven int64) error {
	for _, part := range sc.readable(proven, sc.end) {
		if err := l.rewrite(seg, part.from, part.to); err != nil {
			return err
		}
	}
	l.start.end = max(sc.end, sc.bound())
	if len(sc.unread) > 0 {
		l.cfg.Logger.Error("last log segment has unreadable pages; new entries will go to a new segment",
			"file", seg.name, "unreadable_pages", len(sc.unread), "bytes", len(sc.unread)*blockBytes)
		return nil
	}
	if sc.stray {
		if err := l.clean(seg, sc.end); err != nil {
			return err
		}
	}
	if sc.corrupt() {
		return nil
	}
	if _, err := l.files.acquire(seg); err != nil {
		return err
	}
	seg.end = seg.size
	l.start.open = true
	return nil
}

// rewrite makes a range durable by writing it again and syncing it. A sync alone is not enough: if an earlier process's sync failed, the
// kernel may have marked the cached pages clean although they never reached the disk.
func (l *Log) rewrite(seg *segment, from, to int64) error {
	return l.walk(seg, from, to, func(f File, b []byte, at int64) error {
		return f.WriteV([][]byte{b}, at)
	})
}

// clean zeroes the file from the given offset onward, then syncs the file.
func (l *Log) clean(seg *segment, end int64) error {
	zeros := make([]byte, min(scanWindow, max(0, seg.size-end)))
	return l.walk(seg, end, seg.size, func(f File, b []byte, at int64) error {
		if bytes.Equal(b, zeros[:len(b)]) {
			return nil
		}
		return f.WriteV([][]byte{zeros[:len(b)]}, at)
	})
}

// walk passes consecutive chunks of [from, to) to the callback, and then syncs the file.
func (l *Log) walk(seg *segment, from, to int64, do func(f File, b []byte, at int64) error) error {
	f, err := l.files.acquire(seg)
	if err != nil {
		return err
	}
	defer l.files.release(seg)
	buf := make([]byte, min(scanWindow, max(0, to-from)))
	for ; from < to; from += int64(len(buf)) {
		buf = buf[:min(int64(len(buf)), to-from)]
		if err := readFull(f, buf, from); err != nil {
			return fmt.Errorf("read the end of the last segment: %w", err)
		}
		if err := do(f, buf, from); err != nil {
			return fmt.Errorf("write the end of the last segment: %w", err)
		}
	}
	if err := f.Sync(); err != nil {
		return fmt.Errorf("sync the end of the last segment: %w", err)
	}
	return nil
}

// replay applies a segment's records to the groups.
func (l *Log) replay(f found) {
	l.addSegment(f.seg)
	if f.scan == nil {
		for id, x := range f.seg.index {
			g := l.groupLocked(id)
			for _, e := range x.events {
				g.replay(f.seg, e.kind, e.first, e.last)
			}
			if a := x.ingested; a.kind != 0 {
				g.replay(f.seg, a.kind, a.first, a.last)
			}
		}
		return
	}
	f.seg.lost = f.scan.short || f.scan.end < f.scan.bound()
	f.seg.left = f.scan.corrupt() || len(f.scan.unread) > 0
	for _, it := range f.scan.items {
		switch {
		case it.state == noHead:
			f.seg.lost = true
			l.markAllCorrupt(fmt.Errorf("invalid data in segment %d at offset %d (%d bytes): %w", f.seg.number, it.at, it.size, ErrCorrupt))
		case it.kind == kindEntry, it.kind == kindIngested:
			g := l.groupLocked(it.group)
			if it.state == badBody && !l.isolates(it) {
				g.markCorrupt(fmt.Errorf("checksum mismatch for entry %d in segment %d at offset %d: %w", it.index, f.seg.number, it.at, ErrCorrupt))
			}
			if it.kind == kindIngested {
				f.seg.index.group(it.group).ingest(it.index, uint32(it.at), it.size)
			} else if n := len(g.extents); n > 0 && g.extents[n-1].span && g.extents[n-1].seg == f.seg && it.index <= g.extents[n-1].last {
				f.seg.index.group(it.group).entry(it.index, uint32(it.at), it.size)
				continue // no replay needed: the preceding span record already covers this index
			} else {
				f.seg.index.group(it.group).entry(it.index, uint32(it.at), it.size)
			}
			g.replay(f.seg, it.kind, it.index, it.index)
		case it.kind == kindSpan:
			f.seg.index.group(it.group).span(it.index, it.last)
			l.groupLocked(it.group).replay(f.seg, it.kind, it.index, it.last)
		case it.kind == kindTruncate, it.kind == kindRelease, it.kind == kindDrop:
			f.seg.index.group(it.group).control(it.kind, it.index)
			l.groupLocked(it.group).replay(f.seg, it.kind, it.index, 0)
		}
	}
	switch sc := f.scan; {
	case sc.end < sc.bound():
		l.markAllCorrupt(fmt.Errorf("segment %d: records end at offset %d instead of offset %d: %w", f.seg.number, sc.end, sc.bound(), ErrCorrupt))
	case sc.short:
		l.markAllCorrupt(fmt.Errorf("segment %d is incomplete: %w", f.seg.number, ErrCorrupt))
	}
}

// replay applies an index event to the group. A gap between the group's last entry and a new run means that entries are lost.
func (g *Group) replay(seg *segment, k kind, first, last uint64) {
	startsLog := first == 1 && (k == kindEntry || k == kindSpan || k == kindTruncate)
	if g.possibleLoss != nil && !g.used() && k != kindDrop && !startsLog {
		g.markCorrupt(g.possibleLoss) // the group's log seems to begin in the middle, so its earlier records may be among the lost ones
	}
	if k == kindDrop {
		g.possibleLoss = nil
	}
	if (k == kindEntry || k == kindSpan) && first != g.last+1 {
		g.markCorrupt(fmt.Errorf("segment %d has entry %d directly after entry %d: %w", seg.number, first, g.last, ErrCorrupt))
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case k == kindIngested:
		g.ingestedLocked(seg, first, last)
		return
	case k != kindEntry && k != kindSpan:
		g.controlLocked(k, first)
		return
	}
	if first <= g.last {
		g.cutLocked(first)
	}
	if k == kindSpan {
		g.spannedLocked(seg, first, last)
		return
	}
	g.appendedLocked(seg, first, last-first+1)
}

// markAllCorrupt handles lost records whose group is unknown. It marks every nonempty group corrupt. A group that is empty at this point
// may have had its first entries in the lost records, so Group.replay decides from its next surviving record. The group is intact if that
// record starts at index 1 or drops the group, and corrupt otherwise.
func (l *Log) markAllCorrupt(err error) {
	l.unattributed = errors.Join(l.unattributed, err)
	for _, g := range l.groups {
		g.possibleLoss = err
		if g.used() {
			g.markCorrupt(err)
		}
	}
}

// addSegment appends a segment to the log's list.
func (l *Log) addSegment(seg *segment) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.segments = append(l.segments, seg)
}
