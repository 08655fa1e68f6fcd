// Package convert translates between MQTT messages and stored messages. It is pure.
//
// A stored message always has a routing key and AMQP 0-9-1 properties, derived by RabbitMQ's conversion rules. A message published over
// MQTT also keeps its original form in an extension, so MQTT subscribers receive the message unchanged.
package convert

import (
	"time"

	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/queue"
)

// Converter holds the settings that affect conversion.
type Converter struct {
	Exchange  string
	Sparkplug bool
}

// Message is an application message in MQTT's terms.
type Message struct {
	Topic   string
	QoS     uint8
	Retain  bool
	Payload []byte
	// Properties are forwarded to subscribers unchanged. See Forwarded.
	Properties packet.Properties
	ClientID   string    // the publisher's client ID; empty for a message from another protocol
	ExpiresAt  time.Time // zero if the message does not expire
	// Direct is set on a copy that was put into one session's queue without routing.
	Direct Direct
}

// Direct marks a message that bypassed routing and was copied into a session's queue. This applies to retained messages and to messages
// from shared subscriptions. The copy is delivered with its own QoS and retain flag, regardless of the session's subscriptions.
type Direct struct {
	Queue          queue.ID // zero for a routed message
	SubscriptionID uint32
}

// Forwarded appends to dst the properties that subscribers receive unchanged. The input comes from a PUBLISH packet or a will message.
func Forwarded(dst, properties packet.Properties) packet.Properties {
	for p := range properties.All() {
		switch p.ID {
		case packet.PayloadFormat, packet.ContentType, packet.ResponseTopic, packet.CorrelationData, packet.UserProperty:
			dst = append(dst, p.Raw...)
		}
	}
	return dst
}

// Remaining returns the remaining Message Expiry Interval at the given time, rounded up to whole seconds.
func (m *Message) Remaining(now time.Time) uint32 {
	return uint32(max(0, (m.ExpiresAt.Sub(now)+time.Second-1)/time.Second))
}

// State converts m to the form used for storing retained messages and will messages. The result shares m's slices.
func (m *Message) State(now time.Time) mqttstate.Message {
	s := mqttstate.Message{Topic: m.Topic, QoS: m.QoS, Payload: m.Payload, Properties: m.Properties, ClientID: m.ClientID}
	if !m.ExpiresAt.IsZero() {
		s.Expiry = max(1, m.Remaining(now)) // 0 would mean no expiry
	}
	return s
}

// FromState converts a stored retained message or will message to a Message with the given publish time.
func FromState(s *mqttstate.Message, retain bool, published time.Time) Message {
	m := Message{Topic: s.Topic, QoS: s.QoS, Retain: retain, Payload: s.Payload, Properties: s.Properties, ClientID: s.ClientID}
	if s.Expiry > 0 {
		m.ExpiresAt = published.Add(time.Duration(s.Expiry) * time.Second)
	}
	return m
}

// Will converts a will message to a stored message with the given publish time. The caller must route the result by its RoutingKey and by
// the BCC keys in its Blind field.
func (c Converter) Will(s *mqttstate.Message, retain bool, now time.Time) (*queue.Message, error) {
	m := FromState(s, retain, now)
	return (&Encoder{Converter: c}).Encode(&m, now)
}
