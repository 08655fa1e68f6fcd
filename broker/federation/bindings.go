package federation

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xmaps"
	"github.com/warrenmq/warren/internal/xslices"
)

// boundFrom is the binding argument that records which links propagated a binding, most recent first.
const boundFrom = "x-bound-from"

// upstreamBinding is the copy of a local binding on the upstream. Local bindings with equal routing keys and arguments share one.
type upstreamBinding struct {
	identity  string
	key       string
	arguments wire.Table
	users     int
}

// bindingCopier tracks which bindings a link has copied to its upstream.
type bindingCopier struct {
	maxHops                        int16
	cluster, vhost, exchange       string // downstream names; exchange is in the form that x-bound-from uses
	upstreamCluster, upstreamVHost string

	local  map[*topology.Binding]*upstreamBinding // upstream copy of each local binding; nil if the binding must not be propagated
	copies map[string]*upstreamBinding
}

// bindingChanges lists the upstream bindings to add (in the order they were created locally) and to remove. Apply the additions first.
// Otherwise, when one binding replaces another, the upstream would briefly have neither and the link would miss messages.
type bindingChanges struct{ add, remove []*upstreamBinding }

// update compares the local exchange's current bindings with those already copied, and returns the changes to make on the upstream.
func (c *bindingCopier) update(current []*topology.Binding) (changes bindingChanges) {
	gone := c.local
	c.local = make(map[*topology.Binding]*upstreamBinding, len(current))
	var added []*topology.Binding
	for _, b := range current {
		if copied, known := gone[b]; known {
			c.local[b] = copied
			delete(gone, b)
		} else {
			added = append(added, b)
		}
	}
	slices.SortFunc(added, bySerial)
	for _, b := range added {
		copied := c.copyOf(b)
		c.local[b] = copied
		if copied == nil {
			continue
		}
		copied.users++
		if copied.users == 1 {
			xmaps.Put(&c.copies, copied.identity, copied)
			changes.add = append(changes.add, copied)
		}
	}
	for _, b := range slices.SortedFunc(maps.Keys(gone), bySerial) {
		if copied := gone[b]; copied != nil {
			copied.users--
			if copied.users == 0 {
				delete(c.copies, copied.identity)
				changes.remove = append(changes.remove, copied)
			}
		}
	}
	return changes
}

func bySerial(a, b *topology.Binding) int { return cmp.Compare(a.Serial, b.Serial) }

// copyOf returns the binding to create on the upstream for b. It returns nil if b has reached the hop limit or came from that upstream.
func (c *bindingCopier) copyOf(b *topology.Binding) *upstreamBinding {
	identity := (&topology.Binding{RoutingKey: b.RoutingKey, Arguments: b.Arguments}).Identity()
	if copied := c.copies[identity]; copied != nil {
		return copied
	}
	hops := int64(c.maxHops)
	path, _ := b.Arguments[boundFrom].([]any)
	if len(path) > 0 {
		latest, _ := path[0].(map[string]any)
		left, _ := topology.Integer(latest["hops"])
		if left <= 1 || topology.Visited(path, c.upstreamCluster, c.upstreamVHost) {
			return nil
		}
		hops = min(hops, left-1)
	}
	arguments := wire.Table{}
	maps.Copy(arguments, b.Arguments)
	hop := wire.Table{"cluster-name": c.cluster, "vhost": c.vhost, "exchange": c.exchange, "hops": int16(hops)}
	arguments[boundFrom] = append([]any{hop}, path...)
	return &upstreamBinding{identity: identity, key: topology.CoveringKey(b.RoutingKey), arguments: wireTable(arguments)}
}

// wireTable converts a definition's arguments to a wire.Table. A type conversion is not enough, because the decimal types differ.
func wireTable(arguments topology.Arguments) wire.Table {
	table := make(wire.Table, len(arguments))
	for name, value := range arguments {
		table[name] = wireValue(value)
	}
	return table
}

func wireValue(value any) any {
	switch v := value.(type) {
	case topology.Decimal:
		return wire.Decimal(v)
	case map[string]any:
		return wireTable(v)
	case []any:
		return xslices.Map(v, wireValue)
	}
	return value
}

// bindingWatchers wakes links when the bindings of their exchanges change.
type bindingWatchers struct {
	mu        sync.Mutex
	exchanges map[exchangeName][]chan struct{}
}

type exchangeName struct{ vhost, name string }

// watch returns a channel that signals changes to the bindings of x. Call stop to end the watch.
func (w *bindingWatchers) watch(x exchangeName) (changed <-chan struct{}, stop func()) {
	c := make(chan struct{}, 1)
	w.mu.Lock()
	defer w.mu.Unlock()
	xmaps.Put(&w.exchanges, x, append(w.exchanges[x], c))
	return c, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.exchanges[x] = slices.DeleteFunc(w.exchanges[x], func(other chan struct{}) bool { return other == c })
		if len(w.exchanges[x]) == 0 {
			delete(w.exchanges, x)
		}
	}
}

func (w *bindingWatchers) notify(changes []topology.Change) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.exchanges) == 0 {
		return
	}
	for _, c := range changes {
		if c.Binding != nil {
			wake(w.exchanges[exchangeName{c.VHost, c.Binding.Source}])
		} else if c.Kind == topology.Reset {
			for _, watchers := range w.exchanges {
				wake(watchers)
			}
		}
	}
}

func wake(watchers []chan struct{}) {
	for _, c := range watchers {
		wait.Signal(c)
	}
}
