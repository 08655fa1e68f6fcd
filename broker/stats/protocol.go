package stats

import (
	"sync/atomic"
)

// AMQP091 is the protocol label for AMQP 0-9-1 in metrics.
const AMQP091 = "amqp091"

// Protocol counts the activity of one protocol's clients on a node.
type Protocol struct {
	messages [queueTypes]Messages

	Sizes       Sizes        // sizes of published messages
	Connections atomic.Int64 // open connections
	Publishers  atomic.Int64 // open channels (or connections, in a protocol without channels) that have published
	Consumers   atomic.Int64 // queue consumers
	Subscribers atomic.Int64 // MQTT connections that have at least one subscription

	StreamErrors [0x13]atomic.Uint64 // error frames of the stream protocol, by response code; RabbitMQ counts no higher code
}

// Messages returns the counters for a queue type. Publishes are counted under NoQueue.
func (p *Protocol) Messages(t QueueType) *Messages { return &p.messages[t] }

// ForProtocol returns the counters for a protocol label such as "stomp" or "mqtt311", creating them on first use. Each front
// end calls ForProtocol at startup, so that its metrics start at zero.
func (n *Node) ForProtocol(label string) *Protocol {
	if label == AMQP091 {
		return &n.Protocol
	}
	return n.protocols.Of(label)
}

// EachProtocol calls f for AMQP 0-9-1, then for the other protocols in arbitrary order. f must not call ForProtocol.
func (n *Node) EachProtocol(f func(label string, p *Protocol)) {
	f(AMQP091, &n.Protocol)
	n.protocols.All(f)
}

// Total sums the message counters of all protocols and queue types.
func (n *Node) Total() (sum Tally) {
	n.EachProtocol(func(_ string, p *Protocol) {
		for t := range p.messages {
			of := p.messages[t].Read()
			sum.Add(&of)
		}
	})
	return sum
}

// TotalSizes sums the message sizes of all protocols.
func (n *Node) TotalSizes() (sum SizeTally) {
	n.EachProtocol(func(_ string, p *Protocol) {
		of := p.Sizes.Read()
		sum.Add(&of)
	})
	return sum
}

// TotalConsumers sums the consumers of all protocols.
func (n *Node) TotalConsumers() (sum int64) {
	n.EachProtocol(func(_ string, p *Protocol) { sum += p.Consumers.Load() })
	return sum
}

// MQTT counts one virtual host's MQTT clients on this node.
type MQTT struct {
	Connected, Subscriptions atomic.Int64
	Received, Sent           MQTTTraffic
	Dropped                  atomic.Uint64 // QoS 0 messages that were dropped because a client reads too slowly
}

// MQTTTraffic counts the packets in one direction.
type MQTTTraffic struct {
	Packets, Bytes          atomic.Uint64
	Publishes, PayloadBytes atomic.Uint64
}

// MQTTTally collects one goroutine's counts, so that a batch of packets updates an MQTTTraffic only once.
type MQTTTally struct {
	packets, bytes, publishes, payloadBytes uint64
}

// Packet counts a packet of any type.
func (t *MQTTTally) Packet(size int) { t.packets, t.bytes = t.packets+1, t.bytes+uint64(size) }

// Publish counts the message of a PUBLISH packet.
func (t *MQTTTally) Publish(payloadSize int) {
	t.publishes, t.payloadBytes = t.publishes+1, t.payloadBytes+uint64(payloadSize)
}

// Flush adds the counts to the shared counters, and resets them.
func (t *MQTTTally) Flush(to *MQTTTraffic) {
	if t.packets > 0 {
		to.Packets.Add(t.packets)
		to.Bytes.Add(t.bytes)
	}
	if t.publishes > 0 {
		to.Publishes.Add(t.publishes)
		to.PayloadBytes.Add(t.payloadBytes)
	}
	*t = MQTTTally{}
}
