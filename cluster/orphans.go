package cluster

import (
	"cmp"
	"maps"
	"slices"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/health"
)

// An orphan is a queue whose declaration the meta group has lost by going back in time. Its ID is one that the definitions have skipped
// (topology.Topology.Skipped). The group keeps it until an operator recovers it.

// maxReportedOrphans limits a node's report. Further orphans appear as the first ones are recovered.
const maxReportedOrphans = 100

// keeps reports whether the group must keep a queue as an orphan. A transient queue is dropped, so that its clients declare it again.
func (r *reconciler) keeps(t *topology.Topology, id queue.ID) bool {
	return r.group != TransientGroup && t.Skipped(id)
}

// findOrphans searches the whole group.
func (r *reconciler) findOrphans() {
	var ids []queue.ID
	r.log.Locked(func(s *queue.State) {
		ids = s.InTransit()
		s.Each(func(q *queue.Queue) { ids = append(ids, q.ID()) })
	})
	found := make(map[queue.ID]bool)
	for part := range slices.Chunk(ids, compareAtOnce) {
		r.meta.View(func(t *topology.Topology) {
			for _, id := range part {
				if r.keeps(t, id) || (r.group != TransientGroup && id > t.LastID()) { // the next entry may skip the ID
					found[id] = r.logged[id]
				}
			}
		})
	}
	r.logged = found
	r.undefined.Store(new(slices.Sorted(maps.Keys(found))))
	r.logOrphans()
}

// logOrphans logs each orphan that has messages, once.
func (r *reconciler) logOrphans() {
	for _, o := range r.orphans() {
		if id := queue.ID(o.ID); !r.logged[id] {
			r.logged[id] = true
			r.logger.Error("orphaned queue found: the meta group has gone back in time and lost its declaration; "+
				"its messages are kept until you run warrenctl recover_orphaned_queue",
				"id", o.ID, "group", r.group, "vhost", o.VHost, "queue", o.Name, "messages", o.Messages)
		}
	}
}

// orphanIDs returns the group's orphans in ascending order, including empty ones. Any goroutine may call it.
func (r *reconciler) orphanIDs() (ids []queue.ID) {
	if undefined := r.undefined.Load(); undefined != nil && len(*undefined) > 0 {
		r.meta.View(func(t *topology.Topology) {
			ids = slices.DeleteFunc(slices.Clone(*undefined), func(id queue.ID) bool { return !r.keeps(t, id) })
		})
	}
	return ids
}

// orphans describes the orphans that have messages.
func (r *reconciler) orphans() (list []health.Orphan) {
	for part := range slices.Chunk(r.orphanIDs(), compareAtOnce) {
		r.log.Locked(func(s *queue.State) {
			for _, id := range part {
				q := cmp.Or(s.Queue(id), s.Queue(queue.CopyID(id)))
				if q == nil || storedMessages(q) == 0 {
					continue
				}
				move, _ := s.Relocation(id)
				list = append(list, describeOrphan(id, r.group, q, move.Phase == queue.Copying))
			}
		})
	}
	return list
}

func storedMessages(q *queue.Queue) uint64 {
	return q.Messages() + q.Scheduled() + q.PendingDeadLetters()
}

func describeOrphan(id queue.ID, group uint64, q *queue.Queue, isCopy bool) health.Orphan {
	s := q.Settings()
	o := health.Orphan{
		ID: uint64(id), Group: group, VHost: s.VHost, Name: s.Name, Type: "classic", Copy: isCopy,
		Messages: storedMessages(q),
	}
	switch {
	case s.Stream:
		o.Type = "stream"
	case s.Quorum:
		o.Type = "quorum"
	default:
		o.MaxPriority = s.MaxPriority
	}
	if s.DeadLetters {
		o.DeadLetterExchange = &s.DeadLetterExchange
	}
	if s.DeadLetters && s.HasDeadLetterKey {
		o.DeadLetterKey = &s.DeadLetterKey
	}
	return o
}

// HasOrphans reports whether a group has orphaned queues with messages. That is known only if this node leads the group and has searched it.
func (e *Engines) HasOrphans(group uint64) (has, known bool) {
	e.mu.RLock()
	r, leads := e.running[group]
	e.mu.RUnlock()
	if !leads || r.reconciler.undefined.Load() == nil {
		return false, false
	}
	return len(r.reconciler.orphans()) > 0, true
}

// Orphans lists the orphaned queues with messages in the groups that this node leads.
func (e *Engines) Orphans() (list []health.Orphan) {
	e.mu.RLock()
	leading := slices.Collect(maps.Values(e.running))
	e.mu.RUnlock()
	for _, r := range leading {
		list = append(list, r.reconciler.orphans()...)
	}
	slices.SortFunc(list, func(a, b health.Orphan) int { return cmp.Or(cmp.Compare(a.ID, b.ID), cmp.Compare(a.Group, b.Group)) })
	return list[:min(len(list), maxReportedOrphans)]
}
