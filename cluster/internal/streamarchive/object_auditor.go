package streamarchive

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// auditEvery is the time between two listings of a group's objects.
	auditEvery = time.Hour
	// lateUploadWait is the time between a leader's first two listings. An upload of the previous leader may land after the first.
	lateUploadWait = time.Minute
	// auditPause is the delay of a listing after a stream was deleted, so that several deletions share one.
	auditPause = 5 * time.Second
)

// objectAuditor compares a group's objects with the leader's state. It finds the objects that an earlier leader has not deleted, and the
// offloaded segments that have no object. It sends no requests while the group has neither.
type objectAuditor struct {
	archive   *Archive
	deleter   *objectDeleter
	recaller  *recaller
	manifests *manifestWriter
	inUse     chan struct{} // signaled while the group has objects
	soon      chan struct{} // requests an early listing

	mu      sync.Mutex
	listed  bool
	orphans int
	err     error // of the latest listing
}

func newObjectAuditor(a *Archive, t *tiering) *objectAuditor {
	return &objectAuditor{
		archive: a, deleter: t.deleter, recaller: t.recaller, manifests: t.manifests, inUse: make(chan struct{}, 1), soon: make(chan struct{}, 1),
	}
}

func (au *objectAuditor) addStatus(s *TieringStatus) {
	au.mu.Lock()
	defer au.mu.Unlock()
	s.Listed, s.Orphans = au.listed, au.orphans
	s.noteError(au.err)
}

func (au *objectAuditor) run(ctx context.Context) {
	possible := false
	au.archive.group.Locked(func(s *queue.State) { possible = s.Level() >= level.Fifth && s.LastSegment() > 0 })
	var next <-chan time.Time // nil while the group has no objects
	if possible {
		au.auditUntilDone(ctx)
		next = time.After(lateUploadWait)
	} else {
		au.record(0, nil)
	}
	for {
		var inUse <-chan struct{}
		if next == nil {
			inUse = au.inUse
		}
		select {
		case <-ctx.Done():
			return
		case <-inUse:
			next = time.After(auditEvery)
			continue
		case <-au.soon:
			wait.Sleep(ctx, auditPause)
		case <-next:
			next = nil
		}
		if au.auditUntilDone(ctx) && next == nil {
			next = time.After(auditEvery)
		}
	}
}

// auditUntilDone reports whether the group has any objects or offloaded segments.
func (au *objectAuditor) auditUntilDone(ctx context.Context) (inUse bool) {
	for pauses := unseenBackoff; ctx.Err() == nil; wait.Sleep(ctx, pauses.Next()) {
		orphans, inUse, err := au.audit(ctx)
		if ctx.Err() == nil {
			au.record(orphans, err)
		}
		if err == nil {
			au.manifests.audit()
			return inUse
		}
	}
	return false
}

func (au *objectAuditor) record(orphans int, err error) {
	au.mu.Lock()
	defer au.mu.Unlock()
	if err == nil {
		au.listed, au.orphans = true, orphans
	} else if au.err == nil {
		au.archive.Logger.Warn("cannot list the objects of stream segments; retrying", "error", err)
	}
	au.err = err
}

func (au *objectAuditor) audit(ctx context.Context) (orphans int, inUse bool, err error) {
	a := au.archive
	current, err := a.node.uploader()
	if err != nil {
		return 0, false, err
	}
	// The state is read first, so that a segment that is offloaded during the listing does not appear to lack its object.
	expected := map[string][]queue.Segment{current: nil}
	for _, s := range a.Segments() {
		if s.Offloaded {
			expected[s.Uploader], inUse = append(expected[s.Uploader], s), true
		}
	}
	for uploader, segments := range expected {
		sizes, others, err := au.list(ctx, uploader)
		if err != nil {
			return 0, false, err
		}
		for i := range segments {
			if id := streamfile.IDOf(a.ID, &segments[i]); sizes[id] != int64(id.Size) {
				au.recaller.suspect(segments[i].Number, errObjectMissing)
			}
		}
		if uploader == current {
			orphans, inUse = others+au.sweep(slices.Collect(maps.Keys(sizes))), inUse || len(sizes)+others > 0
		}
	}
	return orphans, inUse, nil
}

// list returns the sizes of the objects that a cluster has uploaded for the group, and counts the other keys below its prefix.
func (au *objectAuditor) list(ctx context.Context, uploader string) (sizes map[streamfile.ID]int64, others int, err error) {
	sizes = make(map[streamfile.ID]int64)
	for o, err := range au.archive.node.objects().List(ctx, streamfile.ObjectPrefix(uploader, au.archive.ID)) {
		if err != nil {
			return nil, 0, err
		}
		if id, ok := streamfile.ParseObjectKey(uploader, o.Key); ok {
			sizes[id] = o.Size
		} else {
			others++
		}
	}
	return sizes, others, nil
}

// sweep passes the objects whose messages were removed to the deleter, and counts those that the state cannot explain.
func (au *objectAuditor) sweep(ids []streamfile.ID) (orphans int) {
	for part := range slices.Chunk(ids, filesPerLock) {
		var removed []streamfile.ID
		au.archive.group.Locked(func(s *queue.State) {
			for _, id := range part {
				if provesRemoval(s, id) {
					removed = append(removed, id)
				} else if !listsFile(s, id) {
					orphans++
				}
			}
		})
		au.deleter.add(removed)
	}
	return orphans
}
