package convert

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/xmaps"
)

const (
	headerReplyTopic  = "x-reply-to-topic"
	headerCorrelation = "x-correlation-id"

	maxShortString = 255
	// maxHeaderBytes limits the size of the AMQP headers, so that the properties fit in a frame of the default size.
	maxHeaderBytes = 100 << 10
	// maxTTL is the longest expiration that AMQP 0-9-1 accepts.
	maxTTL = 10 * 365 * 24 * time.Hour
)

var routingHeaders = []string{"CC", "BCC", wire.FullKeyHeader}

// Encoder turns MQTT messages into stored messages. It reuses its buffers, and allocates only for a new topic and
// for properties.
type Encoder struct {
	Converter

	stored   queue.Message
	original []byte
	topic    string // topic from which e.stored's routing keys were derived
}

// Encode returns the stored form of m. The result shares m's payload and is valid until the next call.
func (e *Encoder) Encode(m *Message, now time.Time) (*queue.Message, error) {
	s := &e.stored
	key, blind := s.RoutingKey, s.Blind
	if m.Topic != e.topic {
		key, blind = e.RoutingKey(m.Topic), nil
		if strings.Contains(m.Topic, ".") {
			if second := e.BindingKey(m.Topic); second != key {
				blind = []string{second}
			}
		}
	}
	ttl := queue.NoTTL
	if !m.ExpiresAt.IsZero() {
		ttl = min(max(m.ExpiresAt.Sub(now), 0), maxTTL)
	}
	properties, err := e.appendProperties(s.Properties[:0], m, key, ttl)
	if err != nil {
		return nil, fmt.Errorf("convert the properties of a message for topic %.300q: %w", m.Topic, err)
	}
	e.topic, e.original = m.Topic, appendOriginal(e.original[:0], m)
	*s = queue.Message{
		Exchange: e.Exchange, RoutingKey: key, Blind: blind, Properties: properties, Body: m.Payload, TTL: ttl,
		Extensions: s.Extensions[:0].Append(queue.ExtensionMQTT, e.original),
	}
	return s, nil
}

// Release drops the references to the last payload and to large buffers, so that an idle connection does not keep them.
func (e *Encoder) Release() {
	const keep = 1 << 10
	e.stored.Body = nil
	if cap(e.original) > keep {
		e.original, e.stored.Extensions, e.stored.Properties = nil, nil, nil
	}
	if len(e.topic) > keep {
		e.topic, e.stored.RoutingKey, e.stored.Blind = "", "", nil
	}
}

func (e *Encoder) appendProperties(dst []byte, m *Message, key string, ttl time.Duration) ([]byte, error) {
	mode := 1 + min(m.QoS, 1)
	if len(m.Properties) == 0 && ttl < 0 && len(key) <= maxShortString {
		return append(dst, byte(wire.HasDeliveryMode>>8), 0, mode), nil
	}
	out := wire.Properties{DeliveryMode: mode}
	if ttl >= 0 {
		out.Expiration = strconv.FormatInt(ttl.Milliseconds(), 10)
	}
	var h headers
	if len(key) > maxShortString {
		h.add(wire.FullKeyHeader, key)
	}
	for p := range m.Properties.All() {
		switch {
		case p.ID == packet.ContentType && len(p.Value) <= maxShortString && utf8.RuneCount(p.Value) == len(p.Value):
			out.ContentType = string(p.Value)
		case p.ID == packet.CorrelationData && len(p.Value) <= maxShortString && packet.ValidText(p.Value):
			out.CorrelationID = string(p.Value)
		case p.ID == packet.CorrelationData:
			h.add(headerCorrelation, string(p.Value))
		case p.ID == packet.ResponseTopic:
			h.add(headerReplyTopic, e.BindingKey(string(p.Value)))
		}
	}
	for p := range m.Properties.All() {
		// Skip user properties with the name of a header that affects routing.
		if p.ID == packet.UserProperty && len(p.Name) <= maxShortString && !slices.Contains(routingHeaders, string(p.Name)) {
			h.add(string(p.Name), string(p.Value))
		}
	}
	out.Headers = h.table
	return out.Append(dst)
}

// headers collects AMQP headers. The first value for each name wins, and headers over the limits are dropped.
type headers struct {
	table wire.Table
	bytes int
}

func (h *headers) add(name, value string) {
	const overhead = 6 // bytes per header for the name length (1), value type (1) and value length (4)
	size := len(name) + len(value) + overhead
	if _, repeated := h.table[name]; repeated || len(h.table) == wire.TableEntriesMax || h.bytes+size > maxHeaderBytes {
		return
	}
	xmaps.Put(&h.table, name, any(value))
	h.bytes += size
}
