package streamarchive

import (
	"cmp"
	"context"
	"maps"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// silentHoldWait is how long a deletion waits for a replica that does not say whether a backup is reading it.
	silentHoldWait = time.Minute
	// deleteFailures is the number of failed deletions after which a pass assumes that the store is down.
	deleteFailures = 3
	// ownerCheckEvery is how long a pass relies on one check of the cluster's ownership.
	ownerCheckEvery = 5 * time.Second
)

// objectDeleter deletes the objects below the current cluster ID whose messages retention or a deletion has removed. The leader's state
// holds only committed changes, so such a proof stays valid when the leader is deposed. It keeps its list only in memory, because the next
// leader's auditor finds the rest.
type objectDeleter struct {
	archive   *Archive
	manifests *manifestWriter
	wake      chan struct{}

	mu      sync.Mutex
	pending map[streamfile.ID]removal
	err     error // of the latest pass
}

// removal records when the leader noticed that an object is no longer needed.
type removal struct {
	applied uint64 // log index
	at      time.Time
}

func newObjectDeleter(a *Archive, manifests *manifestWriter) *objectDeleter {
	return &objectDeleter{archive: a, manifests: manifests, wake: make(chan struct{}, 1), pending: make(map[streamfile.ID]removal)}
}

// add does not block.
func (d *objectDeleter) add(ids []streamfile.ID) {
	if len(ids) == 0 {
		return
	}
	now := removal{d.archive.progress().Applied, time.Now()}
	defer wait.Signal(d.wake)
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, id := range ids {
		d.pending[id] = cmp.Or(d.pending[id], now)
	}
}

func (d *objectDeleter) addStatus(s *TieringStatus) {
	d.mu.Lock()
	defer d.mu.Unlock()
	s.AwaitingDeletion = len(d.pending)
	s.noteError(d.err)
}

func (d *objectDeleter) run(ctx context.Context) {
	retryUntilDone(ctx, d.wake, func() bool {
		err := d.pass(ctx)
		d.mu.Lock()
		defer d.mu.Unlock()
		if err != nil && d.err == nil && ctx.Err() == nil {
			d.archive.Logger.Warn("cannot delete the objects of removed stream segments; retrying", "objects", len(d.pending), "error", err)
		}
		d.err = err
		return len(d.pending) == 0
	})
}

func (d *objectDeleter) pass(ctx context.Context) (failed error) {
	a := d.archive
	if d.delayed() {
		return nil
	}
	d.mu.Lock()
	pending := maps.Clone(d.pending)
	d.mu.Unlock()
	if len(pending) == 0 {
		return nil
	}
	uploader, err := a.node.uploader()
	if err != nil {
		return err
	}
	// A hold that begins after this query passes a read barrier before it lists segments, so it sees every removal in pending.
	oldest, allResponded := a.oldestHold(ctx)
	failures := 0
	var checkedAt time.Time
	for id, r := range pending { // in random order, so that one object cannot hold up the others
		if oldest < r.applied || (!allResponded && time.Since(r.at) < silentHoldWait) {
			continue
		}
		if time.Since(checkedAt) >= ownerCheckEvery {
			if err := a.node.checkOwner(ctx); err != nil || d.delayed() {
				return err
			}
			checkedAt = time.Now()
		}
		if err := d.delete(ctx, id, uploader); err != nil {
			failed, failures = err, failures+1
		}
		if failures == deleteFailures {
			break
		}
	}
	return failed
}

// delayed reports whether the deletions must stay queued. That is not a failure.
func (d *objectDeleter) delayed() bool {
	keep := d.archive.node.cfg.Storage.KeepObjects
	return keep != nil && keep()
}

// delete checks the proof of the removal. Without one, it only forgets the object.
func (d *objectDeleter) delete(ctx context.Context, id streamfile.ID, uploader string) error {
	a, proven := d.archive, false
	a.group.Locked(func(s *queue.State) { proven = provesRemoval(s, id) })
	if proven {
		if err := a.node.objects().Delete(ctx, id.ObjectKey(uploader)); err != nil {
			return err
		}
		d.manifests.review(id.Queue)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.pending, id)
	return nil
}
