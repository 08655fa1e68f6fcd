package streamarchive

import (
	"context"
	"errors"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/objectcache"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/internal/wait"
)

// readEither reads a segment from this node's disk or, if that has no intact copy, from its object. It never waits for the object store:
// see objectcache.Cache.Open for the errors.
func (a *Archive) readEither(s *queue.Segment, fromDisk func() error, fromObject func(streamfile.Copy) error) error {
	if !s.Offloaded || a.hasFile(s) {
		err := fromDisk()
		if !streamfile.IsCorruptOrMissing(err) {
			return err
		}
		if s = a.latest(s); s.Uploader == "" {
			return err
		}
	}
	object, err := a.node.Objects.Open(a.objectOf(s), nextObjects{a})
	if err == nil {
		err = fromObject(object)
	}
	if streamfile.IsCorruptOrMissing(err) {
		a.objectDamaged(new(*s), err) // a copy, so that the segments of all other reads stay on the stack
	}
	return err
}

// hasFile reports whether this node has a segment's file, even a corrupt one.
func (a *Archive) hasFile(s *queue.Segment) bool {
	if a.node.Files == nil {
		return false
	}
	intact, corrupt := a.node.Files.Condition(streamfile.IDOf(a.ID, s))
	return intact || corrupt
}

func (a *Archive) objectOf(s *queue.Segment) objectcache.File {
	return objectcache.File{ID: streamfile.IDOf(a.ID, s), Uploader: s.Uploader}
}

// latest returns the current record of a segment, which may have been offloaded or recalled since the caller looked it up. It returns s
// if the segment was removed.
func (a *Archive) latest(s *queue.Segment) *queue.Segment {
	var current queue.Segment
	var listed bool
	number := s.Number
	a.group.Locked(func(state *queue.State) { current, listed = state.Segment(number) })
	if !listed || streamfile.IDOf(a.ID, &current) != streamfile.IDOf(a.ID, s) {
		return s
	}
	return &current
}

// nextObjects implements objectcache.Stream.
type nextObjects struct{ *Archive }

func (a nextObjects) After(f objectcache.File) (objectcache.File, bool) {
	var next queue.Segment
	a.group.Locked(func(state *queue.State) {
		if q := state.Queue(f.ID.Queue); q != nil {
			next, _ = q.SegmentFrom(f.ID.Last + 1)
		}
	})
	return a.objectOf(&next), next.Offloaded && !a.hasFile(&next)
}

// ReadCaptured is like Read, for a segment that was looked up long ago. It waits for the object store while that delivers data. It also
// waits briefly if the store fails, or if the file needs a repair.
func (a *Archive) ReadCaptured(ctx context.Context, s *queue.Segment, from uint64, into *queue.StreamBuffer, maxBytes int) error {
	var failedAt time.Time
	for {
		s = a.latest(s)
		err := a.Read(s, from, into, maxBytes)
		pending, fetching := errors.AsType[*objectcache.Pending](err)
		switch {
		case err == nil || ctx.Err() != nil:
			return err
		case fetching:
			pending.Wait(ctx)
			continue
		case s.Uploader == "" && a.Repairer.await(s, err):
			return a.Read(s, from, into, maxBytes)
		case s.Uploader == "" && a.latest(s).Uploader == "":
			return err
		case !errors.Is(err, objectcache.ErrUnavailable) && !streamfile.IsCorruptOrMissing(err):
			return err
		case failedAt.IsZero():
			failedAt = time.Now()
		}
		if time.Since(failedAt) >= segmentRepairWait || !wait.Sleep(ctx, segmentPoll) {
			return err
		}
	}
}

// CannotReadObjects reports whether the replica lists offloaded segments although its node has no object store.
func (a *Archive) CannotReadObjects() (yes bool) {
	if a.node.Objects != nil {
		return false
	}
	a.group.Locked(func(state *queue.State) {
		state.Each(func(q *queue.Queue) {
			segments, _ := q.Offloaded()
			yes = yes || segments > 0
		})
	})
	return yes
}
