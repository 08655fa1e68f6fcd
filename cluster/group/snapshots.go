package group

import (
	"cmp"
	"context"
	"errors"
	"math"
	"sort"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xmaps"
)

// SnapshotLimits control how often snapshots are taken, and how much of the log is kept for lagging followers. Zero
// fields select the defaults.
type SnapshotLimits struct {
	Bytes    int64  // log bytes between snapshots; default 32 MiB
	Entries  uint64 // entries and changes of queue settings between snapshots; limits the replay after a restart; default 16,384
	Trailing int64  // log bytes kept after a snapshot; default 16 MiB
	// TrailingEmpty limits the log bytes kept by an idle, empty group. The default is 256 KiB.
	TrailingEmpty int64
	// TrailingHeld limits the log bytes kept while a follower is receiving a snapshot. It is higher than Trailing, because the follower
	// will next need every entry written since that snapshot. The default is 1 GiB.
	TrailingHeld int64
}

func (l SnapshotLimits) withDefaults() SnapshotLimits {
	l.Bytes = cmp.Or(l.Bytes, 32<<20)
	l.Entries = cmp.Or(l.Entries, 16<<10)
	l.Trailing = cmp.Or(l.Trailing, 16<<20)
	l.TrailingEmpty = cmp.Or(l.TrailingEmpty, 256<<10)
	l.TrailingHeld = cmp.Or(l.TrailingHeld, 1<<30)
	return l
}

const (
	// never is an interval long enough to disable Raft's own snapshot timer. The group triggers its own snapshots, because that timer
	// ignores the log's size in bytes and would wake even idle groups.
	never = 100 * 365 * 24 * time.Hour
	// snapshotPause is the retry delay after a failed snapshot.
	snapshotPause = time.Second
	// holdTime is how long a follower may stay silent after receiving a snapshot before the leader stops keeping log entries for it.
	holdTime = 30 * time.Second
	// holdSlack is the number of extra entries to keep for a follower that is receiving a snapshot. Raft counts the entries to keep from
	// the end of the log, so appends just before the truncation would otherwise push out entries that the follower needs.
	holdSlack = 256
)

// takeSnapshots takes a snapshot whenever one is due, and frees space when the disk is low, until ctx ends.
func (g *Group) takeSnapshots(ctx context.Context) {
	defer g.space.follower.asking.Store(false)
	for {
		select {
		case <-ctx.Done():
			return
		case <-g.space.due:
			g.space.reclaim(ctx)
			continue
		case <-g.growth.due:
		}
		err := g.snapshot()
		if err == nil || errors.Is(err, errStopping) || errors.Is(err, raft.ErrNothingNewToSnapshot) {
			continue
		}
		g.logger.Warn("cannot take snapshot", "error", err)
		if !wait.Sleep(ctx, snapshotPause) {
			return
		}
	}
}

func (g *Group) snapshot() error {
	return g.callRaft(func() raft.Future { return g.raft.Snapshot() })
}

// lastSnapshot takes a snapshot at shutdown, to speed up the next start.
func (g *Group) lastSnapshot() {
	if !g.growth.grown() || g.host.failing.Load() {
		return
	}
	if err := g.snapshot(); err != nil {
		g.logger.Debug("cannot take final snapshot before stopping", "error", err)
	}
}

// trail configures Raft to truncate the log up to index. It keeps more if a follower that is receiving a snapshot needs the entries, but
// always truncates up to atLeast.
func (g *Group) trail(index, atLeast uint64) {
	last := g.raft.LastIndex()
	index = max(atLeast, g.holds.lowest(index, g.transport.LastIndex))
	keep := uint64(math.MaxUint64)
	if index > 0 && index < last {
		keep = last - index
	}
	c := g.raft.ReloadableConfig()
	c.TrailingLogs = keep
	if err := g.raft.ReloadConfig(c); err != nil {
		g.logger.Error("cannot update Raft's log retention setting", "error", err)
	}
}

// holds tracks snapshot transfers to followers, so that the log keeps the entries that follow each snapshot.
type holds struct {
	mu       sync.Mutex
	byServer map[string]hold
}

type hold struct {
	index uint64    // index of the snapshot
	since time.Time // when the transfer finished; zero while it is in progress
}

func (h *holds) begin(serverID string, index uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	xmaps.Put(&h.byServer, serverID, hold{index: index})
}

func (h *holds) end(serverID string, sent bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !sent {
		delete(h.byServer, serverID)
		return
	}
	s := h.byServer[serverID]
	s.since = time.Now()
	h.byServer[serverID] = s
}

// lowest lowers the planned truncation index (natural) as far as needed for the followers that are catching up from a snapshot.
func (h *holds) lowest(natural uint64, progress func(string) (uint64, time.Time)) uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	lowest := natural
	for id, s := range h.byServer {
		if !s.since.IsZero() {
			index, at := progress(id)
			s.index = max(s.index, index)
			if s.index >= natural || (time.Since(at) > holdTime && time.Since(s.since) > holdTime) {
				delete(h.byServer, id)
				continue
			}
		}
		lowest = min(lowest, s.index-min(s.index, holdSlack))
	}
	return lowest
}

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

// addSettings counts each command that carries a queue's settings as an entry of its own. A policy change packs thousands of them into few
// entries and bytes, but a restart must apply each one again.
func (g *growth) addSettings(commands []queue.Command) {
	var n uint64
	for _, c := range commands {
		switch c.(type) {
		case queue.Configure, queue.Revise:
			n++
		}
	}
	if n > 0 {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.end.entries += n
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
