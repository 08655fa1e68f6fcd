package log

import (
	"errors"
	"fmt"
	"path"
	"slices"
)

// Report is the result of Inspect.
type Report struct {
	Segments []SegmentReport
	Groups   []GroupReport
	Removed  []string // replaced or unfinished files; Open will remove them
	Damage   []string // descriptions of corrupt or missing data
}

// SegmentReport describes one segment file.
type SegmentReport struct {
	Name           string
	First, Through uint64 // range of segment numbers covered by this file
	Generation     uint32 // number of times that the segment's content has been compacted
	Bytes          int64
	Sealed         bool // it has a footer
	Torn           bool // whether the segment ends in a torn write; Open will remove the torn part
	Ranges         []RangeReport
}

// RangeReport describes a range of a group's entries in a segment, or a control record.
type RangeReport struct {
	Group       uint64
	Kind        string // "entries", "span", "adopted", "truncate", "release" or "drop"
	First, Last uint64
	Count       uint32 // number of entries present
}

// GroupReport is the state of a group after all segments are replayed.
type GroupReport struct {
	ID             uint64
	Released, Last uint64 // Raft sees the entries in (Released, Last]
	Kept           uint64 // number of entries that Raft no longer needs but that are still on disk
	Bytes          uint64 // total size of the group's entries, including truncated and dropped entries
	Adopted        uint64 // number of bodies ingested from snapshots
	Corrupt        string
}

func (k kind) String() string {
	return []string{"", "entries", "truncate", "release", "drop", "mark", "begin", "footer", "span", "adopted"}[k]
}

var errNoLog = errors.New("no log segments found in this directory")

// Inspect describes a log directory without changing or locking it. If a node is using the directory, files may be removed,
// truncated or reused during the call, and a write in progress may look torn.
//
// If verify is set, Inspect reads every entry. Otherwise it reads only what Open would read. Corruption is listed in the
// report. An error means that the directory could not be inspected at all.
func Inspect(fs FS, dir string, verify bool) (*Report, error) {
	l := &Log{fs: fs, dir: dir, cfg: Config{}.withDefaults(), files: newFiles(fs, 16), groups: map[uint64]*Group{},
		recent: newCache(0), ahead: newCache(0), compactWake: make(chan struct{}, 1), repairing: make(chan struct{}, 1)}
	defer l.files.close() // read-only use
	names, err := fs.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("read log directory: %w", err)
	}
	slices.Sort(names)
	r := &Report{}
	current, old, err := survey(fs, dir, names)
	if err != nil {
		return nil, err
	}
	r.Removed = old
	for _, name := range names {
		if unfinished(name) {
			r.Removed = append(r.Removed, name)
		}
	}
	var all []found
	for _, c := range current {
		f, err := load(fs, dir, c.number, c.generation)
		switch {
		case errors.Is(err, ErrCorrupt):
			r.addCorruption("segment %d: %v", c.number, err)
			continue
		case err != nil:
			return nil, fmt.Errorf("segment %d: %w", c.number, err)
		}
		all = append(all, f)
	}
	if len(all) == 0 && len(r.Damage) == 0 {
		return nil, fmt.Errorf("%s: %w", dir, errNoLog)
	}
	r.replay(l, all)
	if verify {
		for _, f := range all {
			if err := r.verify(l, f); err != nil {
				return nil, err
			}
		}
	}
	r.groups(l)
	return r, nil
}

func (r *Report) addCorruption(format string, args ...any) {
	r.Damage = append(r.Damage, fmt.Sprintf(format, args...))
}

// replay performs recovery without writing.
func (r *Report) replay(l *Log, all []found) {
	next := uint64(1)
	for i, f := range all {
		torn := false
		if f.scan != nil {
			if i+1 < len(all) {
				f.precedes(&all[i+1])
			}
			torn = f.scan.cut()
			f.seg.end = f.scan.end
		}
		empty := f.scan != nil && len(f.scan.items) == 0 && !f.scan.corrupt() && len(f.scan.unread) == 0
		if f.seg.number != next && !(empty && i == len(all)-1) {
			l.markAllCorrupt(fmt.Errorf("segments %d to %d are missing: %w", next, f.seg.number-1, ErrCorrupt))
		}
		next = f.seg.through + 1
		l.replay(f)
		s := SegmentReport{
			Name: path.Base(f.seg.name), First: f.seg.number, Through: f.seg.through, Generation: f.seg.generation,
			Bytes: f.seg.size, Sealed: f.scan == nil, Torn: torn,
		}
		for id, x := range f.seg.index {
			for _, e := range x.events {
				s.Ranges = append(s.Ranges, rangeReport(id, &e))
			}
			if x.ingested.kind != 0 {
				s.Ranges = append(s.Ranges, rangeReport(id, &x.ingested))
			}
		}
		slices.SortStableFunc(s.Ranges, func(a, b RangeReport) int { return comparePair(pair{index: a.Group}, b.Group) })
		r.Segments = append(r.Segments, s)
	}
	for _, g := range l.allGroups() {
		g.checkComplete()
	}
	if l.unattributed != nil {
		r.addCorruption("%v", l.unattributed)
	}
}

func rangeReport(group uint64, e *event) RangeReport {
	return RangeReport{Group: group, Kind: e.kind.String(), First: e.first, Last: max(e.first, e.last), Count: e.count}
}

// groups adds the replayed state of each group to the report.
func (r *Report) groups(l *Log) {
	for _, g := range l.allGroups() {
		out := GroupReport{ID: g.id, Released: g.released, Last: g.last}
		for _, s := range l.segments {
			x := s.index[g.id]
			if x == nil {
				continue
			}
			out.Bytes += x.bytes
			out.Adopted += uint64(x.ingested.count)
		}
		for _, x := range g.extents {
			if x.first > g.released {
				continue
			}
			last := min(x.last, g.released)
			if !x.span {
				out.Kept += last - x.first + 1
				continue
			}
			for _, e := range x.seg.index[g.id].events {
				if e.kind == kindSpan && e.first >= x.first && e.last <= x.last {
					out.Kept += uint64(e.count)
				}
			}
		}
		if g.corrupt != nil {
			out.Corrupt = g.corrupt.Error()
			r.addCorruption("%s", out.Corrupt)
		}
		if g.used() {
			r.Groups = append(r.Groups, out)
		}
	}
}

// verify reads all entries of a segment, except for truncated and dropped entries.
func (r *Report) verify(l *Log, f found) error {
	if f.scan != nil {
		return nil // the scan has already read every record
	}
	file, err := l.files.acquire(f.seg)
	if err != nil {
		return err
	}
	defer l.files.release(f.seg)
	read := &compactor{l: l}
	for id := range f.seg.index {
		g := l.Group(id)
		own, adopted, err := f.seg.catalog(file, id)
		if err != nil {
			g.markCorrupt(err)
			continue
		}
		check := func(found []survivor) {
			for i := range found {
				if _, err := read.read(file, g, &found[i]); err != nil {
					g.markCorrupt(fmt.Errorf("entry %d: %w", found[i].index, err))
				}
			}
		}
		check(collect(nil, f.seg, g.extents, own, false))
		check(collect(nil, f.seg, g.ingested, adopted, true))
	}
	return nil
}
