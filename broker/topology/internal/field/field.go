// Package field names, formats and compares the values of AMQP fields as RabbitMQ does.
package field

import (
	"bytes"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/internal/xslices"
)

// Decimal has the fields of topology.Decimal.
type Decimal struct {
	Scale uint8
	Value int32
}

var decimalType = reflect.TypeFor[Decimal]()

// AsDecimal converts any struct with Decimal's fields, so that package wire's decimal type is accepted without importing that package.
func AsDecimal(v any) (Decimal, bool) {
	if r := reflect.ValueOf(v); r.IsValid() && r.Type().ConvertibleTo(decimalType) {
		return r.Convert(decimalType).Interface().(Decimal), true
	}
	return Decimal{}, false
}

// Type returns RabbitMQ's name for the type of v, or "" if it is not an AMQP field type.
func Type(v any) string {
	switch v.(type) {
	case bool:
		return "bool"
	case int8:
		return "byte"
	case uint8:
		return "unsignedbyte"
	case int16:
		return "short"
	case uint16:
		return "unsignedshort"
	case int32:
		return "signedint"
	case uint32:
		return "unsignedint"
	case int64, int:
		return "long"
	case float32:
		return "float"
	case float64:
		return "double"
	case time.Time:
		return "timestamp"
	case string:
		return "longstr"
	case []byte:
		return "binary"
	case nil:
		return "void"
	case []any:
		return "array"
	case map[string]any:
		return "table"
	}
	if _, ok := AsDecimal(v); ok {
		return "decimal"
	}
	return ""
}

// Term formats a value as an Erlang term, like io:format("~tp", [V]).
func Term(v any) string {
	if n, ok := policy.Integer(v); ok {
		return strconv.FormatInt(n, 10)
	}
	switch v := v.(type) {
	case bool:
		return strconv.FormatBool(v)
	case float32:
		return floatTerm(float64(v))
	case float64:
		return floatTerm(v)
	case time.Time:
		return strconv.FormatInt(v.Unix(), 10)
	case string:
		return policy.BinaryTerm(v)
	case []byte:
		return policy.BinaryTerm(string(v))
	case nil:
		return "undefined"
	case []any:
		parts := xslices.Map(v, func(e any) string { return fmt.Sprintf("{%s,%s}", Type(e), Term(e)) })
		return "[" + strings.Join(parts, ",") + "]"
	case map[string]any:
		parts := xslices.Map(slices.Sorted(maps.Keys(v)), func(k string) string {
			return fmt.Sprintf("{%s,%s,%s}", policy.BinaryTerm(k), Type(v[k]), Term(v[k]))
		})
		return "[" + strings.Join(parts, ",") + "]"
	}
	if d, ok := AsDecimal(v); ok {
		return fmt.Sprintf("{%d,%d}", d.Scale, d.Value)
	}
	return fmt.Sprint(v)
}

func floatTerm(f float64) string {
	s := strconv.FormatFloat(f, 'g', -1, 64)
	if !strings.ContainsAny(s, ".eIN") {
		s += ".0"
	}
	return s
}

// Plain formats a value without Erlang's string quoting, as some RabbitMQ error messages do.
func Plain(v any) string {
	switch v := v.(type) {
	case string:
		return v
	case []byte:
		return string(v)
	}
	return Term(v)
}

// Same compares field values, ignoring their exact AMQP type.
func Same(a, b any) bool {
	if x, ok := policy.Integer(a); ok {
		y, ok := policy.Integer(b)
		return ok && x == y
	}
	switch x := a.(type) {
	case nil:
		return b == nil
	case bool:
		y, ok := b.(bool)
		return ok && x == y
	case string:
		switch y := b.(type) {
		case string:
			return x == y
		case []byte:
			return x == string(y)
		}
		return false
	case []byte:
		switch y := b.(type) {
		case string:
			return string(x) == y
		case []byte:
			return bytes.Equal(x, y)
		}
		return false
	case float32:
		return sameFloat(float64(x), b)
	case float64:
		return sameFloat(x, b)
	case time.Time:
		y, ok := b.(time.Time)
		return ok && x.Unix() == y.Unix()
	case []any:
		y, ok := b.([]any)
		return ok && slices.EqualFunc(x, y, Same)
	case map[string]any:
		y, ok := b.(map[string]any)
		return ok && maps.EqualFunc(x, y, Same)
	}
	x, isDecimal := AsDecimal(a)
	y, ok := AsDecimal(b)
	return isDecimal && ok && x == y
}

func sameFloat(x float64, b any) bool {
	switch y := b.(type) {
	case float32:
		return x == float64(y)
	case float64:
		return x == y
	}
	return false
}
