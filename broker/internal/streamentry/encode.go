package streamentry

import (
	"github.com/warrenmq/warren/broker/format10"
	"github.com/warrenmq/warren/broker/queue"
)

// AppendMessage appends the bytes that a stream client receives for m. A message of another protocol is encoded as AMQP 1.0, with the
// annotations x-exchange and x-routing-key. An entry is appended as it was published, so a sub-batch appears whole.
func AppendMessage(dst []byte, m *queue.Message) []byte {
	if Is(m) {
		return append(dst, m.Body...)
	}
	dst, body, footer := format10.AppendDelivery(dst, m, format10.Delivery{})
	return append(append(dst, body...), footer...)
}

// FilterValue returns the filter value of a message of any protocol, without allocating. As in RabbitMQ, a message with an empty value
// counts as unfiltered. The result points into m.
func FilterValue(m *queue.Message) []byte {
	var e queue.StreamEntry
	if len(m.Extensions) > 0 && m.Extensions.StreamEntry(&e) {
		return e.Filter
	}
	return format10.StreamFilterValue(m)
}
