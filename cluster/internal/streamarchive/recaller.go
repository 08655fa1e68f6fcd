package streamarchive

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/cluster/security"
	"github.com/warrenmq/warren/internal/wait"
)

// recallsAtOnce is the number of segments whose recall one log entry records.
const recallsAtOnce = 256

var (
	errObjectMissing = errors.New("the object is missing or has the wrong size")
	errStoresDiffer  = errors.New("the nodes use different object stores; set the same object_store on every node")
)

// recaller checks the objects that appear to be missing or corrupt, and recalls their segments if they are. The Repairer then takes over.
// A store that fails proves nothing, and neither does a store that differs from that of another replica.
type recaller struct {
	archive *Archive
	wake    chan struct{}

	mu       sync.Mutex
	suspects map[uint64]error // the reported cause, by segment number
	err      error            // of the latest pass
}

func newRecaller(a *Archive) *recaller {
	return &recaller{archive: a, wake: make(chan struct{}, 1), suspects: make(map[uint64]error)}
}

// suspect does not block.
func (r *recaller) suspect(number uint64, cause error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, known := r.suspects[number]; !known {
		r.suspects[number] = cause
		wait.Signal(r.wake)
	}
}

func (r *recaller) addStatus(s *TieringStatus) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s.noteError(r.err)
}

func (r *recaller) run(ctx context.Context) {
	retryUntilDone(ctx, r.wake, func() bool {
		r.mu.Lock()
		suspects := maps.Clone(r.suspects)
		r.mu.Unlock()
		if len(suspects) == 0 {
			return true
		}
		settled, err := r.pass(ctx, suspects)
		wait.Sleep(ctx, sweepPause) // readers repeat their reports, and each can cost a download
		r.mu.Lock()
		defer r.mu.Unlock()
		for _, number := range settled {
			delete(r.suspects, number)
		}
		if err != nil && r.err == nil && ctx.Err() == nil {
			r.archive.Logger.Warn("cannot check the objects of stream segments; retrying", "segments", len(r.suspects), "error", err)
		}
		r.err = err
		return len(r.suspects) == 0
	})
}

// pass returns the numbers of the segments that need no further check.
func (r *recaller) pass(ctx context.Context, suspects map[uint64]error) (settled []uint64, failed error) {
	a := r.archive
	var recalls []queue.Command
	for number, cause := range suspects { // in random order, so that one object cannot hold up the others
		var s queue.Segment
		a.group.Locked(func(state *queue.State) { s, _ = state.Segment(number) })
		var damage error
		if s.Offloaded {
			if damage, failed = r.check(ctx, &s, cause); failed != nil {
				break
			}
		}
		settled = append(settled, number)
		if damage != nil {
			a.Logger.Error("the object of a stream segment is missing or corrupt; looking for another copy",
				"object", streamfile.IDOf(a.ID, &s).ObjectKey(s.Uploader), "error", damage)
			recalls = append(recalls, queue.RecallSegment{Queue: s.Queue, Number: number})
		}
		if len(recalls) == recallsAtOnce {
			wait.Signal(r.wake)
			break
		}
	}
	if len(recalls) > 0 {
		if err := a.proposeToAll(ctx, recalls...); err != nil {
			return nil, err
		}
	}
	return settled, failed
}

// check returns the damage that requires a recall, or nil.
func (r *recaller) check(ctx context.Context, s *queue.Segment, cause error) (damage, err error) {
	a, id := r.archive, streamfile.IDOf(r.archive.ID, s)
	o, found, err := a.node.statObject(ctx, id, s.Uploader)
	switch {
	case err != nil:
		return nil, err
	case !found || o.Size != int64(id.Size):
		if node := a.replicaWithObject(ctx, s.Number); node != "" {
			return nil, fmt.Errorf("%w: %s lacks %q, which node %s sees",
				errStoresDiffer, a.node.objects().URL(), id.ObjectKey(s.Uploader), security.NodeName(node))
		}
		damage = errObjectMissing
	case cause == errObjectMissing:
		return nil, nil
	default:
		if damage = a.node.verifyObject(ctx, id, s.Uploader, o.Size); !errors.Is(damage, streamfile.ErrCorrupt) {
			return nil, damage
		}
	}
	if r.replace(ctx, id, s.Uploader) {
		a.Logger.Warn("missing or corrupt object replaced with the local stream segment file", "object", id.ObjectKey(s.Uploader), "error", damage)
		return nil, nil
	}
	return damage, nil
}

// replace uploads an object again if the leader still has its file. Unlike a recall, that makes no replica fetch the file.
func (r *recaller) replace(ctx context.Context, id streamfile.ID, uploader string) bool {
	n := r.archive.node
	if current, err := n.uploader(); err != nil || current != uploader || !n.Files.Has(id) {
		return false
	}
	err := n.uploadFile(ctx, id, uploader)
	if err != nil {
		r.archive.Logger.Debug("cannot replace the object of a stream segment", "object", id.ObjectKey(uploader), "error", err)
	}
	return err == nil
}
