package cluster

import (
	"context"
	"maps"

	"github.com/warrenmq/warren/broker/queue"
)

// irreversible reports whether a change of settings has effects that changing them back does not undo. Resuming a queue
// delivers messages, and a change of deduplication drops messages or forgets IDs.
func irreversible(have, want queue.Settings) bool {
	return have.Paused && !want.Paused || have.Deduplication != want.Deduplication
}

// takeIrreversible removes the queues with irreversible changes from configure, and returns them.
func (r *reconciler) takeIrreversible(configure map[queue.ID]queue.Settings) map[queue.ID]struct{} {
	taken := make(map[queue.ID]struct{})
	r.log.Locked(func(s *queue.State) {
		for id, want := range configure {
			if q := s.Queue(id); q != nil && irreversible(q.Settings(), want) {
				taken[id] = struct{}{}
				delete(configure, id)
			}
		}
	})
	return taken
}

// configureCurrent configures queues after a read barrier. This node's definitions can be older than the queues'
// settings, for example just after a restart.
func (r *reconciler) configureCurrent(ctx context.Context, queues map[queue.ID]struct{}) error {
	if len(queues) == 0 {
		return nil
	}
	if err := r.meta.Current(ctx); err != nil {
		return err
	}
	configure := r.changes(queues).configure
	return forEach(maps.Keys(configure), func(id queue.ID) error { return r.engine.Configure(ctx, id, configure[id]) })
}
