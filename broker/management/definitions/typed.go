package definitions

import (
	"errors"
	"fmt"
	"math"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/xslices"
)

// TypedArguments returns the "typed_arguments" field of a queue, exchange or binding. It returns nil if plain JSON can represent the
// arguments exactly. Tables and arrays keep their shape, and every other value becomes "type:text", such as "double:2". A decimal must be a
// topology.Decimal or a struct with the same fields.
func TypedArguments(arguments topology.Arguments) map[string]any {
	if survivesJSON(arguments) {
		return nil
	}
	return encodeTyped(arguments).(map[string]any)
}

func survivesJSON(v any) bool {
	switch v := v.(type) {
	case nil, bool, int64, int:
		return true
	case string:
		return utf8.ValidString(v)
	case []any:
		return !slices.ContainsFunc(v, func(e any) bool { return !survivesJSON(e) })
	case map[string]any:
		for key, e := range v {
			if !utf8.ValidString(key) || !survivesJSON(e) {
				return false
			}
		}
		return true
	}
	return false
}

func encodeTyped(v any) any {
	kind := topology.FieldType(v) + ":"
	switch v := v.(type) {
	case map[string]any:
		table := make(map[string]any, len(v))
		for key, e := range v {
			table[escape(key)] = encodeTyped(e)
		}
		return table
	case []any:
		return xslices.Map(v, encodeTyped)
	case nil:
		return kind
	case string:
		return kind + escape(v)
	case []byte:
		return kind + escape(string(v))
	case time.Time:
		return kind + strconv.FormatInt(v.Unix(), 10)
	case float32:
		if math.IsNaN(float64(v)) { // keep the exact bits: two bindings are distinct even if they differ only in a NaN's bit pattern
			return fmt.Sprintf("%s#%x", kind, math.Float32bits(v))
		}
	case float64:
		if math.IsNaN(v) {
			return fmt.Sprintf("%s#%x", kind, math.Float64bits(v))
		}
	}
	if kind == "decimal:" {
		d := reflect.ValueOf(v).Convert(reflect.TypeFor[topology.Decimal]()).Interface().(topology.Decimal)
		return fmt.Sprintf("%s%de-%d", kind, d.Value, d.Scale)
	}
	return kind + fmt.Sprint(v)
}

func decodeTyped(v any) (_ any, err error) {
	switch v := v.(type) {
	case map[string]any:
		table := make(map[string]any, len(v))
		for escaped, e := range v {
			key, err := url.PathUnescape(escaped)
			if _, twice := table[key]; err != nil || twice {
				return nil, fmt.Errorf("key %q is repeated or has an invalid percent escape", escaped)
			}
			if table[key], err = decodeTyped(e); err != nil {
				return nil, err
			}
		}
		return table, nil
	case []any:
		array := make([]any, len(v))
		for n, e := range v {
			if array[n], err = decodeTyped(e); err != nil {
				return nil, err
			}
		}
		return array, nil
	case string:
		kind, text, found := strings.Cut(v, ":")
		if value, err := decodeScalar(kind, text); found && err == nil {
			return value, nil
		}
	}
	return nil, fmt.Errorf(`%s is not a valid typed value, such as "double:2"`, spec.Format(v))
}

func decodeScalar(kind, text string) (any, error) {
	bits, isBits := strings.CutPrefix(text, "#")
	switch kind {
	case "void":
		if text == "" {
			return nil, nil
		}
	case "bool":
		return strconv.ParseBool(text)
	case "byte":
		return parseInteger[int8](text)
	case "unsignedbyte":
		return parseInteger[uint8](text)
	case "short":
		return parseInteger[int16](text)
	case "unsignedshort":
		return parseInteger[uint16](text)
	case "signedint":
		return parseInteger[int32](text)
	case "unsignedint":
		return parseInteger[uint32](text)
	case "long":
		return parseInteger[int64](text)
	case "timestamp":
		seconds, err := parseInteger[int64](text)
		return time.Unix(seconds, 0).UTC(), err
	case "float":
		if isBits {
			n, err := strconv.ParseUint(bits, 16, 32)
			return math.Float32frombits(uint32(n)), err
		}
		f, err := strconv.ParseFloat(text, 32)
		return float32(f), err
	case "double":
		if isBits {
			n, err := strconv.ParseUint(bits, 16, 64)
			return math.Float64frombits(n), err
		}
		return strconv.ParseFloat(text, 64)
	case "decimal":
		digits, exponent, _ := strings.Cut(text, "e-")
		value, valueErr := parseInteger[int32](digits)
		scale, scaleErr := parseInteger[uint8](exponent)
		return topology.Decimal{Scale: scale, Value: value}, errors.Join(valueErr, scaleErr)
	case "longstr":
		return url.PathUnescape(text)
	case "binary":
		s, err := url.PathUnescape(text)
		return []byte(s), err
	}
	return nil, strconv.ErrSyntax
}

func parseInteger[T int8 | uint8 | int16 | uint16 | int32 | uint32 | int64](text string) (T, error) {
	n, err := strconv.ParseInt(text, 10, 64)
	if int64(T(n)) != n {
		return 0, strconv.ErrRange
	}
	return T(n), err
}

// ParseTyped decodes a table that TypedArguments has encoded. Decimals have the type topology.Decimal.
func ParseTyped(typed map[string]any) (map[string]any, error) {
	table, err := decodeTyped(typed)
	if err != nil {
		return nil, err
	}
	return table.(map[string]any), nil
}
