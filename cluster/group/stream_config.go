package group

import (
	"cmp"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/wait"
)

// StreamConfig configures the segment files of streams.
type StreamConfig struct {
	FS     log.FS // if nil, streams stay in the log
	Dir    string
	Limits SegmentLimits
	// CheckSpace fails if writing the given number of bytes would raise the disk alarm. Nil means that there is always space.
	CheckSpace func(bytes int64) error
	Memory     *budget.Budget // the budget for large messages that are being copied; nil means unlimited
}

// SegmentLimits control when a stream's messages move from the log to a segment file. Zero fields select the defaults.
type SegmentLimits struct {
	Bytes    uint64        // size at which a segment is closed, unless the stream's own segment size is smaller; default 64 MiB
	MinBytes uint64        // lower limit for a stream's own segment size, and for closing a segment by age; default 1 MiB
	Runs     int           // number of runs at which a segment is closed; default 65,536
	Age      time.Duration // age of the oldest message at which a segment is closed; default 1 hour
	Headers  uint64        // size of everything but the bodies at which a segment is closed; default 64 MiB
	Rate     int64         // bytes per second that a node copies in addition to keeping up with publishers; default 64 MiB
}

func (l SegmentLimits) withDefaults() SegmentLimits {
	defaults := queue.DefaultSegmentLimits()
	l.Bytes = cmp.Or(l.Bytes, defaults.Bytes)
	l.MinBytes = min(cmp.Or(l.MinBytes, defaults.MinBytes), l.Bytes)
	l.Runs = cmp.Or(l.Runs, defaults.Runs)
	l.Age = cmp.Or(l.Age, defaults.Age)
	l.Headers = cmp.Or(l.Headers, defaults.Bytes)
	l.Rate = cmp.Or(l.Rate, 64<<20)
	return l
}

// openSegmentFiles opens the node's store of segment files, if one is configured.
func (h *Host) openSegmentFiles() (err error) {
	c := &h.cfg.Streams
	c.Limits = c.Limits.withDefaults()
	if c.CheckSpace == nil {
		c.CheckSpace = func(int64) error { return nil }
	}
	if c.FS == nil {
		return nil
	}
	h.copying = make(chan struct{}, maxCopies)
	h.files, err = streamfile.Open(c.FS, c.Dir, streamfile.Config{OnDamage: h.segmentDamaged})
	return err
}

// segmentDamaged is called when a read finds that a segment file is missing or corrupt.
func (h *Host) segmentDamaged(id streamfile.ID, cause error) {
	h.logger.Error("cannot read stream segment file", "group", id.Group, "error", cause)
	if g, open := h.Group(id.Group); open {
		wait.Signal(g.streams.wanted)
	}
}

// removeSegmentFiles deletes the files of a group that has no replica on this node.
func (h *Host) removeSegmentFiles(group uint64) error {
	if h.files == nil {
		return nil
	}
	if err := h.keepStaleFiles(group); err != nil {
		return err
	}
	return h.files.RemoveGroup(group)
}

// SegmentUsage describes the segment files on a node.
type SegmentUsage = streamfile.Usage

// SegmentUsage returns the totals of this node's segment files.
func (h *Host) SegmentUsage() SegmentUsage {
	if h.files == nil {
		return SegmentUsage{}
	}
	return h.files.Usage()
}

// VerifySegmentFiles verifies the segment files of a stopped node. The error names each corrupt file.
func VerifySegmentFiles(disk log.FS, dir string) (intact int, err error) {
	return streamfile.VerifyDir(disk, dir)
}
