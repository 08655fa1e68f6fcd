package topology

import (
	"math"
	"slices"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
)

// CreateSuperStream creates a super stream's exchange, partitions and bindings, either all or none. Clients hash over the list of
// partitions and keep it, so they must never see a part of it. The command needs level 5.
//
// If one of the names is taken, nothing changes, and the result has the existing exchange or queue.
type CreateSuperStream struct {
	VHost, Name string
	User        string
	Arguments   Arguments // of each partition
	Partitions  []Partition
	Limits      Limits
}

// Partition describes one stream of a new super stream.
type Partition struct {
	Name, BindingKey string
	Group            uint64
}

// DeleteSuperStream removes an exchange and the listed queues in one step. It does nothing if the exchange is missing or now has a
// different serial number. The command needs level 5.
type DeleteSuperStream struct {
	VHost, Name string
	Serial      uint64
	Partitions  []queue.ID
}

func (CreateSuperStream) command() {}
func (DeleteSuperStream) command() {}

// Queue returns the definition of a partition.
func (c CreateSuperStream) Queue(p Partition) Queue {
	return Queue{VHost: c.VHost, Name: p.Name, User: c.User, Durable: true, Arguments: c.Arguments, Group: p.Group}
}

// Steps returns the commands that c consists of: the exchange, then the partitions, then their bindings.
func (c CreateSuperStream) Steps() []Command {
	x := Exchange{VHost: c.VHost, Name: c.Name, Type: Direct, Durable: true, Arguments: Arguments{SuperStreamArgument: true}}
	steps := []Command{DeclareExchange{Exchange: x, Max: c.Limits.Exchanges}}
	for _, p := range c.Partitions {
		steps = append(steps, DeclareQueue{Queue: c.Queue(p), Max: c.Limits.Queues})
	}
	for i, p := range c.Partitions {
		b := Binding{VHost: c.VHost, Source: c.Name, Destination: p.Name, RoutingKey: p.BindingKey}
		b.Arguments = Arguments{PartitionOrder: int64(i)}
		steps = append(steps, Bind{Binding: b})
	}
	return steps
}

func (t *Topology) createSuperStream(c CreateSuperStream) (Result, error) {
	if err := t.RequireLevel(level.Fifth, "creating a super stream in one step"); err != nil {
		return Result{}, err
	}
	if x := t.Exchange(c.VHost, c.Name); x != nil {
		return Result{Exchange: x}, nil
	}
	for _, p := range c.Partitions {
		if q := t.Queue(c.VHost, p.Name); q != nil {
			return Result{Queue: q}, nil
		}
	}
	changes, err := t.applyAll(c.Steps())
	if err != nil {
		return Result{}, err
	}
	return Result{Exchange: t.Exchange(c.VHost, c.Name), Created: true, Changes: changes}, nil
}

// applyAll applies commands that only add exchanges, queues and bindings. If one fails, it undoes the others.
func (t *Topology) applyAll(steps []Command) (changes []Change, err error) {
	serial, lastID := t.serial, t.lastID
	for _, step := range steps {
		r, err := t.Apply(step)
		if err != nil {
			t.removeAdded(changes)
			t.serial, t.lastID = serial, lastID
			return nil, err
		}
		changes = append(changes, r.Changes...)
	}
	return changes, nil
}

// removeAdded removes the exchanges, queues and bindings that the changes have added.
func (t *Topology) removeAdded(changes []Change) {
	for _, c := range slices.Backward(changes) {
		switch c.Kind {
		case BindingAdded:
			v := t.vhosts[c.VHost]
			v.edits++
			v.bindings.remove(c.Binding)
		case ExchangeAdded:
			t.removeExchange(t.vhosts[c.VHost], c.Exchange, nil)
		case QueueAdded:
			t.removeQueue(c.Queue, nil)
		default:
		}
	}
}

func (t *Topology) deleteSuperStream(c DeleteSuperStream) (Result, error) {
	if err := t.RequireLevel(level.Fifth, "deleting a super stream in one step"); err != nil {
		return Result{}, err
	}
	if err := CheckExchangeDeletion(c.VHost, c.Name); err != nil {
		return Result{}, err
	}
	x := t.Exchange(c.VHost, c.Name)
	if x == nil || x.Serial != c.Serial {
		return Result{}, nil
	}
	var changes []Change
	for _, id := range c.Partitions {
		if q := t.byID[id]; q != nil && q.VHost == c.VHost && q.Stream() {
			changes = t.removeQueue(q, changes)
		}
	}
	r, err := t.deleteExchange(DeleteExchange{VHost: c.VHost, Name: c.Name}) // an auto-delete exchange is already gone
	return Result{Exchange: x, Changes: append(changes, r.Changes...)}, err
}

func (w *writer) createSuperStream(c CreateSuperStream) {
	w.begin(kindCreateSuperStream, c.VHost, c.Name, c.User)
	w.table(c.Arguments)
	w.uint(c.Limits.Exchanges)
	w.uint(c.Limits.Queues)
	w.uint(uint64(len(c.Partitions)))
	for _, p := range c.Partitions {
		w.string(p.Name)
		w.string(p.BindingKey)
		w.uint(p.Group)
	}
}

func (r *reader) createSuperStream() CreateSuperStream {
	c := CreateSuperStream{VHost: r.string(), Name: r.string(), User: r.string(), Arguments: r.table(0)}
	c.Limits = Limits{Exchanges: r.uint(math.MaxUint64), Queues: r.uint(math.MaxUint64)}
	for n := r.count(); n > 0 && r.err == nil; n-- {
		c.Partitions = append(c.Partitions, Partition{Name: r.string(), BindingKey: r.string(), Group: r.uint(math.MaxUint64)})
	}
	return c
}

func (w *writer) deleteSuperStream(c DeleteSuperStream) {
	w.begin(kindDeleteSuperStream, c.VHost, c.Name)
	w.uint(c.Serial)
	w.uint(uint64(len(c.Partitions)))
	for _, id := range c.Partitions {
		w.uint(uint64(id))
	}
}

func (r *reader) deleteSuperStream() DeleteSuperStream {
	c := DeleteSuperStream{VHost: r.string(), Name: r.string(), Serial: r.uint(math.MaxUint64)}
	for n := r.count(); n > 0 && r.err == nil; n-- {
		c.Partitions = append(c.Partitions, r.id())
	}
	return c
}
