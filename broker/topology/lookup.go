package topology

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/errcode"
)

// VHosts lists the names of the vhosts, sorted.
func (t *Topology) VHosts() []string { return slices.Sorted(maps.Keys(t.vhosts)) }

// VHost returns the named vhost, or nil if it does not exist.
func (t *Topology) VHost(name string) *VHost {
	if v := t.vhosts[name]; v != nil {
		return v.def
	}
	return nil
}

// Limits returns the limits of a vhost. The map must not be modified.
func (t *Topology) Limits(vhost string) map[string]int64 {
	if v := t.vhosts[vhost]; v != nil {
		return v.limits
	}
	return nil
}

// Bound reports whether the binding exists.
func (t *Topology) Bound(b *Binding) bool {
	v := t.vhosts[b.VHost]
	return v != nil && v.bindings.find(b) != nil
}

// Serial returns the serial number of the most recently created exchange or binding.
func (t *Topology) Serial() uint64 { return t.serial }

// Exchange returns the named exchange, or nil if it does not exist.
func (t *Topology) Exchange(vhost, name string) *Exchange {
	if v := t.vhosts[vhost]; v != nil {
		return v.exchanges[name]
	}
	return nil
}

// Queue returns the named queue, or nil if it is missing or hidden.
func (t *Topology) Queue(vhost, name string) *Queue {
	if v := t.vhosts[vhost]; v != nil {
		return v.queues[name]
	}
	return nil
}

// QueueByID returns the queue with the given ID, or nil.
func (t *Topology) QueueByID(id queue.ID) *Queue { return t.byID[id] }

// QueuesAt lists the transient queues on a node, sorted by ID.
func (t *Topology) QueuesAt(home string) []*Queue { return t.homes.sorted(home) }

// QueuesIn lists the replicated queues of a group, sorted by ID.
func (t *Topology) QueuesIn(group uint64) []*Queue { return t.groups.sorted(groupKey(group)) }

// CountIn returns the number of replicated queues in a group.
func (t *Topology) CountIn(group uint64) int { return len(t.groups[groupKey(group)]) }

// CountAt returns the number of transient queues on a node.
func (t *Topology) CountAt(home string) int { return len(t.homes[home]) }

// QueueCount returns the number of queues, including hidden ones.
func (t *Topology) QueueCount() int { return len(t.byID) }

// LastID returns the highest queue ID assigned or skipped so far.
func (t *Topology) LastID() queue.ID { return t.lastID }

// Revisions returns the number of commands that may have changed the arguments or policies of existing queues. Snapshots omit this number,
// so only values from the same Topology are comparable.
func (t *Topology) Revisions() uint64 { return t.revisions }

// QueuesOf lists the exclusive queues of a connection, sorted by ID.
func (t *Topology) QueuesOf(owner string) []*Queue { return t.owned.sorted(owner) }

// Exchanges lists the exchanges of a vhost, sorted by name.
func (t *Topology) Exchanges(vhost string) []*Exchange {
	v := t.vhosts[vhost]
	if v == nil {
		return nil
	}
	return slices.SortedFunc(maps.Values(v.exchanges), func(a, b *Exchange) int { return cmp.Compare(a.Name, b.Name) })
}

// VHostCount counts the virtual hosts.
func (t *Topology) VHostCount() int { return len(t.vhosts) }

// ExchangeCount counts the exchanges of a vhost.
func (t *Topology) ExchangeCount(vhost string) int {
	if v := t.vhosts[vhost]; v != nil {
		return len(v.exchanges)
	}
	return 0
}

// Queues lists the queues of a vhost, sorted by name. Hidden queues are omitted.
func (t *Topology) Queues(vhost string) []*Queue {
	if v := t.vhosts[vhost]; v != nil {
		return v.appendQueues(nil)
	}
	return nil
}

// EachQueueWithPrefix yields a vhost's queues whose names begin with prefix, sorted by name. The definitions must not change during the
// iteration.
func (t *Topology) EachQueueWithPrefix(vhost, prefix string) iter.Seq[*Queue] {
	if v := t.vhosts[vhost]; v != nil {
		return v.queuesWithPrefix(prefix)
	}
	return func(func(*Queue) bool) {}
}

func sortedQueues(queues map[string]*Queue) []*Queue {
	return slices.SortedFunc(maps.Values(queues), func(a, b *Queue) int { return cmp.Compare(a.Name, b.Name) })
}

// Bindings lists the bindings of a vhost, sorted by source, destination and key. The implicit bindings of the default
// exchange are omitted.
func (t *Topology) Bindings(vhost string) []*Binding {
	v := t.vhosts[vhost]
	if v == nil {
		return nil
	}
	return slices.AppendSeq(slices.Grow([]*Binding(nil), v.bindings.len()), v.bindings.all)
}

// BindingsFrom lists the bindings with the given source exchange.
func (t *Topology) BindingsFrom(vhost, exchange string) []*Binding {
	if v := t.vhosts[vhost]; v != nil {
		return slices.AppendSeq([]*Binding{}, v.bindings.from(exchange))
	}
	return nil
}

// EachBindingFrom yields an exchange's outgoing bindings in no particular order. It does not copy them. The definitions must not change
// during the iteration.
func (t *Topology) EachBindingFrom(vhost, exchange string) iter.Seq[*Binding] {
	if v := t.vhosts[vhost]; v != nil {
		return v.bindings.from(exchange)
	}
	return func(func(*Binding) bool) {}
}

// BindingsTo lists the bindings with the given destination.
func (t *Topology) BindingsTo(vhost, destination string, exchange bool) []*Binding {
	if v := t.vhosts[vhost]; v != nil {
		return slices.AppendSeq([]*Binding{}, v.bindings.to(end{destination, exchange}))
	}
	return nil
}

// FindQueue looks up a queue for a client operation, including a passive declare. It fails with 404 if the queue is missing, and with 405
// if the queue is exclusive to another connection. It can also fail with ErrDeletionAnnounced.
func (t *Topology) FindQueue(vhost, name, connection string) (*Queue, error) {
	q := t.Queue(vhost, name)
	if q == nil {
		return nil, notFound(queueNamed(vhost, name))
	}
	if q.Temporary() && t.DeletionAnnounced(q.ID) {
		return nil, ErrDeletionAnnounced
	}
	if err := CheckExclusive(q, connection); err != nil {
		return nil, err
	}
	return q, nil
}

// FindExchange looks up an exchange for a passive declare. It fails with 403 for the default exchange, and with 404 if the exchange is
// missing. The caller must report errors in this order: the 403, a failed permission check, the 404.
func (t *Topology) FindExchange(vhost, name string) (*Exchange, error) {
	if err := checkNotDefault(name); err != nil {
		return nil, err
	}
	x := t.Exchange(vhost, name)
	if x == nil {
		return nil, ExchangeNotFound(vhost, name)
	}
	return x, nil
}

// ExchangeNotFound returns the error for a publish to a missing exchange.
func ExchangeNotFound(vhost, name string) error { return notFound(exchangeNamed(vhost, name)) }

// CheckPublish refuses a client's publish to an internal exchange.
func CheckPublish(x *Exchange) error {
	if x.Internal {
		return refuse(ErrAccessRefused, "cannot publish to internal %v", exchangeNamed(x.VHost, x.Name))
	}
	return nil
}

// QueueInUse returns the error for queue.delete with if-unused on a queue that has consumers.
func QueueInUse(q *Queue) error {
	return errcode.InUse.Wrap(refuse(ErrPreconditionFailed, "%v in use", queueNamed(q.VHost, q.Name)))
}

// QueueNotEmpty returns the error for queue.delete with if-empty on a queue that has messages.
func QueueNotEmpty(q *Queue) error {
	return errcode.NotEmpty.Wrap(refuse(ErrPreconditionFailed, "%v not empty", queueNamed(q.VHost, q.Name)))
}
