package outbox

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/events"
	"github.com/warrenmq/warren/broker/format10"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/wire10"
	"github.com/warrenmq/warren/internal/xslices"
)

// shortenedBytes is the length to which the strings of an oversized event are truncated.
const shortenedBytes = 255

// Events is the events.Publisher of a node.
type Events struct {
	// AMQP10 selects the AMQP 1.0 format. It must be set before the first event.
	AMQP10 bool

	buffer
	vhost            string
	maxPropertyBytes int
	wanted           atomic.Bool

	state    sync.Mutex
	enabled  bool
	bindings int // number of bindings on the event exchange
}

// NewEvents returns a disabled publisher for the event exchange in a virtual host.
func NewEvents(vhost string, maxPropertyBytes int) *Events {
	return &Events{buffer: buffer{wake: make(chan struct{}, 1)}, vhost: vhost, maxPropertyBytes: maxPropertyBytes}
}

// SetEnabled turns events on or off, and reports whether the setting changed.
func (e *Events) SetEnabled(enabled bool) (changed bool) {
	e.state.Lock()
	defer e.state.Unlock()
	changed, e.enabled = e.enabled != enabled, enabled
	e.wanted.Store(e.enabled && e.bindings > 0)
	return changed
}

// Enabled reports whether events are turned on.
func (e *Events) Enabled() bool {
	e.state.Lock()
	defer e.state.Unlock()
	return e.enabled
}

// Changed updates the count of the event exchange's bindings. It must be called with every change to the definitions, in order.
func (e *Events) Changed(changes []topology.Change) {
	e.state.Lock()
	defer e.state.Unlock()
	for i := range changes {
		if c := &changes[i]; c.Kind == topology.Reset {
			e.bindings = 0
		} else if c.VHost == e.vhost {
			e.bindings += bindingDelta(c, topology.EventExchange)
		}
	}
	e.wanted.Store(e.enabled && e.bindings > 0)
}

// bindingDelta returns the effect of c on the number of bindings with the given source exchange.
func bindingDelta(c *topology.Change, exchange string) int {
	switch {
	case c.Kind == topology.BindingAdded && c.Binding.Source == exchange:
		return 1
	case c.Kind == topology.BindingRemoved && c.Binding.Source == exchange:
		return -1
	}
	return 0
}

// Wanted implements events.Publisher.
func (e *Events) Wanted() bool { return e.wanted.Load() }

// Publish implements events.Publisher. An event larger than a frame is shortened. If it were dropped instead, a client could hide its
// actions from the event exchange by sending large arguments or client properties.
func (e *Events) Publish(key string, fields events.Fields) {
	if !e.Wanted() {
		return
	}
	now := time.Now()
	m, ok := e.encode(fields, now)
	if !ok {
		m, ok = e.encode(shorten(fields), now)
	}
	m.Exchange, m.RoutingKey = topology.EventExchange, key
	e.add(e.vhost, len(m.Properties)+len(m.Extensions), func() (queue.Message, bool) { return m, ok })
}

func (e *Events) encode(fields events.Fields, now time.Time) (m queue.Message, ok bool) {
	if e.AMQP10 {
		return e.encodeAMQP10(fields, now)
	}
	headers := fieldTable(fields)
	headers["timestamp_in_ms"] = now.UnixMilli()
	properties, err := wire.Properties{Headers: headers, DeliveryMode: 2, Timestamp: now}.Append(nil)
	return queue.Message{Properties: properties}, err == nil && deliverable(properties, e.maxPropertyBytes)
}

// deliverable reports whether properties are within the limits for published messages.
func deliverable(properties []byte, maxBytes int) bool {
	_, err := message.Parse(properties)
	return err == nil && len(properties) <= maxBytes
}

// shorten shrinks an oversized event by removing its lists and tables and truncating its long strings.
func shorten(fields events.Fields) events.Fields {
	short := events.Fields{"truncated": true}
	for name, v := range fields {
		switch v := v.(type) {
		case string:
			short[name] = v[:min(len(v), shortenedBytes)]
		case bool, int, int64, float64:
			short[name] = v
		}
	}
	return short
}

func fieldTable(fields map[string]any) wire.Table {
	table := make(wire.Table, len(fields)+1)
	for name, v := range fields {
		table[name] = fieldValue(v)
	}
	return table
}

func fieldValue(v any) any {
	switch v := v.(type) {
	case int:
		return int64(v)
	case map[string]any:
		return fieldTable(v)
	case events.Arguments:
		return fieldArray(v.Terms())
	case []string:
		return fieldArray(v)
	case []any:
		return fieldArray(v)
	}
	return v
}

func fieldArray[T any](items []T) []any {
	return xslices.Map(items, func(item T) any { return fieldValue(item) })
}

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
		return wire10.Map(xslices.Map(slices.Sorted(maps.Keys(v)), func(key string) wire10.Entry {
			return wire10.Entry{Key: annotationValue(key), Value: annotationValue(v[key])}
		}))
	}
	return topology.Term(value)
}

func annotationList[T any](items []T) wire10.List {
	return xslices.Map(items, func(item T) any { return annotationValue(item) })
}
