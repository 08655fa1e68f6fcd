package streamarchive

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/internal/backoff"
	"github.com/warrenmq/warren/internal/wait"
)

// unseenBackoff spaces the requests for an object that this node's store does not have.
var unseenBackoff = backoff.Exponential{First: archiveRetry, Limit: time.Minute}

// evictor deletes a replica's files of offloaded segments. It deletes a file only after it has seen the object in this node's own store,
// so a node with wrong settings deletes nothing, and a leader with wrong settings cannot make the others delete anything.
//
// The sweeper finds the files. The evictor has its own goroutine, so that a store that hangs does not delay retention.
type evictor struct {
	archive *Archive
	wake    chan struct{}

	mu    sync.Mutex
	files map[streamfile.ID]*eviction
}

type eviction struct {
	applied uint64 // a log index at which the segment is offloaded
	unseen  bool   // whether the latest attempt did not see the object; guarded by evictor.mu

	// These fields are owned by run.
	pause   time.Duration
	retryAt time.Time
}

// setFiles replaces the list of offloaded files.
func (e *evictor) setFiles(ids []streamfile.ID) {
	var files map[streamfile.ID]*eviction
	var applied uint64
	if len(ids) > 0 {
		files, applied = make(map[streamfile.ID]*eviction, len(ids)), e.archive.progress().Applied
		defer wait.Signal(e.wake)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, id := range ids {
		files[id] = cmp.Or(e.files[id], &eviction{applied: applied, unseen: e.archive.node.objects() == nil})
	}
	e.files = files
}

// kept counts the files whose objects this node cannot see.
func (e *evictor) kept() (n int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, f := range e.files {
		if f.unseen {
			n++
		}
	}
	return n
}

func (e *evictor) run(ctx context.Context) {
	warned := false
	retryUntilDone(ctx, e.wake, func() bool {
		done, err := e.pass(ctx)
		if kept := e.kept(); !warned && ctx.Err() == nil && (err != nil || kept > 0) {
			warned = true
			e.archive.Logger.Warn("keeping offloaded stream segment files for now; if this persists, check this node's object store settings",
				"files", kept, "error", cmp.Or(err, errObjectMissing))
		}
		warned = warned && !done
		return done
	})
}

// pass returns false if it has to be repeated.
func (e *evictor) pass(ctx context.Context) (done bool, failed error) {
	a := e.archive
	e.mu.Lock()
	files := maps.Clone(e.files)
	e.mu.Unlock()
	done = true
	var storeFailure error
	catchUp := sync.OnceValue(func() error { return a.catchUp(ctx) })
	for id, f := range files { // in random order, so that one object cannot hold up the others
		segment, ok := e.mayDelete(id, f)
		if !ok { // whatever changes that also wakes the sweeper
			continue
		}
		if time.Now().Before(f.retryAt) {
			done = false
			continue
		}
		seen := false
		if storeFailure == nil {
			seen, storeFailure = a.node.seesObject(ctx, streamfile.IDOf(a.ID, &segment), segment.Uploader)
			f.pause = unseenBackoff.After(f.pause)
			f.retryAt = time.Now().Add(f.pause)
		}
		e.mu.Lock()
		f.unseen = !seen
		e.mu.Unlock()
		if seen {
			if err := catchUp(); err != nil { // an old state may lack the recall of a corrupt object, which makes this file the last copy
				a.Logger.Debug("deletion of offloaded stream segment files postponed", "error", err)
				return false, nil
			}
			err := e.remove(id, f)
			done, failed = done && err == nil, cmp.Or(failed, err)
			pauseAfterDeleting(ctx, id)
			continue
		}
		done = false
		if storeFailure == nil {
			a.objectDamaged(&segment, errObjectMissing)
		}
	}
	return done, cmp.Or(storeFailure, failed)
}

// mayDelete returns the offloaded segment that makes a file unnecessary. A hold that began before the offload knows only the file.
func (e *evictor) mayDelete(id streamfile.ID, f *eviction) (segment queue.Segment, ok bool) {
	a := e.archive
	a.group.Locked(func(s *queue.State) {
		segment, ok = offloadedCopyOf(s, id)
		ok = ok && !a.group.ProgressLocked().Halted && a.holds.Oldest() >= f.applied
	})
	return segment, ok
}

func (e *evictor) remove(id streamfile.ID, f *eviction) error {
	return e.archive.change(func() error {
		if _, ok := e.mayDelete(id, f); !ok {
			return nil
		}
		if err := e.archive.node.Files.Remove(id); err != nil {
			return err
		}
		e.mu.Lock()
		defer e.mu.Unlock()
		delete(e.files, id)
		return nil
	})
}

// RemoveOffloadedFiles deletes the files that the leader's state lists as offloaded, and whose objects this node sees. It is for a
// follower whose disk is too full for the entries that would tell it so.
func (a *Archive) RemoveOffloadedFiles(ctx context.Context) error {
	leader := a.group.Leader()
	if a.node.objects() == nil || leader == "" {
		return nil
	}
	for batch := range slices.Chunk(a.StoredFiles(), inventoryMax) {
		c := a.node.takeCensus(ctx, a.ID, []string{leader}, batch)
		if c[leader].GetApplied() <= a.progress().Applied {
			return nil
		}
		for i, id := range batch {
			if c.uploader(i) == "" {
				continue
			}
			seen, err := a.node.seesObject(ctx, id, c.uploader(i))
			if seen {
				err = a.RemoveFile(id)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}
