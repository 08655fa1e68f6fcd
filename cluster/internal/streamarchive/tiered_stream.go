package streamarchive

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/internal/backoff"
	"github.com/warrenmq/warren/internal/xmaps"
	"github.com/warrenmq/warren/internal/xslices"
)

// tieredStream is the offloader's record of one stream. It follows the state incrementally, so that the state lock is held briefly however
// many segments the stream has.
type tieredStream struct {
	id queue.ID

	limits         queue.LocalLimits
	localBytes     uint64
	offloaded      int
	offloadedBytes uint64
	remote         remoteFacts

	scanned  uint64                   // the sequence number at which the scan of the segments continues
	repairs  uint64                   // State.SegmentRepairs at the start of the scan
	local    []*localSegment          // the segments that are not offloaded, ascending
	earlier  map[uint64]*localSegment // the result of the previous scan, by number, until this one is complete
	objects  []streamObject           // the objects that may exist, ascending
	former   int                      // the number of those that have a former uploader
	formerID string                   // one such uploader

	uploading []*localSegment
	startedAt time.Time // of the latest upload
	retryAt   time.Time // zero unless the latest upload has failed
	pauses    backoff.Exponential
}

type localSegment struct {
	queue.Segment
	dueSince time.Time // zero while the segment should stay local
	failures int
	err      error // of the latest upload
}

type streamObject struct {
	streamfile.ID
	former bool // whether it is below a former cluster ID
}

// takeRemoved forgets the objects whose messages are gone, and returns those that this cluster may delete. The caller holds the state lock.
func (t *tieredStream) takeRemoved(s *queue.State) (removed []streamfile.ID) {
	deleted := s.Queue(t.id) == nil
	for ; len(t.objects) > 0 && (deleted || provesRemoval(s, t.objects[0].ID)); t.objects = t.objects[1:] {
		if t.objects[0].former {
			t.former--
		} else {
			removed = append(removed, t.objects[0].ID)
		}
	}
	return removed
}

// follow reads what has changed in a stream, which is nil if it was deleted. It returns false if it must be called again. The caller holds
// the state lock.
func (t *tieredStream) follow(s *queue.State, q *queue.Queue, group uint64, uploader string) (complete bool) {
	if q == nil {
		t.limits, t.offloaded, t.offloadedBytes, t.local, t.scanned = queue.LocalLimits{}, 0, 0, nil, 0
		t.remote = remoteFacts{}
		return true
	}
	t.offloaded, t.offloadedBytes = q.Offloaded()
	t.limits, t.localBytes = q.Settings().Local, q.Bytes()-t.offloadedBytes
	t.remote.follow(q)
	for len(t.local) > 0 && !isLocal(s, t.local[0].Number) {
		t.local = t.local[1:]
	}
	for _, segment := range t.uploading {
		if !isLocal(s, segment.Number) {
			t.dropLocal(segment)
		}
	}
	if t.repairs != s.SegmentRepairs() {
		t.repairs = s.SegmentRepairs()
		t.restartScan()
	}
	left := filesPerLock
	for segment := range q.Segments(t.scanned) {
		if left--; left < 0 {
			return false
		}
		t.add(&segment, group, uploader)
	}
	if segments, _, _ := q.Archived(); len(t.local) != segments-t.offloaded { // for example, the Repairer has found an object again
		t.restartScan()
		return false
	}
	t.earlier = nil
	return true
}

// facts completes the remote facts with the number of segments that have an object, which includes the recalled ones.
func (t *tieredStream) facts() remoteFacts {
	f := t.remote
	f.objects = t.offloaded + xslices.Count(t.local, func(s *localSegment) bool { return s.Uploader != "" })
	return f
}

// isLocal reports whether the state lists a segment that is not offloaded.
func isLocal(s *queue.State, number uint64) bool {
	segment, listed := s.Segment(number)
	return listed && !segment.Offloaded
}

func (t *tieredStream) restartScan() {
	for _, segment := range t.local {
		xmaps.Put(&t.earlier, segment.Number, segment)
	}
	t.local, t.scanned = nil, 0
}

func (t *tieredStream) add(s *queue.Segment, group uint64, uploader string) {
	t.scanned = s.Last + 1
	if s.Uploader != "" && uploader != "" {
		t.addObject(streamObject{streamfile.IDOf(group, s), s.Uploader != uploader})
		t.remote.last = max(t.remote.last, s.Last)
		if s.Uploader != uploader {
			t.formerID = s.Uploader
			t.remote.addFormer(s.Uploader)
		}
	}
	if s.Offloaded {
		return
	}
	segment := t.earlier[s.Number]
	if segment == nil {
		segment = new(localSegment)
	}
	segment.Segment = *s
	t.local = append(t.local, segment)
}

// addObject records an object, unless it is known. An object below the current cluster ID replaces one below a former ID.
func (t *tieredStream) addObject(o streamObject) {
	at, known := slices.BinarySearchFunc(t.objects, o, func(x, y streamObject) int {
		return cmp.Or(cmp.Compare(x.First, y.First), cmp.Compare(x.Last, y.Last), cmp.Compare(x.Checksum, y.Checksum))
	})
	switch {
	case !known:
		t.objects = slices.Insert(t.objects, at, o)
		if o.former {
			t.former++
		}
	case t.objects[at].former && !o.former:
		t.objects[at], t.former = o, t.former-1
	}
}

func (t *tieredStream) dropLocal(segment *localSegment) {
	at, _ := slices.BinarySearchFunc(t.local, segment.First, func(s *localSegment, first uint64) int { return cmp.Compare(s.First, first) })
	if at < len(t.local) && t.local[at] == segment {
		t.local = slices.Delete(t.local, at, at+1)
	}
}

// selectDue marks the segments that should leave the disks. It returns the time until the next one is old enough, or 0.
func (t *tieredStream) selectDue(clusterTime time.Time) (delay time.Duration) {
	left, now := t.localBytes, time.Now()
	maxAge := time.Duration(min(t.limits.MaxAge.N, math.MaxInt64/int64(time.Millisecond))) * time.Millisecond
	for _, s := range t.local {
		recalled := s.Uploader != "" && t.limits.Set()
		due := recalled || (t.limits.MaxBytes.Set && left > uint64(t.limits.MaxBytes.N))
		if !due && t.limits.MaxAge.Set {
			young := time.Unix(0, s.Newest).Add(maxAge).Sub(clusterTime)
			if due = young <= 0; !due && (delay == 0 || young < delay) {
				delay = young
			}
		}
		if !due {
			s.dueSince, s.failures, s.err = time.Time{}, 0, nil
			continue
		}
		left -= min(left, s.Bytes)
		if s.dueSince.IsZero() {
			s.dueSince = now
		}
	}
	return delay
}

// nextUpload returns the oldest due segment among those that have failed least often, so that one bad file holds up no other. If there is
// none, lacksFile reports whether a due segment is waiting for a repair.
func (t *tieredStream) nextUpload(hasFile func(*queue.Segment) bool) (best *localSegment, lacksFile bool) {
	for _, s := range t.local {
		switch {
		case s.dueSince.IsZero(), best != nil && best.failures <= s.failures, slices.Contains(t.uploading, s):
		case hasFile(&s.Segment):
			best = s
		default:
			lacksFile = true
		}
	}
	return best, lacksFile
}

func (t *tieredStream) addStatus(status *TieringStatus) {
	if t.limits.Set() {
		status.Streams++
	}
	status.OffloadedSegments += t.offloaded
	status.OffloadedBytes += t.offloadedBytes
	if t.former > 0 {
		status.FormerSegments, status.FormerID = status.FormerSegments+t.former, t.formerID
	}
	var failed error
	for _, s := range t.local {
		if s.dueSince.IsZero() || (s.Uploader != "" && s.err == nil) { // a recalled segment may have no file to upload
			continue
		}
		status.DueBytes, failed = status.DueBytes+s.Bytes, cmp.Or(failed, s.err)
		if status.DueSince.IsZero() || s.dueSince.Before(status.DueSince) {
			status.DueSince = s.dueSince
		}
	}
	status.noteError(failed)
}
