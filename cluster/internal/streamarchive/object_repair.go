package streamarchive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/internal/objectstore"
	pb "github.com/warrenmq/warren/proto"
)

const (
	// objectPoll is the time between two requests for an object that is missing or corrupt. Each such object adds objectPollShare, which
	// limits the rate of requests after the loss of a whole bucket.
	objectPoll      = 3 * time.Second
	objectPollShare = 20 * time.Millisecond
)

// objectFinder looks in the object store for the files that no node has. It works only on the leader, and is owned by Repairer.run.
//
// A corrupt object is one more copy for a salvage. Only the leader knows of it, so its LossWait starts again after a leader change. The
// same search returns a segment that was given up.
type objectFinder struct {
	archive *Archive
	known   map[streamfile.ID]objectCopy

	// A failure of the store stands for all files until retryAt, so that it delays the other repairs only once.
	failure error
	retryAt time.Time
}

// objectCopy describes a file's object. Its condition is copyUnknown if the file cannot have one, or the store was not asked.
type objectCopy struct {
	objectstore.Object
	uploader  string
	condition pb.SegmentCopy
	checkedAt time.Time
}

// find returns the condition of a segment's object. After an error, the object may be intact whatever the result says. A corrupt object is
// read again only if it has changed.
func (f *objectFinder) find(ctx context.Context, s *queue.Segment) (objectCopy, error) {
	a, id := f.archive, streamfile.IDOf(f.archive.ID, s)
	if !a.leads() || (s.Uploader == "" && a.node.objects() == nil) {
		return objectCopy{}, nil
	}
	known := f.known[id]
	switch {
	case time.Since(known.checkedAt) < objectPoll+time.Duration(len(f.known))*objectPollShare:
		return known, nil
	case a.node.objects() == nil:
		return known, errStoreNotSet
	}
	var c objectCopy
	for _, uploader := range f.uploaders(s) {
		if time.Now().Before(f.retryAt) {
			return known, f.failure
		}
		var err error
		if c, err = f.examine(ctx, id, uploader, known); err != nil {
			f.failed(err)
			return known, err
		}
		if c.condition != copyAbsent {
			break
		}
	}
	if c.condition == copyAbsent || c.condition == copyCorrupt {
		f.known[id] = c
	} else {
		delete(f.known, id)
	}
	return c, nil
}

// uploaders returns the cluster IDs below which a segment may have an object. A forced recovery can lose the record of an upload, and can
// also change the cluster's ID.
func (f *objectFinder) uploaders(s *queue.Segment) []string {
	if s.Uploader != "" {
		return []string{s.Uploader}
	}
	list := []string{f.archive.node.cfg.Storage.ClusterID(), ""}
	f.archive.group.Locked(func(state *queue.State) {
		if q := state.Queue(s.Queue); q != nil && usesObjects(q) {
			oldest, _ := q.SegmentFrom(0)
			list[1] = oldest.Uploader
		} else {
			list = nil
		}
	})
	return slices.DeleteFunc(slices.Compact(list), func(uploader string) bool { return uploader == "" })
}

func (f *objectFinder) examine(ctx context.Context, id streamfile.ID, uploader string, known objectCopy) (objectCopy, error) {
	n := f.archive.node
	o, found, err := n.statObject(ctx, id, uploader)
	c := objectCopy{Object: o, uploader: uploader, condition: copyCorrupt}
	switch {
	case !found:
		c.condition = copyAbsent
	case known.condition != copyCorrupt || known.uploader != uploader || versionOf(known.Object) != versionOf(o):
		if err = n.verifyObject(ctx, id, uploader, o.Size); errors.Is(err, streamfile.ErrCorrupt) {
			err = nil
		} else {
			c.condition = copyIntact
		}
	}
	c.checkedAt = time.Now()
	return c, err
}

// failed pauses the requests if err is a failure of the store.
func (f *objectFinder) failed(err error) {
	if objectstore.CauseOf(err) != "" {
		f.failure, f.retryAt = err, time.Now().Add(objectPoll)
	}
}

// expire makes the next call of find ask the store.
func (f *objectFinder) expire(id streamfile.ID) {
	if c, ok := f.known[id]; ok {
		c.checkedAt = time.Time{}
		f.known[id] = c
	}
	f.retryAt = time.Time{}
}

// useObject marks a segment as offloaded again, because its object is intact.
func (r *Repairer) useObject(ctx context.Context, m *missingSegment, o objectCopy) error {
	if err := r.archive.commitOffload(ctx, &m.Segment, o.uploader); err != nil {
		return fmt.Errorf("record that the object of %s is intact: %w", fileName(m.id), err)
	}
	r.archive.Logger.Info("the object of a stream segment is back and intact", "object", m.id.ObjectKey(o.uploader))
	return nil
}

// objectURL returns where an operator can put the object of a recalled segment back, or "".
func (n *Node) objectURL(m *missingSegment) string {
	switch {
	case m.Uploader == "":
		return ""
	case n.objects() == nil:
		return m.id.ObjectKey(m.Uploader)
	}
	return n.objects().URL() + "/" + m.id.ObjectKey(m.Uploader)
}
