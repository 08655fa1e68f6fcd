package roundtrip

import (
	"cmp"
	"fmt"
	"maps"
	"strings"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"
)

// Most scheduled messages are due between these two times, measured from the start of Build. Build returns before any message is due.
const (
	firstDue = 6 * time.Second
	lastDue  = firstDue + 200*time.Millisecond
)

// defaultPriority is the priority that the AMQP 1.0 client omits on the wire. The AMQP 0-9-1 client omits priority 0 instead.
const defaultPriority = 4

type message struct {
	amqp.Publishing
	number        int
	exchange, key string
	over10        bool          // publish the message over AMQP 1.0
	due           time.Duration // due time relative to the start of Build; 0 if not scheduled
}

// typedValues returns values that JSON cannot represent, along with similar values of other types.
func typedValues() []any {
	return []any{nil, "undefined", "", true, "true", int16(2), int64(2), "2", 2.0, float32(0.1), 2.5, int64(1<<53 + 1),
		amqp.Decimal{Scale: 1, Value: 25}, time.Unix(1_700_000_000, 0), int64(1_700_000_000), []byte{0xff, 0}, "größe",
		[]any{int32(1), "a"}, amqp.Table{"nested": 2.0}}
}

// probe returns a message with a unique body and no properties.
func (g *generator) probe(exchange, key string) message {
	g.messages++
	return message{number: g.messages, exchange: exchange, key: key,
		Publishing: amqp.Publishing{DeliveryMode: amqp.Persistent, Body: fmt.Append(nil, "probe", g.messages), Headers: amqp.Table{}}}
}

// message returns a message with a unique ID, a random body and random properties.
func (g *generator) message(exchange, key string) message {
	m := g.probe(exchange, key)
	m.MessageId, m.Body = fmt.Sprint("m", m.number), make([]byte, pick(g, 0, 1, 20, 20, 300, 5000))
	for i := range m.Body {
		m.Body[i] = byte(g.Uint32())
	}
	m.Headers = amqp.Table{"group": pick(g, "a", "b", "c"), "value": pick(g, typedValues()...)}
	m.DeliveryMode, m.Expiration = pick(g, amqp.Transient, amqp.Persistent), pick(g, "", "", "3600000")
	if g.oneIn(2) {
		m.ContentType, m.ContentEncoding, m.CorrelationId, m.ReplyTo = "text/plain", "identity", "42", "replies"
		m.Type, m.AppId, m.UserId, m.Timestamp = "order", "shop", "guest", time.Unix(g.Int64N(1<<31), 0)
	}
	return m
}

func (m message) as091(began time.Time) amqp.Publishing {
	p, due := m.Publishing, began.Add(m.due)
	p.Headers = maps.Clone(p.Headers)
	switch {
	case m.due > 0 && m.exchange == delayedExchange:
		p.Headers["x-delay"] = time.Until(due).Milliseconds()
	case m.due > 0:
		p.Headers["x-deliver-at"] = due.UnixMilli()
	}
	return p
}

// as10 converts m to an AMQP 1.0 message. It adds fields and types that do not exist in AMQP 0-9-1.
func (m message) as10(began time.Time) *amqp10.Message {
	to, subject, created := "/exchanges/"+m.exchange+"/"+m.key, "subject", time.UnixMilli(1_700_000_000_123)
	out := &amqp10.Message{
		Header:                &amqp10.MessageHeader{Durable: true, Priority: cmp.Or(m.Priority, defaultPriority)},
		Annotations:           amqp10.Annotations{"x-opt-note": int32(m.number)},
		Properties:            &amqp10.MessageProperties{MessageID: m.MessageId, To: &to, Subject: &subject, CorrelationID: uint64(m.number), CreationTime: &created},
		ApplicationProperties: map[string]any{"group": m.Headers["group"], "unsigned": uint64(m.number)},
	}
	switch m.number % 3 {
	case 0:
		out.Data = [][]byte{m.Body}
	case 1:
		out.Data, out.Footer = [][]byte{m.Body, []byte("second section")}, amqp10.Annotations{"x-opt-checksum": int64(7)}
	case 2:
		out.Value = []any{strings.ToUpper(m.MessageId), int64(m.number)}
	}
	if m.due > 0 {
		out.Annotations["x-opt-delivery-time"] = began.Add(m.due).UnixMilli()
	}
	return out
}
