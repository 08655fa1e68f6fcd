package streamarchive

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// maxUploads is the number of files that a node uploads at the same time. One stream gets half of them, or one after a failure.
	maxUploads = 4
	// offloadPause is the least time between two passes that appends cause.
	offloadPause = 250 * time.Millisecond
)

// offloader uploads the segments that are due to leave the disks, and tells the deleter about the objects that retention removes. It
// sleeps while the group has no tiered stream.
type offloader struct {
	archive   *Archive
	deleter   *objectDeleter
	auditor   *objectAuditor
	manifests *manifestWriter
	scrubber  *objectScrubber
	wake      chan struct{}
	status    atomic.Pointer[TieringStatus]

	streams map[queue.ID]*tieredStream // guarded by the state lock; the values are owned by run

	// These fields are owned by run.
	uploader string // the cluster's ID, once it is known
	uploads  int    // in progress
	results  chan uploadResult
	running  sync.WaitGroup
}

type uploadResult struct {
	stream  *tieredStream
	segment *localSegment
	sent    bool // whether the object may exist now
	err     error
}

func newOffloader(a *Archive, t *tiering) *offloader {
	o := &offloader{
		archive: a, deleter: t.deleter, auditor: t.auditor, manifests: t.manifests, scrubber: t.scrubber, wake: make(chan struct{}, 1),
		streams: make(map[queue.ID]*tieredStream), results: make(chan uploadResult, maxUploads),
	}
	o.status.Store(new(TieringStatus))
	return o
}

// appliedLocked wakes the offloader if a batch of entries concerns it. The caller holds the state lock.
func (o *offloader) appliedLocked(s *queue.State, touched []queue.ID) {
	changed := len(o.streams) > 0 && s.SegmentChanges() != o.archive.Events.segments
	for _, id := range touched {
		o.trackLocked(s.Queue(id))
		changed = changed || o.streams[id] != nil
	}
	if changed {
		wait.Signal(o.wake)
	}
}

func (o *offloader) trackLocked(q *queue.Queue) {
	if q != nil && usesObjects(q) && o.streams[q.ID()] == nil {
		o.streams[q.ID()] = &tieredStream{id: q.ID(), pauses: archiveBackoff}
	}
}

// usesObjects reports whether a queue is a tiered stream, or still has offloaded segments.
func usesObjects(q *queue.Queue) bool {
	offloaded, _ := q.Offloaded()
	return offloaded > 0 || q.Settings().Local.Set()
}

func (o *offloader) run(ctx context.Context) {
	a := o.archive
	defer o.running.Wait()
	a.group.Locked(func(s *queue.State) {
		a.Events.offloader = o
		s.Each(o.trackLocked)
	})
	defer a.group.Locked(func(*queue.State) { a.Events.offloader = nil })
	for ctx.Err() == nil {
		var due <-chan time.Time
		if delay := o.pass(ctx); delay > 0 {
			due = time.After(delay)
		}
		select {
		case <-ctx.Done():
		case <-due:
		case r := <-o.results:
			o.finish(ctx, r)
		case <-o.wake:
			select {
			case <-ctx.Done():
			case <-time.After(offloadPause):
			case r := <-o.results:
				o.finish(ctx, r)
			}
		}
	}
}

// pass starts the uploads that are due. It returns the time until the next pass, or 0 if only a change needs one.
func (o *offloader) pass(ctx context.Context) (delay time.Duration) {
	a := o.archive
	var streams []*tieredStream
	a.group.Locked(func(*queue.State) { streams = slices.Collect(maps.Values(o.streams)) })
	var blocked error
	if o.uploader == "" && len(streams) > 0 {
		o.uploader, blocked = a.node.uploader()
	}
	again := func(d time.Duration) {
		if d > 0 && (delay == 0 || d < delay) {
			delay = d
		}
	}
	if blocked == errNoClusterID {
		return archiveRetry
	}
	var status TieringStatus
	slices.SortFunc(streams, func(x, y *tieredStream) int { return x.startedAt.Compare(y.startedAt) }) // they take turns
	for _, t := range streams {
		o.update(t)
		again(t.selectDue(a.node.cfg.Clock.Now()))
		t.addStatus(&status)
		if blocked == nil {
			again(o.startUploads(ctx, t))
		}
	}
	if status.DueBytes > 0 {
		status.noteError(blocked)
	}
	if o.uploads > 0 || status.OffloadedSegments > 0 {
		wait.Signal(o.auditor.inUse)
	}
	if status.OffloadedSegments > 0 {
		wait.Signal(o.scrubber.inUse)
	}
	o.status.Store(&status)
	return delay
}

// update makes a stream's record follow the state, and forgets a stream that needs none.
func (o *offloader) update(t *tieredStream) {
	a := o.archive
	var removed []streamfile.ID
	deleted := false
	for complete := false; !complete; {
		a.group.Locked(func(s *queue.State) {
			q := s.Queue(t.id)
			removed = append(removed, t.takeRemoved(s)...)
			complete = t.follow(s, q, a.ID, o.uploader)
			if complete && len(t.uploading) == 0 && (q == nil || (!usesObjects(q) && len(t.objects) == 0)) {
				delete(o.streams, t.id)
				deleted = q == nil
			}
		})
	}
	o.deleter.add(removed)
	o.manifests.set(t.id, t.facts())
	if deleted { // an earlier leader may have left objects that the state never listed
		wait.Signal(o.auditor.soon)
	}
}

// startUploads returns the time after which a stream may be able to start another upload, or 0 if only a change can allow that.
func (o *offloader) startUploads(ctx context.Context, t *tieredStream) (delay time.Duration) {
	a := o.archive
	limit, failing := maxUploads/2, !t.retryAt.IsZero()
	if failing {
		limit = 1
	}
	if left := time.Until(t.retryAt); left > 0 {
		return left
	}
	for o.uploads < maxUploads && len(t.uploading) < limit {
		segment, lacksFile := t.nextUpload(func(s *queue.Segment) bool { return a.node.Files.Has(streamfile.IDOf(a.ID, s)) })
		if segment == nil {
			if lacksFile {
				return repairRetry
			}
			break
		}
		o.uploads++
		t.uploading, t.startedAt = append(t.uploading, segment), time.Now()
		s, uploader := segment.Segment, o.uploader
		o.running.Go(func() {
			sent, err := a.offload(ctx, &s, uploader, failing)
			o.results <- uploadResult{t, segment, sent, err}
		})
	}
	return 0
}

// offload uploads a segment and commits that. With probe, it first sends a cheap request, so that an outage does not keep the disk busy.
func (a *Archive) offload(ctx context.Context, s *queue.Segment, uploader string, probe bool) (sent bool, err error) {
	id := streamfile.IDOf(a.ID, s)
	if probe {
		if _, _, err := a.node.statObject(ctx, id, uploader); err != nil {
			return false, err
		}
	}
	if err := a.node.uploadFile(ctx, id, uploader); err != nil {
		return true, err
	}
	return true, a.commitOffload(ctx, s, uploader)
}

func (o *offloader) finish(ctx context.Context, r uploadResult) {
	a, t, segment := o.archive, r.stream, r.segment
	o.uploads--
	t.uploading = slices.DeleteFunc(t.uploading, func(s *localSegment) bool { return s == segment })
	if r.sent { // if retention has overtaken the upload, the next pass finds this object removed
		t.addObject(streamObject{ID: streamfile.IDOf(a.ID, &segment.Segment)})
	}
	switch {
	case r.err == nil:
		t.dropLocal(segment)
		t.remote.last = max(t.remote.last, segment.Last)
		t.pauses.Reset()
		t.retryAt = time.Time{}
	case ctx.Err() == nil && a.needsFile(&segment.Segment):
		if t.retryAt.IsZero() && segment.failures == 0 {
			a.Logger.Warn("cannot offload stream segment; it stays on the local disks", "queue", t.id, "segment", segment.Number, "error", r.err)
		}
		segment.failures, segment.err = segment.failures+1, r.err
		t.retryAt = time.Now().Add(t.pauses.Next())
	}
}
