package log

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
)

// found describes a segment file discovered during recovery.
type found struct {
	seg  *segment
	scan *scan // nil if the segment is sealed

	prev, prevEnd uint64 // the previous segment's number and synced length, if the begin record is intact
}

// find loads the segments in order. It reads the footer of a sealed segment, and scans the records of an unsealed segment.
func (l *Log) find() ([]found, error) {
	names, err := l.fs.ReadDir(l.dir)
	if err != nil {
		return nil, fmt.Errorf("read log directory: %w", err)
	}
	current, old, err := survey(l.fs, l.dir, names)
	if err != nil {
		return nil, err
	}
	l.fresh = len(current) == 0
	for _, name := range names {
		if unfinished(name) && (name != reserveName || !l.cfg.KeepReserve) {
			old = append(old, name)
		}
	}
	for _, name := range old {
		if err := l.fs.Remove(path.Join(l.dir, name)); err != nil {
			return nil, fmt.Errorf("remove obsolete log file: %w", err)
		}
	}
	var all []found
	for i, c := range current {
		f, err := l.loadRepaired(c)
		if errors.Is(err, ErrCorrupt) && i == len(current)-1 && l.blank(f.seg) {
			l.files.retire(f.seg)
			if err := l.fs.Remove(f.seg.name); err != nil {
				return nil, fmt.Errorf("remove unused segment: %w", err)
			}
			continue
		}
		if errors.Is(err, ErrCorrupt) {
			l.cfg.Logger.Error("log segment is unreadable; cannot tell which queue groups lost entries", "file", c.name, "error", err)
		} else if err != nil {
			return nil, fmt.Errorf("segment %d: %w", c.number, err)
		}
		all = append(all, f)
	}
	return all, nil
}

// loadRepaired loads a segment. If repairs are enabled and there is no usable footer, it tries to correct the record heads and footer.
func (l *Log) loadRepaired(s *segment) (found, error) {
	f, err := load(l.fs, l.dir, s.number, s.generation)
	if err != nil || f.scan == nil || !l.cfg.RepairRecords {
		return f, err
	}
	changed := l.repairStructure(f.seg, true)
	l.files.closeIdle()
	if !changed {
		return f, nil
	}
	return load(l.fs, l.dir, s.number, s.generation)
}

// blank reports whether a segment was preallocated but never used, which leaves a header followed by a page of zeros. It returns false if
// the header is zeroed too. Every segment gets a header, so that case probably means data loss.
func (l *Log) blank(s *segment) bool {
	zeros := func(from, to int64) bool {
		return l.walk(s, from, min(to, s.size), func(_ File, b []byte, _ int64) error {
			if len(bytes.Trim(b, "\x00")) > 0 {
				return ErrCorrupt
			}
			return nil
		}) == nil
	}
	return s.size >= 2*blockBytes && !zeros(0, blockBytes) && zeros(blockBytes, 2*blockBytes)
}

// survey returns the current segments in order, and the names of the files replaced by compaction. The replaced files are safe to delete,
// because a replacement gets its final name only when it is complete.
func survey(fs FS, dir string, names []string) (current []*segment, old []string, err error) {
	for _, name := range names {
		number, generation, ok := segmentNumber(name)
		if !ok {
			continue
		}
		s := newCompacted(dir, number, number, generation, 0, 0)
		if generation > 0 {
			h, err := readHeader(fs, dir, number, generation)
			if err == nil {
				s = h
			} else if !errors.Is(err, ErrCorrupt) { // load reports the corruption later
				return nil, nil, fmt.Errorf("segment %d: %w", number, err)
			}
		}
		current = append(current, s)
	}
	slices.SortFunc(current, func(a, b *segment) int {
		return cmp.Or(cmp.Compare(a.number, b.number), -cmp.Compare(a.generation, b.generation))
	})
	var last *segment
	current = slices.DeleteFunc(current, func(s *segment) bool {
		if last != nil && s.number <= last.through && s.generation < last.generation {
			old = append(old, path.Base(s.name))
			return true
		}
		last = s
		return false
	})
	return current, old, nil
}

func readHeader(fs FS, dir string, number uint64, generation uint32) (*segment, error) {
	f, err := fs.Open(path.Join(dir, segmentName(number, generation)))
	if err != nil {
		return nil, err
	}
	defer f.Close() // read-only use
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	return loadHeader(f, dir, size)
}

// loadHeader builds a segment from its header block. An unreadable header counts as corrupt.
func loadHeader(f File, dir string, size int64) (*segment, error) {
	block := make([]byte, min(size, blockBytes))
	if err := readWritten(f, block, 0); err != nil {
		return nil, fmt.Errorf("read header: %w", err)
	}
	return parseHeaderBlock(dir, block)
}

// load reads a segment's footer, or scans the records if there is no valid footer. If the header is invalid, load returns ErrCorrupt along
// with a segment marked as entirely lost.
func load(fs FS, dir string, number uint64, generation uint32) (out found, err error) {
	name := path.Join(dir, segmentName(number, generation))
	f, err := fs.Open(name)
	if err != nil {
		return found{}, err
	}
	defer f.Close() // read-only use
	size, err := f.Size()
	if err != nil {
		return found{}, err
	}
	out = found{
		seg:  newCompacted(dir, number, number, generation, 0, size),
		scan: &scan{synced: blockBytes, end: blockBytes, short: true},
	}
	out.seg.size = size
	seg, err := loadHeader(f, dir, size)
	switch {
	case err != nil:
		return out, fmt.Errorf("%s: %w", name, err)
	case seg.number != number || seg.generation != generation:
		return out, fmt.Errorf("header (segment %d, generation %d) does not match the file name: %w", seg.number, seg.generation, ErrCorrupt)
	case size > maxFileBytes:
		return out, fmt.Errorf("file size of %d bytes exceeds the maximum for a segment: %w", size, ErrCorrupt)
	}
	out = found{seg: seg}
	begin := make([]byte, max(0, min(size-blockBytes, headBytes)))
	if err := readFull(f, begin, blockBytes); err != nil && !unreadable(err) {
		return found{}, fmt.Errorf("read first record: %w", err)
	} else if h, ok := parseHead(begin, seg.seed); err == nil && ok && h.kind == kindBegin {
		out.prev, out.prevEnd = h.index, h.term
	}
	if ok, err := seg.loadFooter(f, size); err != nil || ok {
		return out, err
	}
	seg.size, seg.end = size, size
	if out.scan, err = scanSegment(f, seg.seed, size); err != nil {
		return found{}, err
	}
	out.scan.short = size < seg.allocated
	if generation > 0 { // a compacted segment was fully synced before its rename, so a bad record in it is never a torn write
		out.scan.synced = max(out.scan.synced, out.scan.end)
		if n := len(out.scan.items); n > 0 {
			last := out.scan.items[n-1]
			out.scan.synced = max(out.scan.synced, last.at+last.size)
		}
		out.scan.short = true // a compacted segment normally has a footer; without one, assume that records are missing too
	}
	return out, nil
}
