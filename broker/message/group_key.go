package message

import (
	"encoding/binary"
	"strconv"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
)

// AppendGroupKey appends the key of m's message group to dst. It appends nothing if m belongs to no group, because
// the part that source names is missing, void or empty.
func AppendGroupKey(dst []byte, source queue.GroupKey, m *queue.Message) []byte {
	if source == queue.GroupByRoutingKey {
		return append(dst, m.RoutingKey...)
	}
	if source == queue.GroupByCorrelationID {
		return append(dst, encodedProperty(m, wire.HasCorrelationID)...)
	}
	wanted := source.Header()
	for name, value := range wire.Entries(encodedProperty(m, wire.HasHeaders)) {
		if string(name) == wanted {
			return appendKeyValue(dst, value)
		}
	}
	return dst
}

func encodedProperty(m *queue.Message, wanted wire.PropertyFlags) []byte {
	for flag, value := range wire.PropertyValues(m.Properties) {
		if flag == wanted {
			return value
		}
	}
	return nil
}

// appendKeyValue appends an encoded header value as a key. An integer becomes decimal text, because client libraries
// choose different widths for the same number, and STOMP and MQTT can only send text.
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
