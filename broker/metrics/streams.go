package metrics

import (
	"slices"
	"sync"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/internal/xslices"
)

// Streams holds totals over the streams led by a node.
type Streams struct {
	Messages       uint64
	MaxLag         uint64 // of the connected consumers
	NamedConsumers int
	MaxNamedLag    uint64
	MaxNamedMissed uint64
}

const helpMaxLag = "Offset lag of the slowest connected consumer of a stream, in messages."

func (f *Families) streams(s Streams) {
	f.Gauge("warren_stream_messages", "Messages in the streams that this node leads. They also count as ready messages.", float64(s.Messages))
	f.Gauge("rabbitmq_stream_consumer_max_offset_lag", helpMaxLag, float64(s.MaxLag))
	f.Gauge("warren_stream_named_consumers", "Consumer names with a stored offset in the streams that this node leads.", float64(s.NamedConsumers))
	f.Gauge("warren_stream_named_consumer_max_lag", "Highest lag of a named stream consumer, connected or not, in messages.", float64(s.MaxNamedLag))
	f.Gauge("warren_stream_named_consumer_max_missed",
		"Most messages that retention has removed after the stored offset of a named stream consumer.", float64(s.MaxNamedMissed))
}

// streamErrorNames has RabbitMQ's names for the response codes of the stream protocol.
var streamErrorNames = [len(stats.Protocol{}.StreamErrors)]string{
	0x02: "stream_does_not_exist",
	0x03: "subscription_id_already_exists",
	0x04: "subscription_id_does_not_exist",
	0x05: "stream_already_exists",
	0x06: "stream_not_available",
	0x07: "sasl_mechanism_not_supported",
	0x08: "authentication_failure",
	0x09: "sasl_error",
	0x0a: "sasl_challenge",
	0x0b: "sasl_authentication_failure_loopback",
	0x0c: "vhost_access_failure",
	0x0d: "unknown_frame",
	0x0e: "frame_too_large",
	0x0f: "internal_error",
	0x10: "access_refused",
	0x11: "precondition_failed",
	0x12: "publisher_does_not_exist",
}

func (f *Families) streamErrors(protocol string, s *stats.Protocol) {
	for code, name := range streamErrorNames {
		if name != "" {
			f.Counter("rabbitmq_global_stream_error_"+name+"_total", "Stream protocol frames that were sent with this error code.",
				s.StreamErrors[code].Load(), "protocol", protocol)
		}
	}
}

func (s *scrape) streamTiers() {
	streams := sync.OnceValue(func() []Queue { return xslices.Filter(s.queues(), func(q Queue) bool { return q.RemoteBytes != nil }) })
	addColumn(s, streams, queueLabels, "warren_stream_remote_bytes", "Size of the stream's messages that are in the object store. The rest is on the replicas' disks.",
		func(q *Queue) float64 { return float64(*q.RemoteBytes) })
}

// namedConsumer is a stored offset. Its name is escaped.
type namedConsumer struct {
	stream *Queue
	name   string
	offset int64
	lag    uint64
	missed uint64
}

func (s *scrape) streamConsumers() {
	read := sync.OnceValue(func() []Queue {
		return slices.DeleteFunc(slices.Clone(s.queues()), func(q Queue) bool { return q.Type != stats.Stream || q.Consumers == 0 })
	})
	addColumn(s, read, queueLabels, "rabbitmq_stream_consumer_max_offset_lag", helpMaxLag, func(q *Queue) float64 { return float64(q.Unread) })

	named := sync.OnceValue(s.namedConsumers)
	labels := func(line []byte, c *namedConsumer) []byte {
		return queueLabels(appendLabel(line, "consumer", c.name), c.stream)
	}
	addColumn(s, named, labels, "warren_stream_named_consumer_lag", "Messages after the stored offset of a named stream consumer, connected or not.",
		func(c *namedConsumer) float64 { return float64(c.lag) })
	addColumn(s, named, labels, "warren_stream_named_consumer_missed",
		"Messages that retention has removed after the stored offset of a named stream consumer.",
		func(c *namedConsumer) float64 { return float64(c.missed) })
	addColumn(s, named, labels, "warren_stream_named_consumer_offset", "Stored offset of a named stream consumer.",
		func(c *namedConsumer) float64 { return float64(c.offset) })
}

// namedConsumers returns the named consumers of the streams that the scrape selects.
func (s *scrape) namedConsumers() (list []namedConsumer) {
	if s.s.cfg.ConsumerLags == nil {
		return nil
	}
	queues, streams := s.queues(), make(map[queue.ID]*Queue)
	for i := range queues {
		if queues[i].Type == stats.Stream {
			streams[queues[i].ID] = &queues[i]
		}
	}
	for _, l := range s.s.cfg.ConsumerLags() {
		if q := streams[l.Queue]; q != nil {
			list = append(list, namedConsumer{q, l.Name, int64(l.Offset), l.Lag, l.Missed})
		}
	}
	repairLabels(func(yield func(*string) bool) {
		for i := range list {
			if !yield(&list[i].name) {
				return
			}
		}
	})
	for i := range list {
		list[i].name = escaped(list[i].name)
	}
	return list
}
