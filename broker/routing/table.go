// Package routing finds the queues for a message from its exchange, routing key and headers. It supports direct,
// fanout, topic, headers, hash, random, JMS topic, delayed-message, recent-history and deduplicating exchanges, as well
// as the default exchange, exchange-to-exchange bindings and alternate exchanges.
//
// It does not check permissions, store messages or track whether a queue is available. It applies changes from
// package topology incrementally, so a declare costs the same with 10 queues as with 20,000.
//
// It guarantees that:
//
//   - A message reaches each queue once, however many bindings lead there.
//   - A temporary JMS topic reaches only its own subscriptions.
//   - Routing terminates even if bindings form a cycle.
//   - The cost of a topic match is at most the number of words in the routing key times the number of nodes in the
//     trie.
//
// # Locks
//
// Table.mu is taken before cluster.Definitions.mu and cluster.Engines.mu, for x-local-random exchanges.
package routing

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/internal/jmstopic"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

// Config holds a Table's dependencies.
type Config struct {
	// Local reports whether a queue's leader is on this node, for x-local-random. If it is nil, no queue is local. It
	// must not block or call the table.
	Local func(queue.ID) bool
	// Random returns a number in [0, n). If it is nil, 0 is used.
	Random func(n int) int
}

// Message gives exchanges access to a message's headers and properties. A nil Message has neither.
type Message interface {
	// Headers returns the headers table. It is called at most once.
	Headers() topology.Arguments
	// Property returns the named property and reports whether it is present. The name is message_id, correlation_id or timestamp. A
	// timestamp is formatted in decimal.
	Property(name string) (string, bool)
}

// Table routes messages to queues. It is safe for concurrent use.
type Table struct {
	cfg     Config
	version atomic.Uint64

	mu     sync.RWMutex
	vhosts map[string]*vhost
}

// vhost holds a virtual host's exchanges. It also indexes the queues by name for the default exchange.
type vhost struct {
	exchanges map[string]*exchange
	queues    map[string]queue.ID
	// alternates groups exchanges by the name of their alternate exchange. The alternate exchange need not exist.
	alternates map[string][]*exchange
	selective  subscriptions
	// pending lists the exchanges whose upstream exchanges must be invalidated before Table.Apply releases the lock.
	pending []*exchange
}

// exchange is an exchange with its bindings. The table's lock guards all fields except generation.
type exchange struct {
	definition *topology.Exchange
	alternate  string
	hasAlt     bool
	check      *queue.DuplicateCheck // nil unless it deduplicates
	matcher    matcher               // nil for the default exchange
	temporary  direct                // the subscriptions to temporary topics; nil except for jmstopic.Exchange
	sources    []*exchange           // source exchange of each binding to this exchange; may contain duplicates

	// generation increases whenever this exchange or any downstream exchange changes. An increase invalidates cached routes.
	generation atomic.Uint64
}

// matcher indexes the bindings of one exchange. Each exchange type has its own implementation.
type matcher interface {
	add(b *topology.Binding, to target)
	remove(b *topology.Binding, to target)
	// match visits the message's destinations, possibly more than once.
	match(w *walk)
}

// NewTable returns a table without any vhosts. Apply populates it.
func NewTable(cfg Config) *Table { return &Table{cfg: cfg, vhosts: make(map[string]*vhost)} }

// Version changes with every Apply.
func (t *Table) Version() uint64 { return t.version.Load() }

// Apply updates the table. Changes must be applied in the order in which the topology produced them.
func (t *Table) Apply(changes []topology.Change) {
	if len(changes) == 0 {
		return
	}
	needed := neededChanges(changes)
	t.mu.Lock()
	defer t.mu.Unlock()
	touched := make(map[*vhost]struct{})
	for _, c := range slices.Backward(needed) {
		if v := t.apply(c); v != nil {
			touched[v] = struct{}{}
		}
	}
	for v := range touched {
		v.invalidateChanged()
	}
	t.version.Add(1)
}

// neededChanges returns the changes that the table must apply, last first. Publishers wait while it does, so the result omits what does not
// affect routing, and the parts of a virtual host or an exchange that is removed next.
func neededChanges(changes []topology.Change) (needed []*topology.Change) {
	var vhost, exchange *topology.Change // the removal that follows the current change, with only its own parts between
	for i := len(changes) - 1; i >= 0; i-- {
		c := &changes[i]
		switch {
		case c.Kind == topology.QueueChanged, c.Kind == topology.QueueMoved, vhost != nil && c.VHost == vhost.VHost:
			continue
		case c.Kind == topology.VHostRemoved:
			vhost, exchange = c, nil
		case c.Kind == topology.ExchangeRemoved:
			vhost, exchange = nil, c
		case c.Kind != topology.BindingRemoved || exchange == nil || c.VHost != exchange.VHost:
			vhost, exchange = nil, nil
		case c.Binding.Source == exchange.Exchange.Name && !c.Binding.ToExchange:
			continue
		}
		needed = append(needed, c)
	}
	return needed
}

// apply returns the virtual host that it has changed, or nil.
func (t *Table) apply(c *topology.Change) *vhost {
	if c.Kind == topology.Reset {
		for _, v := range t.vhosts {
			v.invalidate()
		}
		clear(t.vhosts)
		return nil
	}
	v := t.vhosts[c.VHost]
	if v == nil {
		v = &vhost{
			exchanges:  make(map[string]*exchange),
			queues:     make(map[string]queue.ID),
			alternates: make(map[string][]*exchange),
		}
		t.vhosts[c.VHost] = v
	}
	switch c.Kind {
	case topology.VHostRemoved:
		v.invalidate()
		delete(t.vhosts, c.VHost)
	case topology.ExchangeAdded:
		v.addExchange(c.Exchange)
	case topology.ExchangeRemoved:
		v.removeExchange(c.Exchange.Name)
	case topology.ExchangeChanged:
		v.changeExchange(c.Exchange)
	case topology.QueueAdded:
		if !c.Queue.Hidden() {
			v.queues[c.Queue.Name] = c.Queue.ID
		}
		v.selective.add(c.Queue)
	case topology.QueueRemoved:
		v.selective.remove(c.Queue.ID)
		if !c.Queue.Hidden() {
			delete(v.queues, c.Queue.Name)
		}
	case topology.BindingAdded:
		v.bind(c, true)
	case topology.BindingRemoved:
		v.bind(c, false)
	}
	return v
}

func (v *vhost) addExchange(def *topology.Exchange) {
	x := &exchange{definition: def, check: checkFor(def), matcher: newMatcher(def)}
	if def.Name == jmstopic.Exchange {
		x.temporary = make(direct)
	}
	alternate, has := def.AlternateExchange()
	v.setAlternate(x, alternate, has)
	v.exchanges[def.Name] = x
	v.changed(x)
}

// changeExchange replaces an exchange's definition and keeps its bindings.
func (v *vhost) changeExchange(def *topology.Exchange) {
	x := v.exchanges[def.Name]
	if x == nil {
		return
	}
	x.definition, x.check = def, checkFor(def)
	alternate, has := def.AlternateExchange()
	v.setAlternate(x, alternate, has)
	v.changed(x)
}

func newMatcher(def *topology.Exchange) matcher {
	if def.Name == "" {
		return nil
	}
	switch def.RoutingType() {
	case topology.Fanout, topology.RecentHistory, topology.Deduplicating:
		return &fanout{}
	case topology.FederationUpstream:
		return newFederationUpstream(def)
	case topology.Topic:
		return newTopic()
	case topology.Headers:
		return newHeaders(argumentFilter)
	case topology.JMSTopic:
		return newHeaders(selectorFilter)
	case topology.ConsistentHash:
		return newRing(def)
	case topology.ModulusHash:
		return &modulus{}
	case topology.Random:
		return &random{}
	case topology.LocalRandom:
		return &local{}
	default:
		return direct{}
	}
}

// setAlternate sets or clears the alternate exchange of x.
func (v *vhost) setAlternate(x *exchange, name string, has bool) {
	if x.hasAlt {
		if users := without(v.alternates[x.alternate], x); len(users) > 0 {
			v.alternates[x.alternate] = users
		} else {
			delete(v.alternates, x.alternate)
		}
	}
	// The default exchange has no explicit bindings, so it cannot serve as an alternate exchange. As in RabbitMQ, it also cannot have an
	// alternate exchange of its own, even through a policy.
	has = has && name != "" && x.definition.Name != ""
	x.alternate, x.hasAlt = name, has
	if has {
		v.alternates[name] = append(v.alternates[name], x)
	}
}

func (v *vhost) removeExchange(name string) {
	x := v.exchanges[name]
	if x == nil {
		return
	}
	delete(v.exchanges, name)
	v.changed(x)
	v.setAlternate(x, "", false)
}

func (v *vhost) bind(c *topology.Change, add bool) {
	b := c.Binding
	x := v.exchanges[b.Source]
	if x == nil || x.matcher == nil {
		return
	}
	var to target
	if b.ToExchange {
		to.exchange = v.exchanges[b.Destination]
		if to.exchange == nil {
			return
		}
		if add {
			to.exchange.sources = append(to.exchange.sources, x)
		} else {
			to.exchange.sources = without(to.exchange.sources, x)
		}
	} else {
		to.queue = c.Queue.ID
	}
	index := x.indexFor(b)
	if add {
		index.add(b, to)
	} else {
		index.remove(b, to)
	}
	v.changed(x)
}

// indexFor returns the matcher that holds a binding of x.
func (x *exchange) indexFor(b *topology.Binding) matcher {
	if jmstopic.SubscribesToTemporary(b) {
		return x.temporary
	}
	return x.matcher
}

// changed invalidates the cached routes of x. It leaves the exchanges upstream of x to invalidateChanged, so that many changes visit them
// only once.
func (v *vhost) changed(x *exchange) {
	x.generation.Add(1)
	hasUpstream := len(x.sources) > 0 || len(v.alternates[x.definition.Name]) > 0
	if hasUpstream && (len(v.pending) == 0 || v.pending[len(v.pending)-1] != x) {
		v.pending = append(v.pending, x)
	}
}

// invalidateChanged invalidates the cached routes of every exchange upstream of the changed ones. An exchange that was connected or
// disconnected in the meantime has changed itself.
func (v *vhost) invalidateChanged() {
	if len(v.pending) == 0 {
		return
	}
	work, seen := v.pending, make(map[*exchange]bool)
	for v.pending = nil; len(work) > 0; work = work[1:] {
		x := work[0]
		if seen[x] {
			continue
		}
		seen[x] = true
		x.generation.Add(1)
		work = append(append(work, x.sources...), v.alternates[x.definition.Name]...)
	}
}

// invalidate invalidates all cached routes of the vhost.
func (v *vhost) invalidate() {
	for _, x := range v.exchanges {
		x.generation.Add(1)
	}
}

// without removes one x from list.
func without(list []*exchange, x *exchange) []*exchange {
	i := slices.Index(list, x)
	if i < 0 {
		return list
	}
	return slices.Delete(list, i, i+1)
}
