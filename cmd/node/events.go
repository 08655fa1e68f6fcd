package node

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/deadletter"
	"github.com/warrenmq/warren/broker/events"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/metrics"
	"github.com/warrenmq/warren/broker/outbox"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/alarm"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cmd/plugins"
)

// Events configures the event exchange and the message interceptors.
type Events struct {
	VHost        string // of the event exchange; "": the default virtual host
	AMQP10       bool   // events have the AMQP 1.0 format
	Interceptors message.Interceptors
}

const (
	// eventExchangeWait is how long enabling the plugin waits for its exchange. A new cluster needs a moment to reach its level.
	eventExchangeWait  = 3 * time.Second
	eventExchangePoll  = 50 * time.Millisecond
	eventExchangeRetry = 5 * time.Second
)

// outboxes publish the messages that the node originates.
type outboxes struct {
	events   *outbox.Events
	firehose *outbox.Firehose
	declare  chan struct{} // the event exchange may be missing
	alarms   atomic.Uint32 // the alarm.Kind that events have reported
}

// eventPublisher returns the publisher of this node's events.
func (n *Node) eventPublisher() events.Publisher { return n.outboxes.events }

func (n *Node) eventVHost() string { return cmp.Or(n.cfg.Events.VHost, n.cfg.First.vhost().Name) }

func (n *Node) assembleOutboxes() {
	o, maxBytes := &n.outboxes, n.cfg.amqp091().MaxPropertyBytes()
	o.events, o.firehose = outbox.NewEvents(n.eventVHost(), maxBytes), outbox.NewFirehose(n.cfg.Name, maxBytes)
	o.events.AMQP10 = n.cfg.Events.AMQP10
	o.declare = make(chan struct{}, 1)
}

// startOutboxes must precede the core, so that the events of the connections that a shutdown closes are still sent.
func (n *Node) startOutboxes(p *parts) {
	o := &n.outboxes
	n.meta.Watch(func(changes []topology.Change) {
		o.events.Changed(changes)
		o.firehose.Changed(changes)
		if slices.ContainsFunc(changes, func(c topology.Change) bool { return c.Kind == topology.VHostAdded }) {
			o.checkExchange()
		}
	})
	n.meta.WatchGroups(func([]meta.GroupInfo) { o.checkExchange() }) // also called when the level rises
	forEvents := outbox.Target{
		Route: func(vhost string, m *queue.Message) []queue.ID {
			return deadletter.Queues(n.routes, vhost, m.Exchange, m)
		},
		Publisher: n.edge,
	}
	forTraces := forEvents // events ignore alarms, because they report them
	forTraces.Blocked = func(to []queue.ID) bool {
		_, _, blocked := n.alarms.Blocked(to)
		return blocked
	}
	p.start("events", func(ctx context.Context) error { return o.events.Run(ctx, forEvents) })
	p.start("firehose", func(ctx context.Context) error { return o.firehose.Run(ctx, forTraces) })
	p.start("event exchange", n.keepEventExchange)
}

// observeClients connects the core to the event exchange, the firehose and the interceptors.
func (n *Node) observeClients(cfg *core.Config) {
	cfg.Events = outbox.ClientEvents{Publisher: n.outboxes.events, Node: n.cfg.Name}
	cfg.Firehose, cfg.Interceptors = n.outboxes.firehose, n.cfg.Events.Interceptors
}

func (o *outboxes) checkExchange() {
	select {
	case o.declare <- struct{}{}:
	default:
	}
}

// pluginsChanged turns events on or off. It returns when the exchange exists, unless that takes too long.
func (n *Node) pluginsChanged(running []string) {
	enabled := slices.Contains(running, plugins.EventExchange)
	if changed := n.outboxes.events.SetEnabled(enabled); !changed || !enabled {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), eventExchangeWait)
	defer cancel()
	for {
		var err error
		if !n.hasVHost(n.eventVHost()) {
			_, err = newVHosts{n.definitions, n}.Apply(ctx, topology.DeclareVHost{VHost: topology.VHost{Name: n.eventVHost()}})
		}
		if err = cmp.Or(err, n.canDeclareEventExchange()); err == nil {
			err = n.declareEventExchange(ctx)
		}
		if err == nil {
			return
		}
		core.Sleep(ctx, eventExchangePoll)
		if ctx.Err() != nil {
			n.logger.Warn("cannot declare the event exchange yet; it will be declared when that is possible", "vhost", n.eventVHost(), "error", err)
			n.outboxes.checkExchange()
			return
		}
	}
}

// keepEventExchange declares the exchange when the cluster level rises or its virtual host is created again.
func (n *Node) keepEventExchange(ctx context.Context) error {
	var retry <-chan time.Time
	for {
		select {
		case <-n.outboxes.declare:
		case <-retry:
		case <-ctx.Done():
			return nil
		}
		if retry = nil; !n.outboxes.events.Enabled() || n.canDeclareEventExchange() != nil {
			continue
		}
		if err := n.declareEventExchange(ctx); err != nil {
			n.logger.Debug("cannot declare the event exchange; will retry", "error", err)
			retry = time.After(eventExchangeRetry)
		}
	}
}

func (n *Node) canDeclareEventExchange() error {
	if !n.hasVHost(n.eventVHost()) {
		return fmt.Errorf("virtual host %s does not exist", n.eventVHost())
	}
	return level.Require("the event exchange", level.Third, n.meta.Level())
}

func (n *Node) declareEventExchange(ctx context.Context) (err error) {
	x, missing := topology.NewEventExchange(n.eventVHost()), false
	n.meta.View(func(t *topology.Topology) { missing = t.Exchange(x.VHost, x.Name) == nil })
	if missing {
		_, err = n.definitions.Apply(ctx, topology.DeclareExchange{Exchange: x})
	}
	return err
}

// reportAlarms publishes an event for each of this node's alarms that was set or cleared.
func (n *Node) reportAlarms(now alarm.Kind) {
	before := alarm.Kind(n.outboxes.alarms.Swap(uint32(now)))
	for key, changed := range map[string]alarm.Kind{"alarm.set": now &^ before, "alarm.cleared": before &^ now} {
		for _, resource := range changed.Resources() {
			n.outboxes.events.Publish(key, events.Fields{"source": resource, "node": n.cfg.Name})
		}
	}
}

func (n *Node) addOutboxMetrics(f *metrics.Families) {
	published, dropped := n.outboxes.events.Counts()
	f.Counter("warren_events_published_total", "Events that this node has stored in the queues bound to amq.rabbitmq.event.", published)
	f.Counter("warren_events_dropped_total", "Events that this node has dropped because its buffer was full or a queue was unavailable or refused them.", dropped)
	published, dropped = n.outboxes.firehose.Counts()
	f.Counter("warren_firehose_published_total", "Traces that this node has stored in the queues bound to amq.rabbitmq.trace.", published)
	f.Counter("warren_firehose_dropped_total", "Traces that this node has dropped because of a full buffer, a resource alarm, their size, or an unavailable or full queue.", dropped)
}
