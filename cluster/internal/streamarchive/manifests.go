package streamarchive

import (
	"bytes"
	"context"
	"maps"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/internal/objectstore"
	"github.com/warrenmq/warren/internal/objectstore/manifest"
	"github.com/warrenmq/warren/internal/wait"
)

// manifestPause is the least time between two passes, so that a burst of uploads or deletions causes one request per stream.
const manifestPause = 2 * time.Second

// manifestKeeper keeps a manifest in the store for each stream that has remote messages. It writes one when its facts change, and deletes
// it after the stream's last object.
type manifestKeeper struct {
	archive *Archive
	wake    chan struct{}

	mu       sync.Mutex
	streams  map[queue.ID]remoteFacts // those that need a manifest
	dirty    map[queue.ID]bool        // the streams whose manifest may have to be written or deleted
	auditDue bool
	err      error // of the latest pass

	comparedAt time.Time // when all manifests were last marked dirty; owned by run
}

func newManifestKeeper(a *Archive) *manifestKeeper {
	return &manifestKeeper{
		archive: a, wake: make(chan struct{}, 1), streams: make(map[queue.ID]remoteFacts), dirty: make(map[queue.ID]bool), comparedAt: time.Now(),
	}
}

// set records a stream's current facts. Like review and audit, it does not block.
func (k *manifestKeeper) set(id queue.ID, facts remoteFacts) {
	k.mu.Lock()
	defer k.mu.Unlock()
	switch old, known := k.streams[id]; {
	case facts.exist() && facts != old:
		k.streams[id] = facts
	case !facts.exist() && known:
		delete(k.streams, id)
	default:
		return
	}
	k.markLocked(id)
}

// review is called for a stream that may have a manifest without needing it.
func (k *manifestKeeper) review(id queue.ID) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if _, needed := k.streams[id]; !needed {
		k.markLocked(id)
	}
}

func (k *manifestKeeper) markLocked(id queue.ID) {
	if k.enabled() {
		k.dirty[id] = true
		wait.Signal(k.wake)
	}
}

// audit requests a search for manifests that an earlier leader has left behind, or that were damaged in the store.
func (k *manifestKeeper) audit() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.auditDue = true
	wait.Signal(k.wake)
}

func (k *manifestKeeper) enabled() bool {
	return k.archive.node.objects() != nil && k.archive.node.cfg.Storage.Arguments != nil
}

func (k *manifestKeeper) addStatus(s *TieringStatus) {
	k.mu.Lock()
	defer k.mu.Unlock()
	s.noteError(k.err)
}

func (k *manifestKeeper) run(ctx context.Context) {
	if !k.enabled() {
		return
	}
	retryUntilDone(ctx, k.wake, func() bool {
		worked, err := k.pass(ctx)
		k.mu.Lock()
		if err != nil && k.err == nil && ctx.Err() == nil {
			k.archive.Logger.Warn("cannot update the manifests of tiered streams; retrying", "error", err)
		}
		k.err = err
		done := err == nil && len(k.dirty) == 0
		k.mu.Unlock()
		if worked {
			wait.Sleep(ctx, manifestPause)
		}
		return done
	})
}

// pass reports whether it has had any stream to work on.
func (k *manifestKeeper) pass(ctx context.Context) (worked bool, failed error) {
	failed = k.auditIfDue(ctx)
	k.mu.Lock()
	dirty := maps.Clone(k.dirty)
	k.mu.Unlock()
	failures := 0
	for id := range dirty { // in random order, so that one manifest cannot hold up the others
		k.mu.Lock()
		facts := k.streams[id]
		delete(k.dirty, id)
		k.mu.Unlock()
		done, err := k.update(ctx, id, facts)
		if !done {
			k.mu.Lock()
			k.dirty[id] = true
			k.mu.Unlock()
		}
		if err != nil {
			failed, failures = err, failures+1
		}
		if failures == deleteFailures {
			break
		}
	}
	return len(dirty) > 0, failed
}

func (k *manifestKeeper) auditIfDue(ctx context.Context) (err error) {
	k.mu.Lock()
	due := k.auditDue
	k.auditDue = false
	if due && time.Since(k.comparedAt) >= auditEvery/2 {
		k.comparedAt = time.Now()
		for id := range k.streams {
			k.dirty[id] = true
		}
	}
	k.mu.Unlock()
	if due {
		err = k.reviewStored(ctx)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.auditDue = k.auditDue || err != nil
	return err
}

func (k *manifestKeeper) reviewStored(ctx context.Context) error {
	a := k.archive
	cluster, err := a.node.uploader()
	if err != nil {
		return err
	}
	for o, err := range a.node.objects().List(ctx, manifest.Prefix(cluster, a.ID)) {
		if err != nil {
			return err
		}
		if l, ok := manifest.ParseKey(o.Key); ok {
			k.review(queue.ID(l.Stream))
		}
	}
	return nil
}

// update returns false if it must be repeated.
func (k *manifestKeeper) update(ctx context.Context, id queue.ID, facts remoteFacts) (done bool, err error) {
	a := k.archive
	cluster, err := a.node.uploader()
	if err != nil {
		return false, err
	}
	l := manifest.Location{Cluster: cluster, Group: a.ID, Stream: uint64(id)}
	if !facts.exist() {
		err = k.deleteIfUnused(ctx, l)
	} else if arguments, declared := a.node.cfg.Storage.Arguments(id); declared {
		err = k.write(ctx, l, facts.manifest(arguments))
	} else { // this node's definitions are behind, or the stream is being deleted
		return false, nil
	}
	return err == nil, err
}

// write leaves an equal manifest alone, so that an election or an audit adds no version to a versioned bucket.
func (k *manifestKeeper) write(ctx context.Context, l manifest.Location, m *manifest.Manifest) error {
	n := k.archive.node
	content, err := m.Encode()
	if err != nil {
		return err
	}
	stored, _, err := objectstore.Read(ctx, n.objects(), l.Key(), int64(len(content))+1)
	if err != nil || bytes.Equal(stored, content) {
		return err
	}
	if err := n.checkOwner(ctx); err != nil {
		return err
	}
	return objectstore.Write(ctx, n.objects(), l.Key(), content)
}

// deleteIfUnused keeps the manifest of any object, because even an orphan may have to be restored.
func (k *manifestKeeper) deleteIfUnused(ctx context.Context, l manifest.Location) error {
	a, offloaded := k.archive, 0
	a.group.Locked(func(s *queue.State) {
		if q := s.Queue(queue.ID(l.Stream)); q != nil {
			offloaded, _ = q.Offloaded()
		}
	})
	if offloaded > 0 { // the offloader has yet to report the stream
		return nil
	}
	for _, err := range a.node.objects().List(ctx, streamfile.StreamPrefix(l.Cluster, l.Group, l.Stream)) {
		return err
	}
	if err := a.node.checkOwner(ctx); err != nil {
		return err
	}
	return a.node.objects().Delete(ctx, l.Key())
}
