// Package outboxes publishes the messages that a node originates: events, firehose traces and log lines.
package outboxes

import (
	"sync/atomic"

	"github.com/warrenmq/warren/broker/deadletter"
	"github.com/warrenmq/warren/broker/events"
	"github.com/warrenmq/warren/broker/metrics"
	"github.com/warrenmq/warren/broker/outbox"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/routing"
	"github.com/warrenmq/warren/cluster/alarm"
	"github.com/warrenmq/warren/cluster/edge"
)

// Outboxes holds the buffers for events and traces.
type Outboxes struct {
	Events   *outbox.Events
	Firehose *outbox.Firehose

	node   string
	alarms atomic.Uint32 // the alarms (alarm.Kind) that were last reported as active in an event
}

// New returns the outboxes of a node.
func New(node, eventVHost string, maxPropertyBytes int) *Outboxes {
	return &Outboxes{Events: outbox.NewEvents(eventVHost, maxPropertyBytes), Firehose: outbox.NewFirehose(node, maxPropertyBytes), node: node}
}

// Targets returns the destinations for events and traces. Events bypass resource alarms, or an alarm would block its own event.
func Targets(routes *routing.Table, e *edge.Edge, alarms *alarm.Alarms) (forEvents, forTraces outbox.Target) {
	forEvents = outbox.Target{
		Route: func(vhost string, m *queue.Message) []queue.ID {
			return deadletter.Queues(routes, vhost, m.Exchange, m)
		},
		Publisher: e,
	}
	forTraces = forEvents
	forTraces.Blocked = func(to []queue.ID) bool {
		_, _, blocked := alarms.Blocked(to)
		return blocked
	}
	return forEvents, forTraces
}

// ReportAlarms publishes an event for each of this node's alarms that was set or cleared.
func (o *Outboxes) ReportAlarms(now alarm.Kind) {
	before := alarm.Kind(o.alarms.Swap(uint32(now)))
	for key, changed := range map[string]alarm.Kind{"alarm.set": now &^ before, "alarm.cleared": before &^ now} {
		for _, resource := range changed.Resources() {
			o.Events.Publish(key, events.Fields{"source": resource, "node": o.node})
		}
	}
}

// Collect adds the counts of published and dropped messages.
func (o *Outboxes) Collect(f *metrics.Families) {
	published, dropped := o.Events.Counts()
	f.Counter("warren_events_published_total", "Events that this node has stored in the queues bound to amq.rabbitmq.event.", published)
	f.Counter("warren_events_dropped_total",
		"Events that this node has dropped because its buffer was full or a queue was unavailable or refused them.", dropped)
	published, dropped = o.Firehose.Counts()
	f.Counter("warren_firehose_published_total", "Traces that this node has stored in the queues bound to amq.rabbitmq.trace.", published)
	f.Counter("warren_firehose_dropped_total",
		"Traces that this node has dropped because of a full buffer, a resource alarm, their size, or an unavailable or full queue.", dropped)
}
