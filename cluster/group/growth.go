package group

import (
	"sort"
	"sync"
	"time"
)

// growth counts what a group's log has grown by since the last snapshot, and where
// in the log how many bytes lie: to say when a snapshot is due, and which entries
// are kept behind it. An idle group costs nothing.
type growth struct {
	limits SnapshotLimits
	due    chan struct{} // has one when a snapshot is due
	// cut hears with each snapshot up to which entry nothing needs to be kept for
	// followers that lag, and up to which nothing may be kept for any; 0: all is.
	cut func(index, atLeast uint64)

	mu               sync.Mutex
	end              mark      // of what was applied
	last             mark      // of the last snapshot
	size             int       // its bytes
	takenAt          time.Time // when it was taken; zero: before the start
	marks            []mark    // now and then, ascending
	idleCheckPending bool      // checkIdle is scheduled
	empty            bool      // the state has no messages
	idleAt           mark      // where the group was last found idle with an unneeded log
	cleared          int64     // end.bytes when it last let go of all its log
}

// mark is a place in the log: what was applied up to there, since the start.
type mark struct {
	index   uint64
	bytes   int64
	entries uint64
}

const (
	entryBytes = 64 // what an entry costs beside its data, about
	// idleTime is how long a group must apply nothing to count as idle.
	idleTime = 10 * time.Second
	// marksKept is how many parts the trailing bytes are told apart in.
	marksKept = 32
	// stateShare is how many bytes of a snapshot are worth one entry to be read at
	// the start: a large state is written less often.
	stateShare = 256
)

func newGrowth(limits SnapshotLimits, cut func(index, atLeast uint64)) *growth {
	return &growth{limits: limits, due: make(chan struct{}, 1), cut: cut}
}

// add notes an entry that was applied.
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

// checkDue signals the group if a snapshot is due. empty means that the state has no messages.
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

// signal says that a snapshot is due.
func (g *growth) signal() {
	select {
	case g.due <- struct{}{}:
	default:
	}
}

// scheduleIdleCheck makes sure that an idle group releases its log, because publishers may be blocked on exactly
// that disk space. A log smaller than the part that is always retained is not worth a snapshot. The caller holds
// mu.
func (g *growth) scheduleIdleCheck() {
	worth := g.end.bytes-g.last.bytes >= max(g.limits.Trailing, int64(g.size)) || g.logUnneeded()
	if g.idleCheckPending || !worth {
		return
	}
	g.idleCheckPending = true
	entries := g.end.entries
	time.AfterFunc(idleTime, func() { g.checkIdle(entries) })
}

// logUnneeded reports whether a lagging follower is better served by a snapshot than by the log: the snapshot has
// no payload and is smaller. The caller holds mu.
func (g *growth) logUnneeded() bool {
	return g.empty && g.end.bytes-g.cleared >= max(g.limits.TrailingEmpty, int64(g.size))
}

// checkIdle requests a snapshot if nothing was applied since the entry count had the given value.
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

// grown tells whether anything was applied since the last snapshot.
func (g *growth) grown() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.end.entries > g.last.entries
}

// now is where a snapshot is taken.
func (g *growth) now() mark {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.end
}

// taken notes a snapshot that is durable, and cuts.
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

// snapshot is the entry up to which the newest one goes, its bytes, and when it was taken.
func (g *growth) snapshot() (index uint64, bytes int, at time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.last.index, g.size, g.takenAt
}

// before is the last entry that lies so many bytes before the end, 0 when that is
// not known. The caller holds mu.
func (g *growth) before(bytes int64) uint64 {
	n := sort.Search(len(g.marks), func(i int) bool { return g.end.bytes-g.marks[i].bytes < bytes })
	if n == 0 {
		return 0
	}
	return g.marks[n-1].index
}

// behind is about how many bytes the entries after index have.
func (g *growth) behind(index uint64) int64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	if index >= g.end.index || g.end.entries == 0 {
		return 0
	}
	from := mark{index: g.end.index - g.end.entries} // where counting began, at the latest
	if n := sort.Search(len(g.marks), func(i int) bool { return g.marks[i].index > index }); n > 0 {
		from = g.marks[n-1]
	}
	return int64(float64(g.end.bytes-from.bytes) * float64(g.end.index-index) / float64(g.end.index-from.index))
}

// restored notes that the log goes on behind a snapshot of this size.
func (g *growth) restored(index uint64, size int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.end.index = index
	g.last, g.size, g.marks = g.end, size, nil
	g.empty = false // not known until an entry is applied
}
