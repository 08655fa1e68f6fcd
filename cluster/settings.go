package cluster

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/wait"
)

// A queue's settings reach its group in two ways. First, the node that changes a definition pushes the settings before responding. The push
// works even if the group's leader has not seen the new definition yet. Second, the leader's reconciler applies any missed updates. Every
// update carries a revision, and the highest revision wins.

// configure sends a queue's current settings to its group. It returns nil if the queue has been deleted in the meantime, because the
// caller's change to the definition had already succeeded by then.
func (d *Definitions) configure(ctx context.Context, q *topology.Queue) error {
	c, defined := currentSettings(d.cfg.Meta, q.ID)
	if !defined {
		return nil
	}
	err := d.cfg.Edge.Revise(ctx, c)
	if errors.Is(err, leader.ErrNoQueue) {
		if _, defined := Locate(d.cfg.Meta, q.ID); !defined {
			return nil
		}
	}
	return err
}

// currentSettings reads a queue's settings together with their revision.
func currentSettings(m Meta, id queue.ID) (c queue.Revise, defined bool) {
	m.View(func(t *topology.Topology) {
		if q := t.QueueByID(id); q != nil {
			c, defined = queue.Revise{Queue: id, Revision: t.SettingsRevision(), Settings: t.Settings(q)}, true
		}
	})
	return c, defined
}

// reviseAtOnce is the number of queues whose settings share a request and a log entry. A sender waits for each commit before it continues,
// so the group's other work runs in between.
const reviseAtOnce = 256

// currentSettingsOf is like currentSettings for several queues. It omits those that are deleted.
func currentSettingsOf(m Meta, queues []queue.ID, pacer *wait.Pacer) []queue.Revise {
	list := make([]queue.Revise, 0, len(queues))
	for _, id := range queues {
		pacer.Step()
		if c, defined := currentSettings(m, id); defined {
			list = append(list, c)
		}
	}
	return list
}

// configureCurrent refreshes the definitions with a read barrier, then configures the queues. Revisions alone do not keep stale settings
// out. Suppose that a policy was set and then removed, and neither change reached the group. A node that has seen only the first change
// would send the removed policy, and the group would accept it as the newest revision.
func (r *reconciler) configureCurrent(ctx context.Context, queues []queue.ID) error {
	if r.group == TransientGroup {
		queues = r.withoutAnnouncedDeletions(queues)
	}
	if len(queues) == 0 {
		return nil
	}
	// Never send a lower revision than the queue already has, because the queue would ignore the update. The current definitions can have a
	// lower revision after a forced recovery has shortened the meta group's log.
	floors := make(map[queue.ID]uint64, len(queues))
	for part := range slices.Chunk(queues, compareAtOnce) {
		r.log.Locked(func(s *queue.State) {
			for _, id := range part {
				if q := s.Queue(id); q != nil {
					floors[id] = q.Revision()
				}
			}
		})
	}
	if err := r.meta.Current(ctx); err != nil {
		return err
	}
	var pacer wait.Pacer
	for part := range slices.Chunk(queues, reviseAtOnce) {
		list := slices.DeleteFunc(currentSettingsOf(r.meta, part, &pacer), r.hasSettings)
		for i := range list {
			list[i].Revision = max(list[i].Revision, floors[list[i].Queue])
		}
		if err := r.engine.ReviseAll(ctx, list); err != nil {
			return err
		}
	}
	return nil
}

func (r *reconciler) withoutAnnouncedDeletions(queues []queue.ID) (left []queue.ID) {
	for part := range slices.Chunk(queues, compareAtOnce) {
		r.meta.View(func(t *topology.Topology) { left = append(left, slices.DeleteFunc(part, t.DeletionAnnounced)...) })
	}
	return left
}

func (r *reconciler) hasSettings(c queue.Revise) (yes bool) {
	r.log.Locked(func(s *queue.State) {
		q := s.Queue(c.Queue)
		yes = q != nil && q.Settings() == c.Settings
	})
	return yes
}

// verifySettings corrects any outdated queue settings left by an earlier leader. It returns false if ctx ends first.
func (r *reconciler) verifySettings(ctx context.Context) bool {
	for {
		err := r.configureDiffering(ctx)
		if err == nil {
			return true
		}
		r.logger.Debug("cannot verify the settings of a queue group; will retry", "group", r.group, "error", err)
		if !wait.Sleep(ctx, 100*time.Millisecond) {
			return false
		}
	}
}

func (r *reconciler) configureDiffering(ctx context.Context) error {
	if err := r.meta.Current(ctx); err != nil {
		return err
	}
	var queues []queue.ID
	r.compare(r.defined(), func(id queue.ID, want *definition, q *queue.Queue) {
		if want.differsFrom(q) {
			queues = append(queues, id)
		}
	})
	return r.configureCurrent(ctx, queues)
}
