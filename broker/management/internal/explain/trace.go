package explain

import (
	"fmt"
	"maps"
	"slices"

	"github.com/warrenmq/warren/broker/internal/jmstopic"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/routing"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/broker/typed"
	"github.com/warrenmq/warren/internal/xmaps"
)

// trace follows one message from its first exchange. Like real routing, it visits each exchange once, and once more after a delay.
type trace struct {
	defs  *definitions
	in    *input
	nodes []*node
	index map[visit]int // positions in nodes

	refusal    string // why the publish would fail, or ""
	incomplete bool
	reply      bool              // a routing key is a direct reply-to address
	queues     []*topology.Queue // the queues that get the message, sorted by name; set by route
}

type visit struct {
	exchange string
	waited   bool // the message's delay has elapsed
}

// node is a step with all its destinations. The RouteStep lists only some of them.
type node struct {
	RouteStep
	visit
	queues    []*topology.Queue
	exchanges []int           // positions in trace.nodes, without the alternate exchange
	chance    bool            // at most one destination gets the message
	local     bool            // the exchange may pick no destination
	holds     bool            // the exchange delays the message
	filtered  bool            // a selector removes one of the queues, or may do so
	unsure    map[string]bool // the queues that a selector removes on only some of the paths
}

func follow(defs *definitions, in *input) *trace {
	t := &trace{defs: defs, in: in, index: make(map[visit]int)}
	t.reach(visit{exchange: in.message.Exchange})
	for i := 0; i < len(t.nodes); i++ { // the loop appends to t.nodes
		t.enter(t.nodes[i])
	}
	t.applySelectors()
	return t
}

// reach returns the position of an exchange's node, and adds the node if it is new. It returns nil at the limit.
func (t *trace) reach(v visit) *int {
	if i, ok := t.index[v]; ok {
		return &i
	}
	if t.defs.steps >= maxSteps {
		t.incomplete = true
		return nil
	}
	t.defs.steps++
	t.index[v] = len(t.nodes)
	step := RouteStep{Exchange: v.exchange, Notes: []string{}, Matched: []RouteBinding{}, Unmatched: []RouteBinding{}}
	t.nodes = append(t.nodes, &node{RouteStep: step, visit: v})
	return new(len(t.nodes) - 1)
}

func (n *node) note(format string, args ...any) {
	n.Notes = append(n.Notes, fmt.Sprintf(format, args...))
}

func (t *trace) enter(n *node) {
	def := t.defs.definition(n.Exchange)
	first := n == t.nodes[0] && t.in.from == nil
	if def == nil {
		n.Missing = true
		if similar := t.defs.similarExchange(n.Exchange); similar != "" {
			n.note("An exchange with a similar name exists: %q.", similar)
		}
		if first {
			t.refusal = fmt.Sprintf("Exchange %q does not exist", n.Exchange)
		}
		return
	}
	n.Type = def.Type
	if first && topology.CheckPublish(def) != nil {
		t.refusal = fmt.Sprintf("Exchange %q is internal and accepts messages only from other exchanges", n.Exchange)
		return
	}
	x := t.defs.load(def, t.in.keys())
	if x == nil {
		t.incomplete = true
		n.note("The bindings were not examined, because one explanation examines at most %d.", maxBindings)
		return
	}
	in, match := t.match(n, x)
	t.addMatched(n, x, match)
	n.Unmatched, n.UnmatchedCount = unmatched(x, in, match.Bindings), len(x.bindings)-len(match.Bindings)
	t.addAlternate(n, x, match)
	t.addNotes(n, x, match)
}

// match matches the message at x. If x delays the message, match returns the result after the delay. It also returns the message as x sees it.
func (t *trace) match(n *node, x *exchange) (*input, routing.Match) {
	in := t.in
	if x.DelayQueue != 0 && in.from == nil {
		value := in.headers[routing.DelayHeader]
		if err := routing.CheckDelay(value); err != nil {
			t.refusal = fmt.Sprintf("The %s header %s %v", routing.DelayHeader, typed.Quote(value), err)
		}
	}
	if !n.waited {
		match := x.probe.Match(in.message.RoutingKey, in.also, in, false)
		if !match.Delayed {
			return in, match
		}
		ms, _ := routing.Delay(in.headers)
		n.note("The exchange holds the message for %d ms, and then uses the bindings that exist at that time.", ms)
		n.waited, n.holds = true, true
	}
	ms, _ := routing.Delay(in.headers)
	later := *in
	later.headers = maps.Clone(in.headers)
	later.headers[routing.DelayHeader] = -ms // the broker negates the header when the delay ends
	delete(later.headers, "BCC")
	return &later, x.probe.Match(in.message.RoutingKey, in.also, &later, true)
}

func (t *trace) addMatched(n *node, x *exchange, match routing.Match) {
	n.MatchedCount = len(match.Bindings)
	n.local = match.Chance && x.RoutingType() == topology.LocalRandom
	n.chance = n.local || (match.Chance && slices.ContainsFunc(x.bindings, func(b *topology.Binding) bool {
		return b.Destination != x.bindings[0].Destination || b.ToExchange != x.bindings[0].ToExchange
	}))
	for _, i := range match.Bindings {
		b := x.bindings[i]
		var step *int
		if b.ToExchange {
			step = t.reach(visit{b.Destination, n.waited})
		} else if q := t.defs.queue(b.Destination); q != nil {
			n.queues = append(n.queues, q)
		}
		if step != nil {
			n.exchanges = append(n.exchanges, *step)
		}
		if len(n.Matched) < maxMatched {
			shown := showBinding(b)
			shown.Candidate, shown.Step = n.chance, step
			n.Matched = append(n.Matched, shown)
		}
	}
}

func showBinding(b *topology.Binding) RouteBinding {
	shown := RouteBinding{Destination: b.Destination, DestinationType: "queue", RoutingKey: b.RoutingKey, Arguments: message.JSONTable(b.Arguments)}
	if b.ToExchange {
		shown.DestinationType = "exchange"
	}
	return shown
}

func (t *trace) addAlternate(n *node, x *exchange, match routing.Match) {
	name, ok := x.probe.Alternate()
	if !ok {
		return
	}
	n.Alternate = &RouteAlternate{Exchange: name, Source: "policy", Missing: t.defs.definition(name) == nil, Used: match.Alternate}
	if x.Arguments["alternate-exchange"] == name {
		n.Alternate.Source = "argument"
	}
	if match.Alternate && !n.Alternate.Missing {
		n.Alternate.Step = t.reach(visit{name, n.waited})
	}
}

func (t *trace) addNotes(n *node, x *exchange, match routing.Match) {
	switch {
	case x.Name == "":
		t.addMissingQueues(n, x)
	case len(x.bindings) == 0:
		n.note("The exchange has no bindings.")
	case n.local:
		n.note("The exchange picks one of the queues whose leader is on the publisher's node. If that node leads none, no binding matches.")
	case n.chance:
		n.note("The exchange picks one destination at random.")
	}
	if x.Name == jmstopic.Exchange && slices.ContainsFunc(t.in.keys(), jmstopic.IsTemporary) {
		n.note("A temporary JMS topic reaches only its own subscriptions, and never the alternate exchange.")
	}
	if x.Deduplication().Enabled() && t.in.from == nil {
		n.note("The exchange deduplicates: the queues behind it drop the message if it is a duplicate.")
	}
	if match.History {
		n.note("The exchange keeps a copy for future bindings. That copy does not count as routed.")
	}
}

// addMissingQueues notes the routing keys for which the default exchange has no queue.
func (t *trace) addMissingQueues(n *node, x *exchange) {
	for _, key := range t.in.keys() {
		switch {
		case topology.IsReplyQueue(key):
			t.reply = true
			n.note("%s is a direct reply-to address, which works only while its requester is connected.", quote(key))
		case len(n.Notes) >= maxUnmatched, slices.ContainsFunc(x.bindings, func(b *topology.Binding) bool { return b.Destination == key }):
		default:
			n.note("No queue is named %s.", quote(key))
			if similar := t.defs.similarQueue(key); similar != "" {
				n.note("A queue with a similar name exists: %q.", similar)
			}
		}
	}
}

// applySelectors removes the JMS subscriptions that do not select the message. A selector never sends a message to the alternate exchange.
//
// The broker routes a message once when it is published, and once for each exchange that has delayed it. It applies selectors to all queues
// of such a pass if any part of that pass includes the exchange of the JMS topics.
func (t *trace) applySelectors() {
	applied, skipped := make(map[*node]bool), make(map[*node]bool)
	for i, root := range t.nodes {
		if i > 0 && !root.holds {
			continue
		}
		inPass := func(n *node) bool { return n.waited == root.waited }
		all := t.reachable(i, inPass)
		certain := t.reachable(i, func(n *node) bool { return inPass(n) && !n.chance })
		before := t.reachable(i, func(n *node) bool { return inPass(n) && n.Exchange != jmstopic.Exchange })
		var topics *node
		if at, ok := t.index[visit{jmstopic.Exchange, root.waited}]; ok {
			topics = t.nodes[at]
		}
		for n := range all {
			if inPass(n) {
				applied[n] = applied[n] || all[topics]
				skipped[n] = skipped[n] || (n != topics && before[n] && !certain[topics])
			}
		}
	}
	nodes := slices.DeleteFunc(slices.Clone(t.nodes), func(n *node) bool { return !applied[n] })
	selected := xmaps.SetOf(routing.Selected(queuesOf(nodes), t.in.message))
	if len(selected) == 0 && t.in.from != nil && t.in.from.DeadLettersWait {
		return // an at-least-once dead letter must have a target, so the subscriptions store it
	}
	for _, n := range nodes {
		n.removeUnselected(selected, skipped[n])
	}
}

// removeUnselected removes the queues that are not selected, and marks their bindings. If the selectors are skipped on some paths, the
// queues become candidates instead.
func (n *node) removeUnselected(selected map[queue.ID]bool, sometimesSkipped bool) {
	refusing := make(map[string]bool)
	for _, q := range n.queues {
		if !selected[q.ID] {
			refusing[q.Name], n.filtered = true, true
		}
	}
	if sometimesSkipped {
		n.unsure = refusing
		return
	}
	n.queues = slices.DeleteFunc(n.queues, func(q *topology.Queue) bool { return refusing[q.Name] })
	for i := range n.Matched {
		if b := &n.Matched[i]; b.DestinationType == "queue" && refusing[b.Destination] {
			b.Reason = "the binding matches, but the selector of the JMS subscription does not select the message"
		}
	}
}

// keeps reports whether no selector can remove q, which is one of n.queues.
func (n *node) keeps(q *topology.Queue) bool { return !n.unsure[q.Name] }
