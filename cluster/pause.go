package cluster

import (
	"context"
	"fmt"
	"maps"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

// pauseQueue pauses or resumes a queue, and returns when the queue's leader has applied the change. It waits for the
// leader even if the definition does not change, because the request may be the retry of one that timed out.
func (d *Definitions) pauseQueue(ctx context.Context, c topology.PauseQueue) (r topology.Result, err error) {
	if d.View(func(t *topology.Topology) { err = t.RequirePausing() }); err != nil {
		return r, err
	}
	if r, err = d.apply(ctx, c); err != nil {
		return r, err
	}
	if err := d.reconfigure(ctx, r.Queue); err != nil {
		return r, fmt.Errorf("the change to queue %q is stored, and takes effect when its leader responds: %w", c.Name, err)
	}
	return r, nil
}

// takeResuming removes the queues that the new settings would resume from configure, and returns them.
func (r *reconciler) takeResuming(configure map[queue.ID]queue.Settings) map[queue.ID]struct{} {
	resuming := make(map[queue.ID]struct{})
	r.log.Locked(func(s *queue.State) {
		for id, want := range configure {
			if q := s.Queue(id); q != nil && q.Settings().Paused && !want.Paused {
				resuming[id] = struct{}{}
				delete(configure, id)
			}
		}
	})
	return resuming
}

// resume configures paused queues after a read barrier. This node's definitions can be older than the pause, for
// example just after a restart, and a delivery cannot be taken back.
func (r *reconciler) resume(ctx context.Context, queues map[queue.ID]struct{}) error {
	if len(queues) == 0 {
		return nil
	}
	if err := r.meta.Current(ctx); err != nil {
		return err
	}
	configure := r.changes(queues).configure
	return forEach(maps.Keys(configure), func(id queue.ID) error { return r.engine.Configure(ctx, id, configure[id]) })
}
