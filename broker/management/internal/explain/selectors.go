package explain

import (
	"slices"

	"github.com/warrenmq/warren/broker/internal/jmstopic"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/routing"
	"github.com/warrenmq/warren/broker/topology"
)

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
	selected := make(map[queue.ID]bool)
	for _, id := range routing.Selected(queuesOf(nodes), t.in.message) {
		selected[id] = true
	}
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
