package amqp10

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/Azure/go-amqp"
)

// past is the only timestamp that scenarios send. Any later timestamp comes from the broker's clock.
var past = time.Date(2020, 2, 3, 4, 5, 6, 789e6, time.UTC)

func describeMessage(m *amqp.Message) string {
	sections := *m
	sections.DeliveryTag = nil
	return describe(sections)
}

// describe formats a value with type information. It sorts map keys and omits unset struct fields.
func describe(value any) string {
	switch v := value.(type) {
	case nil:
		return "null"
	case string:
		if len(v) > 255 {
			return fmt.Sprintf("string of %d bytes", len(v))
		}
		return fmt.Sprintf("%q", v)
	case []byte:
		if len(v) > 255 {
			return fmt.Sprintf("binary of %d bytes", len(v))
		}
		return fmt.Sprintf("b%q", v)
	case bool, time.Duration, amqp.UUID:
		return fmt.Sprint(v)
	case time.Time:
		if v.After(past) {
			return "now"
		}
		return v.UTC().Format(time.RFC3339Nano)
	}
	var parts []string
	switch v := reflect.ValueOf(value); v.Kind() {
	case reflect.Pointer:
		return describe(v.Elem().Interface())
	case reflect.Struct:
		for i := range v.NumField() {
			if field := v.Type().Field(i); field.IsExported() && !isEmpty(v.Field(i)) {
				parts = append(parts, field.Name+"="+describe(v.Field(i).Interface()))
			}
		}
	case reflect.Map:
		for key, element := range v.Seq2() {
			parts = append(parts, fmt.Sprintf("%.40v:%s", key, describe(element.Interface())))
		}
		slices.Sort(parts)
	case reflect.Slice:
		for _, element := range v.Seq2() {
			parts = append(parts, describe(element.Interface()))
		}
		return "[" + strings.Join(parts, " ") + "]"
	default:
		return fmt.Sprintf("%s(%v)", v.Kind(), value)
	}
	return "{" + strings.Join(parts, " ") + "}"
}

func isEmpty(v reflect.Value) bool { return v.IsZero() || (v.Kind() == reflect.Map && v.Len() == 0) }
