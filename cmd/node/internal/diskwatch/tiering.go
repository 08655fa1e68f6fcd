package diskwatch

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/alarm"
	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/internal/health"
	"github.com/warrenmq/warren/internal/wait"
)

// Within nearBytes of the disk limit, publishers could fill the disk in a second, so Tiering measures it at nearInterval. That
// includes a node without a tiered stream, because a restore declares one and fills it at once.
const nearBytes, nearInterval = 2 << 30, 50 * time.Millisecond

// Tiering gives tiered streams disk space before publishers. Their messages can leave the disk only as a copy in a segment file. Publishers
// therefore stop while that copy still fits above the disk limit, and the copy may go on below the limit.
type Tiering struct {
	Resources alarm.Resources
	Limits    group.SegmentLimits
	LogNeeds  int64 // see log.Log.Needs

	short    atomic.Bool
	reserved atomic.Uint64
}

// Run raises the disk alarm, through Shortage, while tiered streams lack space above the disk limit. That includes a limit of 0.
func (t *Tiering) Run(ctx context.Context, alarms *alarm.Alarms, host *group.Host) error {
	var use health.DiskUse
	for pause, surveyedAt := time.Duration(0), uint64(0); wait.Sleep(ctx, pause); {
		if free, err := t.Resources.DiskFree(); err == nil && (free != surveyedAt || t.short.Load()) { // spares an idle node the survey
			use = t.survey(host)
			t.reserved.Store(use.Reserved)
			surveyedAt = free
		}
		copies := int64(use.Reserved)
		short := use.Tiered > 0 && alarms.CheckHeadroom(copies) != nil
		if t.short.Swap(short) != short {
			alarms.Measure()
		}
		if pause = time.Second; !short && alarms.CheckHeadroom(copies+nearBytes) != nil {
			pause = nearInterval
		}
	}
	return nil
}

// CheckSpace fails if a segment file would not leave the log enough space for its next segment. It ignores a disk that cannot be measured.
func (t *Tiering) CheckSpace(bytes int64) error {
	needed := uint64(bytes + t.LogNeeds/4)
	if free, err := t.Resources.DiskFree(); err == nil && free < needed {
		return fmt.Errorf("free disk space is %d bytes, but the file needs %d; add disk space", free, needed)
	}
	return nil
}

// Lacking returns how far the free disk space is below the sum of the disk limit and the space for the next files.
func (t *Tiering) Lacking(s alarm.Status) uint64 {
	needed := s.DiskFreeLimit + t.reserved.Load()
	return needed - min(s.DiskFree, needed)
}

// Explain returns the evidence for a disk alarm. A node without an object store reserves nothing, because it does not call Run.
func (t *Tiering) Explain(host *group.Host, s alarm.Status) health.DiskUse {
	use := t.survey(host)
	use.Reserved, use.Lacking = t.reserved.Load(), t.Lacking(s)
	return use
}

// survey sums the messages on this node's disk, and the space for the next two files of each tiered stream. The files of all
// streams must fit at once, or each replica could fill its disk with different ones, of which none has a majority.
func (t *Tiering) survey(host *group.Host) (use health.DiskUse) {
	size := cmp.Or(t.Limits.Bytes, queue.DefaultSegmentLimits().Bytes)
	least := min(cmp.Or(t.Limits.MinBytes, queue.DefaultSegmentLimits().MinBytes), size)
	add := func(q *queue.Queue) {
		_, _, archived := q.Archived()
		_, remote := q.Offloaded()
		switch s := q.Settings(); {
		case !s.Stream:
			use.Queues += q.Bytes()
		case !s.Local.Set():
			use.Streams += q.Bytes() - remote
		default:
			use.Tiered += q.Bytes() - remote
			if inLog := q.Bytes() - archived; inLog >= least { // fewer bytes get no file, so nothing could end an alarm for them
				use.Reserved += min(inLog, 2*size)
			}
		}
	}
	for _, g := range host.Groups() {
		g.Locked(func(s *queue.State) { s.Each(add) })
	}
	return use
}
