package streamarchive

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"google.golang.org/grpc"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/objectcache"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/defaults"
	"github.com/warrenmq/warren/internal/objectstore"
	"github.com/warrenmq/warren/internal/wait"
)

// StorageConfig configures the segment files of streams.
type StorageConfig struct {
	FS     log.FS // if nil, streams stay in the log
	Dir    string
	Limits Limits
	// CheckSpace fails if writing the given number of bytes would raise the disk alarm. Nil means that there is always space.
	CheckSpace func(bytes int64) error
	// CheckTieringSpace replaces CheckSpace for the files whose upload frees space. It lets them use space below the disk limit.
	CheckTieringSpace func(bytes int64) error
	// DiskAlarms reports whether any replica of a group that this node leads has a disk alarm, and whether one blocks its publishers.
	DiskAlarms func(group uint64) (alarmed, blocked bool) // nil means never
	Memory     *budget.Budget                             // the budget for large messages that are being copied; nil means unlimited

	Objects   objectstore.Store // the store for offloaded segments; nil if the node has none
	ClusterID func() string     // the cluster's current ID, or "" while it is unknown; required with Objects
	// CheckOwner fails unless the cluster may write and delete objects below its ID now. Nil means that it always may.
	CheckOwner func(context.Context) error
	// KeepObjects reports whether deletions of objects must stay queued. CheckOwner may change its result. Nil means that they never must.
	KeepObjects func() bool
	// Arguments returns the declared arguments of a stream, for its manifest. If it is nil, no manifests are kept.
	Arguments func(queue.ID) (arguments map[string]any, declared bool)
	// ObjectScrubRate is the number of bytes per second that the node reads to verify objects. Unless it is positive, none are verified.
	ObjectScrubRate int64
	// ObjectScrubInterval is the least time from the start of one pass over a group's objects to the next.
	ObjectScrubInterval time.Duration
}

// Limits control when a stream's messages move from the log to a segment file. Zero fields select the defaults.
type Limits struct {
	Bytes    uint64        // size at which a segment is closed, unless the stream's own segment size is smaller; default 64 MiB
	MinBytes uint64        // lower limit for a stream's own segment size, and for closing a segment by age; default 1 MiB
	Runs     int           // number of runs at which a segment is closed; default 65,536
	Age      time.Duration // age of the oldest message at which a segment is closed; default 1 hour
	Headers  uint64        // size of everything but the bodies at which a segment is closed; default 64 MiB
	Rate     int64         // bytes per second that a node copies in addition to keeping up with publishers; default 64 MiB
}

func (l Limits) withDefaults() Limits {
	defaults := queue.DefaultSegmentLimits()
	l.Bytes = cmp.Or(l.Bytes, defaults.Bytes)
	l.MinBytes = min(cmp.Or(l.MinBytes, defaults.MinBytes), l.Bytes)
	l.Runs = cmp.Or(l.Runs, defaults.Runs)
	l.Age = cmp.Or(l.Age, defaults.Age)
	l.Headers = cmp.Or(l.Headers, defaults.Bytes)
	l.Rate = cmp.Or(l.Rate, 64<<20)
	return l
}

// Config configures a Node. All fields are required, except for Clock.
type Config struct {
	Self    string         // ServerID
	Storage *StorageConfig // Open fills in its defaults
	Repair  RepairConfig
	Clock   leader.TimeSource
	Logger  *slog.Logger

	Conn     func(serverID string) (*grpc.ClientConn, error)
	Replicas func(group uint64) []string         // the nodes that are assigned to a group
	Archive  func(group uint64) (*Archive, bool) // finds the archive of an open replica
	// Segments lists the segments that need a file on the local replica, even if it is closed.
	Segments func(group uint64) ([]queue.Segment, error)
}

// Node holds what the archives of a node share: the files, the limit on concurrent copies, and the gRPC services.
type Node struct {
	Files *streamfile.Store // nil if StorageConfig has no file system
	// Objects reads offloaded segments. It is nil if the node has no object store. The owner of the Node must close it.
	Objects *objectcache.Cache

	cfg       Config
	copying   chan struct{} // holds one element for each segment file that is being written
	uploading chan struct{} // the same for uploads
	scrubbing chan struct{} // full while an object is being verified, and during the pause after that
	repairs   nodeRepairs
	watcher   watcher
}

// Open opens the node's segment files, if it is configured to have any.
func Open(cfg Config) (n *Node, err error) {
	n, c := &Node{cfg: cfg, copying: make(chan struct{}, maxCopies)}, cfg.Storage
	n.watcher.corruptObjects = make(map[streamfile.ID]string)
	n.uploading, n.scrubbing = make(chan struct{}, maxUploads), make(chan struct{}, 1)
	n.watcher.node, n.watcher.wake = n, make(chan struct{}, 1)
	c.Limits = c.Limits.withDefaults()
	defaults.Set(&c.CheckSpace, func(int64) error { return nil })
	defaults.Set(&c.DiskAlarms, func(uint64) (bool, bool) { return false, false })
	if c.FS != nil {
		n.Files, err = streamfile.Open(c.FS, c.Dir, streamfile.Config{OnDamage: n.segmentDamaged})
		n.Objects = objectcache.New(c.Objects, c.Memory)
	}
	return n, err
}

// segmentDamaged is called when a read finds that a segment file is missing or corrupt.
func (n *Node) segmentDamaged(id streamfile.ID, cause error) {
	n.cfg.Logger.Error("cannot read stream segment file", "group", id.Group, "error", cause)
	wait.Signal(n.watcher.wake)
	if a, open := n.cfg.Archive(id.Group); open {
		wait.Signal(a.wanted)
	}
}
