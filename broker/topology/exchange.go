package topology

import (
	"strings"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/errcode"
)

const alternateExchange = "alternate-exchange"

func (t *Topology) declareExchange(c DeclareExchange) (Result, error) {
	x := c.Exchange
	v, err := t.vhost(x.VHost)
	if err != nil {
		return Result{}, err
	}
	if err := CheckDeclared(&x); err != nil {
		return Result{}, err
	}
	if old := v.exchanges[x.Name]; old != nil {
		if err := CheckExchangeEquivalent(old, &x); err != nil {
			return Result{}, err
		}
		return Result{Exchange: old}, nil
	}
	if !t.declaredByNodes(x.Name) {
		if err := CheckNewExchange(&x); err != nil {
			return Result{}, err
		}
	}
	if err := t.checkExchangeLimit(c); err != nil {
		return Result{}, err
	}
	if err := checkArgumentsValid(x.Arguments, exchangeNamed(x.VHost, x.Name)); err != nil {
		return Result{}, err
	}
	if err := checkExchangeArguments(&x); err != nil {
		return Result{}, err
	}
	if x.RoutingType() == JMSTopic {
		if err := t.RequireLevel(level.Second, "exchange type '"+JMSTopic+"'"); err != nil {
			return Result{}, err
		}
	}
	at := t.declarationLevel(c.Legacy && x.RoutingType() != Deduplicating)
	if err := t.checkDeduplicatingExchange(&x, at); err != nil {
		return Result{}, err
	}
	if err := t.checkFederationExchange(&x); err != nil {
		return Result{}, err
	}
	t.serial++
	x.Serial = t.serial
	changes := t.addHidden(v, &x, c.Group, nil)
	x.alternate, x.hasAlternate = v.policies.alternate(&x)
	x.sinceLevel3 = at >= level.Third
	x.deduplication = v.exchangeDeduplication(&x)
	t.keepExchange(v, &x)
	changes = append(changes, Change{Kind: ExchangeAdded, VHost: x.VHost, Exchange: &x})
	return Result{Exchange: &x, Created: true, Changes: changes}, nil
}

// The checks on an exchange declaration run in RabbitMQ's order: (1) CheckDeclared, (2) the configure permission, (3) the equivalence check
// or CheckNewExchange, (4) the permissions for the alternate exchange, (5) all remaining checks.

// CheckDeclared rejects an unknown exchange type and the default exchange.
func CheckDeclared(x *Exchange) error {
	if err := checkExchangeType(x.Type); err != nil {
		return err
	}
	return checkNotDefault(x.Name)
}

// CheckNewExchange rejects a reserved name or a non-string alternate-exchange argument.
func CheckNewExchange(x *Exchange) error {
	if err := checkName("exchange", x.Name); err != nil {
		return err
	}
	return checkNameArgument(alternateExchange, x.Arguments, exchangeNamed(x.VHost, x.Name))
}

// CheckExchangeDeletion rejects the deletion of the default exchange and of amq.* exchanges.
func CheckExchangeDeletion(vhost, name string) error {
	if err := checkNotDefault(name); err != nil {
		return err
	}
	if strings.HasPrefix(name, "amq.") {
		return refuse(ErrAccessRefused, "deletion of system %v not allowed", exchangeNamed(vhost, name))
	}
	return nil
}

// keepExchange stores a new exchange.
func (t *Topology) keepExchange(v *vhost, x *Exchange) {
	v.edits++
	v.exchanges[x.Name] = x
	t.used.exchanges++
}

// addHidden creates the hidden queue of an exchange that stores messages.
func (t *Topology) addHidden(v *vhost, x *Exchange, group uint64, changes []Change) []Change {
	return t.putHidden(v, x, t.lastID+1, group, changes)
}

// putHidden is like addHidden, with a given ID.
func (t *Topology) putHidden(v *vhost, x *Exchange, id queue.ID, group uint64, changes []Change) []Change {
	x.DelayQueue, x.HistoryQueue = 0, 0 // ignore any IDs in the command; this function assigns them
	if !x.KeepsMessages() {
		return changes
	}
	q := &Queue{ID: id, VHost: x.VHost, Name: hiddenName(x), Durable: true, Group: group}
	t.lastID = max(t.lastID, id)
	if x.Type == Delayed {
		q.Delays, x.DelayQueue = x.Name, q.ID
	} else {
		q.Keeps, x.HistoryQueue = x.Name, q.ID
	}
	t.keep(v, q)
	return append(changes, Change{Kind: QueueAdded, VHost: x.VHost, Queue: q})
}

func hiddenName(x *Exchange) string {
	if x.Type == Delayed {
		return "amq.delayed." + x.Name
	}
	return "amq.history." + x.Name
}

// hiddenQueue returns the hidden queue of x, or nil if it has none.
func (t *Topology) hiddenQueue(x *Exchange) *Queue {
	return t.byID[x.DelayQueue|x.HistoryQueue] // at most one ID is nonzero, and no queue has ID 0
}

// CheckExchangeEquivalent compares an existing exchange with its redeclaration.
func CheckExchangeEquivalent(old, declared *Exchange) error {
	r := exchangeNamed(old.VHost, old.Name)
	if old.Type != declared.Type {
		return inequivalent("type", r, quoted(declared.Type), quoted(old.Type))
	}
	for _, f := range [...]struct {
		name          string
		declared, old bool
	}{
		{"durable", declared.Durable, old.Durable},
		{"auto_delete", declared.AutoDelete, old.AutoDelete},
		{"internal", declared.Internal, old.Internal},
	} {
		if f.declared != f.old {
			return inequivalent(f.name, r, quoted(f.declared), quoted(f.old))
		}
	}
	if err := checkArgumentEquivalent(alternateExchange, r, old.Arguments, declared.Arguments); err != nil {
		return err
	}
	if err := checkFederationEquivalent(old, declared); err != nil {
		return err
	}
	return checkExchangeDeduplicationEquivalent(old, declared)
}

func (t *Topology) deleteExchange(c DeleteExchange) (Result, error) {
	v, err := t.vhost(c.VHost)
	if err != nil {
		return Result{}, err
	}
	if err := CheckExchangeDeletion(c.VHost, c.Name); err != nil {
		return Result{}, err
	}
	x := v.exchanges[c.Name]
	if x == nil {
		return Result{}, nil
	}
	if c.IfUnused && v.bindings.hasSource(c.Name) {
		return Result{}, errcode.InUse.Wrap(refuse(ErrPreconditionFailed, "%v in use", exchangeNamed(c.VHost, c.Name)))
	}
	sources, changes := t.removeExchange(v, x, nil)
	return Result{Exchange: x, Changes: t.autoDelete(v, sources, changes)}, nil
}

// removeExchange removes x and its incoming and outgoing bindings. It returns the exchanges that lost a binding.
func (t *Topology) removeExchange(v *vhost, x *Exchange, changes []Change) ([]string, []Change) {
	_, changes = v.removeBindings(v.bindings.from(x.Name), changes)
	sources, changes := v.removeBindings(v.bindings.to(end{x.Name, true}), changes)
	v.edits++
	delete(v.exchanges, x.Name)
	t.used.exchanges--
	changes = append(changes, Change{Kind: ExchangeRemoved, VHost: v.name, Exchange: x})
	if q := t.hiddenQueue(x); q != nil {
		t.forget(q)
		changes = append(changes, Change{Kind: QueueRemoved, VHost: v.name, Queue: q})
	}
	return sources, changes
}

// autoDelete removes each named exchange that is auto-delete and has no outgoing bindings left. Removing an exchange also removes its
// incoming bindings, so the deletion can cascade to the sources of those bindings.
func (t *Topology) autoDelete(v *vhost, names []string, changes []Change) []Change {
	for len(names) > 0 && t.closed == nil {
		x := v.exchanges[names[0]]
		names = names[1:]
		if x == nil || !x.AutoDelete || v.bindings.hasSource(x.Name) {
			continue
		}
		var sources []string
		sources, changes = t.removeExchange(v, x, changes)
		names = append(names, sources...)
	}
	return changes
}

// dropVolatile removes non-durable exchanges after a cluster restart. A durable auto-delete exchange may lose its last binding as a result.
// It is kept anyway, because a durable exchange must survive a restart.
func (t *Topology) dropVolatile(c DropVolatile) (Result, error) {
	var changes []Change
	t.work += uint64(t.used.exchanges)
	for _, name := range t.VHosts() {
		v := t.vhosts[name]
		var needed map[string]bool
		if t.level >= level.Seventh {
			needed = v.leadingToReplicatedQueues()
		}
		for _, x := range t.Exchanges(name) {
			if !x.Durable && x.Serial <= c.Through && !needed[x.Name] {
				_, changes = t.removeExchange(v, x, changes)
			}
		}
	}
	return Result{Changes: markLost(changes)}, nil
}

// RoutesThroughNonDurable reports whether a non-durable exchange leads to a replicated queue.
func RoutesThroughNonDurable(t *Topology) bool {
	for _, v := range t.vhosts {
		for name := range v.leadingToReplicatedQueues() {
			if x := v.exchanges[name]; x != nil && !x.Durable {
				return true
			}
		}
	}
	return false
}

// leadingToReplicatedQueues returns the names of the exchanges from which bindings and alternate exchanges can lead a message to a
// replicated queue. An exchange's hidden queue counts, because it may hold confirmed messages.
func (v *vhost) leadingToReplicatedQueues() map[string]bool {
	const goal = ""                      // stands for the replicated queues, since the default exchange leads to all of them
	sources := make(map[string][]string) // by destination exchange
	for _, x := range v.exchanges {
		if x.KeepsMessages() {
			sources[goal] = append(sources[goal], x.Name)
		} else if alternate, ok := x.AlternateExchange(); ok {
			sources[alternate] = append(sources[alternate], x.Name)
		}
	}
	for b := range v.bindings.all {
		if b.ToExchange {
			sources[b.Destination] = append(sources[b.Destination], b.Source)
		} else if v.queues[b.Destination].Copied() {
			sources[goal] = append(sources[goal], b.Source)
		}
	}
	found := make(map[string]bool)
	for next := []string{goal}; len(next) > 0; next = next[1:] {
		if !found[next[0]] {
			found[next[0]] = true
			next = append(next, sources[next[0]]...)
		}
	}
	return found
}

// The exchanges to which nodes publish events and traces. Clients can only bind to them.
const (
	EventExchange = "amq.rabbitmq.event"
	TraceExchange = "amq.rabbitmq.trace"
)

// NewEventExchange returns the definition of the event exchange.
func NewEventExchange(vhost string) Exchange {
	return Exchange{VHost: vhost, Name: EventExchange, Type: Topic, Durable: true, Internal: true}
}

// declaredByNodes reports whether name is a system exchange. Nodes may declare a system exchange despite its reserved name. Clients cannot
// use this exemption, because CheckNewExchange rejects their declarations before Apply runs.
func (t *Topology) declaredByNodes(name string) bool {
	return name == LogExchange || (name == EventExchange && t.level >= level.Third)
}

const (
	// SuperStreamArgument is true for an exchange that was created as a super stream.
	SuperStreamArgument = "x-super-stream"
	// PartitionOrder is the binding argument that numbers the partitions of a super stream.
	PartitionOrder = "x-stream-partition-order"
)

// CheckSuperStream refuses an exchange that is clearly not a super stream, given its bindings to streams. Applications can declare a super
// stream step by step, so the exchange needs SuperStreamArgument only if it has no partitions.
func CheckSuperStream(x *Exchange, toStreams []*Binding) error {
	const format = "%v is not a super stream: "
	r := exchangeNamed(x.VHost, x.Name)
	switch {
	case x.Type != Direct:
		return refuse(ErrPreconditionFailed, format+"its type is %s, not direct", r, x.Type)
	case len(toStreams) == 0 && x.Arguments[SuperStreamArgument] != true:
		return refuse(ErrPreconditionFailed, format+"no stream is bound to it", r)
	}
	for _, b := range toStreams {
		named := b.Destination == x.Name+"-"+b.RoutingKey
		if !named && b.Arguments[PartitionOrder] == nil {
			return refuse(ErrPreconditionFailed, format+"stream '%s' is bound to it without %s; unbind that stream, or delete the exchange and "+
				"the streams separately", r, b.Destination, PartitionOrder)
		}
	}
	return nil
}
