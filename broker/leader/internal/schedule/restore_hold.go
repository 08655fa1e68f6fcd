package schedule

import (
	"maps"
	"time"

	"github.com/warrenmq/warren/broker/leader/internal/loop"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/xmaps"
)

// RestorePatience is how long the due messages of a partly restored queue wait for the restore to make progress.
const RestorePatience = 15 * time.Minute

// restoreHolds delays a queue's due messages during a restore, because the restore may still load messages with earlier due times. A hold
// expires after RestorePatience, so that an abandoned restore does not block messages forever.
type restoreHolds struct {
	loop *loop.Loop
	wake func(queue.ID)

	holds   map[queue.ID]*restoreHold
	stalled stalledRestores // copy-on-write, because a release batch reads it concurrently
}

type restoreHold struct {
	loop.Timer
	loaded uint64
}

// stalledRestores records the restores that made no progress for RestorePatience, with the progress at which each one stalled.
type stalledRestores map[queue.ID]uint64

// holds reports whether a queue's due messages must wait for an unfinished restore that has not stalled. loaded is from PartlyLoaded.
func (s stalledRestores) holds(id queue.ID, loaded uint64) bool {
	return loaded != 0 && s[id] != loaded
}

// PartlyLoaded returns the progress of a queue's unfinished restore, or 0.
func PartlyLoaded(sq *queue.Queue) uint64 {
	if p := sq.RestoreProgress(); !p.Complete {
		return p.Messages
	}
	return 0
}

// watch tracks a queue's restore and reports whether its due messages must wait. The caller holds the state's lock.
func (r *restoreHolds) watch(sq *queue.Queue) bool {
	id, loaded := sq.ID(), PartlyLoaded(sq)
	if h := r.holds[id]; h != nil && h.loaded != loaded {
		r.forget(id)
	}
	if loaded != 0 && r.holds[id] == nil {
		r.start(id, sq.Settings().VHost, sq.Settings().Name, loaded)
	}
	return r.stalled.holds(id, loaded)
}

func (r *restoreHolds) start(id queue.ID, vhost, name string, loaded uint64) {
	h := &restoreHold{loaded: loaded}
	h.Do = func() {
		r.loop.Logger.Warn("restore of a queue is incomplete and has stopped; its due messages no longer wait for it; run warrenctl restore again",
			"vhost", vhost, "queue", name, "loaded", loaded, "waited", RestorePatience)
		stalled := stalledRestores{id: loaded}
		maps.Copy(stalled, r.stalled)
		r.stalled = stalled
		r.wake(id)
	}
	xmaps.Put(&r.holds, id, h)
	r.loop.At(&h.Timer, time.Now().Add(RestorePatience))
}

func (r *restoreHolds) forget(id queue.ID) {
	if h := r.holds[id]; h != nil {
		r.loop.Cancel(&h.Timer)
		delete(r.holds, id)
	}
	if r.stalled[id] != 0 {
		r.stalled = maps.Clone(r.stalled)
		delete(r.stalled, id)
	}
}

// Restoring reports whether a restore is delaying a queue's due messages. The loaded argument is the result of PartlyLoaded.
func (r *Releaser) Restoring(id queue.ID, loaded uint64) bool {
	return r.restores.stalled.holds(id, loaded)
}

// Forget stops tracking the restore of a deleted queue.
func (r *Releaser) Forget(id queue.ID) { r.restores.forget(id) }
