package metrics

import (
	"slices"
	"sync"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
)

// Streams holds totals over the streams led by a node.
type Streams struct {
	Messages       uint64
	MaxLag         uint64 // of the connected consumers
	NamedConsumers int
	MaxNamedLag    uint64
}

const helpMaxLag = "Offset lag of the slowest connected consumer of a stream, in messages."

func (f *Families) streams(s Streams) {
	f.Gauge("warren_stream_messages", "Messages in the streams that this node leads. They also count as ready messages.", float64(s.Messages))
	f.Gauge("rabbitmq_stream_consumer_max_offset_lag", helpMaxLag, float64(s.MaxLag))
	f.Gauge("warren_stream_named_consumers", "Consumer names with a stored offset in the streams that this node leads.", float64(s.NamedConsumers))
	f.Gauge("warren_stream_named_consumer_max_lag", "Highest lag of a named stream consumer, connected or not, in messages.", float64(s.MaxNamedLag))
}

// namedConsumer is a stored offset. Its name is escaped.
type namedConsumer struct {
	stream *Queue
	name   string
	offset int64
	lag    uint64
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
			list = append(list, namedConsumer{q, l.Name, int64(l.Offset), l.Lag})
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
