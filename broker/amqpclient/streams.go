package amqpclient

import (
	"slices"
	"strings"
)

// hasStreams reports whether the server supports stream queues, that is, whether it is RabbitMQ or Warren. Operators can change the server
// property "product", so hasStreams also checks "information".
func hasStreams(product, information any) bool {
	name, _ := product.(string)
	about, _ := information.(string)
	return strings.Contains(name, "RabbitMQ") || strings.Contains(about, "rabbitmq.com") || isWarren(information)
}

func isWarren(information any) bool {
	about, _ := information.(string)
	return strings.HasPrefix(about, "Warren")
}

// HasStreams reports whether the server is known to understand RabbitMQ's stream offsets.
func (c *Conn) HasStreams() bool {
	return hasStreams(c.properties["product"], c.properties["information"])
}

// HasStreams reports whether the server is known to understand RabbitMQ's stream offsets.
func (r *Receiver) HasStreams() bool { return r.hasStreams }

// IsRabbitMQStream reports whether a RabbitMQ server has shown that the source is a stream. From version 4.1, it offers filter expressions
// for streams and for no other queue type. Warren offers them for all queues.
func (r *Receiver) IsRabbitMQStream() bool {
	return r.hasStreams && !r.isWarren && slices.Contains(r.offered, "AMQP_FILTEX_PROP_V1_0")
}

// IsNotAStream reports whether the server rejected a stream offset because the queue is not a stream. Only the error
// text distinguishes this case from other rejections.
func IsNotAStream(err error) bool {
	return err != nil && strings.Contains(err.Error(), "stream-offset") && strings.Contains(err.Error(), " of queue type ")
}
