package topology

import (
	"slices"

	"github.com/warrenmq/warren/broker/queue"
)

// Doubt is an immutable set of temporary queues that are still defined, but whose deletion may have been announced before this process
// started. No response to a client may depend on whether such a queue exists.
type Doubt map[queue.ID]bool

// Any reports whether any of the queues is in doubt.
func (d Doubt) Any(ids []queue.ID) bool {
	return len(d) > 0 && slices.ContainsFunc(ids, func(id queue.ID) bool { return d[id] })
}

// Named reports whether the named queue is in doubt.
func (d Doubt) Named(t *Topology, vhost, name string) bool {
	q := t.Queue(vhost, name)
	return q != nil && d[q.ID]
}

// Affects reports whether the result of c can depend on a queue in doubt.
func (d Doubt) Affects(t *Topology, c Command) bool {
	switch c := c.(type) {
	case DeclareQueue:
		if q := t.Queue(c.Queue.VHost, c.Queue.Name); q != nil {
			return d[q.ID]
		}
		v := t.vhosts[c.Queue.VHost]
		return len(d) > 0 && v != nil && t.checkQueueLimits(v, c) != nil
	case CreateSuperStream:
		return len(d) > 0 && slices.ContainsFunc(c.Steps(), func(step Command) bool { return d.Affects(t, step) })
	case Bind:
		return !c.Binding.ToExchange && d.Named(t, c.Binding.VHost, c.Binding.Destination)
	case Unbind:
		return !c.Binding.ToExchange && d.Named(t, c.Binding.VHost, c.Binding.Destination)
	case DeleteExchange:
		if !c.IfUnused {
			return false
		}
		for b := range t.EachBindingFrom(c.VHost, c.Name) {
			if !b.ToExchange && d.Named(t, b.VHost, b.Destination) {
				return true
			}
		}
	}
	return false
}
