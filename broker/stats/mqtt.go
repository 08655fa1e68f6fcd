package stats

import "sync/atomic"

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
