package explain

import (
	"cmp"
	"slices"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/routing"
	"github.com/warrenmq/warren/broker/topology"
)

// definitions reads one virtual host for one report, and counts the report's work against its limits.
type definitions struct {
	view   func(func(*topology.Topology))
	vhost  string
	loaded map[string]*exchange

	work, steps, searched int // counted against maxBindings, maxSteps and maxNames
}

// exchange is an exchange with its bindings in creation order.
type exchange struct {
	*topology.Exchange
	bindings []*topology.Binding
	weight   int // the sum of the bindings' weights
	probe    *routing.Probe
}

func newDefinitions(view func(func(*topology.Topology)), vhost string) *definitions {
	return &definitions{view: view, vhost: vhost, loaded: make(map[string]*exchange)}
}

// weight is what a binding counts toward maxBindings. Large bindings count more, because they need more time and memory.
func weight(b *topology.Binding) int {
	selector, _ := b.Arguments[topology.JMSSelector].(string)
	return 1 + len(b.Arguments)/4 + (len(b.RoutingKey)+len(selector))/64
}

func (d *definitions) definition(name string) (x *topology.Exchange) {
	d.view(func(t *topology.Topology) { x = t.Exchange(d.vhost, name) })
	return x
}

// load returns an exchange with its bindings, or nil if they exceed the remaining work.
func (d *definitions) load(def *topology.Exchange, keys []string) *exchange {
	if def.Name == "" {
		return d.loadDefault(def, keys)
	}
	x := d.loaded[def.Name]
	if x == nil {
		x = &exchange{Exchange: def}
		d.view(func(t *topology.Topology) {
			for b := range t.EachBindingFrom(d.vhost, def.Name) {
				x.weight += weight(b)
				if d.work+x.weight > maxBindings {
					x.bindings = nil
					return
				}
				if b.ToExchange || routable(t, t.Queue(d.vhost, b.Destination)) {
					x.bindings = append(x.bindings, b)
				}
			}
		})
		d.loaded[def.Name] = x
	}
	if d.work+x.weight > maxBindings {
		return nil
	}
	d.work += x.weight
	if x.probe == nil {
		slices.SortFunc(x.bindings, func(a, b *topology.Binding) int { return cmp.Compare(a.Serial, b.Serial) })
		x.probe = routing.NewProbe(def, x.bindings)
	}
	return x
}

// loadDefault returns the default exchange with the implicit bindings of the queues that the keys name.
func (d *definitions) loadDefault(def *topology.Exchange, keys []string) *exchange {
	x := &exchange{Exchange: def}
	for _, key := range slices.Compact(slices.Sorted(slices.Values(keys))) {
		if d.queue(key) != nil {
			x.bindings = append(x.bindings, &topology.Binding{Destination: key, RoutingKey: key})
		}
	}
	x.probe = routing.NewProbe(def, x.bindings)
	return x
}

// routable reports whether q is a listed queue that still gets messages.
func routable(t *topology.Topology, q *topology.Queue) bool {
	return q != nil && !topology.IsReplyQueue(q.Name) && !(q.Temporary() && t.DeletionAnnounced(q.ID))
}

func (d *definitions) queue(name string) (q *topology.Queue) {
	d.view(func(t *topology.Topology) {
		if found := t.Queue(d.vhost, name); routable(t, found) {
			q = found
		}
	})
	return q
}

func (d *definitions) settings(q *topology.Queue) (s queue.Settings) {
	d.view(func(t *topology.Topology) { s = t.Settings(q) })
	return s
}

// similarQueue returns the name of a queue that is easily confused with name, or "".
func (d *definitions) similarQueue(name string) (found string) {
	d.view(func(t *topology.Topology) {
		if !d.maySearch(t.QueueCount()) {
			return
		}
		for _, q := range t.Queues(d.vhost) {
			if found == "" && similarity(q.Name, name) != "" && routable(t, q) {
				found = q.Name
			}
		}
	})
	return found
}

// similarExchange returns the name of an exchange that is easily confused with name, or "".
func (d *definitions) similarExchange(name string) (found string) {
	d.view(func(t *topology.Topology) {
		if !d.maySearch(t.ExchangeCount(d.vhost)) {
			return
		}
		for _, x := range t.Exchanges(d.vhost) {
			if found == "" && similarity(x.Name, name) != "" {
				found = x.Name
			}
		}
	})
	return found
}

// maySearch reports whether n more names may be searched for a suggestion, and if so, counts them.
func (d *definitions) maySearch(n int) bool {
	if d.searched+n > maxNames {
		return false
	}
	d.searched += n
	return true
}
