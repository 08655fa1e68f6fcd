package explain

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/plural"
	"github.com/warrenmq/warren/internal/xslices"
)

// route draws the conclusion from a finished trace.
func (t *trace) route() Route {
	r := Route{Exchange: t.in.message.Exchange, RoutingKey: t.in.message.RoutingKey, Incomplete: t.incomplete, Queues: []ReachedQueue{}}
	r.Steps = xslices.Map(t.nodes, func(n *node) RouteStep { return n.RouteStep })
	if t.refusal != "" {
		r.Outcome, r.Summary = Refused, t.refusal+", so the publish would fail."
		return r
	}
	t.queues = queuesOf(t.nodes)
	certain := t.certainQueues()
	r.QueueCount = len(t.queues)
	for _, q := range t.queues[:min(len(t.queues), maxQueues)] {
		r.Queues = append(r.Queues, ReachedQueue{Name: q.Name, Candidate: !certain[q.ID]})
	}
	r.Outcome, r.Summary = t.outcome(len(certain))
	if from := t.in.from; from != nil && slices.ContainsFunc(t.queues, func(q *topology.Queue) bool { return q.Name == from.Name }) {
		r.Summary += fmt.Sprintf(" The route returns to %q. That cycle works only for messages that a consumer has rejected.", from.Name)
	}
	if t.incomplete {
		r.Summary += fmt.Sprintf(" The result is incomplete: one explanation covers at most %d exchanges and %d bindings.", maxSteps, maxBindings)
	}
	return r
}

// queuesOf returns the distinct queues of the nodes, sorted by name.
func queuesOf(nodes []*node) (queues []*topology.Queue) {
	for _, n := range nodes {
		queues = append(queues, n.queues...)
	}
	slices.SortFunc(queues, func(a, b *topology.Queue) int { return cmp.Compare(a.Name, b.Name) })
	return slices.CompactFunc(queues, func(a, b *topology.Queue) bool { return a.ID == b.ID })
}

func (t *trace) outcome(certain int) (outcome, summary string) {
	candidates := len(t.queues) - certain
	switch {
	case certain > 0 && candidates > 0:
		return Routed, fmt.Sprintf("The message is routed to %s, and possibly to %d more.", plural.Count(certain, "queue"), candidates)
	case certain > 0:
		return Routed, fmt.Sprintf("The message is routed to %s.", plural.Count(certain, "queue"))
	case candidates > 0 && t.alwaysRouted():
		return Routed, fmt.Sprintf("The message is routed by a random choice among %s.", plural.Count(candidates, "queue"))
	case candidates > 0:
		return Possible, fmt.Sprintf("The message may reach %s, or none. That depends on chance or on the publisher's node.", plural.Count(candidates, "queue"))
	case t.reply:
		return Possible, "The message is a direct reply, which is dropped unless its requester is still connected."
	case t.incomplete:
		return Unknown, "No queue was found."
	}
	return Unroutable, fmt.Sprintf("No queue gets the message: %s. %s", t.cause(), t.fate())
}

// alternate returns the position of the alternate exchange's node, as a list that is empty if the message does not go there.
func (n *node) alternate() []int {
	if n.Alternate == nil || n.Alternate.Step == nil {
		return nil
	}
	return []int{*n.Alternate.Step}
}

// reachable returns the nodes that the message can reach from root. It continues behind a node only if passes returns true.
func (t *trace) reachable(root int, passes func(*node) bool) map[*node]bool {
	seen := make(map[*node]bool)
	for work := []int{root}; len(work) > 0 && root < len(t.nodes); work = work[1:] {
		n := t.nodes[work[0]]
		if !seen[n] && passes(n) {
			work = append(append(work, n.exchanges...), n.alternate()...)
		}
		seen[n] = true
	}
	return seen
}

// certainQueues returns the queues that the message reaches without any random choice.
func (t *trace) certainQueues() map[queue.ID]bool {
	certain := make(map[queue.ID]bool)
	for n := range t.reachable(0, func(n *node) bool { return !n.chance }) {
		for _, q := range n.queues {
			if !n.chance && n.keeps(q) {
				certain[q.ID] = true
			}
		}
	}
	return certain
}

// onlyAfterDelay reports whether every path to q passes an exchange that delays the message.
func (t *trace) onlyAfterDelay(q *topology.Queue) bool {
	return !slices.ContainsFunc(t.nodes, func(n *node) bool { return !n.waited && slices.Contains(n.queues, q) })
}

// alwaysRouted reports whether every random choice leads to a queue.
func (t *trace) alwaysRouted() bool {
	routed := make([]bool, len(t.nodes))
	yes, no := func(i int) bool { return routed[i] }, func(i int) bool { return !routed[i] }
	for changed := true; changed; {
		changed = false
		for i, n := range slices.Backward(t.nodes) {
			byAlternate := slices.ContainsFunc(n.alternate(), yes)
			now := slices.ContainsFunc(n.queues, n.keeps) || byAlternate || slices.ContainsFunc(n.exchanges, yes)
			if n.chance {
				now = !t.incomplete && !n.filtered && !slices.ContainsFunc(n.exchanges, no) && (!n.local || byAlternate)
			}
			changed = changed || now != routed[i]
			routed[i] = now
		}
	}
	return routed[0]
}

// cause describes the first dead end of an unroutable message.
func (t *trace) cause() string {
	for _, n := range t.nodes {
		var cause string
		switch {
		case n.Missing:
			return fmt.Sprintf("exchange %q does not exist", n.Exchange)
		case n.filtered:
			return "no JMS subscription selects it"
		case n.MatchedCount > 0 || n.alternate() != nil:
			continue
		case n.Exchange == "":
			return "no queue is named " + quote(t.in.message.RoutingKey)
		case n.UnmatchedCount == 0:
			cause = fmt.Sprintf("exchange %q has no bindings", n.Exchange)
		default:
			cause = fmt.Sprintf("no binding of exchange %q matches", n.Exchange)
		}
		if n.Alternate != nil && n.Alternate.Used {
			cause += fmt.Sprintf(", and its alternate exchange %q does not exist", n.Alternate.Exchange)
		}
		return cause
	}
	return "the exchanges form a cycle that leads to no queue"
}

// fate describes what happens to an unroutable message.
func (t *trace) fate() string {
	switch {
	case slices.ContainsFunc(t.nodes, func(n *node) bool { return n.waited }):
		return "It is accepted, and then dropped when its delay ends."
	case t.in.from == nil:
		return "It is dropped, or returned if it is mandatory."
	case t.in.from.DeadLettersWait:
		return "The dead letter waits in its queue until it has a route."
	}
	return "The dead letter is dropped."
}
