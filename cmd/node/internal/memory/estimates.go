package memory

import (
	"strings"

	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/budget"
)

// Estimated memory per definition on one node, in bytes. Names and arguments are counted separately.
const (
	queueOverhead    = 2048
	exchangeOverhead = 1024
	bindingOverhead  = 448 // about half is used only if the binding adds a branch to a topic exchange's trie
	wordOverhead     = 64  // each word of a binding key can add a node to a topic exchange's trie
	// textCopies is the number of copies of each name and argument. One copy is in the definition, up to two are in indexes, and two are
	// in a snapshot being written.
	textCopies = 5
)

func queueBytes(q *topology.Queue) int64 { return queueOverhead + textBytes(len(q.Name), q.Arguments) }

func exchangeBytes(x *topology.Exchange) int64 {
	return exchangeOverhead + textBytes(len(x.Name), x.Arguments)
}

func bindingBytes(b *topology.Binding) int64 {
	words := int64(strings.Count(b.RoutingKey, "."))
	return bindingOverhead + words*wordOverhead + textBytes(len(b.Source)+len(b.Destination)+len(b.RoutingKey), b.Arguments)
}

func textBytes(nameBytes int, arguments topology.Arguments) int64 {
	const smallTable = 512 // a table's first 512 bytes are mostly map overhead, which exists only once
	table := budget.SizeOf(arguments)
	return textCopies*(int64(nameBytes)+max(table-smallTable, 0)) + min(table, smallTable)
}

// growth is the additional memory that a command would use in a virtual host.
type growth struct {
	vhost, object string
	bytes         int64
}

func growthOf(t *topology.Topology, c topology.Command) growth {
	switch c := c.(type) {
	case topology.DeclareQueue:
		if q := &c.Queue; t.Queue(q.VHost, q.Name) == nil {
			return growth{q.VHost, "queue", queueBytes(q)}
		}
	case topology.DeclareExchange:
		if x := &c.Exchange; t.Exchange(x.VHost, x.Name) == nil {
			return growth{x.VHost, "exchange", exchangeBytes(x)}
		}
	case topology.Bind:
		if b := &c.Binding; !t.Bound(b) {
			return growth{b.VHost, "binding", bindingBytes(b)}
		}
	}
	return growth{}
}
