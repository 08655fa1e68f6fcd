package meta

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/events"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xmaps"
)

// maxDeletions is the number of pending deletions at which a node commits its further deletions in the ordinary way.
const maxDeletions = 256

// deletions holds the announced deletions that this node has not applied yet. Such a deletion is final, and already in effect here:
//
//   - The routing table does not have the queue (WatchRoutes).
//   - Lookups for clients do not find the queue (topology.LiveQueue).
//   - Every batch that this node proposes carries the deletion, so its commands are applied after the deletion.
//   - A read barrier commits the deletion first.
//
// An HTTP request also tries to commit the deletion first. It gives up 1 s after the newest announcement, so a listing without a majority
// can include the queue.
type deletions struct {
	self   process
	fsm    *fsm
	routes []func([]topology.Change) // called under fsm.order
	added  chan struct{}             // signals a new deletion
	binds  *pendingBinds

	mu      sync.Mutex             // taken after the locks of fsm
	pending map[queue.ID]*deletion // changed only under fsm.order
}

// deletion is one announced deletion.
type deletion struct {
	queue   queue.ID
	since   time.Time
	own     bool          // whether this process hosts the queue
	actor   string        // the user reported in the deletion's events
	carried atomic.Bool   // whether this node has sent a batch with the deletion
	applied chan struct{} // closed when this node has applied the deletion

	round *announcement // nil until an own deletion is passed to the announcer; guarded by announcer.mu
}

func newDeletions(self process, f *fsm) *deletions {
	return &deletions{self: self, fsm: f, binds: newPendingBinds(), added: make(chan struct{}, 1), pending: make(map[queue.ID]*deletion)}
}

// WatchRoutes is like Watch, but reports the removal of a queue and its bindings as soon as the queue's deletion is announced.
// Call it before Run.
func (d *deletions) WatchRoutes(w func([]topology.Change)) {
	d.routes = append(d.routes, w)
	reported := func(c topology.Change) bool { return c.Queue != nil && c.Queue.Temporary() && d.has(c.Queue.ID) }
	d.fsm.watch(func(changes []topology.Change) {
		if slices.ContainsFunc(changes, reported) {
			changes = slices.DeleteFunc(slices.Clone(changes), reported)
		}
		w(changes)
	})
}

func (d *deletions) find(id queue.ID) *deletion {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.pending[id]
}

func (d *deletions) has(id queue.ID) bool { return d.find(id) != nil }

func (d *deletions) list() []*deletion {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Collect(maps.Values(d.pending))
}

// carry returns the IDs of the deleted queues in ascending order, for a batch that is about to be sent.
func (d *deletions) carry() []uint64 {
	pending := d.list()
	for _, one := range pending {
		one.carried.Store(true)
	}
	return queueIDs(pending)
}

func queueIDs(list []*deletion) (ids []uint64) {
	for _, one := range list {
		ids = append(ids, uint64(one.queue))
	}
	slices.Sort(ids)
	return ids
}

// begin puts c into effect on this node if c deletes only temporary queues of this process. Otherwise it returns no deletions.
func (d *deletions) begin(ctx context.Context, c topology.Command) (begun []*deletion, r topology.Result) {
	switch c.(type) {
	case topology.DeleteQueue, topology.DeleteOwned:
	default:
		return nil, r
	}
	r.Changes = d.update(func(s *state) (changes []topology.Change) {
		queues := deletedBy(s.topology, c)
		needsCommit := func(q *topology.Queue) bool { return !d.hosts(q) || !d.selfContained(s, q) }
		if s.level < level.Fourth || len(d.pending)+len(queues) > maxDeletions || slices.ContainsFunc(queues, needsCommit) {
			return nil
		}
		for _, q := range queues {
			changes = append(changes, d.add(s.topology, q, events.Actor(ctx))...)
			begun = append(begun, d.find(q.ID))
			if _, named := c.(topology.DeleteQueue); named {
				r.Queue = q
			}
		}
		return changes
	})
	return begun, r
}

// deletedBy returns the queues that c is certain to delete.
func deletedBy(t *topology.Topology, c topology.Command) []*topology.Queue {
	switch c := c.(type) {
	case topology.DeleteOwned:
		return t.QueuesOf(c.Owner)
	case topology.DeleteQueue:
		if q := t.Queue(c.VHost, c.Name); q != nil && q.ID == c.ID && (c.Connection == "" || topology.CheckExclusive(q, c.Connection) == nil) {
			return []*topology.Queue{q}
		}
	}
	return nil
}

// receive records another node's deletions. It reports whether all their effects are visible on this node.
func (d *deletions) receive(ids []uint64) (complete bool) {
	complete = true
	d.update(func(s *state) (changes []topology.Change) {
		for _, id := range ids {
			switch q := s.topology.QueueByID(queue.ID(id)); {
			case q != nil && q.Temporary():
				changes = append(changes, d.add(s.topology, q, "")...)
				complete = complete && d.selfContained(s, q)
			case q != nil || queue.ID(id) > s.topology.LastID(): // a higher ID means that this node has not applied the declaration yet
				complete = false
			}
		}
		return changes
	})
	return complete
}

func (d *deletions) hosts(q *topology.Queue) bool {
	return q.Temporary() && d.self == process{q.Home, q.HomeEpoch}
}

// selfContained reports whether deleting q removes only q and its bindings. An auto-delete exchange could be removed too, if it is bound to
// q or if a bind to q can still commit. Only its own connection can bind an exclusive queue.
func (d *deletions) selfContained(s *state, q *topology.Queue) bool {
	if !q.Exclusive && d.binds.mayApply(queueName{q.VHost, q.Name}, s.sessions.floor(d.self)) {
		return false
	}
	t := s.topology
	return !slices.ContainsFunc(t.BindingsTo(q.VHost, q.Name, false), func(b *topology.Binding) bool {
		return t.Exchange(b.VHost, b.Source).AutoDelete
	})
}

// update calls f between two log entries, and passes the changes that it returns to the routing table.
func (d *deletions) update(f func(*state) []topology.Change) (changes []topology.Change) {
	d.fsm.order.Lock()
	defer d.fsm.order.Unlock()
	d.fsm.view(func(s *state) { changes = f(s) })
	if len(changes) > 0 {
		for _, watch := range d.routes {
			watch(changes)
		}
		wait.Signal(d.added)
	}
	return changes
}

// add records a deletion and returns its changes, unless it is already known. Only the callback of update may call it.
func (d *deletions) add(t *topology.Topology, q *topology.Queue, actor string) (changes []topology.Change) {
	if d.has(q.ID) {
		return nil
	}
	for _, b := range t.BindingsTo(q.VHost, q.Name, false) {
		changes = append(changes, topology.Change{Kind: topology.BindingRemoved, VHost: q.VHost, Queue: q, Binding: b})
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.pending[q.ID] = &deletion{queue: q.ID, since: time.Now(), own: d.hosts(q), actor: actor, applied: make(chan struct{})}
	return append(changes, topology.Change{Kind: topology.QueueRemoved, VHost: q.VHost, Queue: q})
}

// prune drops the deletions that have been applied. The caller holds fsm.order, and has notified the watchers.
func (d *deletions) prune() {
	d.fsm.view(func(s *state) {
		d.mu.Lock()
		defer d.mu.Unlock()
		for id, one := range d.pending {
			if s.topology.QueueByID(id) == nil {
				delete(d.pending, id)
				close(one.applied)
			}
		}
	})
}

// deleteAnnounced applies the deletions that a batch carries. Queue IDs are never reused, so a repeated deletion has no effect.
func (s *state) deleteAnnounced(ids []uint64, eff *effects, source *eventSource) {
	for _, id := range ids {
		q := s.topology.QueueByID(queue.ID(id))
		if s.level < level.Fourth || q == nil || !q.Temporary() {
			continue
		}
		r, err := s.topology.Apply(topology.DeleteQueue{VHost: q.VHost, Name: q.Name, ID: q.ID})
		if err != nil {
			panic("meta: cannot delete a queue that is defined: " + err.Error())
		}
		eff.changes = append(eff.changes, r.Changes...)
		source.deleted(s, q.ID, r.Changes)
	}
}

// queueName identifies the destination of a binding.
type queueName struct{ vhost, name string }

// pendingBinds tracks the queues that this process's uncommitted bind commands refer to. Such a command can be applied before a deletion
// that was announced after the command was sent.
type pendingBinds struct {
	mu        sync.Mutex // taken after the locks of fsm
	inFlight  map[queueName]int
	abandoned map[queueName]uint64 // upper bound of the command numbers of the queue's abandoned binds
	floor     uint64               // the session floor at which abandoned was last pruned
}

func newPendingBinds() *pendingBinds {
	return &pendingBinds{inFlight: make(map[queueName]int), abandoned: make(map[queueName]uint64)}
}

func (p *pendingBinds) begin(q queueName) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.inFlight[q]++
}

// end records the end of the wait for a bind. If the bind may have been abandoned, abandoned is at least its command number, and otherwise
// 0. floor is this process's session floor.
func (p *pendingBinds) end(q queueName, abandoned, floor uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	xmaps.Add(&p.inFlight, q, -1)
	if floor > p.floor {
		p.floor = floor
		maps.DeleteFunc(p.abandoned, func(_ queueName, number uint64) bool { return number < floor })
	}
	if abandoned != 0 && abandoned >= p.floor {
		p.abandoned[q] = max(p.abandoned[q], abandoned)
	}
}

// mayApply reports whether a bind to q can still be applied, given this process's session floor.
func (p *pendingBinds) mayApply(q queueName, floor uint64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	number, abandoned := p.abandoned[q]
	return p.inFlight[q] > 0 || (abandoned && number >= floor)
}
