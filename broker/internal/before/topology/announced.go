package topology

import (
	"errors"

	"github.com/warrenmq/warren/broker/queue"
)

// The deletion of a temporary queue can be announced to all nodes before it is committed. Until the commit, the queue is still defined, but
// clients must not find it. Announcements are not part of the replicated state, so Apply must not depend on anything in this file.

// ErrDeletionAnnounced means that a queue's deletion is not committed yet. Repeat the lookup after a read barrier.
var ErrDeletionAnnounced = errors.New("the queue is being deleted")

// SetAnnouncedDeletions sets the function behind DeletionAnnounced.
func (t *Topology) SetAnnouncedDeletions(announced func(queue.ID) bool) { t.announced = announced }

// DeletionAnnounced reports whether this node knows of an uncommitted deletion of the queue.
func (t *Topology) DeletionAnnounced(id queue.ID) bool { return t.announced != nil && t.announced(id) }

// LiveQueue is like Queue, but returns nil if the queue's deletion has been announced.
func (t *Topology) LiveQueue(vhost, name string) *Queue {
	if q := t.Queue(vhost, name); q != nil && !(q.Temporary() && t.DeletionAnnounced(q.ID)) {
		return q
	}
	return nil
}

// Temporary reports whether q is an exclusive or auto-delete queue that is not replicated.
func (q *Queue) Temporary() bool { return q.Group == 0 && (q.Exclusive || q.AutoDelete) }
