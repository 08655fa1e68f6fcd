package memory

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"

	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/budget"
)

// smallWillBytes is a size limit for MQTT Last Will messages. Up to this size, an existing session can reconnect despite a full budget.
const smallWillBytes = 4 << 10

// State reads this node's copy of the meta group's state.
type State struct {
	Topology func(read func(*topology.Topology))
	MQTT     func(read func(*mqttstate.State))
}

// Definitions counts queues, exchanges, bindings and MQTT sessions against the memory budget. It refuses a new object if the budget is too
// small. Every node stores all these objects, but only the node handling the request checks its budget.
type Definitions struct {
	budget *budget.Budget
	state  State

	mu     sync.Mutex
	vhosts map[string]accounts
	queues map[queue.ID]int64 // bytes charged per queue; stored because the queue's arguments can change later
}

// accounts holds the two memory accounts of one virtual host. Both accounts belong to the same pool.
type accounts struct{ topology, sessions *budget.Account }

func newDefinitions(b *budget.Budget, state State) *Definitions {
	return &Definitions{budget: b, state: state, vhosts: map[string]accounts{}, queues: map[queue.ID]int64{}}
}

// Changed updates the charges after changes of the definitions.
func (d *Definitions) Changed(changes []topology.Change) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, c := range changes {
		account := d.vhosts[c.VHost].topology
		switch c.Kind {
		case topology.Reset:
			for name := range d.vhosts {
				d.removeVHost(name)
			}
			clear(d.queues)
		case topology.VHostAdded:
			d.vhosts[c.VHost] = accounts{d.budget.Account(budget.Definitions, c.VHost), d.budget.Account(budget.Definitions, c.VHost)}
		case topology.VHostRemoved:
			d.removeVHost(c.VHost)
		case topology.ExchangeAdded:
			account.Charge(exchangeBytes(c.Exchange))
		case topology.ExchangeRemoved:
			account.Release(exchangeBytes(c.Exchange))
		case topology.QueueAdded, topology.QueueChanged:
			bytes := queueBytes(c.Queue)
			account.Charge(bytes - d.queues[c.Queue.ID])
			d.queues[c.Queue.ID] = bytes
		case topology.QueueRemoved:
			account.Release(d.queues[c.Queue.ID])
			delete(d.queues, c.Queue.ID)
		case topology.BindingAdded:
			account.Charge(bindingBytes(c.Binding))
		case topology.BindingRemoved:
			account.Release(bindingBytes(c.Binding))
		}
	}
}

func (d *Definitions) removeVHost(name string) {
	d.vhosts[name].topology.Close()
	d.vhosts[name].sessions.Close()
	delete(d.vhosts, name)
}

// accountsOf returns the accounts of a virtual host. They are nil for an unknown vhost, but the meta group rejects its commands anyway.
func (d *Definitions) accountsOf(vhost string) accounts {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.vhosts[vhost]
}

// CheckDefinition refuses a command if its new object would exceed the budget. Redeclaring an existing object is always allowed.
func (d *Definitions) CheckDefinition(c topology.Command) error {
	var g growth
	d.state.Topology(func(t *topology.Topology) { g = growthOf(t, c) })
	if g.bytes == 0 {
		return nil
	}
	if err := d.accountsOf(g.vhost).topology.CheckFit(g.bytes); err != nil {
		return &topology.Error{Kind: errors.Join(topology.ErrPreconditionFailed, err), Text: fmt.Sprintf("cannot create the %s: %v", g.object, err)}
	}
	return nil
}

// CheckSession refuses a new MQTT session or a large Last Will message if it would exceed the budget.
func (d *Definitions) CheckSession(o mqttstate.Open) error {
	account := d.accountsOf(o.VHost).sessions
	var bytes int64
	var isNew bool
	d.state.MQTT(func(s *mqttstate.State) {
		account.Set(s.SessionBytes(o.VHost))
		bytes, isNew = s.Growth(o)
	})
	if !isNew && bytes <= smallWillBytes {
		return nil
	}
	if err := account.CheckFit(bytes); err != nil {
		return &topology.Error{Kind: errors.Join(mqttstate.ErrLimit, err), Text: fmt.Sprintf("cannot create the session: %v", err)}
	}
	return nil
}

func (d *Definitions) measureSessions() {
	d.mu.Lock()
	vhosts := maps.Clone(d.vhosts)
	d.mu.Unlock()
	d.state.MQTT(func(s *mqttstate.State) {
		for name, a := range vhosts {
			a.sessions.Set(s.SessionBytes(name))
		}
	})
}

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
	case topology.CreateSuperStream:
		if t.Exchange(c.VHost, c.Name) == nil {
			total := growth{vhost: c.VHost, object: "super stream"}
			for _, step := range c.Steps() {
				total.bytes += growthOf(t, step).bytes
			}
			return total
		}
	case topology.BindPartitions:
		total := growth{vhost: c.Declare.Exchange.VHost, object: "super stream"}
		for _, step := range c.Steps() {
			total.bytes += growthOf(t, step).bytes
		}
		return total
	case topology.Bind:
		if b := &c.Binding; !t.Bound(b) {
			return growth{b.VHost, "binding", bindingBytes(b)}
		}
	}
	return growth{}
}
