package metrics

import (
	"strings"

	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/internal/xslices"
)

// event holds the RabbitMQ metric names under which one kind of message event (stats.Event) is counted.
type event struct {
	event      stats.Event
	global     string   // rabbitmq_global_messages_..._total
	aggregated []string // names of RabbitMQ's sums over channels, queues and exchanges (rabbitmq_<name>_total)
	help       string
}

// incoming lists the publish events. outgoing lists the delivery events, which are labeled by queue type.
var (
	incoming = []event{
		{stats.Publish, "received", []string{"channel_messages_published", "exchange_messages_published"}, "Messages received from publishers."},
		{stats.PublishConfirm, "received_confirm", nil, "Messages received on channels with publisher confirms enabled."},
		{stats.Routed, "routed", nil, "Messages routed to at least one queue."},
		{stats.Drop, "unroutable_dropped", []string{"channel_messages_unroutable_dropped", "exchange_messages_unroutable_dropped"},
			"Unroutable messages that were dropped because they were not mandatory."},
		{stats.Return, "unroutable_returned", []string{"channel_messages_unroutable_returned", "exchange_messages_unroutable_returned"},
			"Unroutable mandatory messages that were returned to their publishers."},
		{stats.Confirm, "confirmed", []string{"channel_messages_confirmed", "exchange_messages_confirmed"}, "Messages confirmed to their publishers."},
	}
	outgoing = []event{
		{stats.Deliver, "delivered_consume_manual_ack", []string{"channel_messages_delivered_ack", "queue_messages_delivered_ack"},
			"Messages delivered to consumers in manual acknowledgement mode."},
		{stats.DeliverNoAck, "delivered_consume_auto_ack", []string{"channel_messages_delivered", "queue_messages_delivered"},
			"Messages delivered to consumers in automatic acknowledgement mode."},
		{stats.Get, "delivered_get_manual_ack", []string{"channel_get_ack", "queue_get_ack"}, "Messages fetched with basic.get in manual acknowledgement mode."},
		{stats.GetNoAck, "delivered_get_auto_ack", []string{"channel_get", "queue_get"}, "Messages fetched with basic.get in automatic acknowledgement mode."},
		{stats.GetEmpty, "get_empty", []string{"channel_get_empty", "queue_get_empty"}, "basic.get calls that found the queue empty."},
		{stats.Redeliver, "redelivered", []string{"channel_messages_redelivered", "queue_messages_redelivered"}, "Messages redelivered to consumers."},
		{stats.Ack, "acknowledged", []string{"channel_messages_acked", "queue_messages_acked"}, "Messages acknowledged by consumers."},
	}
)

// queueTypeLabel returns RabbitMQ's module name for a queue type.
func queueTypeLabel(t stats.QueueType) string { return "rabbit_" + t.String() + "_queue" }

// messages adds the node-wide message counters.
func (f *Families) messages(s *stats.Node) {
	s.EachProtocol(f.protocol)
	f.deadLetters(s)
	f.releases(&s.Releases)
	f.Counter("warren_modified_annotations_dropped_total",
		"AMQP 1.0 modified outcomes whose annotations were dropped because their queue had reached its limit.", s.DroppedAnnotations.Load())
	for why := range s.Unsent {
		f.Counter("warren_messages_unsent_total", "Messages that were dropped outside a queue because their client could not take them.",
			s.Unsent[why].Load(), "reason", stats.UnsentReason(why).String())
	}
	f.refusals(&s.Refusals)
	f.filtered("queue", &s.Filters.Queues)
	f.filtered("stream", &s.Filters.Streams)
}

func (f *Families) filtered(source string, s *stats.Filtered) {
	f.Counter("warren_filter_messages_evaluated_total", "Evaluations of a consumer's filter for a message.", s.Evaluated.Load(), "source", source)
	f.Counter("warren_filter_messages_skipped_total", "Evaluations of a consumer's filter that did not select the message.", s.Skipped.Load(), "source", source)
}

const helpScheduled = "Scheduled messages that are not due yet."

func (f *Families) releases(s *stats.Releases) {
	f.Counter("warren_scheduled_messages_released_total", "Scheduled messages that became due and were appended to their queues.", s.Released.Load())
	f.Counter("warren_scheduled_messages_late_total", "Scheduled messages that were appended more than a second after their due time.", s.Late.Load())
	f.Seconds("warren_scheduled_messages_lateness_seconds_total",
		"Time between the due times of scheduled messages and their release, added up.", float64(s.Lateness.Load())/1000)
}

// protocol adds the metrics that have the protocol label.
func (f *Families) protocol(protocol string, s *stats.Protocol) {
	in := s.Messages(stats.NoQueue).Read()
	for _, e := range incoming {
		f.Counter("rabbitmq_global_messages_"+e.global+"_total", e.help, in[e.event], "protocol", protocol)
	}
	types, consumers := stats.QueueTypes[:], &s.Consumers
	if strings.HasPrefix(protocol, "mqtt") {
		types = []stats.QueueType{stats.Classic, stats.Quorum, stats.MQTTQoS0}
		consumers = &s.Subscribers
	}
	for _, t := range types {
		out := s.Messages(t).Read()
		labels := []string{"protocol", protocol, "queue_type", queueTypeLabel(t)}
		for _, e := range outgoing {
			f.Counter("rabbitmq_global_messages_"+e.global+"_total", e.help, out[e.event], labels...)
		}
		f.Counter("rabbitmq_global_messages_delivered_total", "Messages delivered to consumers or fetched with basic.get.", out.DeliverGet(), labels...)
	}
	f.Gauge("rabbitmq_global_publishers", "Open channels and MQTT connections that have published at least one message.",
		float64(s.Publishers.Load()), "protocol", protocol)
	f.Gauge("rabbitmq_global_consumers", "Consumers connected to this node. All subscriptions of an MQTT connection count as one.",
		float64(consumers.Load()), "protocol", protocol)
	f.Gauge("warren_protocol_connections", "Open connections, by protocol.", float64(s.Connections.Load()), "protocol", protocol)
	f.sizes(protocol, s)
	if protocol == "stream" {
		f.streamErrors(protocol, s)
	}
}

func (f *Families) sizes(protocol string, s *stats.Protocol) {
	sizes := s.Sizes.Read()
	bounds := xslices.Map(stats.SizeBounds[:], func(b uint64) float64 { return float64(b) })
	f.Histogram("rabbitmq_message_size_bytes", "Size of the messages received from publishers.",
		bounds, sizes.Classes[:], float64(sizes.Bytes), "protocol", protocol)
}

var deadLetterHelp = map[stats.Death]string{
	stats.MaxLen:        "Messages dead-lettered or discarded because their queue exceeded its length limit.",
	stats.Expired:       "Messages dead-lettered or discarded because their TTL expired.",
	stats.Rejected:      "Messages dead-lettered or discarded because a consumer rejected them.",
	stats.DeliveryLimit: "Messages dead-lettered or discarded because they exceeded the delivery limit.",
	stats.Arrived:       "Dead-lettered messages that their target queues have confirmed.",
}

// deadLetters adds RabbitMQ's dead-letter counters by queue type and reason. Warren's strategy is always at-least-once.
func (f *Families) deadLetters(s *stats.Node) {
	for _, t := range []stats.QueueType{stats.Classic, stats.Quorum} {
		for _, d := range []stats.Death{stats.MaxLen, stats.Expired, stats.Rejected, stats.DeliveryLimit, stats.Arrived} {
			f.Counter("rabbitmq_global_messages_dead_lettered_"+d.String()+"_total", deadLetterHelp[d],
				s.DeadLetters(t, stats.AtLeastOnce, d), "queue_type", queueTypeLabel(t), "dead_letter_strategy", stats.AtLeastOnce.String())
			if d != stats.Arrived {
				f.Counter("rabbitmq_global_messages_dead_lettered_"+d.String()+"_total", deadLetterHelp[d],
					s.DeadLetters(t, stats.Disabled, d), "queue_type", queueTypeLabel(t), "dead_letter_strategy", stats.Disabled.String())
			}
		}
	}
	// RabbitMQ also uses this family to count QoS 0 messages dropped for slow MQTT subscribers.
	f.Counter("rabbitmq_global_messages_dead_lettered_maxlen_total", deadLetterHelp[stats.MaxLen], s.DeadLetters(stats.MQTTQoS0, stats.Disabled, stats.MaxLen),
		"queue_type", queueTypeLabel(stats.MQTTQoS0), "dead_letter_strategy", stats.Disabled.String())
}

// Help texts shared by the per-queue and aggregated metrics.
const (
	helpReady     = "Messages ready for delivery to consumers."
	helpUnacked   = "Messages delivered to consumers and not yet acknowledged."
	helpMessages  = "Sum of ready and unacknowledged messages."
	helpBytes     = "Size of ready and unacknowledged messages."
	helpConsumers = "Number of queue consumers."
)

// traffic adds per-vhost counters for bytes sent to and received from clients. There is no node-wide sum: it would drop whenever a virtual
// host is deleted, and Prometheus would read that as a counter reset.
func (f *Families) traffic(s *stats.Node) {
	s.VHosts.All(func(vhost string, v *stats.VHost) {
		f.Counter("rabbitmq_connection_incoming_bytes_total", "Bytes received from clients.", v.Traffic.ReceivedBytes.Load(), "vhost", vhost)
		f.Counter("rabbitmq_connection_outgoing_bytes_total", "Bytes sent to clients.", v.Traffic.SentBytes.Load(), "vhost", vhost)
	})
}

// sums adds the totals over all channels, queues and exchanges, as in RabbitMQ's /metrics.
func (f *Families) sums(n *Node, s *stats.Node) {
	total := s.Total()
	for _, list := range [][]event{incoming, outgoing} {
		for _, e := range list {
			for _, name := range e.aggregated {
				f.Counter("rabbitmq_"+name+"_total", e.help, total[e.event])
			}
		}
	}
	q := &n.Queues
	f.Gauge("rabbitmq_queue_messages_ready", helpReady, float64(q.Ready))
	f.Gauge("rabbitmq_queue_messages_unacked", helpUnacked, float64(q.Unacked))
	f.Gauge("rabbitmq_queue_messages", helpMessages, float64(q.Ready+q.Unacked))
	f.Gauge("warren_queue_messages_scheduled", helpScheduled, float64(q.Scheduled))
	f.Gauge("rabbitmq_queue_messages_bytes", helpBytes, float64(q.Bytes))
	f.Gauge("rabbitmq_queue_consumers", helpConsumers, float64(s.TotalConsumers()))
	f.Gauge("warren_oldest_message_age_seconds", "Age of the oldest message in the queues that this node leads.", age(q.Oldest))
}
