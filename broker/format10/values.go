package format10

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/wire10"
	"github.com/warrenmq/warren/internal/broker/typed"
)

// appendValue10 converts a valid, encoded 0-9-1 field value to 1.0.
func appendValue10(dst, value []byte) []byte {
	be := binary.BigEndian
	switch b := value[1:]; value[0] {
	case 't':
		return wire10.AppendBool(dst, b[0] != 0)
	case 'b':
		return wire10.AppendByte(dst, int8(b[0]))
	case 'B':
		return wire10.AppendUbyte(dst, b[0])
	case 's':
		return wire10.AppendShort(dst, int16(be.Uint16(b)))
	case 'u':
		return wire10.AppendUshort(dst, be.Uint16(b))
	case 'I':
		return wire10.AppendInt(dst, int32(be.Uint32(b)))
	case 'i':
		return wire10.AppendUint(dst, be.Uint32(b))
	case 'l', 'L':
		return wire10.AppendLong(dst, int64(be.Uint64(b)))
	case 'f':
		return wire10.AppendFloat(dst, math.Float32frombits(be.Uint32(b)))
	case 'd':
		return wire10.AppendDouble(dst, math.Float64frombits(be.Uint64(b)))
	case 'D':
		return wire10.AppendDouble(dst, float64(int32(be.Uint32(b[1:])))/math.Pow10(int(b[0])))
	case 'T':
		return wire10.AppendTimestamp(dst, timestampOf(b))
	case 'S':
		if b = b[4:]; utf8.Valid(b) && bytes.IndexByte(b, 0) < 0 {
			return wire10.AppendString(dst, b)
		}
		return wire10.AppendBinary(dst, b)
	case 'x':
		return wire10.AppendBinary(dst, b[4:])
	case 'A':
		items, _ := wire.SplitArray(value) // the value is known to be valid
		dst, mark := wire10.BeginList(dst)
		for _, item := range items {
			dst = appendValue10(dst, item)
		}
		return wire10.EndList(dst, mark, len(items))
	case 'F':
		return appendTable10(dst, b)
	}
	return wire10.AppendNull(dst)
}

func appendTable10(dst, table []byte) []byte {
	var seen names
	dst, mark := wire10.BeginMap(dst)
	for name, value := range wire.Entries(table) {
		switch {
		case seen.has(name) || !utf8.Valid(name):
			continue
		case isASCII(name):
			dst = wire10.AppendSymbol(dst, name)
		default:
			dst = wire10.AppendString(dst, name)
		}
		dst, seen = appendValue10(dst, value), append(seen, name)
	}
	return wire10.EndMap(dst, mark, len(seen))
}

// appendText appends a string, or binary data if s is not text.
func appendText(dst []byte, s string) []byte {
	if utf8.ValidString(s) && strings.IndexByte(s, 0) < 0 {
		return wire10.AppendString(dst, s)
	}
	return wire10.AppendBinary(dst, s)
}

func appendLongAsTimestamp(dst, value []byte) []byte {
	return wire10.AppendTimestamp(dst, wire10.Timestamp(binary.BigEndian.Uint64(value[1:])))
}

// timestampOf converts an encoded 0-9-1 timestamp from seconds to milliseconds. It saturates instead of overflowing.
func timestampOf(seconds []byte) wire10.Timestamp {
	const limit = math.MaxInt64 / 1000
	return wire10.Timestamp(min(max(int64(binary.BigEndian.Uint64(seconds)), -limit), limit) * 1000)
}

func isASCII(b []byte) bool {
	return !slices.ContainsFunc(b, func(c byte) bool { return c >= utf8.RuneSelf })
}

// appendValue091 converts a decoded 1.0 value to a 0-9-1 field value. It returns false if 0-9-1 cannot express the value. The caller must
// then discard the appended bytes. The depth is the number of enclosing tables and arrays.
func appendValue091(dst []byte, value any, depth int) ([]byte, bool) {
	be := binary.BigEndian
	switch v := value.(type) {
	case nil:
		return append(dst, 'V'), true
	case bool:
		if v {
			return append(dst, 't', 1), true
		}
		return append(dst, 't', 0), true
	case int8:
		return append(dst, 'b', byte(v)), true
	case uint8:
		return append(dst, 'B', v), true
	case int16:
		return be.AppendUint16(append(dst, 's'), uint16(v)), true
	case uint16:
		return be.AppendUint16(append(dst, 'u'), v), true
	case int32:
		return be.AppendUint32(append(dst, 'I'), uint32(v)), true
	case uint32:
		return be.AppendUint32(append(dst, 'i'), v), true
	case int64:
		return appendLong(dst, v), true
	case uint64:
		return appendLong(dst, int64(v)), true
	case float32:
		return be.AppendUint32(append(dst, 'f'), math.Float32bits(v)), true
	case float64:
		return be.AppendUint64(append(dst, 'd'), math.Float64bits(v)), true
	case wire10.Timestamp:
		return be.AppendUint64(append(dst, 'T'), uint64(v/1000)), true
	case string:
		return appendLongString(dst, 'S', v), true
	case wire10.Symbol:
		return appendLongString(dst, 'S', v), true
	case []byte:
		return appendLongString(dst, 'S', v), true
	case wire10.Char:
		return appendLongString(dst, 'S', string(rune(v))), true
	case wire10.UUID:
		return appendLongString(dst, 'S', appendUUID(nil, v)), true
	case wire10.Described:
		return appendValue091(dst, v.Value, depth)
	case wire10.List:
		return appendArray091(dst, v, depth+1)
	case wire10.Array:
		return appendArray091(dst, v.Items, depth+1)
	case wire10.Map:
		return appendTable091(dst, v, depth+1)
	}
	return dst, false
}

// maxDepth limits the nesting of header values. It reserves two levels, because the firehose wraps the headers in two more tables.
const maxDepth = wire.TableDepthMax - 2

func appendArray091(dst []byte, items []any, depth int) ([]byte, bool) {
	if depth > maxDepth || len(items) > wire.ArrayEntriesMax {
		return dst, false
	}
	dst = append(dst, 'A', 0, 0, 0, 0)
	start := len(dst)
	for _, item := range items {
		if out, ok := appendValue091(dst, item, depth); ok {
			dst = out
		}
	}
	return closeLength(dst, start), true
}

func appendTable091(dst []byte, entries wire10.Map, depth int) ([]byte, bool) {
	if depth > maxDepth || len(entries) > wire.TableEntriesMax {
		return dst, false
	}
	dst = append(dst, 'F', 0, 0, 0, 0)
	start := len(dst)
	for _, e := range entries {
		name, ok := typed.StringOrSymbol(e.Key)
		if !ok || len(name) > maxShortString {
			continue
		}
		if out, ok := appendValue091(appendShortString(dst, name), e.Value, depth); ok {
			dst = out
		}
	}
	return closeLength(dst, start), true
}

func appendUUID(dst []byte, id wire10.UUID) []byte {
	return append(append(dst, uuidPrefix...), id.String()...)
}
