package messages

import (
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"net/http"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/broker/typed"
)

// edit lists the changes to one message. Everything that it does not name keeps its bytes. A nil value removes a property or a header.
type edit struct {
	number              uint64
	publishedAt         int64
	payload             []byte
	hasPayload          bool
	properties, headers map[string]any
}

var editableProperties = map[string]wire.PropertyFlags{
	"content_type": wire.HasContentType, "content_encoding": wire.HasContentEncoding, "delivery_mode": wire.HasDeliveryMode,
	"priority": wire.HasPriority, "correlation_id": wire.HasCorrelationID, "reply_to": wire.HasReplyTo, "expiration": wire.HasExpiration,
	"message_id": wire.HasMessageID, "timestamp": wire.HasTimestamp, "type": wire.HasType, "user_id": wire.HasUserID,
	"app_id": wire.HasAppID, "cluster_id": wire.HasClusterID,
}

func readEdit(r *http.Request) (*edit, error) {
	f, err := api.Body(r, "number", "published_at")
	if err != nil {
		return nil, err
	}
	for _, name := range api.SortedKeys(f) {
		if !slices.ContainsFunc(strings.Fields(editBody), func(field string) bool { return strings.HasPrefix(field, name+":") }) {
			return nil, api.BadRequest(fmt.Sprintf("unknown field %q; this route takes number, published_at, payload, payload_encoding, properties and headers", spec.Truncate(name)))
		}
	}
	number, _ := f.Int("number")
	publishedAt, timed := f.Int("published_at")
	if number < 1 || !timed {
		return nil, api.BadRequest("number and published_at must be integers, as the list of messages shows them")
	}
	e := &edit{number: uint64(number), publishedAt: publishedAt}
	e.properties, _ = f["properties"].(map[string]any)
	e.headers, _ = f["headers"].(map[string]any)
	if (f["properties"] != nil && e.properties == nil) || (f["headers"] != nil && e.headers == nil) {
		return nil, api.BadRequest("properties and headers must be objects")
	}
	if e.hasPayload = f["payload"] != nil || f["payload_encoding"] != nil; e.hasPayload {
		if e.payload, err = payloadOf(f); err != nil { // its errors are RabbitMQ's terms, such as not_base64
			return nil, payloadError(f)
		}
	}
	return e, nil
}

// payloadError says why payloadOf has refused a request.
func payloadError(f spec.Object) error {
	if _, isText := f["payload"].(string); !isText {
		return api.BadRequest("payload must be a string")
	}
	if f["payload_encoding"] == "base64" {
		return api.BadRequest("the payload is not valid base64")
	}
	return api.BadRequest(`payload_encoding must be "string" or "base64"`)
}

// checkProperty refuses the values that readProperties would refuse with RabbitMQ's terms, such as not_int.
func checkProperty(name string, value any) error {
	var most int64
	switch name {
	case "delivery_mode", "priority":
		most = math.MaxUint8
	case "timestamp":
		most = math.MaxInt64
	default:
		text, isText := value.(string)
		if len(text) > math.MaxUint8 || (!isText && name != "expiration") { // an expiration can also be a number
			return api.BadRequest(name + " must be a string of at most 255 bytes")
		}
		return nil
	}
	if _, err := typed.IntegerIn(value, 0, most); err != nil {
		return api.BadRequest(fmt.Sprintf("%s must be a whole number from 0 to %d", name, most))
	}
	return nil
}

func (e *edit) apply(m *queue.Message) (err error) {
	if e.hasPayload {
		m.Body = e.payload
	}
	if m.Properties, err = withProperties(m.Properties, e.properties); err != nil {
		return err
	}
	m.Properties, err = withHeaders(m.Properties, e.headers)
	return err
}

// withProperties returns encoded properties with some of them replaced or removed.
func withProperties(raw []byte, changes map[string]any) ([]byte, error) {
	values, set := maps.Collect(wire.PropertyValues(raw)), make(map[string]any)
	for _, name := range api.SortedKeys(changes) {
		flag, known := editableProperties[name]
		if !known {
			return nil, api.BadRequest(fmt.Sprintf(`%q is not a message property; put headers in "headers", beside "properties"`, spec.Truncate(name)))
		}
		if delete(values, flag); changes[name] != nil {
			if err := checkProperty(name, changes[name]); err != nil {
				return nil, err
			}
			set[name] = changes[name]
		}
	}
	encoded, err := readProperties(set)
	if err != nil {
		return nil, err
	}
	maps.Insert(values, wire.PropertyValues(encoded))
	const unprefixed = wire.HasHeaders | wire.HasDeliveryMode | wire.HasPriority | wire.HasTimestamp
	out, present := make([]byte, 2, len(raw)+len(encoded)), wire.PropertyFlags(0)
	for flag := wire.HasContentType; flag >= wire.HasClusterID; flag >>= 1 {
		value, there := values[flag]
		if !there {
			continue
		}
		if present |= flag; flag&unprefixed == 0 {
			out = append(out, byte(len(value)))
		}
		out = append(out, value...)
	}
	binary.BigEndian.PutUint16(out, uint16(present))
	return out, nil
}

// withHeaders returns encoded properties with some headers replaced, added or removed.
func withHeaders(raw []byte, changes map[string]any) ([]byte, error) {
	p, err := wire.SplitProperties(raw)
	if err != nil {
		return nil, err
	}
	for _, name := range api.SortedKeys(changes) {
		value := changes[name]
		switch {
		case name == "x-death" || strings.HasPrefix(name, "x-first-death-") || strings.HasPrefix(name, "x-last-death-"):
			return nil, api.BadRequest(fmt.Sprintf("the broker maintains the header %q; leave it out of the edit", spec.Truncate(name)))
		case value == nil:
			p.DropHeader(name)
			continue
		case name == "CC" || name == "BCC" || name == "x-deliver-at":
			return nil, api.BadRequest(fmt.Sprintf("the header %q has no effect on a requeued message, so an edit can only remove it", name))
		}
		if i := slices.IndexFunc(p.Headers, func(h wire.Entry) bool { return h.Key == name }); i >= 0 {
			if isBinary(p.Headers[i].Value) {
				return nil, api.BadRequest(fmt.Sprintf("the header %q holds binary data, not the text that is shown for it, so an edit can only keep or remove it",
					spec.Truncate(name)))
			}
			value = inType(p.Headers[i].Value[0], value)
		}
		table, err := wire.AppendTable(nil, wire.Table{name: value})
		if err != nil {
			return nil, api.BadRequest(fmt.Sprintf("invalid header %q: %v", spec.Truncate(name), err))
		}
		for _, encoded := range wire.Entries(table) {
			p.SetHeader(name, encoded)
		}
	}
	if raw, err = p.Join(nil); err != nil {
		return nil, api.BadRequest(err.Error())
	}
	return raw, nil
}

// isBinary reports whether an encoded field value is a byte array or a string that is not UTF-8. The list of messages shows such a value as
// base64 or with replacement characters, so a changed text would not mean what it seems to.
func isBinary(field []byte) bool {
	const prefix = 5 // the tag and the length
	return (field[0] == 'x' || field[0] == 'S') && !utf8.Valid(field[prefix:])
}

// inType converts a JSON value to the field type with the given tag if it fits, because JSON cannot express that type.
func inType(tag byte, value any) any {
	switch v := value.(type) {
	case string:
		if tag == 'x' {
			return []byte(v)
		}
	case float64:
		if tag == 'f' && math.Abs(v) <= math.MaxFloat32 {
			return float32(v)
		}
	case int64:
		switch {
		case tag == 'b' && v == int64(int8(v)):
			return int8(v)
		case tag == 'B' && v == int64(uint8(v)):
			return uint8(v)
		case tag == 's' && v == int64(int16(v)):
			return int16(v)
		case tag == 'u' && v == int64(uint16(v)):
			return uint16(v)
		case tag == 'I' && v == int64(int32(v)):
			return int32(v)
		case tag == 'i' && v == int64(uint32(v)):
			return uint32(v)
		case tag == 'D' && v == int64(int32(v)):
			return wire.Decimal{Value: int32(v)}
		case tag == 'f':
			return float32(v)
		case tag == 'd':
			return float64(v)
		case tag == 'T' && v >= 0:
			return time.Unix(v, 0)
		}
	}
	return value
}
