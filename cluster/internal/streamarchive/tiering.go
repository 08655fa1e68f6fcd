package streamarchive

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
)

// TieringStatus describes the tiered streams of a group. Only a leader sets more than KeptFiles.
type TieringStatus struct {
	Streams           int // that have a local limit
	OffloadedSegments int
	OffloadedBytes    uint64 // as in Queue.Bytes
	FormerSegments    int    // offloaded segments whose objects are below a former cluster ID, and are never deleted
	FormerID          string // one of those cluster IDs

	DueBytes uint64    // of the segments that should be offloaded, but are still local
	DueSince time.Time // when this leader first found the oldest of them due; zero if there is none

	AwaitingDeletion int  // objects whose messages were removed
	Listed           bool // whether this leader has compared the store with its state, so that Orphans is known
	Unlisted         bool // whether this replica is a leader with a store, and has yet to do that
	Orphans          int  // objects that the state neither lists nor proves removed

	ScrubRemainingBytes uint64    // of the objects that the current pass has yet to verify
	ScrubFailures       int       // objects that the current or the latest pass has found missing, corrupt or unreadable
	ScrubbedAt          time.Time // when the latest pass ended; zero if none has

	Error string // why an upload, a deletion, a manifest or a check of the objects has failed; empty once it has succeeded

	KeptFiles int // offloaded files that this replica keeps because it cannot see their objects
}

// Tiering returns the latest results of the replica's background work. It uses neither the state nor the store.
func (a *Archive) Tiering(leading bool) (s TieringStatus) {
	if t := a.tiering.Load(); t != nil {
		s = *t.offloader.status.Load()
		t.deleter.addStatus(&s)
		t.auditor.addStatus(&s)
		t.recaller.addStatus(&s)
		t.manifests.addStatus(&s)
		t.scrubber.addStatus(&s)
	}
	s.Unlisted = leading && !s.Listed && a.node.Files != nil && a.node.objects() != nil
	s.KeptFiles = a.evictor.kept()
	return s
}

func (s *TieringStatus) noteError(err error) {
	if err != nil {
		s.Error = cmp.Or(s.Error, err.Error())
	}
}

// tiering is a leader's work on the object store. Each part has its own goroutine, so a request that hangs delays no other part. All
// progress is in the replicated state and the store, so the next leader continues where this one stopped.
type tiering struct {
	offloader *offloader
	deleter   *objectDeleter
	auditor   *objectAuditor
	recaller  *recaller
	manifests *manifestWriter
	scrubber  *objectScrubber
}

// leadTiering runs until ctx ends.
func (a *Archive) leadTiering(ctx context.Context) {
	t := &tiering{recaller: newRecaller(a), manifests: newManifestWriter(a)}
	t.deleter, t.scrubber = newObjectDeleter(a, t.manifests), newObjectScrubber(a, t.recaller)
	t.auditor = newObjectAuditor(a, t)
	t.offloader = newOffloader(a, t)
	a.tiering.Store(t)
	defer a.tiering.Store(nil)
	var parts sync.WaitGroup
	defer parts.Wait()
	if a.node.objects() != nil {
		parts.Go(func() { t.deleter.run(ctx) })
		parts.Go(func() { t.auditor.run(ctx) })
		parts.Go(func() { t.recaller.run(ctx) })
		parts.Go(func() { t.manifests.run(ctx) })
		parts.Go(func() { t.scrubber.run(ctx) })
	}
	t.offloader.run(ctx)
}

// objectDamaged is called when a segment's object appears to be missing or corrupt. It does not block. Only a leader acts on it.
func (a *Archive) objectDamaged(s *queue.Segment, cause error) {
	if t := a.tiering.Load(); t != nil && a.node.objects() != nil {
		t.recaller.suspect(s.Number, cause)
	}
}

// commitOffload records that the store has a verified copy of a segment's file.
func (a *Archive) commitOffload(ctx context.Context, s *queue.Segment, uploader string) error {
	return a.proposeToAll(ctx, queue.OffloadSegment{Queue: s.Queue, Number: s.Number, Checksum: s.Checksum, Uploader: uploader})
}

// proposeToAll is like proposeAndWait, but also appends a barrier, because a follower learns of a commit only from the next append.
func (a *Archive) proposeToAll(ctx context.Context, commands ...queue.Command) error {
	if err := a.proposeAndWait(ctx, commands...); err != nil {
		return err
	}
	_, err := a.group.ReadIndex(ctx, false)
	return err
}

// provesRemoval reports whether retention or a deletion has removed a file's messages.
func provesRemoval(s *queue.State, id streamfile.ID) bool {
	return !listsFile(s, id) && s.SegmentRemoved(id.Queue, queue.Range{First: id.First, Last: id.Last})
}

// offloadedCopyOf returns the offloaded segment that has a file's messages: the file's own, or the one that a salvage has cut it from.
func offloadedCopyOf(s *queue.State, id streamfile.ID) (segment queue.Segment, ok bool) {
	if q := s.Queue(id.Queue); q != nil {
		segment, ok = q.SegmentFrom(id.First)
	}
	listed := streamfile.IDOf(id.Group, &segment)
	return segment, ok && segment.Offloaded && (id == listed || id.IsPartOf(listed))
}
