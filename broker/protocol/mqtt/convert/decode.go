package convert

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
)

// Decoder converts stored messages to MQTT messages. It caches the last topic and publisher to avoid allocating for consecutive messages
// from the same source.
type Decoder struct {
	Converter

	key      string // routing key of the cached topic
	topic    string
	original bool // whether the cached topic came from the publisher rather than from the routing key
	clientID string
}

// Decode returns the MQTT form of s. The result shares the slices of s.
func (d *Decoder) Decode(s *queue.Message) Message {
	m := d.decode(s)
	if len(d.key) > maxShortString { // every consumer has a Decoder, and the memory budget does not count its cache
		d.key, d.topic, d.original = "", "", false
	}
	return m
}

func (d *Decoder) decode(s *queue.Message) Message {
	m := Message{Payload: s.Body}
	value, _ := s.Extensions.Get(queue.ExtensionMQTT)
	topic, clientID, ok := parseOriginal(value, &m)
	if !ok {
		if len(s.Extensions) > 0 {
			converted := message.Converted(s)
			return d.fromAMQP(&converted)
		}
		return d.fromAMQP(s)
	}
	if string(clientID) != d.clientID {
		d.clientID = string(clientID)
	}
	if !d.original || s.RoutingKey != d.key || string(topic) != d.topic {
		d.key, d.topic, d.original = s.RoutingKey, string(topic), true
		if !d.corresponds(d.topic, d.key) { // dead-lettering has changed the routing key, so derive the topic from the new key
			d.topic, d.original = d.Topic(d.key), false
		}
	}
	m.Topic, m.ClientID = d.topic, d.clientID
	if len(s.Properties) < 2 || wire.PropertyFlags(binary.BigEndian.Uint16(s.Properties))&wire.HasExpiration == 0 {
		m.ExpiresAt = time.Time{} // dead-lettering removes the AMQP expiration, so drop the MQTT expiry too
	}
	return m
}

// corresponds reports whether key is the routing key of topic.
func (c Converter) corresponds(topic, key string) bool {
	if len(topic) != len(key) {
		return c.RoutingKey(topic) == key
	}
	for i := range len(topic) {
		if topic[i] != key[i] && (topic[i] != '/' || key[i] != '.') {
			return false
		}
	}
	return true
}

// fromAMQP converts a message published over another protocol. It drops the expiration: MQTT needs the remaining lifetime, and the time
// that the message has already spent in the queue is unknown here.
func (d *Decoder) fromAMQP(s *queue.Message) Message {
	if d.original || d.topic == "" || s.RoutingKey != d.key {
		d.key, d.topic, d.original = s.RoutingKey, d.Topic(s.RoutingKey), false
	}
	m := Message{Topic: d.topic, Payload: s.Body}
	view, err := wire.ViewProperties(s.Properties)
	if err != nil {
		m.QoS = 1 // should not happen, since publishing validates the properties; deliver reliably anyway
		return m
	}
	if view.DeliveryMode == 2 {
		m.QoS = 1
	}
	if view.Present&(wire.HasContentType|wire.HasCorrelationID|wire.HasHeaders) != 0 {
		if p, err := wire.ParseAcceptedProperties(s.Properties); err == nil {
			m.Properties = d.mqttProperties(&p)
		}
	}
	return m
}

func (c Converter) mqttProperties(p *wire.Properties) (out packet.Properties) {
	if p.Present&wire.HasContentType != 0 && packet.ValidText([]byte(p.ContentType)) {
		out = out.AppendString(packet.ContentType, p.ContentType)
	}
	if key, ok := p.Headers[headerReplyTopic].(string); ok && packet.ValidText([]byte(key)) {
		out = out.AppendString(packet.ResponseTopic, c.Topic(key))
		delete(p.Headers, headerReplyTopic)
	}
	delete(p.Headers, wire.FullKeyHeader) // the topic has the same information
	if p.Present&wire.HasCorrelationID != 0 {
		out = out.AppendString(packet.CorrelationData, p.CorrelationID)
	} else if data, ok := p.Headers[headerCorrelation].(string); ok && len(data) <= 0xFFFF {
		out = out.AppendString(packet.CorrelationData, data)
		delete(p.Headers, headerCorrelation)
	}
	for _, name := range slices.Sorted(maps.Keys(p.Headers)) {
		if value, ok := headerText(p.Headers[name]); ok && packet.ValidText([]byte(name)) && packet.ValidText([]byte(value)) {
			out = out.AppendUser(name, value)
		}
	}
	return out
}

// headerText formats a scalar header value. It returns false for tables, arrays and bytes.
func headerText(value any) (string, bool) {
	switch v := value.(type) {
	case nil:
		return "", true
	case string:
		return v, true
	case time.Time:
		return strconv.FormatInt(v.Unix(), 10), true
	case bool, int8, uint8, int16, uint16, int32, uint32, int64, float32, float64:
		return fmt.Sprint(v), true
	}
	return "", false
}
