package log

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

var (
	_ raft.LogStore          = (*Group)(nil)
	_ raft.MonotonicLogStore = (*Group)(nil)
)

// Group is one group's log. It is safe for concurrent use.
type Group struct {
	log *Log
	id  uint64

	tail         bounds // index range including unsynced writes; owned by the writer
	short        bool   // Raft deleted the last entries; if a full disk blocks their replacements, the log must stop; owned by the writer
	possibleLoss error  // set in recovery if the group is empty but may have had entries in lost records; dropping the group clears it

	mu       sync.RWMutex
	bounds            // the durable entries
	extents  []extent // locations of all entries, released or not; ascending and disjoint
	ingested []extent // locations of snapshot payloads, in record order
	held     bool     // pauses compaction until Raft's next write, as bodies sent with a snapshot look dead until it is restored
	corrupt  error
	changed  uint64 // counts truncates and drops
	live     Live   // nil until SetLive
	holds    []*Hold

	corruptRecords  []*CorruptRecord // guarded by mu
	corruptionFound chan struct{}    // signals that corruptRecords has grown

	appended atomic.Uint64 // bytes of entries appended since Open

	ingesting ingestBuffer

	readMu sync.Mutex
	reads  [readersMax]uint64 // the next index of each sequential reader
	reader int

	consumers consumers // the callers of OpenPayload
}

// readersMax is the number of sequential readers that are tracked per group.
const readersMax = 8

// bounds is the index range visible to Raft: (released, last]. The range is empty if released == last. The next entry has index last+1.
type bounds struct{ released, last uint64 }

func (b *bounds) apply(k kind, index uint64) {
	switch k {
	case kindEntry:
		b.last = index
	case kindTruncate:
		b.last = min(b.last, index-1)
		b.released = min(b.released, b.last)
	case kindRelease:
		b.released, b.last = index, max(b.last, index)
	case kindDrop:
		*b = bounds{}
	}
}

// extent maps the index range [first, last] to a segment. Compaction may have removed some entries in the range.
type extent struct {
	seg         *segment
	first, last uint64
	span        bool // whether compaction may have left gaps in the range
}

// IsMonotonic tells Raft that entries follow each other without gaps.
func (g *Group) IsMonotonic() bool { return true }

// FirstIndex returns the first index visible to Raft, or 0 if there are no entries.
func (g *Group) FirstIndex() (uint64, error) {
	g.mu.RLock()
	defer g.mu.RUnlock()
	if g.corrupt != nil || g.last == g.released {
		return 0, g.corrupt
	}
	return g.released + 1, nil
}

// LastIndex returns the last index visible to Raft, or 0 if there are no entries.
func (g *Group) LastIndex() (uint64, error) {
	g.mu.RLock()
	defer g.mu.RUnlock()
	if g.corrupt != nil || g.last == g.released {
		return 0, g.corrupt
	}
	return g.last, nil
}

// GetLog reads an entry that Raft has not released. Its Data is shared and must not be changed.
func (g *Group) GetLog(index uint64, entry *raft.Log) error {
	err := g.retryIfCompacted(func() error {
		p, err := g.locate(index, false)
		if err != nil {
			return err
		}
		*entry, _, err = g.log.fetch(p)
		return err
	})
	if errors.Is(err, errCompacted) { // compaction never removes an entry that Raft needs, so a missing one means corruption
		err = g.log.reportCorruption(location{group: g, index: index}, fmt.Errorf("entry %d is missing: %w", index, ErrCorrupt))
	}
	return err
}

// retryIfCompacted calls the given function, and retries whenever compaction has replaced a segment (errGone).
func (g *Group) retryIfCompacted(do func() error) error {
	for {
		if err := do(); !errors.Is(err, errGone) {
			return err
		}
	}
}

// Payload returns the Data of an entry, even one that Raft has released or that arrived with a snapshot. The caller must not modify the
// result. Compaction may have removed the entry's settled messages (see Config.Thin). On a cache miss, fromDisk is true.
//
// The error raft.ErrLogNotFound means that the entry was compacted away or never stored on this node. If such an entry has live messages,
// the group will be found corrupt.
func (g *Group) Payload(index uint64) (payload []byte, fromDisk bool, err error) {
	e, fromDisk, err := g.bodyAgain(index, g.log.fetch)
	return e.Data, fromDisk, err
}

// StoreLog appends one entry and returns when it is durable; see StoreLogs.
func (g *Group) StoreLog(entry *raft.Log) error { return g.StoreLogs([]*raft.Log{entry}) }

// StoreLogs appends entries and returns when they are durable. The log retains each entry's Data and Extensions, so the caller must not
// modify those slices afterward. StoreLogs works only while Log.Run is active.
func (g *Group) StoreLogs(logs []*raft.Log) error { return g.store(logs, false) }

func (g *Group) store(logs []*raft.Log, urgent bool) error {
	if err := g.check(); err != nil || len(logs) == 0 {
		return err
	}
	r := g.log.request(g)
	r.urgent = urgent
	if err := r.encode(requestAppend, logs); err != nil {
		g.log.recycle(r)
		return fmt.Errorf("group %d: %w", g.id, err)
	}
	return g.log.submit(r)
}

// DeleteRange durably truncates a suffix of the group's log, or releases a prefix. Deleting the whole log counts as a release.
func (g *Group) DeleteRange(min, max uint64) error {
	if err := g.check(); err != nil {
		return err
	}
	r := g.log.request(g)
	r.kind, r.min, r.max = requestDelete, min, max
	return g.log.submit(r)
}

// check returns the group's corruption error, if any.
func (g *Group) check() error {
	g.mu.RLock()
	defer g.mu.RUnlock()
	return g.corrupt
}

func (g *Group) used() bool {
	g.mu.RLock()
	defer g.mu.RUnlock()
	return g.last > 0 || len(g.extents) > 0 || len(g.ingested) > 0 || g.corrupt != nil
}

// location is an entry's position at lookup time.
type location struct {
	group    *Group
	index    uint64
	seg      *segment
	last     uint64 // the group's following entries, up to this index, can also be read from seg
	changed  uint64
	ingested bool
}

func (p *location) key() cacheKey {
	return cacheKey{group: p.group.id, index: p.index, ingested: p.ingested}
}

// hasLocked reports whether the group still has data at p. An index of 0 matches any entry in the segment. If p.seg is nil, the result is
// always true.
func (g *Group) hasLocked(p *location) bool {
	if p.seg == nil {
		return true
	}
	here := func(x extent) bool {
		return x.seg == p.seg && (p.index == 0 || (x.first <= p.index && p.index <= x.last))
	}
	if !p.ingested && slices.ContainsFunc(g.extents, here) {
		return true
	}
	return (p.ingested || p.index == 0) && slices.ContainsFunc(g.ingested, here)
}

func (g *Group) locate(index uint64, released bool) (location, error) {
	g.mu.RLock()
	defer g.mu.RUnlock()
	if g.corrupt != nil {
		return location{}, g.corrupt
	}
	if index > g.last || (index <= g.released && !released) {
		return location{}, raft.ErrLogNotFound
	}
	i := sort.Search(len(g.extents), func(i int) bool { return g.extents[i].last >= index })
	if i == len(g.extents) || g.extents[i].first > index {
		return location{}, raft.ErrLogNotFound
	}
	return location{group: g, index: index, seg: g.extents[i].seg, last: g.extents[i].last, changed: g.changed}, nil
}

// appendedLocked records that seg holds count entries, starting at index first.
func (g *Group) appendedLocked(seg *segment, first, count uint64) {
	last := first + count - 1
	if n := len(g.extents); n > 0 && g.extents[n-1].seg == seg && g.extents[n-1].last+1 == first && !g.extents[n-1].span {
		g.extents[n-1].last = last
	} else {
		g.extents = append(g.extents, extent{seg: seg, first: first, last: last})
	}
	g.held = false
	g.apply(kindEntry, last)
}

// spannedLocked records a span.
func (g *Group) spannedLocked(seg *segment, first, last uint64) {
	g.extents = append(g.extents, extent{seg: seg, first: first, last: last, span: true})
	g.apply(kindEntry, last)
}

// ingestedLocked records that seg holds message bodies that arrived with a snapshot, for indexes in [first, last].
func (g *Group) ingestedLocked(seg *segment, first, last uint64) {
	g.log.recent.remove(g.id, true, first, last)
	g.log.ahead.remove(g.id, true, first, last)
	g.changed++
	if n := len(g.ingested); n > 0 && g.ingested[n-1].seg == seg {
		x := &g.ingested[n-1]
		x.first, x.last = min(x.first, first), max(x.last, last)
		return
	}
	g.ingested = append(g.ingested, extent{seg: seg, first: first, last: last, span: true})
}

// controlLocked applies a truncate, release or drop record to the group's in-memory state.
func (g *Group) controlLocked(k kind, index uint64) {
	switch k {
	case kindDrop:
		g.cutLocked(0)
		g.log.recent.remove(g.id, true, 0, math.MaxUint64)
		g.log.ahead.remove(g.id, true, 0, math.MaxUint64)
		g.ingested = nil
		g.corrupt = nil
	case kindTruncate:
		g.cutLocked(index)
	}
	g.held = false
	g.apply(k, index)
}

// cutLocked forgets the locations of the entries at index and above.
func (g *Group) cutLocked(index uint64) {
	g.changed++
	n := len(g.extents)
	if n == 0 || g.extents[n-1].last < index {
		return
	}
	last := g.extents[n-1].last
	for n > 0 && g.extents[n-1].first >= index {
		n--
	}
	clear(g.extents[n:])
	g.extents = g.extents[:n]
	if n > 0 && g.extents[n-1].last >= index {
		g.extents[n-1].last = index - 1
	}
	g.log.recent.remove(g.id, false, index, last)
	g.log.ahead.remove(g.id, false, index, last)
}

// EvictCached removes the group's entries from the caches, which can still hold messages that compaction has dropped. Later reads show what
// is on disk.
func (g *Group) EvictCached() {
	for _, ingested := range []bool{false, true} {
		g.log.recent.remove(g.id, ingested, 0, math.MaxUint64)
		g.log.ahead.remove(g.id, ingested, 0, math.MaxUint64)
	}
}

// markCorrupt makes all operations on the group fail. The first error is kept.
func (g *Group) markCorrupt(err error) (first bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.markCorruptLocked(err)
}

// markCorruptAt marks the group corrupt because of bad data at p, unless the group no longer uses that data.
func (g *Group) markCorruptAt(p *location, err error) (first, has bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.hasLocked(p) {
		return false, false
	}
	return g.markCorruptLocked(err), true
}

func (g *Group) markCorruptLocked(err error) (first bool) {
	if g.corrupt != nil {
		return false
	}
	g.corrupt = fmt.Errorf("group %d: %w", g.id, err)
	return true
}

// inOrder reports whether index continues a sequential read, and records the reader's new position.
func (g *Group) inOrder(index uint64) bool {
	g.readMu.Lock()
	defer g.readMu.Unlock()
	for i, next := range g.reads {
		if next == index {
			g.reads[i] = index + 1
			return true
		}
	}
	g.reads[g.reader] = index + 1
	g.reader = (g.reader + 1) % readersMax
	return false
}

// Live tells compaction which entries still hold needed messages after Raft has released them.
type Live interface {
	// LiveEntries calls yield, in ascending order, for each entry in [first, last] with a live message. The ordinals identify the entry's
	// live messages, in ascending order. A nil slice means that all messages are live. The yield function must not retain the slice, and
	// returns false to stop the iteration.
	//
	// Once a message is dead at some applied index, it must stay dead at that index and all later indexes. LiveEntries is called from one
	// goroutine, for one group at a time. It must not block for long or call into the log.
	LiveEntries(first, last uint64, yield func(index uint64, ordinals []uint32) bool)
}

// LiveAhead is a Live that can also describe the bodies of a snapshot that is not restored yet.
type LiveAhead interface {
	Live
	// Ahead reports whether compaction should ask about those bodies, instead of keeping their segments. It must not block or call
	// into the log. Whatever Ahead returns, LiveEntries must report an entry as live if it knows nothing about it.
	Ahead() bool
}

// SetLive tells the log where to ask which entries are live, and so enables compaction. Call it after restoring the newest snapshot.
//
// The restored state may list messages that were settled and compacted after the snapshot. Those messages cannot be read. They disappear
// from the state once the log is replayed up to the previously applied index.
func (g *Group) SetLive(live Live) {
	g.mu.Lock()
	g.live = live
	g.mu.Unlock()
	g.log.wakeCompactor()
}

// Has reports whether Body would find an entry. It does not read the body. If compaction has left gaps in the entry's range, Has reads the
// segment's footer and may wait for a file descriptor. An unreadable entry counts as missing.
func (g *Group) Has(index uint64) bool {
	for {
		err := g.retryIfCompacted(func() error { return g.find(index) })
		if !NoDescriptor(err) {
			return err == nil
		}
		g.log.warnNoDescriptor(err) // keep trying, because returning false would report the entry as lost
		select {
		case <-g.log.ended:
			return true // the log is stopping; returning false would wrongly report the entry as lost
		case <-time.After(descriptorRetry):
		}
	}
}

func (g *Group) find(index uint64) error {
	for n := 0; ; n++ {
		p, ok, err := g.locateIngested(index, n)
		if err != nil {
			return err
		}
		if !ok {
			break
		}
		if err := g.log.holds(p); !errors.Is(err, raft.ErrLogNotFound) {
			return err
		}
	}
	g.mu.RLock()
	gapless := g.inGaplessExtentLocked(index)
	g.mu.RUnlock()
	if gapless {
		return nil
	}
	p, err := g.locate(index, true)
	if err != nil {
		return err
	}
	return g.log.holds(p)
}

// inGaplessExtentLocked reports whether an entry lies in an index range from which compaction has removed nothing.
func (g *Group) inGaplessExtentLocked(index uint64) bool {
	if g.corrupt != nil || index > g.last {
		return false
	}
	i := sort.Search(len(g.extents), func(i int) bool { return g.extents[i].last >= index })
	return i < len(g.extents) && g.extents[i].first <= index && !g.extents[i].span
}

// holds checks that the segment's index lists the entry at p.
func (l *Log) holds(p location) error {
	f, err := l.files.acquire(p.seg)
	if err != nil {
		return err
	}
	defer l.files.release(p.seg)
	_, _, err = p.seg.places(f, p, 1)
	return err
}
