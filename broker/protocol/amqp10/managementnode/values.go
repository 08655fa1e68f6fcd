package managementnode

import (
	"maps"
	"math"
	"net/http"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire10"
	"github.com/warrenmq/warren/internal/broker/typed"
	"github.com/warrenmq/warren/internal/xslices"
)

// decodeFields decodes each entry of the request body into the matching pointer in fields. It rejects unknown entries.
func (r *request) decodeFields(what string, fields map[string]any) error {
	body, err := r.body.Decode()
	if err != nil {
		return refuse(http.StatusBadRequest, "bad request body: %v", err)
	}
	m, ok := body.(wire10.Map)
	if !ok {
		return refuse(http.StatusBadRequest, "the request body must be a map, not %v", r.body.Type())
	}
	for _, e := range m {
		key, _ := typed.StringOrSymbol(e.Key)
		switch field := fields[key].(type) {
		case *bool:
			*field, ok = e.Value.(bool)
		case *string:
			*field, ok = e.Value.(string)
		case *map[string]any:
			var arguments wire10.Map
			if arguments, ok = e.Value.(wire10.Map); ok {
				*field, err = toTable(arguments, 1)
			}
			ok = ok || e.Value == nil
		default:
			return refuse(http.StatusBadRequest, "bad %s '%v': unknown name", what, e.Key)
		}
		if !ok {
			return refuse(http.StatusBadRequest, "bad %s '%s': wrong type", what, key)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// maxDepth is the nesting limit of arguments, as in AMQP 0-9-1.
const maxDepth = 32

// toTable converts arguments to AMQP 0-9-1 types for storage in the definitions. A value without an AMQP 0-9-1 equivalent is an error. The
// conversion of message headers, in contrast, drops such values.
func toTable(m wire10.Map, depth int) (map[string]any, error) {
	table := make(map[string]any, len(m))
	for _, e := range m {
		key, ok := typed.StringOrSymbol(e.Key)
		if !ok {
			return nil, refuse(http.StatusBadRequest, "unsupported argument %v: its name must be a string or a symbol", e.Key)
		}
		err := checkShortString("an argument name", key)
		if err == nil {
			table[key], err = toField(key, e.Value, depth)
		}
		if err != nil {
			return nil, err
		}
	}
	return table, nil
}

func toField(key string, value any, depth int) (_ any, err error) {
	if depth > maxDepth {
		return nil, refuse(http.StatusBadRequest, "argument '%s' is nested more than %d levels deep", key, maxDepth)
	}
	switch v := value.(type) {
	case nil, bool, string, int8, int16, int32, int64, uint8, uint16, uint32, float32, float64:
		return v, nil
	case uint64:
		if v <= math.MaxInt64 {
			return int64(v), nil
		}
	case wire10.Symbol:
		return string(v), nil
	case []byte:
		return string(v), nil
	case wire10.Timestamp:
		return time.Unix(int64(v)/1000, 0).UTC(), nil
	case wire10.Map:
		return toTable(v, depth+1)
	case wire10.Array:
		if v.Descriptor == nil {
			return toField(key, wire10.List(v.Items), depth)
		}
	case wire10.List:
		items := make([]any, len(v))
		for i := 0; i < len(v) && err == nil; i++ {
			items[i], err = toField(key, v[i], depth+1)
		}
		return items, err
	}
	return nil, refuse(http.StatusBadRequest, "unsupported argument '%s': AMQP 0-9-1 cannot represent its value", key)
}

// wideBool returns the two-byte encoding of a boolean, which RabbitMQ uses in management responses. RabbitMQ's JavaScript client reads the
// one-byte encoding of true as false.
func wideBool(b bool) wire10.Raw {
	const constructor = 0x56
	if b {
		return wire10.Raw{constructor, 1}
	}
	return wire10.Raw{constructor, 0}
}

func fromTable(table map[string]any) wire10.Map {
	return wire10.Map(xslices.Map(slices.Sorted(maps.Keys(table)), func(key string) wire10.Entry {
		return wire10.Entry{Key: strings.ToValidUTF8(key, "\uFFFD"), Value: fromField(table[key])}
	}))
}

func fromField(value any) any {
	switch v := value.(type) {
	case bool:
		return wideBool(v)
	case []byte, int, int8, int16, int32, int64, uint8, uint16, uint32, float32, float64:
		return v
	case string:
		if !utf8.ValidString(v) {
			return []byte(v)
		}
		return v
	case time.Time:
		return wire10.Timestamp(v.UnixMilli())
	case topology.Decimal:
		return float64(v.Value) / math.Pow10(int(v.Scale))
	case map[string]any:
		return fromTable(v)
	case []any:
		return wire10.List(xslices.Map(v, fromField))
	}
	return nil
}
