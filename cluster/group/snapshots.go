package group

import (
	"cmp"
	"context"
	"errors"
	"math"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/internal/wait"
)

// SnapshotLimits control how often snapshots are taken, and how much of the log is kept for lagging followers. Zero
// fields select the defaults.
type SnapshotLimits struct {
	Bytes    int64  // log bytes between snapshots; default 32 MiB
	Entries  uint64 // entries between snapshots; limits the replay after a restart; default 16,384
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
	if h.byServer == nil {
		h.byServer = make(map[string]hold)
	}
	h.byServer[serverID] = hold{index: index}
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
