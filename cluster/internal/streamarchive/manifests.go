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

// manifestWriter keeps a manifest in the store for each stream that has remote messages. It writes one when its facts change, and deletes
// it after the stream's last object.
type manifestWriter struct {
	archive *Archive
	wake    chan struct{}

	mu       sync.Mutex
	streams  map[queue.ID]remoteFacts // those that need a manifest
	dirty    map[queue.ID]bool        // the streams whose manifest may have to be written or deleted
	auditDue bool
	err      error // of the latest pass

	comparedAt time.Time // when all manifests were last marked dirty; owned by run
}

func newManifestWriter(a *Archive) *manifestWriter {
	return &manifestWriter{
		archive: a, wake: make(chan struct{}, 1), streams: make(map[queue.ID]remoteFacts), dirty: make(map[queue.ID]bool), comparedAt: time.Now(),
	}
}

// set records a stream's current facts. Like review and audit, it does not block.
func (w *manifestWriter) set(id queue.ID, facts remoteFacts) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch old, known := w.streams[id]; {
	case facts.exist() && facts != old:
		w.streams[id] = facts
	case !facts.exist() && known:
		delete(w.streams, id)
	default:
		return
	}
	w.markLocked(id)
}

// review is called for a stream that may have a manifest without needing it.
func (w *manifestWriter) review(id queue.ID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if _, needed := w.streams[id]; !needed {
		w.markLocked(id)
	}
}

func (w *manifestWriter) markLocked(id queue.ID) {
	if w.enabled() {
		w.dirty[id] = true
		wait.Signal(w.wake)
	}
}

// audit requests a search for manifests that an earlier leader has left behind, or that are corrupt in the store.
func (w *manifestWriter) audit() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.auditDue = true
	wait.Signal(w.wake)
}

func (w *manifestWriter) enabled() bool {
	return w.archive.node.objects() != nil && w.archive.node.cfg.Storage.Arguments != nil
}

func (w *manifestWriter) addStatus(s *TieringStatus) {
	w.mu.Lock()
	defer w.mu.Unlock()
	s.noteError(w.err)
}

func (w *manifestWriter) run(ctx context.Context) {
	if !w.enabled() {
		return
	}
	retryUntilDone(ctx, w.wake, func() bool {
		worked, err := w.pass(ctx)
		w.mu.Lock()
		if err != nil && w.err == nil && ctx.Err() == nil {
			w.archive.Logger.Warn("cannot update the manifests of tiered streams; retrying", "error", err)
		}
		w.err = err
		done := err == nil && len(w.dirty) == 0
		w.mu.Unlock()
		if worked {
			wait.Sleep(ctx, manifestPause)
		}
		return done
	})
}

// pass reports whether it has had any stream to work on.
func (w *manifestWriter) pass(ctx context.Context) (worked bool, failed error) {
	failed = w.auditIfDue(ctx)
	w.mu.Lock()
	dirty := maps.Clone(w.dirty)
	w.mu.Unlock()
	failures := 0
	for id := range dirty { // in random order, so that one manifest cannot hold up the others
		w.mu.Lock()
		facts := w.streams[id]
		delete(w.dirty, id)
		w.mu.Unlock()
		done, err := w.update(ctx, id, facts)
		if !done {
			w.mu.Lock()
			w.dirty[id] = true
			w.mu.Unlock()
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

func (w *manifestWriter) auditIfDue(ctx context.Context) (err error) {
	w.mu.Lock()
	due := w.auditDue
	w.auditDue = false
	if due && time.Since(w.comparedAt) >= auditEvery/2 {
		w.comparedAt = time.Now()
		for id := range w.streams {
			w.dirty[id] = true
		}
	}
	w.mu.Unlock()
	if due {
		err = w.reviewStored(ctx)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.auditDue = w.auditDue || err != nil
	return err
}

func (w *manifestWriter) reviewStored(ctx context.Context) error {
	a := w.archive
	cluster, err := a.node.uploader()
	if err != nil {
		return err
	}
	for o, err := range a.node.objects().List(ctx, manifest.Prefix(cluster, a.ID)) {
		if err != nil {
			return err
		}
		if l, ok := manifest.ParseKey(o.Key); ok {
			w.review(queue.ID(l.Stream))
		}
	}
	return nil
}

// update returns false if it must be repeated.
func (w *manifestWriter) update(ctx context.Context, id queue.ID, facts remoteFacts) (done bool, err error) {
	a := w.archive
	cluster, err := a.node.uploader()
	if err != nil {
		return false, err
	}
	l := manifest.Location{Cluster: cluster, Group: a.ID, Stream: uint64(id)}
	if !facts.exist() {
		err = w.deleteIfUnused(ctx, l)
	} else if arguments, declared := a.node.cfg.Storage.Arguments(id); declared {
		err = w.write(ctx, l, facts.manifest(arguments))
	} else { // this node's definitions are behind, or the stream is being deleted
		return false, nil
	}
	return err == nil, err
}

// write leaves an equal manifest alone, so that an election or an audit adds no version to a versioned bucket.
func (w *manifestWriter) write(ctx context.Context, l manifest.Location, m *manifest.Manifest) error {
	n := w.archive.node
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
func (w *manifestWriter) deleteIfUnused(ctx context.Context, l manifest.Location) error {
	a, offloaded := w.archive, 0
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
