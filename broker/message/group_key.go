package message

import (
	"github.com/warrenmq/warren/broker/format10"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/broker/typed"
)

// AppendGroupKey appends m's message group key to dst. The source argument names the field holding the key. If that field is missing, void
// or empty, m belongs to no group and nothing is appended.
func AppendGroupKey(dst []byte, source queue.GroupKey, m *queue.Message) []byte {
	if source == queue.GroupByRoutingKey {
		return append(dst, m.RoutingKey...)
	}
	switch amqp10 := format10.Is(m); {
	case source == queue.GroupByCorrelationID && amqp10:
		return format10.AppendCorrelationID(dst, m)
	case source == queue.GroupByCorrelationID:
		return append(dst, encodedProperty(m.Properties, wire.HasCorrelationID)...)
	case source == queue.GroupByGroupID && amqp10:
		return format10.AppendGroupID(dst, m)
	case source == queue.GroupByGroupID:
		return append(dst, encodedProperty(m.Properties, wire.HasAppID)...)
	}
	wanted := source.Header()
	for name, value := range wire.Entries(encodedProperty(published(m), wire.HasHeaders)) {
		if string(name) == wanted {
			return appendKeyValue(dst, value)
		}
	}
	return dst
}

// published returns m's properties as originally published. It ignores annotations added by AMQP 1.0 "modified" outcomes, because they
// could change the group key and move m to another message group.
func published(m *queue.Message) []byte {
	if !format10.Is(m) {
		return m.Properties
	}
	return format10.Properties091(&queue.Message{Properties: m.Properties, Extensions: m.Extensions.Without(queue.ExtensionAnnotations)})
}

func encodedProperty(properties []byte, wanted wire.PropertyFlags) []byte {
	for flag, value := range wire.PropertyValues(properties) {
		if flag == wanted {
			return value
		}
	}
	return nil
}

// appendKeyValue converts an encoded header value to a message group key and appends it to dst. Whole numbers of any type become decimal
// text, so that they match the same number from a STOMP or MQTT client, which can send only text.
func appendKeyValue(dst, value []byte) []byte {
	f := fieldOf(value)
	if f.Kind == 'V' || f.Kind == 'S' || f.Kind == 'x' {
		return append(dst, f.Value...)
	}
	if key, ok := f.AppendID(dst); ok {
		return key
	}
	return append(dst, value...)
}

// fieldOf splits a valid encoded header value.
func fieldOf(value []byte) typed.Field {
	if value[0] == 'S' || value[0] == 'x' {
		return typed.Field{Kind: value[0], Value: value[5:]}
	}
	return typed.Field{Kind: value[0], Value: value[1:]}
}
