package messages

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math"
	"net/http"
	"reflect"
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
	originalAddress     bool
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
			return nil, api.BadRequest(fmt.Sprintf("unknown field %q; this route takes number, published_at, payload, payload_encoding, properties, headers and original_address", spec.Truncate(name)))
		}
	}
	number, _ := f.Int("number")
	publishedAt, timed := f.Int("published_at")
	if number < 1 || !timed {
		return nil, api.BadRequest("number and published_at must be integers, as the list of messages shows them")
	}
	original, invalid := f.Bool("original_address")
	e := &edit{number: uint64(number), publishedAt: publishedAt, originalAddress: original}
	e.properties, _ = f["properties"].(map[string]any)
	e.headers, _ = f["headers"].(map[string]any)
	switch {
	case invalid != "":
		return nil, api.BadRequest(invalid)
	case (f["properties"] != nil && e.properties == nil) || (f["headers"] != nil && e.headers == nil):
		return nil, api.BadRequest("properties and headers must be objects")
	case len(e.headers) > 2*wire.TableEntriesMax: // enough to remove every header and add as many; applying them takes quadratic time
		return nil, api.BadRequest(fmt.Sprintf("the edit names %d headers, but a message can have only %d", len(e.headers), wire.TableEntriesMax))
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
	old, err := wire.ParseAcceptedProperties(raw)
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
		if value, err = inTypeOf(old.Headers[name], value); err != nil {
			return nil, api.BadRequest(fmt.Sprintf("the header %q %v", spec.Truncate(name), err))
		}
		table, err := wire.AppendTable(nil, wire.Table{name: value})
		if err != nil {
			return nil, api.BadRequest(fmt.Sprintf("invalid header %q: %v", spec.Truncate(name), err))
		}
		for _, encoded := range wire.Entries(table) {
			if encoded[0] == 'l' && slices.ContainsFunc(p.Headers, func(h wire.Entry) bool { return h.Key == name && h.Value[0] == 'L' }) {
				encoded[0] = 'L' // both tags are decoded as int64
			}
			p.SetHeader(name, encoded)
		}
	}
	if raw, err = p.Join(nil); err != nil {
		return nil, api.BadRequest(err.Error())
	}
	return raw, nil
}

// errBinary refuses a change to a value that the list of messages shows as base64 or with replacement characters.
var errBinary = errors.New("holds binary data, not the text that is shown for it, so an edit can only keep or remove it")

// inTypeOf converts a JSON value to the field type of the value that it replaces, because JSON cannot express that type. A value of
// another kind, such as text in place of a number, is returned as it is.
func inTypeOf(old, value any) (_ any, err error) {
	switch old := old.(type) {
	case string:
		if !utf8.ValidString(old) {
			return nil, errBinary
		}
	case []byte:
		if !utf8.Valid(old) {
			return nil, errBinary
		}
		if text, isText := value.(string); isText {
			return []byte(text), nil
		}
	case wire.Table:
		table, _ := value.(wire.Table)
		for name := range table {
			if table[name], err = inTypeOf(old[name], table[name]); err != nil {
				break
			}
		}
	case []any:
		array, _ := value.([]any)
		for i := 0; err == nil && i < min(len(old), len(array)); i++ {
			array[i], err = inTypeOf(old[i], array[i])
		}
	case nil, bool:
	default:
		if number := reflect.ValueOf(value); number.CanInt() || number.CanFloat() {
			return numberInTypeOf(old, number)
		}
	}
	return value, err
}

// numberInTypeOf converts an int64 or a float64 to the type of old. Only a floating-point type may round it.
func numberInTypeOf(old any, number reflect.Value) (any, error) {
	f := number.Convert(reflect.TypeFor[float64]()).Float()
	switch old := old.(type) {
	case float32, float64:
		if !reflect.TypeOf(old).OverflowFloat(f) {
			return number.Convert(reflect.TypeOf(old)).Interface(), nil
		}
	case wire.Decimal:
		for scale := range math.MaxUint8 + 1 {
			scale = (int(old.Scale) + scale) % (math.MaxUint8 + 1) // prefer the old scale, so that 1.50 becomes 2.00
			if units := math.Round(f * math.Pow10(scale)); units == float64(int32(units)) && units/math.Pow10(scale) == f {
				return wire.Decimal{Scale: uint8(scale), Value: int32(units)}, nil
			}
		}
	case time.Time:
		if seconds := int64(f); seconds >= 0 && float64(seconds) == f {
			return time.Unix(seconds, 0), nil
		}
	default:
		if n := number.Convert(reflect.TypeOf(old)); n.Convert(number.Type()).Equal(number) {
			return n.Interface(), nil
		}
	}
	return nil, fmt.Errorf("keeps its type, %T, which cannot hold %v; choose another value, or add a header with another name", old, number)
}
