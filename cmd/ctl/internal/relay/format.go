package relay

import (
	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/cmd/ctl/internal/jsonl"
)

// Line encodes a delivery as a JSON line, without the line feed. It moves the headers that the broker adds to a delivery into the line's
// "delivery" field, so that publishing the line restores the original message.
func Line(d amqpclient.Delivery, fromStream bool) ([]byte, error) {
	m := jsonl.Message{Exchange: &d.Exchange, RoutingKey: &d.RoutingKey, Properties: d.Properties, Body: d.Body, Delivery: map[string]any{}}
	var added []string
	if d.Redelivered {
		m.Delivery["redelivered"] = true
		added = append(added, "x-delivery-count", "x-acquired-count")
	}
	if fromStream {
		added = append(added, message.StreamOffset)
	}
	if err := moveHeaders(&m, added); err != nil {
		return nil, err
	}
	return jsonl.Encode(m)
}

func moveHeaders(m *jsonl.Message, names []string) error {
	if len(names) == 0 {
		return nil
	}
	p, err := wire.ParseAcceptedProperties(m.Properties)
	if err != nil {
		return err
	}
	before := len(p.Headers)
	for _, name := range names {
		if value, ok := p.Headers[name]; ok {
			m.Delivery[name] = message.JSONValue(value)
			delete(p.Headers, name)
		}
	}
	if len(p.Headers) == before {
		return nil
	}
	p.Present &^= wire.HasHeaders // omit the table if it is now empty
	m.Properties, err = p.Append(nil)
	return err
}

// WithoutUserID returns properties without the user_id property.
func WithoutUserID(properties []byte) ([]byte, error) {
	p, err := wire.ParseAcceptedProperties(properties)
	if err != nil {
		return nil, err
	}
	p.UserID, p.Present = "", p.Present&^wire.HasUserID
	return p.Append(nil)
}
