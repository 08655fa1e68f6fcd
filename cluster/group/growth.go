package group

import (
	"sort"
	"sync"
	"time"

	"github.com/warrenmq/warren/internal/wait"
)

// growth tracks the growth of a group's log since the last snapshot, and samples the byte offsets of entries. It decides when a snapshot is
// due and how many trailing entries to keep. It does no work for an idle group.
type growth struct {
	limits SnapshotLimits
	due    chan struct{} // signals that a snapshot is due
	// cut is called after each snapshot to truncate the log up to index. It may truncate less if a follower that is receiving a snapshot
	// needs the entries, but always truncates up to atLeast. A value of 0 drops nothing.
	cut func(index, atLeast uint64)

	mu               sync.Mutex
	end              mark      // position of the last applied entry
	last             mark      // position of the last snapshot
	size             int       // size of the last snapshot
	takenAt          time.Time // time of the last snapshot; zero if taken before the replica started
	marks            []mark    // sampled positions, ascending
	idleCheckPending bool      // checkIdle is scheduled
	empty            bool      // whether all of the group's queues are empty
	idleAt           mark      // position at which the group was last idle and empty; a snapshot at this position releases the whole log
	cleared          int64     // value of end.bytes when the whole log was last released
}

// mark is a log index with running totals of the entries and bytes applied since startup.
type mark struct {
	index   uint64
	bytes   int64
	entries uint64
}

const (
	entryBytes = 64 // approximate overhead of an entry
	// idleTime is the time without applied entries after which a group counts as idle.
	idleTime = 10 * time.Second
	// marksKept is the number of sampled log positions per SnapshotLimits.Trailing bytes of log.
	marksKept = 32
	// stateShare makes snapshots of a large state less frequent: the entry count triggers a snapshot only once it reaches (last snapshot
	// size)/stateShare. Loading stateShare bytes of a snapshot takes about as long as replaying one log entry.
	stateShare = 256
)

func newGrowth(limits SnapshotLimits, cut func(index, atLeast uint64)) *growth {
	return &growth{limits: limits, due: make(chan struct{}, 1), cut: cut}
}

// add records an applied entry.
func (g *growth) add(index uint64, bytes int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.end.index = index
	g.end.bytes += int64(bytes) + entryBytes
	g.end.entries++
	if n := len(g.marks); n == 0 || g.end.bytes-g.marks[n-1].bytes >= g.limits.Trailing/marksKept {
		g.marks = append(g.marks, g.end)
	}
}

// checkDue signals the group if a snapshot is due. The argument says whether all of the group's queues are empty.
func (g *growth) checkDue(empty bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.empty = empty
	g.scheduleIdleCheck()
	if g.end.bytes-g.last.bytes < max(g.limits.Bytes, int64(g.size)) &&
		g.end.entries-g.last.entries < max(g.limits.Entries, uint64(g.size/stateShare)) {
		return
	}
	g.signal()
}

// signal reports that a snapshot is due.
func (g *growth) signal() { wait.Signal(g.due) }

// scheduleIdleCheck sets a timer to snapshot and truncate the log if the group stays idle. Normally log growth triggers snapshots, but a
// log that has caused a disk alarm blocks its own publishers and stops growing. No timer is set if the log is too small for a snapshot to
// free anything. The caller holds mu.
func (g *growth) scheduleIdleCheck() {
	worth := g.end.bytes-g.last.bytes >= max(g.limits.Trailing, int64(g.size)) || g.logUnneeded()
	if g.idleCheckPending || !worth {
		return
	}
	g.idleCheckPending = true
	entries := g.end.entries
	time.AfterFunc(idleTime, func() { g.checkIdle(entries) })
}

// logUnneeded reports whether the group has no messages and its snapshot is smaller than its log. A lagging follower then catches up more
// cheaply from the snapshot, so no trailing entries need to be kept. The caller holds mu.
func (g *growth) logUnneeded() bool {
	return g.empty && g.end.bytes-g.cleared >= max(g.limits.TrailingEmpty, int64(g.size))
}

// checkIdle requests a snapshot if the group has stayed idle, that is, if the count of applied entries still equals the argument.
func (g *growth) checkIdle(entries uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.idleCheckPending = false
	switch {
	case g.end.entries != entries:
		g.scheduleIdleCheck()
	case g.logUnneeded():
		g.idleAt = g.end
		g.signal()
	case g.last.entries < entries:
		g.signal()
	}
}

// worthSnapshot reports whether a snapshot would let Raft release more than the snapshot's own size. Unless the disk is full, it ignores
// small gains.
func (g *growth) worthSnapshot(diskFull bool) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	gain := g.end.bytes - g.last.bytes
	return gain > int64(g.size) && (diskFull || gain >= g.limits.TrailingEmpty)
}

// grown reports whether anything was applied since the last snapshot.
func (g *growth) grown() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.end.entries > g.last.entries
}

// now returns the position of the last applied entry, to be recorded with a snapshot.
func (g *growth) now() mark {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.end
}

// taken records that a snapshot is durable, and decides how much of the log to truncate.
func (g *growth) taken(at mark, size int) {
	g.mu.Lock()
	g.last, g.size, g.takenAt = at, size, time.Now()
	index := g.before(g.limits.Trailing)
	if g.idleAt == g.end && at == g.end && g.logUnneeded() {
		index, g.cleared = at.index-1, at.bytes
	}
	atLeast := g.before(g.limits.TrailingHeld)
	for len(g.marks) > 1 && g.marks[1].index <= atLeast {
		g.marks = g.marks[1:]
	}
	g.mu.Unlock()
	g.cut(index, atLeast)
}

// snapshot returns the index, size and time of the newest snapshot.
func (g *growth) snapshot() (index uint64, bytes int, at time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.last.index, g.size, g.takenAt
}

// before returns the newest sampled log index that has at least the given number of log bytes after it, or 0 if there is none. The caller
// holds mu.
func (g *growth) before(bytes int64) uint64 {
	n := sort.Search(len(g.marks), func(i int) bool { return g.end.bytes-g.marks[i].bytes < bytes })
	if n == 0 {
		return 0
	}
	return g.marks[n-1].index
}

// behind estimates the size of the entries after index.
func (g *growth) behind(index uint64) int64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	if index >= g.end.index || g.end.entries == 0 {
		return 0
	}
	from := mark{index: g.end.index - g.end.entries} // if no mark precedes index, interpolate from where byte counting began
	if n := sort.Search(len(g.marks), func(i int) bool { return g.marks[i].index > index }); n > 0 {
		from = g.marks[n-1]
	}
	return int64(float64(g.end.bytes-from.bytes) * float64(g.end.index-index) / float64(g.end.index-from.index))
}

// restored resets the tracked log position after a snapshot is restored.
func (g *growth) restored(index uint64, size int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.end.index = index
	g.last, g.size, g.marks = g.end, size, nil
	g.empty = false // not known until an entry is applied
}
