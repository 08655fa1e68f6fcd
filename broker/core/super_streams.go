package core

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/broker/typed"
)

// SuperStreams manages super streams. A super stream is an exchange, and its partitions are the streams that are bound to that exchange.
// SuperStreams also works with the session of a Request, except for Route.
type SuperStreams struct {
	Session       *Session
	MaxPartitions int // for Create
}

// SuperStreamSpec describes a new super stream.
type SuperStreamSpec struct {
	Name        string
	Partitions  []string
	BindingKeys []string          // one per partition
	Arguments   map[string]string // of each partition; see StreamAdmin.Create
}

// Create creates the exchange, the partitions and their bindings. From level 5, they appear together. Below that, it deletes what it has
// created after a failure.
func (ss SuperStreams) Create(ctx context.Context, spec SuperStreamSpec) error {
	s := ss.Session
	spec, err := ss.validate(spec)
	if err != nil {
		return err
	}
	if err := s.c.RequireLease(ctx); err != nil {
		return err
	}
	if err := ss.checkManagement(spec.Name, spec.Partitions); err != nil {
		return err
	}
	args, err := StreamAdmin{s}.queueArguments(spec.Name, spec.Arguments)
	if err != nil {
		return err
	}
	args["x-queue-leader-locator"] = cmp.Or(spec.Arguments["queue-leader-locator"], "balanced")
	if err := ss.checkNamesAreFree(&spec); err != nil {
		return cmp.Or(s.c.awaitVisible(ctx), err)
	}
	create := ss.createStepwise
	if ss.atomic() {
		create = ss.createAtomically
	}
	return s.c.PaceChanges(ctx, 1+2*len(spec.Partitions), func(ctx context.Context) error { return create(ctx, &spec, args) })
}

// validate returns the spec with clean names.
func (ss SuperStreams) validate(spec SuperStreamSpec) (_ SuperStreamSpec, err error) {
	spec.Name, err = newStreamName(spec.Name)
	switch n := len(spec.Partitions); {
	case err != nil:
		return spec, err
	case n != len(spec.BindingKeys):
		return spec, errorf(PreconditionFailed, "super stream '%s' has %d partitions, but %d binding keys", spec.Name, n, len(spec.BindingKeys))
	case n > ss.MaxPartitions:
		return spec, errorf(PreconditionFailed, "super stream '%s' has %d partitions, but stream.max_super_stream_partitions is %d", spec.Name, n, ss.MaxPartitions)
	}
	spec.Partitions = slices.Clone(spec.Partitions)
	seen := make(map[string]bool)
	for i, name := range spec.Partitions {
		name, err = newStreamName(name)
		switch {
		case err != nil:
			return spec, err
		case seen[name]:
			return spec, errorf(PreconditionFailed, "super stream '%s' lists partition '%s' twice", spec.Name, name)
		case len(spec.BindingKeys[i]) > maxNameBytes:
			return spec, errorf(PreconditionFailed, "the binding key of partition '%s' is longer than %d bytes", name, maxNameBytes)
		}
		spec.Partitions[i], seen[name] = name, true
	}
	return spec, nil
}

// checkManagement checks the permissions to declare the exchange and the partitions, and to bind them.
func (ss SuperStreams) checkManagement(name string, partitions []string) error {
	c := ss.Session.c
	err := cmp.Or(c.CheckExchangeAccess(auth.Configure, name), c.CheckExchangeAccess(auth.Read, name))
	for i := 0; i < len(partitions) && err == nil; i++ {
		err = cmp.Or(c.CheckQueueAccess(auth.Configure, partitions[i]), c.CheckQueueAccess(auth.Write, partitions[i]))
	}
	return err
}

func (ss SuperStreams) checkNamesAreFree(spec *SuperStreamSpec) error {
	s := ss.Session
	return s.c.view(func(t *topology.Topology) error {
		if t.Exchange(s.vhost(), spec.Name) != nil {
			return StreamAdmin{s}.exists("super stream", spec.Name)
		}
		for _, name := range spec.Partitions {
			if t.LiveQueue(s.vhost(), name) != nil {
				return StreamAdmin{s}.exists("partition", name)
			}
		}
		return nil
	})
}

func (ss SuperStreams) createStepwise(ctx context.Context, spec *SuperStreamSpec, args map[string]any) error {
	s := ss.Session
	exchange := topology.Exchange{Name: spec.Name, Type: topology.Direct, Durable: true, Arguments: topology.Arguments{topology.SuperStreamArgument: true}}
	isNew, err := s.DeclareExchange(ctx, exchange)
	if err != nil {
		return err
	}
	if !isNew {
		return StreamAdmin{s}.exists("super stream", spec.Name)
	}
	var created []string
	for i := 0; i < len(spec.Partitions) && err == nil; i++ {
		err = StreamAdmin{s}.create(ctx, spec.Partitions[i], maps.Clone(args))
		if err == nil {
			created = spec.Partitions[:i+1]
		}
	}
	for i := 0; i < len(created) && err == nil; i++ {
		order := topology.Arguments{topology.PartitionOrder: int64(i)}
		err = s.Bind(ctx, topology.Binding{Source: spec.Name, Destination: created[i], RoutingKey: spec.BindingKeys[i], Arguments: order})
	}
	if err == nil {
		return nil
	}
	if undoErr := ss.remove(context.WithoutCancel(ctx), spec.Name, created); undoErr != nil {
		s.Logger().Error("cannot remove an incomplete super stream; delete its exchange and partitions", "super_stream", spec.Name, "error", undoErr)
	}
	return err
}

// remove deletes the exchange last, so that a repeated deletion finds the remaining partitions.
func (ss SuperStreams) remove(ctx context.Context, name string, partitions []string) error {
	for _, partition := range partitions {
		if _, err := ss.Session.DeleteQueue(ctx, partition, false, false); err != nil {
			return err
		}
	}
	return ss.Session.DeleteExchange(ctx, name, false)
}

// Delete deletes the exchange and its partitions. Unlike RabbitMQ, it refuses an exchange that is clearly not a super stream.
func (ss SuperStreams) Delete(ctx context.Context, name string) error {
	c := ss.Session.c
	name = c.existingName(name)
	if err := c.RequireLease(ctx); err != nil {
		return err
	}
	if err := cmp.Or(c.CheckExchangeAccess(auth.Configure, name), topology.CheckExchangeDeletion(c.Info.VHost, name)); err != nil {
		return err
	}
	var partitions []string
	var notSuperStream error
	var serial uint64
	err := ss.readBindings(ctx, name, func(x *topology.Exchange, toStreams []*topology.Binding) {
		for _, b := range toStreams {
			partitions = append(partitions, b.Destination)
		}
		serial, notSuperStream = x.Serial, topology.CheckSuperStream(x, toStreams)
	})
	if err != nil {
		return err
	}
	slices.Sort(partitions)
	if err := cmp.Or(ss.checkManagement(name, partitions), notSuperStream); err != nil {
		return err
	}
	if ss.atomic() {
		return ss.deleteAtomically(ctx, name, serial, partitions)
	}
	return ss.remove(ctx, name, partitions)
}

// Partitions returns the partitions in order. It needs the read or the write permission for the exchange and for each partition.
func (ss SuperStreams) Partitions(ctx context.Context, name string) ([]string, error) {
	c := ss.Session.c
	name = c.existingName(name)
	if err := c.preferLease(ctx); err != nil {
		return nil, err
	}
	if err := c.checkAnyOf(c.exchangeResource(name), auth.Read, auth.Write); err != nil {
		return nil, err
	}
	partitions, err := ss.partitions(ctx, name)
	if err != nil {
		return nil, err
	}
	return ss.permitted(partitions, auth.Read, auth.Write)
}

// permitted returns the partitions if the client has any of the permissions for each.
func (ss SuperStreams) permitted(partitions []string, anyOf ...auth.Access) ([]string, error) {
	for _, name := range partitions {
		if err := ss.Session.c.checkAnyOf(auth.Resource{VHost: ss.Session.vhost(), Name: name}, anyOf...); err != nil {
			return nil, err
		}
	}
	return partitions, nil
}

// partitionBinding is the binding of one partition.
type partitionBinding struct {
	stream  string
	order   int64 // math.MaxInt64 if the binding has no valid order
	created uint64
}

// readBindings calls read with an exchange and its bindings to streams. read must not keep or change them.
func (ss SuperStreams) readBindings(ctx context.Context, name string, read func(*topology.Exchange, []*topology.Binding)) error {
	vhost := ss.Session.vhost()
	return ss.Session.c.lookup(ctx, func(t *topology.Topology) error {
		x := t.Exchange(vhost, name)
		if x == nil {
			return topology.ExchangeNotFound(vhost, name)
		}
		var toStreams []*topology.Binding
		for b := range t.EachBindingFrom(vhost, name) {
			if q := t.LiveQueue(vhost, b.Destination); !b.ToExchange && q != nil && q.Stream() {
				toStreams = append(toStreams, b)
			}
		}
		read(x, toStreams)
		return nil
	})
}

// bindings returns the exchange's bindings to streams. Clients hash over this list, so every node must return the same order.
func (ss SuperStreams) bindings(ctx context.Context, name string) (list []partitionBinding, err error) {
	err = ss.readBindings(ctx, name, func(_ *topology.Exchange, toStreams []*topology.Binding) {
		for _, b := range toStreams {
			order, invalid := typed.Integer(b.Arguments[topology.PartitionOrder])
			if invalid != nil {
				order = math.MaxInt64
			}
			list = append(list, partitionBinding{b.Destination, order, b.Serial})
		}
	})
	slices.SortFunc(list, func(a, b partitionBinding) int {
		return cmp.Or(cmp.Compare(a.order, b.order), cmp.Compare(a.created, b.created), strings.Compare(a.stream, b.stream))
	})
	return list, err
}

func (ss SuperStreams) partitions(ctx context.Context, name string) (streams []string, err error) {
	bindings, err := ss.bindings(ctx, name)
	for _, b := range bindings {
		streams = append(streams, b.stream)
	}
	return streams, err
}

// index returns a partition's number for the election of single active consumers. As in RabbitMQ, that is the order of its binding or else
// the number that ends its name. The result is negative if the stream is not a partition or has no number.
func (ss SuperStreams) index(ctx context.Context, name, stream string) (int, error) {
	bindings, err := ss.bindings(ctx, name)
	if err != nil && !errors.Is(err, topology.ErrNotFound) {
		return 0, err
	}
	i := slices.IndexFunc(bindings, func(b partitionBinding) bool { return b.stream == stream })
	if i < 0 {
		return -1, nil
	}
	var number any = bindings[i].order
	if _, suffix, ok := strings.CutLast(stream, "-"); ok && bindings[i].order == math.MaxInt64 {
		number = suffix
	}
	index, invalid := typed.IntegerIn(number, 0, math.MaxInt32)
	if invalid != nil {
		return -1, nil
	}
	return int(index), nil
}

// Route returns the streams to which the exchange routes a key. It needs the write permission for the exchange and for those streams.
func (ss SuperStreams) Route(ctx context.Context, name, key string) (streams []string, err error) {
	c := ss.Session.c
	name = c.existingName(name)
	if err := c.preferLease(ctx); err != nil {
		return nil, err
	}
	if err := c.CheckExchangeAccess(auth.Write, name); err != nil {
		return nil, err
	}
	view, err := message.Parse(noProperties[:])
	if err != nil {
		return nil, err
	}
	route := c.cfg.Routes.Route(c.Info.VHost, name, key, nil, &view)
	if route.Exchange == nil { // this node may be behind, or cut off
		if err := ss.readBindings(ctx, name, func(*topology.Exchange, []*topology.Binding) {}); err != nil {
			return nil, err
		}
		if err := c.awaitVisible(ctx); err != nil {
			return nil, err
		}
		route = c.cfg.Routes.Route(c.Info.VHost, name, key, nil, &view)
	}
	err = c.view(func(t *topology.Topology) error {
		if route.Exchange == nil || (name != "" && t.Exchange(c.Info.VHost, name) == nil) { // routes follow the definitions after a moment
			return topology.ExchangeNotFound(c.Info.VHost, name)
		}
		for _, id := range route.Queues {
			if q := t.QueueByID(id); q != nil && q.Stream() {
				streams = append(streams, q.Name)
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return ss.permitted(streams, auth.Write)
}
