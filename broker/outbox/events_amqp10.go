package outbox

import (
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/events"
	"github.com/warrenmq/warren/broker/format10"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire10"
)

// encodeAMQP10 encodes an event's fields as message annotations. For example, auto_delete becomes x-opt-auto-delete.
func (e *Events) encodeAMQP10(fields events.Fields, now time.Time) (m queue.Message, ok bool) {
	annotations := make(wire10.Map, 0, len(fields))
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		key := strings.ReplaceAll(name, "_", "-")
		if !strings.HasPrefix(key, "x-") {
			key = "x-opt-" + key
		}
		annotations = append(annotations, wire10.Entry{Key: wire10.Symbol(key), Value: annotationValue(fields[name])})
	}
	b := wire10.AppendValue(wire10.AppendDescriptor(nil, wire10.CodeMessageAnnotations), annotations)
	properties := wire10.Properties{CreationTime: wire10.AppendTimestamp(nil, wire10.Timestamp(now.UnixMilli()))}
	b = wire10.AppendBinary(wire10.AppendDescriptor(properties.Append(b), wire10.CodeData), "")
	ok = len(b) <= e.maxPropertyBytes && new(format10.Incoming).Read(b, &m) == nil
	return m, ok
}

func annotationValue(value any) any {
	switch v := value.(type) {
	case nil, bool, []byte, int, int8, int16, int32, int64, uint8, uint16, uint32, float32, float64:
		return v
	case string:
		if !utf8.ValidString(v) {
			return []byte(v)
		}
		return v
	case time.Time:
		return wire10.Timestamp(v.UnixMilli())
	case []string:
		return annotationList(v)
	case []any:
		return annotationList(v)
	case events.Arguments:
		return annotationValue(map[string]any(v))
	case map[string]any:
		m := make(wire10.Map, 0, len(v))
		for _, key := range slices.Sorted(maps.Keys(v)) {
			m = append(m, wire10.Entry{Key: annotationValue(key), Value: annotationValue(v[key])})
		}
		return m
	}
	return topology.Term(value)
}

func annotationList[T any](items []T) wire10.List {
	list := make(wire10.List, len(items))
	for i, item := range items {
		list[i] = annotationValue(item)
	}
	return list
}
