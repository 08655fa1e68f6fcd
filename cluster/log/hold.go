package log

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/hashicorp/raft"
)

const (
	// holdWindowMax is the maximum size of a Hold's read window. Further read-ahead is left to the kernel.
	holdWindowMax = 128 << 10
	// holdBodyBytes is the largest entry size that a Hold can read without allocating.
	holdBodyBytes = 2 << 20
)

// A Hold keeps a group's entries readable even after their messages are settled. It pins whole segments, so that they are neither freed nor
// compacted until Release. Reads through a Hold do not fill the log's caches.
//
// The guarantee covers every entry that is live at some time after Group.Hold returns. Entries that were already dead may still vanish.
type Hold struct {
	group   *Group
	through uint64 // index of the last pinned entry; guarded by group.mu

	// These fields describe the read window, the most recently read part of a segment. Only Payload uses them.
	at     location
	places []pair
	limit  int64 // end of the segment's records
	base   int64 // offset of window
	window []byte
	// Read buffers for a Raft entry and for a body received with a snapshot. Group.body may need both at once for the same index.
	own, ingested []byte
}

// Hold returns a Hold that pins all entries of the group, including future ones.
func (g *Group) Hold() *Hold {
	h := &Hold{group: g, through: math.MaxUint64}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.holds = append(g.holds, h)
	return h
}

// Limit lets compaction remove the entries after index. Earlier entries stay pinned.
func (h *Hold) Limit(index uint64) {
	h.group.mu.Lock()
	defer h.group.mu.Unlock()
	h.through = min(h.through, index)
}

// Release ends the hold. It may be called more than once, and from any goroutine.
func (h *Hold) Release() {
	g := h.group
	g.mu.Lock()
	g.holds = slices.DeleteFunc(g.holds, func(other *Hold) bool { return other == h })
	g.mu.Unlock()
	g.log.wakeCompactor()
}

// heldThroughLocked returns the highest index pinned by any Hold, or 0.
func (g *Group) heldThroughLocked() (index uint64) {
	for _, h := range g.holds {
		index = max(index, h.through)
	}
	return index
}

// isHeld reports whether a Hold protects an entry.
func (g *Group) isHeld(s survivor) bool {
	g.mu.RLock()
	defer g.mu.RUnlock()
	return s.index <= g.heldThroughLocked()
}

// Payload is like Group.Payload, but the entry must be committed, and the result is valid only until the next call. Payload is fastest for
// ascending indexes. It is not safe for concurrent use.
func (h *Hold) Payload(index uint64) ([]byte, error) {
	e, _, err := h.group.bodyAgain(index, h.fetch)
	return e.Data, err
}

func (h *Hold) fetch(p location) (e raft.Log, fromDisk bool, err error) {
	l := h.group.log
	if e, ok := l.recent.get(p.key()); ok {
		return e, false, nil
	}
	if offset, ok := h.find(p); ok && h.covers(offset) {
		if e, err := p.seg.entryInto(h.buffer(p), nil, h.window[offset-h.base:], offset, p, h.limit); err == nil {
			return e, true, nil
		} // the entry extends past the window or is corrupt; h.read handles both cases
	}
	l.activity.reads.Begin()
	e, err = h.read(p)
	l.activity.reads.End()
	if err != nil {
		h.at = location{} // drop the cached offsets, which may have come from a corrupt footer
	}
	if err != nil && !errors.Is(err, raft.ErrLogNotFound) && !errors.Is(err, errGone) {
		err = fmt.Errorf("group %d entry %d: %w", p.group.id, p.index, err)
	}
	return e, true, err
}

func (h *Hold) buffer(p location) []byte {
	buf := &h.own
	if p.ingested {
		buf = &h.ingested
	}
	if *buf == nil {
		*buf = make([]byte, holdBodyBytes)
	}
	return *buf
}

// find returns an entry's file offset, if an earlier lookup has cached that offset.
func (h *Hold) find(p location) (offset int64, ok bool) {
	if p.seg != h.at.seg || p.ingested != h.at.ingested || p.changed != h.at.changed {
		return 0, false
	}
	i, ok := slices.BinarySearchFunc(h.places, p.index, comparePair)
	if !ok {
		return 0, false
	}
	return int64(h.places[i].offset), true
}

func (h *Hold) covers(offset int64) bool {
	return h.base <= offset && offset < h.base+int64(len(h.window))
}

// read moves the window to an entry and returns that entry. The window grows as long as successive reads are close together.
func (h *Hold) read(p location) (raft.Log, error) {
	l := h.group.log
	f, err := l.files.acquire(p.seg)
	if err != nil {
		return raft.Log{}, err
	}
	defer l.files.release(p.seg)
	size := int64(len(h.window))
	h.window = h.window[:0]
	offset, found := h.find(p)
	if !found {
		h.at = p
		if h.places, h.limit, err = p.seg.places(f, p, int(min(aheadEntries, p.last-p.index+1))); err != nil {
			return raft.Log{}, l.reportCorruption(p, err)
		}
		offset = int64(h.places[0].offset)
	}
	if err := checkOffset(uint32(offset), h.limit); err != nil {
		return raft.Log{}, l.reportCorruption(p, err)
	}
	if offset < h.base || offset > h.base+2*size {
		size = 0
	}
	size = min(max(2*size, firstRead), holdWindowMax, h.limit-offset)
	window, err := readStart(f, slices.Grow(h.window, int(size))[:size], offset)
	if err != nil {
		return raft.Log{}, l.reportCorruption(p, fmt.Errorf("read segment %d: %w", p.seg.number, err))
	}
	h.base, h.window = offset, window
	e, err := p.seg.entryInto(h.buffer(p), f, window, offset, p, h.limit)
	return e, l.reportCorruption(p, err)
}
