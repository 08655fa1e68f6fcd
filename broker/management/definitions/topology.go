package definitions

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/internal/arguments"
	"github.com/warrenmq/warren/broker/internal/jmstopic"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/errcode"
)

// Names that RabbitMQ and its plugins give to their own objects.
const (
	federationLinkPrefix = "federation: "
)

// maxReplicas is the size of the largest queue group.
const maxReplicas = 7

// reserved reports whether name is reserved for the broker. As in RabbitMQ, objects with such names are not imported.
func reserved(name string) bool { return name == "" || strings.HasPrefix(name, "amq.") }

// ignoresQueue reports whether to skip a queue with a reserved name. Server-named queues are imported if Config.ServerNamed is set.
func (i *importer) ignoresQueue(name string) bool {
	return reserved(name) && !(i.cfg.ServerNamed && serverNamed(name))
}

// serverNamed reports whether name looks like a result of topology.ServerName: a prefix, a hyphen and 22 random characters.
func serverNamed(name string) bool {
	return len(name) > 23 && name[len(name)-23] == '-' && !topology.IsReplyQueue(name)
}

// durable returns the durable flag of a queue or exchange, which defaults to true in a definitions file.
func (e entry) durable() bool {
	durable, _ := e.Bool("durable")
	return durable || e.Object["durable"] == nil
}

// takeArguments removes the arguments from an entry and returns them. If present, "typed_arguments" overrides "arguments". Null values are
// accepted here, although a PUT request rejects them, because Warren exports AMQP void fields as null.
func (e entry) takeArguments() (topology.Arguments, error) {
	v := asObject(e.Object["arguments"])
	args, ok := v.(map[string]any)
	if !ok && v != nil {
		return nil, spec.Invalid("arguments should be an object, actually was " + policy.Term(v))
	}
	delete(e.Object, "arguments")
	switch typed := e.Object["typed_arguments"].(type) {
	case nil:
		return args, nil
	case map[string]any:
		table, err := decodeTyped(typed)
		if err != nil {
			return nil, spec.Invalid("typed_arguments: " + err.Error())
		}
		return table.(map[string]any), nil
	}
	return nil, spec.Invalid("typed_arguments must be an object")
}

// declaration returns the fields that queue and exchange entries have in common.
func (i *importer) declaration(e entry, kind arguments.Kind) (vhost, name string, args topology.Arguments, err error) {
	if vhost, err = i.requireVHost(e); err != nil {
		return "", "", nil, err
	}
	text, err := e.Strings("name")
	if err != nil {
		return "", "", nil, err
	}
	args, err = e.takeArguments()
	if err != nil {
		return "", "", nil, err
	}
	return vhost, text[0], i.prepareArguments(e, vhost, text[0], kind, args), nil
}

// warnOfDifference warns that an existing queue or exchange differs from its definition in the file.
func (i *importer) warnOfDifference(e entry, difference error) {
	if difference != nil {
		i.warn(e, "it already exists with different properties and is left unchanged: "+difference.Error())
	}
}

func (i *importer) exchange(ctx context.Context, e entry) error {
	vhost, name, args, err := i.declaration(e, arguments.Exchange)
	if err != nil {
		return err
	}
	x, reason := spec.Exchange(vhost, name, e.Object)
	x.Durable, x.Arguments = e.durable(), args
	var old *topology.Exchange
	var at uint64
	i.cfg.Topology.View(func(t *topology.Topology) { old, at = t.Exchange(vhost, x.Name), t.Level() })
	supported := slices.Contains(topology.ExchangeTypes(), x.Type) || (x.Type == topology.FederationUpstream && at >= level.Third)
	switch {
	case reserved(name):
		if old == nil && name != topology.LogExchange && name != topology.EventExchange {
			i.warn(e, "ignored, as in RabbitMQ: names that start with amq. are reserved")
		}
		return nil
	case reason != "":
		return spec.Invalid(reason)
	case old != nil && (!supported || (old.Durable && !old.AutoDelete)):
		i.warnOfDifference(e, topology.CheckExchangeEquivalent(old, &x))
		return nil
	case !supported && x.Type == topology.FederationUpstream:
		return skipped("it belongs to a federation link, and needs cluster level 3; the link's queue receives no messages until the link connects")
	case !supported:
		return fmt.Errorf("%w; the supported types are %s", topology.CheckDeclared(&x), strings.Join(topology.ExchangeTypes(), ", "))
	}
	if err := arguments.CheckExchangeScope(&x); err != nil && old == nil && !i.file.unchecked(e) {
		return err
	}
	legacy, err := i.legacy(e)
	if err != nil {
		return err
	}
	c := topology.DeclareExchange{Exchange: x, Legacy: legacy}
	if old != nil {
		return i.redeclareExchange(ctx, e, c)
	}
	if i.superStreams.postpone(e, c) {
		return errDeferred
	}
	return i.declare(ctx, c)
}

// queues returns the queue entries, and records in i.full each vhost whose queue limit they would exceed. As in RabbitMQ, such a vhost gets
// none of its new queues.
func (i *importer) queues() []entry {
	entries := i.entries("queues")
	i.full = make(map[string]string)
	i.cfg.Topology.View(func(t *topology.Topology) {
		more := make(map[string]int)
		for _, e := range entries {
			if vhost, name := i.vhostOf(e), e.String("name"); !i.ignoresQueue(name) && t.LiveQueue(vhost, name) == nil {
				more[vhost]++
			}
		}
		for vhost, n := range more {
			limit, limited := t.Limits(vhost)[topology.MaxQueues]
			if !limited || limit < 0 {
				continue
			}
			have := len(slices.DeleteFunc(t.Queues(vhost), func(q *topology.Queue) bool {
				return topology.IsReplyQueue(q.Name) || t.DeletionAnnounced(q.ID)
			}))
			if int64(have+n) > limit {
				i.full[vhost] = fmt.Sprintf("Adding %d queue(s) to virtual host \"%s\" would exceed the limit of %d queue(s). "+
					"This virtual host currently has %d queue(s) defined. Raise max-queues and import again.", n, vhost, limit, have)
			}
		}
	})
	return entries
}

// queueTypeName converts an Erlang module name, which some RabbitMQ versions export, to a queue type name.
func queueTypeName(v any) any {
	if text, ok := v.(string); ok {
		return topology.QueueTypeName(text)
	}
	return v
}

func (i *importer) queue(ctx context.Context, e entry) error {
	const typeArgument = "x-queue-type"
	vhost, name, args, err := i.declaration(e, arguments.Queue)
	if err != nil {
		return err
	}
	if i.ignoresQueue(name) {
		i.warn(e, "ignored, as in RabbitMQ: names that are empty or start with amq. are reserved")
		return nil
	}
	q, reason := spec.Queue(vhost, name, e.Object)
	if reason != "" {
		return spec.Invalid(reason)
	}
	q.Durable, q.Arguments, q.User = e.durable(), args, i.cfg.User
	kind, typed := args[typeArgument]
	if typed {
		args[typeArgument] = queueTypeName(kind)
	}
	var old *topology.Queue
	var has int
	i.cfg.Topology.View(func(t *topology.Topology) {
		if old = t.LiveQueue(vhost, name); old != nil && i.cfg.Replicas != nil {
			has, _ = i.cfg.Replicas(t, old)
		}
		t.Complete(&q)
	})
	exported := queueTypeName(e.Object["type"])
	if !typed && exported == "classic" && q.Type() != exported { // keep a classic queue classic: without x-queue-type, it would get the vhost's different default type
		q.Arguments[typeArgument] = exported
	}
	if !i.file.unchecked(e) {
		i.cfg.Topology.View(func(t *topology.Topology) { err = arguments.CheckDeclaration(t, &q, old) })
	} else if old == nil && !i.file.fromRestore && i.file.marksArguments() { // the scope was in effect there, and a window would drop retries
		i.cfg.Topology.View(func(t *topology.Topology) { err = arguments.CheckScopeLevel(t, &q, nil) })
	}
	switch {
	case err != nil:
	case old == nil && i.full[vhost] != "":
		return errcode.QueueLimit.Wrap(spec.Invalid(i.full[vhost]))
	case old == nil:
		_, err = i.declareQueue(ctx, e, q)
	case old.Temporary() || old.AutoDelete || !old.Durable:
		old, err = i.redeclareQueue(ctx, e, q)
	}
	if err != nil {
		return err
	}
	i.warnOfRetries(e, &q)
	i.warnOfJobs(e, vhost, name)
	if old != nil {
		if want, _ := e.Int("replicas"); has > 0 && int(want) > has {
			i.warn(e, fmt.Sprintf("the existing queue keeps its %d replica(s) instead of %d; raise the count with move_queue --replicas, or grow for a stream", has, want))
		}
		i.warnOfDifference(e, topology.CheckQueueEquivalent(old, &q))
		i.warnOfDeduplication(e, vhost, name, false)
		return nil
	}
	if exported != nil && exported != q.Type() {
		i.warn(e, fmt.Sprintf(`it is a %s queue: as in RabbitMQ, "type" is ignored and the argument %s sets the type`, q.Type(), typeArgument))
	}
	i.warnOfDeduplication(e, vhost, name, true)
	return nil
}

// declareQueue creates a queue, and applies the extra fields of Warren's "exact" export format, such as "paused" and "declared_by". If an
// equivalent queue exists, it leaves that queue unchanged.
func (i *importer) declareQueue(ctx context.Context, e entry, q topology.Queue) (topology.Result, error) {
	legacy, err := i.legacy(e)
	if err != nil {
		return topology.Result{}, err
	}
	paused, reason := e.Bool("paused")
	if reason != "" {
		return topology.Result{}, spec.Invalid(reason)
	}
	if user := e.Object["declared_by"]; user != nil {
		name, ok := user.(string)
		if !ok {
			return topology.Result{}, spec.Invalid(e.NotString("declared_by"))
		}
		q.User = name
	}
	if e.Object["replicas"] != nil {
		count, ok := e.Int("replicas")
		if !ok || count < 1 || count > maxReplicas {
			return topology.Result{}, spec.Invalid(fmt.Sprintf("replicas must be a whole number from 1 to %d", maxReplicas))
		}
		q.Replicas = int(count)
	}
	result, err := i.applyAudited(ctx, topology.DeclareQueue{Queue: q, ServerNamed: reserved(q.Name), Legacy: legacy})
	source, _ := spec.ObjectOf(i.file.Object["exact"]).Int("nodes")
	if nodes := i.cfg.Nodes; result.Created && nodes > 0 && min(q.Replicas, cmp.Or(int(source), maxReplicas)) > nodes {
		i.warn(e, fmt.Sprintf("the cluster has only %d node(s) for its %d replicas; the queue gets the others when you add nodes", nodes, q.Replicas))
	}
	if err == nil && result.Created && paused {
		_, err = i.cfg.Topology.Apply(ctx, topology.PauseQueue{VHost: q.VHost, Name: q.Name, Paused: true})
	}
	return result, err
}

// parseBinding validates a binding. Its source is "" if it is an implicit binding of the default exchange.
func (i *importer) parseBinding(e entry) (b topology.Binding, err error) {
	vhost, err := i.requireVHost(e)
	if err != nil {
		return b, err
	}
	text, err := e.Strings("source", "destination", "destination_type")
	if err != nil {
		return b, err
	}
	if text[2] != "queue" && text[2] != "exchange" {
		return b, spec.Invalid(fmt.Sprintf(`destination_type should be "queue" or "exchange", actually was %q`, text[2]))
	}
	args, err := e.takeArguments()
	if err != nil {
		return b, err
	}
	b, reason := spec.Binding(topology.Binding{VHost: vhost, Source: text[0], Destination: text[1], ToExchange: text[2] == "exchange"}, e.Object)
	if reason != "" || b.Source == "" {
		return b, spec.Invalid(reason) // Invalid("") is nil
	}
	if jmstopic.SubscribesToTemporary(&b) && !i.copiesBroker() {
		return b, spec.Invalid("only its own connection can subscribe to a temporary JMS topic; remove the binding")
	}
	b.Arguments = args
	i.warn(e, arguments.Binding.Warnings(args)...)
	return b, i.noteOrder(e, b)
}

func (i *importer) binding(ctx context.Context, e entry) error {
	b, err := i.parseBinding(e)
	if err != nil || b.Source == "" {
		return err
	}
	vhost := b.VHost
	var bound, hasSource, hasDestination, temporary bool
	i.cfg.Topology.View(func(t *topology.Topology) {
		bound, hasSource = t.Bound(&b), t.Exchange(vhost, b.Source) != nil
		if b.ToExchange {
			hasDestination = t.Exchange(vhost, b.Destination) != nil
		} else if q := t.Queue(vhost, b.Destination); q != nil {
			hasDestination, temporary = true, q.Temporary()
		}
	})
	switch {
	case bound && temporary:
		return i.rebindTemporary(ctx, b)
	case bound:
		return nil
	case !hasDestination && b.ToExchange:
		return i.missingExchange(vhost, b.Destination)
	case !hasDestination && i.ignoresQueue(b.Destination):
		i.warn(e, "ignored: its queue is server-named, and server-named queues are not imported")
		return nil
	case !hasDestination:
		return i.missingQueue(vhost, b.Destination)
	case !hasSource && b.Source == topology.EventExchange:
		if err := i.declareEventExchange(ctx, e, vhost); err != nil {
			return err
		}
	case !hasSource && b.Source != topology.LogExchange:
		return i.missingExchange(vhost, b.Source)
	case !hasSource: // the missing source is the log exchange; create it, because exports contain only its bindings
		if err := i.declare(ctx, topology.DeclareExchange{Exchange: topology.NewLogExchange(vhost)}); err != nil {
			return err
		}
	}
	return i.declare(ctx, topology.Bind{Binding: b})
}

// declareEventExchange creates amq.rabbitmq.event so that an imported binding can use it. The plugin that normally creates this exchange
// starts only after the definitions are imported.
func (i *importer) declareEventExchange(ctx context.Context, e entry, vhost string) (err error) {
	i.cfg.Topology.View(func(t *topology.Topology) { err = t.RequireLevel(level.Third, "the event exchange") })
	if err != nil {
		return err
	}
	i.warn(e, "it receives events only from nodes that enable the plugin rabbitmq_event_exchange for this virtual host")
	return i.declare(ctx, topology.DeclareExchange{Exchange: topology.NewEventExchange(vhost)})
}

// missingExchange explains why a binding to or from an exchange cannot be imported.
func (i *importer) missingExchange(vhost, name string) error {
	missing := fmt.Sprintf("no exchange '%s' in vhost '%s'", name, vhost)
	switch {
	case i.hasFailed(objectID{"exchanges", vhost, name}):
		return spec.Invalid(fmt.Sprintf("exchange %q was not imported", name))
	case strings.HasPrefix(name, federationLinkPrefix):
		return skipped("the internal exchange of its federation link is missing, so the link's queue receives no messages until the link connects; " +
			"an export from the HTTP API (GET /api/definitions) includes that exchange")
	case reserved(name):
		return spec.Invalid(missing + ": names that start with amq. are reserved; use another name")
	}
	return spec.Invalid(missing + ". RabbitMQ's rabbitmqctl export_definitions omits internal exchanges and keeps their bindings: " +
		"export with the HTTP API (GET /api/definitions) or the management UI instead, or declare the exchange and import again")
}

// missingQueue explains why a binding to a queue cannot be imported.
func (i *importer) missingQueue(vhost, name string) error {
	switch {
	case i.hasFailed(objectID{"queues", vhost, name}):
		return spec.Invalid(fmt.Sprintf("queue %q was not imported", name))
	case i.file.fromCtl:
		return skipped("its queue is not in the file; rabbitmqctl export_definitions omits exclusive queues and keeps their bindings")
	}
	return spec.Invalid(fmt.Sprintf("no queue '%s' in vhost '%s'; add the queue to the file, or declare it and import again", name, vhost))
}
