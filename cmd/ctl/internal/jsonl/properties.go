package jsonl

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/big"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/management/definitions"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/xslices"
)

// maxPropertyBytes limits the JSON of a message's properties. Decoded JSON takes many times its size in memory.
const maxPropertyBytes = 16 << 20

type textProperty struct {
	name  string
	flag  wire.PropertyFlags
	value *string
}

func textProperties(p *wire.Properties) []textProperty {
	return []textProperty{
		{"content_type", wire.HasContentType, &p.ContentType}, {"content_encoding", wire.HasContentEncoding, &p.ContentEncoding},
		{"correlation_id", wire.HasCorrelationID, &p.CorrelationID}, {"reply_to", wire.HasReplyTo, &p.ReplyTo},
		{"expiration", wire.HasExpiration, &p.Expiration}, {"message_id", wire.HasMessageID, &p.MessageID}, {"type", wire.HasType, &p.Type},
		{"user_id", wire.HasUserID, &p.UserID}, {"app_id", wire.HasAppID, &p.AppID}, {"cluster_id", wire.HasClusterID, &p.ClusterID},
	}
}

func textsOf(p *wire.Properties) []*string {
	return xslices.Map(textProperties(p), func(t textProperty) *string { return t.value })
}

// escapeIfNeeded percent-encodes all texts if one of them is not valid UTF-8, and reports whether it did.
func escapeIfNeeded(texts []*string) bool {
	if !slices.ContainsFunc(texts, func(s *string) bool { return !utf8.ValidString(*s) }) {
		return false
	}
	for _, s := range texts {
		*s = url.PathEscape(*s)
	}
	return true
}

func unescape(texts []*string) (err error) {
	for _, s := range texts {
		if s == nil {
			continue
		}
		*s, err = url.PathUnescape(*s)
		if err != nil {
			return fmt.Errorf("percent_encoded is set, but a field has an %w", err)
		}
	}
	return nil
}

func parseWire(raw []byte) (wire.Properties, error) {
	p, err := wire.ParseAcceptedProperties(raw)
	if err != nil {
		return p, fmt.Errorf("cannot decode the message's properties: %w", err)
	}
	return p, nil
}

func showProperties(p *wire.Properties) map[string]any {
	shown := make(map[string]any)
	for _, t := range textProperties(p) {
		if p.Present&t.flag != 0 {
			shown[t.name] = *t.value
		}
	}
	if p.Present&wire.HasDeliveryMode != 0 {
		shown["delivery_mode"] = p.DeliveryMode
	}
	if p.Present&wire.HasPriority != 0 {
		shown["priority"] = p.Priority
	}
	if p.Present&wire.HasTimestamp != 0 {
		shown["timestamp"] = p.Timestamp.Unix()
	}
	if p.Present&wire.HasHeaders != 0 {
		shown["headers"] = message.JSONTable(p.Headers)
	}
	if typed := definitions.TypedArguments(p.Headers); typed != nil {
		shown["typed_headers"] = typed
	}
	return shown
}

// DecodeProperties converts a JSON object to properties in wire format.
func DecodeProperties(text []byte) ([]byte, error) { return decodeProperties(text, false) }

func decodeProperties(text []byte, escaped bool) ([]byte, error) {
	if len(text) > maxPropertyBytes {
		return nil, fmt.Errorf("the properties exceed the limit of %d MiB", maxPropertyBytes>>20)
	}
	var value any
	if err := unmarshal(text, &value); err != nil {
		return nil, err
	}
	object, err := asObject("properties", value)
	if err != nil {
		return nil, err
	}
	var p wire.Properties
	for _, name := range slices.Sorted(maps.Keys(object)) {
		if err := setProperty(&p, name, object[name]); err != nil {
			return nil, err
		}
	}
	if object["headers"] != nil || object["typed_headers"] != nil {
		p.Present |= wire.HasHeaders
		p.Headers, err = decodeHeaders(object["headers"], object["typed_headers"])
	}
	if err == nil && escaped {
		err = unescape(textsOf(&p))
	}
	if err != nil {
		return nil, err
	}
	return p.Append(nil)
}

// asObject accepts an object, null, and the empty array that RabbitMQ's HTTP API and PHP write for an empty object.
func asObject(name string, v any) (map[string]any, error) {
	object, isObject := v.(map[string]any)
	list, isList := v.([]any)
	if isObject || v == nil || (isList && len(list) == 0) {
		return object, nil
	}
	return nil, errors.New(name + " must be a JSON object")
}

// setProperty sets a property other than the headers.
func setProperty(p *wire.Properties, name string, v any) error {
	var n int64
	var err error
	switch name {
	case "headers", "typed_headers":
	case "delivery_mode":
		n, err = wholeNumber(name, v, 0, math.MaxUint8)
		p.DeliveryMode, p.Present = uint8(n), p.Present|wire.HasDeliveryMode
	case "priority":
		n, err = wholeNumber(name, v, 0, math.MaxUint8)
		p.Priority, p.Present = uint8(n), p.Present|wire.HasPriority
	case "timestamp":
		n, err = wholeNumber(name, v, math.MinInt64, math.MaxInt64)
		p.Timestamp, p.Present = time.Unix(n, 0), p.Present|wire.HasTimestamp
	default:
		err = setText(p, name, v)
	}
	return err
}

func setText(p *wire.Properties, name string, v any) error {
	if _, isNumber := v.(json.Number); isNumber && name == "expiration" {
		ms, err := wholeNumber(name, v, 0, math.MaxInt64)
		if err != nil {
			return err
		}
		v = strconv.FormatInt(ms, 10)
	}
	for _, t := range textProperties(p) {
		if t.name != name {
			continue
		}
		text, ok := v.(string)
		if !ok {
			return errors.New(name + " must be a string")
		}
		*t.value, p.Present = text, p.Present|t.flag
		return nil
	}
	return fmt.Errorf(`unknown property %.40q; standard properties have names like content_type, and custom ones belong in "headers"`, name)
}

// wholeNumber accepts a number, or a string that contains one.
func wholeNumber(name string, v any, least, most int64) (int64, error) {
	n, whole := parseWhole(strings.TrimSpace(fmt.Sprint(v)))
	if !whole || n < least || n > most {
		return 0, fmt.Errorf("%s must be a whole number from %d to %d", name, least, most)
	}
	return n, nil
}

// decimalNumber limits the digits and the exponent, so that exact arithmetic stays cheap.
var decimalNumber = regexp.MustCompile(`^[+-]?\d{1,64}(\.\d{1,64})?([eE][+-]?\d{1,3})?$`)

// parseWhole reads a whole number in any decimal notation, such as 3, 3.0 or 3e2. It never rounds.
func parseWhole(text string) (int64, bool) {
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return n, true
	}
	if !decimalNumber.MatchString(text) {
		return 0, false
	}
	n, ok := new(big.Rat).SetString(text)
	if !ok || !n.IsInt() || !n.Num().IsInt64() {
		return 0, false
	}
	return n.Num().Int64(), true
}
