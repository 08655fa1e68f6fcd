package routing

import (
	"slices"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

// Probe reports which bindings of one exchange match a message. It runs the same matchers as a Table, but on a private index in which each
// binding is its own destination. It therefore takes no lock that publishers need.
type Probe struct {
	v        *vhost
	x        *exchange
	bindings []*topology.Binding
}

// Match describes how one exchange handles a message.
type Match struct {
	// Bindings are the matching bindings, as ascending indexes into the list that was passed to NewProbe.
	Bindings []int
	// Chance means that Bindings are only candidates, of which the exchange picks at most one.
	Chance bool
	// Alternate means that the message goes to the alternate exchange, if that exists. Together with Chance, it means that the message
	// goes there if the exchange picks no candidate.
	Alternate bool
	// Delayed means that the exchange holds the message, and matches it after its delay.
	Delayed bool
	// History means that an x-recent-history exchange keeps a copy.
	History bool
}

// NewProbe indexes an exchange's bindings, which must be in creation order. For the default exchange, the caller passes a binding for each
// queue of interest.
func NewProbe(def *topology.Exchange, bindings []*topology.Binding) *Probe {
	v := &vhost{exchanges: make(map[string]*exchange), queues: make(map[string]queue.ID), alternates: make(map[string][]*exchange)}
	v.addExchange(def)
	x := v.exchanges[def.Name]
	if x.hasAlt {
		v.exchanges[x.alternate] = new(exchange) // the only exchange that a walk can reach
	}
	_, weighted := x.matcher.(*ring)
	first := make(map[string]bool) // the destinations that a ring already has
	for i, b := range bindings {
		to := target{queue: queue.ID(i + 1)}
		switch {
		case x.matcher == nil:
			v.queues[b.Destination] = to.queue
		case !weighted:
			x.indexFor(b).add(b, to)
		case !first[place(b)]: // a ring counts each destination once, but here every binding has another target
			first[place(b)] = true
			x.matcher.add(b, to)
		}
	}
	return &Probe{v: v, x: x, bindings: bindings}
}

// Match matches a message against the bindings. The arguments are those of Table.Route. Set waited if the message's delay has elapsed.
func (p *Probe) Match(key string, also []string, m Message, waited bool) Match {
	w := walk{request: request{key: key, also: also, message: m, waited: waited}, cfg: new(Config)}
	w.enter(p.v, p.x)
	out := Match{Alternate: len(w.path) > 0, Delayed: len(w.delayed) > 0, History: len(w.histories) > 0}
	if w.on&onChance != 0 {
		_, onlyQueues := p.x.matcher.(*local)
		for i, b := range p.bindings {
			if !onlyQueues || !b.ToExchange {
				out.Bindings = append(out.Bindings, i)
			}
		}
		out.Chance = len(out.Bindings) > 0
		return out
	}
	slices.Sort(w.queues)
	for _, id := range slices.Compact(w.queues) {
		out.Bindings = append(out.Bindings, int(id-1))
	}
	return out
}

// Alternate returns the name of the exchange's effective alternate exchange.
func (p *Probe) Alternate() (name string, ok bool) { return p.x.alternate, p.x.hasAlt }

// Selected returns the IDs of the queues that keep m after it has passed the exchange of the JMS topics. See Result.Select.
func Selected(queues []*topology.Queue, m *queue.Message) []queue.ID {
	var selective subscriptions
	var r Result
	for _, q := range queues {
		selective.add(q)
		r.Queues = append(r.Queues, q.ID)
	}
	r.selective = selective.among(r.Queues)
	r.Select(m, nil, new([]queue.ID))
	return r.Queues
}

// UnmetHeaders returns the sorted names of the arguments of a headers exchange's binding that the message's headers do not satisfy.
func UnmetHeaders(b *topology.Binding, message topology.Arguments) (names []string) {
	conditions, _ := conditionsOf(b)
	for i := range conditions {
		if !conditions[i].met(message) {
			names = append(names, conditions[i].header)
		}
	}
	slices.Sort(names)
	return names
}
