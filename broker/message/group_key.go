package message

import (
	"encoding/binary"
	"strconv"

	"github.com/warrenmq/warren/broker/format10"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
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

// appendKeyValue converts an encoded header value to a message group key and appends it to dst. Integers of any width become decimal text,
// so that they match the same number from a STOMP or MQTT client, which can send only text.
func appendKeyValue(dst, value []byte) []byte {
	var n int64
	switch b := value[1:]; value[0] {
	case 'V':
		return dst
	case 'S', 'x':
		return append(dst, b[4:]...)
	case 'b':
		n = int64(int8(b[0]))
	case 'B':
		n = int64(b[0])
	case 's':
		n = int64(int16(binary.BigEndian.Uint16(b)))
	case 'u':
		n = int64(binary.BigEndian.Uint16(b))
	case 'I':
		n = int64(int32(binary.BigEndian.Uint32(b)))
	case 'i':
		n = int64(binary.BigEndian.Uint32(b))
	case 'l', 'L':
		n = int64(binary.BigEndian.Uint64(b))
	default:
		return append(dst, value...)
	}
	return strconv.AppendInt(dst, n, 10)
}
