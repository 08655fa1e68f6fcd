package group

import (
	"context"
	"errors"
	"slices"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/dataloss"
	"github.com/warrenmq/warren/cluster/internal/streamarchive"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/peer"
	"github.com/warrenmq/warren/internal/health"
)

type (
	// StreamConfig configures the segment files of streams.
	StreamConfig = streamarchive.StorageConfig
	// SegmentLimits control when a stream's messages move from the log to a segment file. Zero fields select the defaults.
	SegmentLimits = streamarchive.Limits
	// SegmentRepairConfig configures the repair of segment files. All fields are optional.
	SegmentRepairConfig = streamarchive.RepairConfig
	// SegmentRepairStats counts the repairs of segment files on a node since it started.
	SegmentRepairStats = streamarchive.RepairStats
	// TieringStatus describes the tiered streams of a group.
	TieringStatus = streamarchive.TieringStatus
	// SegmentUsage describes the segment files on a node.
	SegmentUsage = streamfile.Usage
)

// VerifySegmentFiles verifies the segment files of a stopped node. The error names each corrupt file.
func VerifySegmentFiles(disk log.FS, dir string) (intact int, err error) {
	return streamfile.VerifyDir(disk, dir)
}

// SegmentUsage returns the totals of this node's segment files.
func (h *Host) SegmentUsage() SegmentUsage {
	if h.archives.Files == nil {
		return SegmentUsage{}
	}
	return h.archives.Files.Usage()
}

// ObjectCacheBytes returns the memory of the cache for offloaded segments. The cache charges it to StreamConfig.Memory itself.
func (h *Host) ObjectCacheBytes() int64 { return h.archives.Objects.Bytes() }

// SegmentGaps asks a node which segment files its replica of a group lacks. The node may be local or remote.
func (h *Host) SegmentGaps(ctx context.Context, serverID string, group uint64) (peer.SegmentGaps, error) {
	return h.archives.SegmentGaps(ctx, serverID, group)
}

// GiveUpMessages lists a queue's segment files and log entries of which no node has an intact copy. If confirm is set, it removes their
// unreadable messages from the queue. The group's leader may be on any node.
func (h *Host) GiveUpMessages(ctx context.Context, group uint64, stream queue.ID, confirm bool) ([]health.UnavailableFile, error) {
	return h.archives.GiveUp(ctx, group, stream, confirm)
}

// giveUpEntries is the part of GiveUpMessages that concerns the log. The archive calls it on the leader, and only if repairs are enabled.
func (g *Group) giveUpEntries(ctx context.Context, id queue.ID, confirm bool) ([]health.UnavailableFile, error) {
	return g.repairer.outages.giveUp(ctx, id, confirm)
}

// UnavailableFiles describes the first segment files and log entries of which this replica knows no intact copy. It also counts the
// segment files that all nodes have confirmed to lack.
func (g *Group) UnavailableFiles() (list []health.UnavailableFile, nowhere uint64) {
	list, nowhere = g.archive.Unavailable(health.MaxUnavailableFiles)
	if g.repairer != nil {
		list = append(list, g.repairer.outages.unavailable(health.MaxUnavailableFiles)...)
	}
	return list, nowhere
}

// LacksSpaceForFiles reports whether a replica on this node lacks stream segment files because the disk has no room for them.
func (h *Host) LacksSpaceForFiles() bool {
	return slices.ContainsFunc(h.Groups(), func(g *Group) bool { return g.archive.LacksSpace() })
}

// MissingSegments returns the number of segment files that this replica lacks or has found corrupt. A replica that lacks files votes, but
// it is not a complete copy of its group.
func (g *Group) MissingSegments() (n uint64) { return g.archive.MissingSegments() }

// Tiering describes the group's tiered streams. It is cheap, and also works on a node without an object store.
func (g *Group) Tiering() TieringStatus { return g.archive.Tiering(g.raft.State() == raft.Leader) }

// Incomplete reports whether another replica is a better source for a backup. That is the case if this replica lacks segment files, the
// disk space for the next file or entry, or an object store for its offloaded segments.
func (g *Group) Incomplete() bool {
	return g.space.refused.Load() || g.archive.Incomplete() || g.archive.CannotReadObjects()
}

func (h *Host) openArchives() (err error) {
	h.archives, err = streamarchive.Open(streamarchive.Config{
		Self: h.cfg.Self, Storage: &h.cfg.Streams, Repair: h.cfg.SegmentRepair, Clock: h.cfg.Clock, Logger: h.logger,
		Conn: h.conn, Replicas: h.cfg.Replicas, Segments: h.storedSegments,
		Archive: func(id uint64) (*streamarchive.Archive, bool) {
			if g, open := h.Group(id); open {
				return g.archive, true
			}
			return nil, false
		},
	})
	return err
}

var errNoConn = errors.New("group: cannot reach other replicas because Config.Conn is not set")

func (h *Host) conn(serverID string) (*grpc.ClientConn, error) {
	if h.cfg.Conn == nil {
		return nil, errNoConn
	}
	return h.cfg.Conn(serverID)
}

// storedSegments lists the segments that need a file on the local replica. For a closed replica, it uses the newest snapshot.
func (h *Host) storedSegments(group uint64) (list []queue.Segment, err error) {
	if g, ok := h.Group(group); ok {
		g.Locked(func(s *queue.State) { list = s.LocalSegments() })
		return list, nil
	}
	if h.CorruptReplicas()[group] == nil {
		if kept, err := h.awaitsRemoval(group); !kept || err != nil {
			return nil, errors.Join(errors.New("the node has no replica of the queue group"), err)
		}
	}
	snapshots, err := h.cfg.Snapshots(group)
	if err != nil {
		return nil, err
	}
	taken, err := snapshots.List()
	if err != nil || len(taken) == 0 {
		return nil, err
	}
	_, content, err := snapshots.Open(taken[0].ID)
	if err != nil {
		return nil, err
	}
	defer content.Close()
	state, _, _, err := readSnapshot(content)
	if err != nil {
		return nil, err
	}
	return state.LocalSegments(), nil
}

// archivedGroup implements streamarchive.Group, without adding exported methods to Group.
type archivedGroup struct{ *Group }

func (g archivedGroup) HealthyFollowers() []string { return g.followersExcept(g.host.avoids) }

func (g archivedGroup) ProgressLocked() streamarchive.Progress {
	f := g.fsm
	awaits := f.last < f.awaited.settledBy && (len(f.awaited.entries) > 0 || f.entries.Adopted())
	return streamarchive.Progress{Applied: f.last, Halted: f.halted != nil, AwaitsBodies: awaits}
}

func (g archivedGroup) ReadRun(ref queue.Ref, first uint64, count uint32, at int64, into *queue.StreamBuffer, limit int) (uint32, error) {
	return g.readRun(ref, first, count, at, into, limit)
}

func (g archivedGroup) Recovering() (bool, error) {
	by, err := storedNumber(g.stable, keySettledBy)
	return by == lostSettled && g.host.cfg.Life(g.id).Heir == g.host.cfg.Self, err
}

func (g archivedGroup) Leadership() (elected, serving bool) {
	return g.raft.State() == raft.Leader, g.ledSince.Load() != 0
}

func (g archivedGroup) Members() (voters, learners []string) {
	s := g.Status()
	return s.Replicas, s.Learners
}

func (g archivedGroup) Responded(serverID string) (recently, ever bool) {
	_, at := g.transport.LastIndex(serverID)
	return g.responsive(serverID), !at.IsZero()
}

func (g archivedGroup) CountReceived(bytes int) { g.transport.CountReceived(bytes) }

func (g archivedGroup) RequestLoss(ctx context.Context, describe func(*queue.State) dataloss.Report) error {
	return g.repairer.requestLoss(ctx, describe)
}
