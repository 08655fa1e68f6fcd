package message

import (
	"math"
	"time"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/xslices"
)

// JSONTable applies JSONValue to each entry of a field table. The result is never nil.
func JSONTable(t map[string]any) map[string]any {
	out := make(map[string]any, len(t))
	for k, v := range t {
		out[k] = JSONValue(v)
	}
	return out
}

// JSONValue converts a field value for encoding/json, as RabbitMQ's HTTP API does. Times become Unix seconds, valid UTF-8 byte slices
// become strings, and NaN and infinities become nil.
func JSONValue(v any) any {
	switch v := v.(type) {
	case map[string]any:
		return JSONTable(v)
	case []any:
		return xslices.Map(v, JSONValue)
	case []byte:
		if utf8.Valid(v) {
			return string(v)
		}
		return v // encoding/json writes the bytes as base64
	case time.Time:
		return v.Unix()
	case wire.Decimal:
		return float64(v.Value) / math.Pow10(int(v.Scale))
	case topology.Decimal:
		return float64(v.Value) / math.Pow10(int(v.Scale))
	case float32:
		return finite(float64(v))
	case float64:
		return finite(v)
	}
	return v
}

func finite(f float64) any {
	if math.IsInf(f, 0) || math.IsNaN(f) {
		return nil
	}
	return f
}
