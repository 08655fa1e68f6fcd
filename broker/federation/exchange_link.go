package federation

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/forward"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/worker"
	"github.com/warrenmq/warren/internal/revert"
)

const (
	// checkInterval is how often a link redeclares its upstream bindings. An operator, or a node that ran the link earlier, may have
	// removed them, and AMQP does not notify the link of that.
	checkInterval = 30 * time.Second
	// bindingBatch is the maximum number of bindings sent per round trip to the upstream. Each periodic check repairs one batch.
	bindingBatch = 1000
	callTimeout  = time.Minute
)

// exchangeLink is one attempt to run an exchange's federation link. On the upstream, messages take this path:
//
//	upstream exchange -> copies of the local bindings -> internal exchange -> queue
//
// AMQP cannot list bindings, so a link cannot find stale bindings. Instead, each attempt builds a new internal exchange and then
// deletes the old exchange. The exchange names alternate between the suffixes " A" and " B". The worker's checkpoint holds
// the suffix of the fully bound exchange, or "-" if there is none yet. A space and the marker (see markerPrefix) may follow.
type exchangeLink struct {
	*endpoints
	view      func(func(*topology.Topology))
	reverts   *revert.Record
	queue     string
	suffix    string
	marker    string
	unmarked  bool // bindings have changed since the marker was declared
	bindings  bindingCopier
	unchecked []*upstreamBinding // bindings still to check in this round

	markerRefused bool // the upstream has refused a marker in this attempt
}

func (p *Provider) runExchangeLink(ctx context.Context, l *Link, h *worker.Handle) error {
	e, err := p.connect(ctx, l, h)
	if err != nil {
		return err
	}
	defer e.close()
	x := &exchangeLink{endpoints: e, view: p.cfg.View, reverts: p.cfg.Reverts, queue: upstreamQueueName(l, e.upstreamVHost, e.localCluster)}
	if n := len(x.internal("A")); n > maxNameBytes {
		return fmt.Errorf("the name of the link's upstream exchange would have %d bytes, and the limit is %d; "+
			"use a shorter exchange, vhost or cluster name", n, maxNameBytes)
	}
	if err := x.checkIdentity(ctx); err != nil {
		return err
	}
	changed, stop := p.watchers.watch(exchangeName{l.VHost, l.Name})
	defer stop()
	if err = x.setUp(ctx); err == nil {
		err = x.run(ctx, changed)
	}
	if errors.Is(context.Cause(ctx), worker.ErrDeleted) {
		x.cleanUp(ctx)
	}
	return err
}

// upstreamQueueName names the link's upstream queue as RabbitMQ does, so that a downstream migrated to Warren reuses its old queue.
func upstreamQueueName(l *Link, upstreamVHost, cluster string) string {
	name := "federation: " + l.Upstream.Exchange + " -> " + cluster
	switch {
	case l.VHost != upstreamVHost:
		return name + ":" + l.VHost + ":" + l.Name
	case l.Name != l.Upstream.Exchange:
		return name + ":" + l.Name
	}
	return name
}

func (x *exchangeLink) internal(suffix string) string { return x.queue + " " + suffix }

// checkIdentity rejects an exchange that is its own upstream. It also rejects an upstream in another cluster that has the same cluster name
// and vhost as this one, because cycle detection could not tell the two apart.
func (x *exchangeLink) checkIdentity(ctx context.Context) error {
	if x.upstreamCluster != x.localCluster || x.upstreamVHost != x.link.VHost {
		return nil
	}
	same, err := x.upstreamIsThisCluster(ctx)
	switch {
	case err != nil:
		return fmt.Errorf("cannot tell whether the upstream named %q is this cluster: %w", x.upstreamCluster, err)
	case !same:
		return fmt.Errorf("the upstream has the same cluster name as this cluster, %q; give each cluster its own name with warrenctl set_cluster_name",
			x.localCluster)
	case x.link.Upstream.Exchange == x.link.Name:
		return errors.New("the exchange is its own upstream; name another host, vhost or exchange in the upstream")
	}
	return nil
}

// upstreamIsThisCluster reports whether a temporary queue that it declares on the upstream shows up in this cluster.
func (x *exchangeLink) upstreamIsThisCluster(ctx context.Context) (bool, error) {
	if x.uri.Local() {
		return true, nil
	}
	probe := "federation: probe " + rand.Text()
	if err := x.call(ctx, &wire.QueueDeclare{Queue: probe, Exclusive: true}); err != nil {
		return false, err
	}
	local, err := x.dialLocal(ctx)
	if err != nil {
		return false, err
	}
	defer local.Abort()
	err = call(ctx, local, &wire.QueueDeclare{Queue: probe, Passive: true})
	same := amqpclient.HasCode(err, wire.ResourceLocked)
	if !same && !amqpclient.HasCode(err, wire.NotFound) {
		return false, err
	}
	return same, x.call(ctx, &wire.QueueDelete{Queue: probe})
}

// setUp declares the link's queue, internal exchange and bindings on the upstream. An interrupted setUp loses no messages, because the old
// internal exchange is deleted only after the new one has all its bindings.
func (x *exchangeLink) setUp(ctx context.Context) error {
	if err := x.declareQueue(ctx); err != nil {
		return err
	}
	previous, exists, err := x.previousSuffix(ctx)
	if err != nil {
		return err
	}
	x.suffix = otherSuffix(previous)
	x.bindings = bindingCopier{
		maxHops: x.link.Upstream.MaxHops, cluster: x.localCluster, vhost: x.link.VHost, exchange: x.link.VHost + ":" + x.link.Name + " " + x.suffix,
		upstreamCluster: x.upstreamCluster, upstreamVHost: x.upstreamVHost,
	}
	kept := previous
	if !exists {
		kept = "-"
	}
	for _, step := range []func(context.Context) error{
		func(ctx context.Context) error { return x.save(ctx, kept) },
		func(ctx context.Context) error { return x.deleteInternal(ctx, x.suffix) },
		x.declareInternalExchange, x.declareUpstreamExchange, x.bindQueue, x.copyBindings, x.mark,
		func(ctx context.Context) error { return x.deleteInternal(ctx, previous) },
	} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

func otherSuffix(suffix string) string {
	if suffix == "A" {
		return "B"
	}
	return "A"
}

// previousSuffix returns the name suffix (A or B) of the internal exchange to keep while setUp builds a new one. This is normally the
// suffix in the checkpoint. If no exchange has that suffix, it returns the other one: after a migration from RabbitMQ, the working exchange
// may have either suffix. It reports an upstream that does not match the checkpoint.
func (x *exchangeLink) previousSuffix(ctx context.Context) (suffix string, exists bool, err error) {
	saved, marker, _ := strings.Cut(string(x.handle.Checkpoint()), " ")
	if suffix = "B"; saved == "A" {
		suffix = "A"
	}
	if exists, err = x.exists(ctx, x.internal(suffix)); err != nil || (exists && marker == "") {
		return suffix, exists, err
	}
	if exists {
		marked, err := x.exists(ctx, markerPrefix+marker)
		if marked {
			x.marker = marker
		} else if err == nil {
			x.noteRevert()
		}
		return suffix, true, err
	}
	switch exists, err = x.exists(ctx, x.internal(otherSuffix(suffix))); {
	case err != nil || saved != suffix:
	case exists: // the link had deleted that exchange
		x.noteRevert()
	default:
		x.handle.Logger().Warn("federation link's upstream exchange is gone, so messages published there since then were not federated; "+
			"its queue has expired or was deleted, or the upstream was restored or replaced", "queue", x.queue)
	}
	return otherSuffix(suffix), exists, err
}

func (x *exchangeLink) exists(ctx context.Context, exchange string) (bool, error) {
	err := x.call(ctx, &wire.ExchangeDeclare{Exchange: exchange, Passive: true})
	if err != nil && !amqpclient.HasCode(err, wire.NotFound) {
		return false, fmt.Errorf("cannot look up upstream exchange %q: %w", exchange, err)
	}
	return err == nil, nil
}

// save writes the checkpoint. It fails if another node has taken over the link.
func (x *exchangeLink) save(ctx context.Context, suffix string) error {
	if err := x.handle.Save(ctx, []byte(strings.TrimSpace(suffix+" "+x.marker))); err != nil {
		return fmt.Errorf("cannot save the link's state: %w", err)
	}
	return nil
}

// deleteInternal deletes an internal exchange. It must follow a save, so that a former owner of the link deletes nothing.
func (x *exchangeLink) deleteInternal(ctx context.Context, suffix string) error {
	if err := x.call(ctx, &wire.ExchangeDelete{Exchange: x.internal(suffix)}); err != nil {
		return fmt.Errorf("cannot delete upstream exchange %q: %w", x.internal(suffix), err)
	}
	return nil
}

// declareQueue declares the upstream queue. It keeps an existing queue even if the arguments differ, since re-creating it loses messages.
func (x *exchangeLink) declareQueue(ctx context.Context) error {
	u := &x.link.Upstream
	arguments := wire.Table{internalPurpose: "federation", "x-queue-type": u.QueueType}
	if u.ExpiresMs != notSet {
		arguments["x-expires"] = u.ExpiresMs
	}
	if u.MessageTTLMs != notSet {
		arguments["x-message-ttl"] = u.MessageTTLMs
	}
	err := x.call(ctx, &wire.QueueDeclare{Queue: x.queue, Durable: true, Arguments: arguments})
	if amqpclient.HasCode(err, wire.PreconditionFailed) && x.call(ctx, &wire.QueueDeclare{Queue: x.queue, Passive: true}) == nil {
		x.warn(fmt.Sprintf("the upstream queue keeps its earlier settings; to apply the new ones, delete it when it is empty: %v", err))
		return nil
	}
	if err != nil {
		return fmt.Errorf("cannot declare upstream queue %q: %w", x.queue, err)
	}
	return nil
}

// declareInternalExchange declares the link's internal exchange on the upstream, as a fanout exchange if the upstream lacks the federation
// exchange type. A fanout exchange does not enforce max-hops, so the link then drops messages with too many hops itself.
func (x *exchangeLink) declareInternalExchange(ctx context.Context) error {
	declare := &wire.ExchangeDeclare{
		Exchange: x.internal(x.suffix), Type: topology.FederationUpstream, Durable: true, AutoDelete: true, Internal: true,
		Arguments: wire.Table{
			internalPurpose: "federation", topology.MaxHops: int64(x.link.Upstream.MaxHops),
			topology.DownstreamName: x.localCluster, topology.DownstreamVHost: x.link.VHost,
		},
	}
	err := x.call(ctx, declare)
	closed := amqpclient.HasCode(err, wire.CommandInvalid) // older RabbitMQ closes the connection on an unknown exchange type
	if closed {
		x.upstream.Abort()
		if err := x.dialUpstream(ctx); err != nil {
			return err
		}
	}
	if closed || amqpclient.HasCode(err, wire.PreconditionFailed) {
		declare.Type, declare.Arguments = topology.Fanout, wire.Table{internalPurpose: "federation"}
		err = x.call(ctx, declare)
	}
	if err != nil {
		return fmt.Errorf("cannot declare upstream exchange %q: %w", declare.Exchange, err)
	}
	return nil
}

// declareUpstreamExchange creates a missing upstream exchange with the local exchange's settings.
func (x *exchangeLink) declareUpstreamExchange(ctx context.Context) error {
	name := x.link.Upstream.Exchange
	err := x.call(ctx, &wire.ExchangeDeclare{Exchange: name, Passive: true})
	if amqpclient.HasCode(err, wire.NotFound) {
		var local *topology.Exchange
		x.view(func(t *topology.Topology) { local = t.Exchange(x.link.VHost, x.link.Name) })
		if local == nil {
			return topology.ExchangeNotFound(x.link.VHost, x.link.Name)
		}
		err = x.call(ctx, &wire.ExchangeDeclare{
			Exchange: name, Type: local.Type, Durable: local.Durable, AutoDelete: local.AutoDelete, Arguments: wireTable(local.Arguments),
		})
	}
	if err != nil {
		return fmt.Errorf("cannot declare upstream exchange %q: %w", name, err)
	}
	return nil
}

func (x *exchangeLink) bindQueue(ctx context.Context) error {
	if err := x.call(ctx, &wire.QueueBind{Queue: x.queue, Exchange: x.internal(x.suffix)}); err != nil {
		return fmt.Errorf("cannot bind upstream queue %q: %w", x.queue, err)
	}
	return nil
}

// run forwards messages and propagates local binding changes until either task fails or ctx ends.
func (x *exchangeLink) run(ctx context.Context, changed <-chan struct{}) error {
	// Consume on a separate connection by default. When the destination is slow, the consuming connection stops reading, which would also
	// hold up the replies to binding updates.
	consuming := x.upstream
	if !x.link.Upstream.SingleConnection {
		var err error
		if consuming, err = x.dial(ctx); err != nil {
			return err
		}
		defer x.closeConnection(consuming)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	followed := make(chan error, 1)
	go func() {
		defer cancel()
		followed <- x.followBindings(ctx, changed)
	}()
	subscribe := forward.FromQueue(consuming, forward.Subscription{Queue: x.queue})
	from := func(ctx context.Context, prefetch int, noAck bool) (forward.Source, error) {
		source, err := subscribe(ctx, prefetch, noAck)
		if err == nil {
			x.handle.Running()
		}
		return source, err
	}
	err := x.forward(ctx, from, forward.ToDialed(x.dialLocal, false), x.rewrite)
	cancel()
	return cmp.Or(<-followed, err)
}

// followBindings propagates local binding changes to the upstream. It returns nil when ctx ends.
func (x *exchangeLink) followBindings(ctx context.Context, changed <-chan struct{}) (err error) {
	check := time.Tick(checkInterval)
	for err == nil && ctx.Err() == nil {
		select {
		case <-changed:
			err = x.copyBindings(ctx)
		case <-check:
			if err = x.repairBindings(ctx); err == nil {
				err = x.renewMarker(ctx)
			}
		case <-x.upstream.Done():
			err = fmt.Errorf("lost the connection to the upstream: %w", x.upstream.Err())
		case <-ctx.Done():
		}
	}
	if ctx.Err() != nil {
		return nil
	}
	return err
}

func (x *exchangeLink) copyBindings(ctx context.Context) error {
	var current []*topology.Binding
	x.view(func(t *topology.Topology) { current = slices.Collect(t.EachBindingFrom(x.link.VHost, x.link.Name)) })
	changes := x.bindings.update(current)
	x.unmarked = x.unmarked || len(changes.add)+len(changes.remove) > 0
	return x.send(ctx, changes)
}

// repairBindings redeclares the next batch of upstream bindings, in case some were removed. If an exchange is missing, it fails, so that
// the link restarts and repeats its setup.
func (x *exchangeLink) repairBindings(ctx context.Context) error {
	if err := x.bindQueue(ctx); err != nil {
		return err
	}
	if len(x.unchecked) == 0 {
		x.unchecked = slices.Collect(maps.Values(x.bindings.copies))
	}
	n := min(len(x.unchecked), bindingBatch)
	batch := x.unchecked[:n]
	x.unchecked = x.unchecked[n:]
	return x.send(ctx, bindingChanges{add: slices.DeleteFunc(batch, func(b *upstreamBinding) bool { return b.users == 0 })})
}

// send applies binding changes on the upstream. Only the last request in a batch waits for a reply. No error is missed: if an earlier
// request is rejected, the channel closes and the last request fails too.
func (x *exchangeLink) send(ctx context.Context, changes bindingChanges) error {
	source, destination := x.link.Upstream.Exchange, x.internal(x.suffix)
	all := slices.Concat(changes.add, changes.remove)
	var batch []wire.Method
	for i, b := range all {
		last := len(batch) == bindingBatch-1 || i == len(all)-1
		bind := wire.ExchangeBind{Source: source, Destination: destination, RoutingKey: b.key, Arguments: b.arguments, NoWait: !last}
		if i < len(changes.add) {
			batch = append(batch, &bind)
		} else {
			batch = append(batch, (*wire.ExchangeUnbind)(&bind))
		}
		if last {
			if err := x.call(ctx, batch...); err != nil {
				return fmt.Errorf("cannot copy bindings to upstream exchange %q: %w", source, err)
			}
			batch = nil
		}
	}
	return nil
}

func (x *exchangeLink) call(ctx context.Context, requests ...wire.Method) error {
	return call(ctx, x.upstream, requests...)
}

// call sends requests on a temporary channel, since a refused request closes its channel. All requests but the last must be no-wait.
func call(ctx context.Context, conn *amqpclient.Conn, requests ...wire.Method) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	ch, err := conn.Channel(ctx)
	if err != nil {
		return err
	}
	last := len(requests) - 1
	for _, request := range requests[:last] {
		if err := ch.Send(request); err != nil {
			return err
		}
	}
	if err := ch.Do(ctx, requests[last]); err != nil {
		return err
	}
	return ch.Close(ctx)
}
