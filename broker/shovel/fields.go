package shovel

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/broker/typed"
	"github.com/warrenmq/warren/internal/xslices"
)

// fields reads the keys of a JSON object and collects validation errors. It never changes the object.
type fields struct {
	name                       string
	values                     map[string]any
	read                       map[string]bool
	problems, faults, warnings []string // see Parse and Definition
	newSyntax                  bool
}

func newFields(name string, value any) *fields {
	f := &fields{name: name, read: make(map[string]bool)}
	var ok bool
	if f.values, ok = value.(map[string]any); !ok {
		f.wrongType(name, "an object", value)
	}
	return f
}

func (f *fields) fail(format string, args ...any) {
	f.problems = append(f.problems, fmt.Sprintf(format, args...))
}

func (f *fields) warn(format string, args ...any) {
	f.warnings = append(f.warnings, fmt.Sprintf(format, args...))
}

func (f *fields) fault(format string, args ...any) {
	f.faults = append(f.faults, fmt.Sprintf(format, args...))
}

func (f *fields) wrongType(key, want string, value any) {
	f.fail("%s should be %s, actually was %s", key, want, show(value))
}

func (f *fields) err() error {
	if f.problems == nil {
		return nil
	}
	return errors.New(strings.Join(f.problems, "\n"))
}

// show formats a value for an error. It hides anything that could contain a URI, because URIs may include passwords.
func show(value any) string {
	switch v := value.(type) {
	case []any:
		return "a list"
	case map[string]any:
		return "an object"
	case string:
		if len(v) > 64 || strings.ContainsAny(v, ":@=") {
			return "a string"
		}
	}
	return policy.Term(value)
}

func (f *fields) has(key string) bool {
	_, ok := f.values[key]
	return ok
}

func (f *fields) take(key string) (any, bool) {
	f.read[key] = true
	value, ok := f.values[key]
	return value, ok
}

// either returns the key to read for a setting: the prefixed key if it is present, and the legacy unprefixed key otherwise.
func (f *fields) either(prefix, old string) string {
	if !f.has(prefix + old) {
		return old
	}
	if value, both := f.take(old); both && !sameValue(value, f.values[prefix+old]) {
		f.warn("%s has no effect, because %s%[1]s is set to another value; remove one of them", old, prefix)
	}
	return prefix + old
}

func sameValue(a, b any) bool {
	canonical := func(v any) any {
		if n, err := typed.Float(v); err == nil {
			return n
		}
		if b, err := typed.Bool(v); err == nil {
			return b
		}
		if word, err := typed.Name(v); err == nil {
			return word
		}
		return v
	}
	return reflect.DeepEqual(canonical(a), canonical(b))
}

func (f *fields) rejectUnknown() {
	var unknown []string
	for _, key := range slices.Sorted(maps.Keys(f.values)) {
		if f.read[key] {
			continue
		}
		value := show(f.values[key])
		if _, isString := f.values[key].(string); isString {
			value = "a string" // do not quote the value in the error, because it could be a secret such as src-password
		}
		unknown = append(unknown, "{"+show(key)+","+value+"}")
	}
	if unknown != nil {
		f.fail("Unrecognised terms [%s] in %s", strings.Join(unknown, ","), f.name)
	}
}

// text returns a key's value with all its spaces, or nil if it is missing or not a string.
func (f *fields) text(key string) *string {
	value, given := f.take(key)
	text, err := typed.Text(value)
	if err == nil {
		return &text
	}
	if given {
		f.wrongType(key, "binary", value)
	}
	return nil
}

func (f *fields) boolean(key string) *bool {
	value, given := f.take(key)
	b, err := typed.Bool(value)
	if err == nil {
		f.newSyntax = f.newSyntax || value != b
		return &b
	}
	if given {
		f.wrongType(key, "boolean", value)
	}
	return nil
}

func (f *fields) shortString(key string) *string {
	s := f.text(key)
	if s != nil && len(*s) > math.MaxUint8 {
		f.fail("%s should be less than 255 bytes, actually was %d", key, len(*s))
	}
	return s
}

// objectName reads the name of a queue or an exchange. It keeps the spaces around it, because a name without them is another object.
func (f *fields) objectName(key string) *string {
	s := f.shortString(key)
	if s != nil && *s != strings.TrimSpace(*s) {
		f.warn("%s starts or ends with a space, which is part of the name", key)
	}
	return s
}

// enum returns the key's value, defaulting to the first choice.
func (f *fields) enum(key string, choices ...string) string {
	s := f.text(key)
	if s == nil {
		return choices[0]
	}
	word := strings.TrimSpace(*s)
	if !slices.Contains(choices, word) {
		f.wrongType(key, `one of [<<"`+strings.Join(choices, `">>,<<"`)+`">>]`, *s)
	}
	f.newSyntax = f.newSyntax || word != *s
	return word
}

// signed reads a number of any size.
func (f *fields) signed(key string) (n float64, ok bool) {
	value, given := f.take(key)
	n, err := typed.Float(value)
	if errors.Is(err, typed.ErrAmbiguous) {
		f.fail("%s %s %v", key, show(value), err)
	} else if given && err != nil {
		f.wrongType(key, "a number", value)
	}
	_, quoted := value.(string)
	f.newSyntax = f.newSyntax || quoted
	return n, err == nil
}

func (f *fields) number(key string, limit int64) (n float64, ok bool) {
	n, ok = f.signed(key)
	if n < 0 || n > float64(limit) {
		f.wrongType(key, fmt.Sprintf("between 0 and %d", limit), f.values[key])
		return 0, false
	}
	return n, ok
}

func (f *fields) integer(key string, limit int64) (int64, bool) {
	n, ok := f.number(key, limit)
	if n != math.Trunc(n) {
		f.wrongType(key, "an integer", n)
	}
	return int64(n), ok
}

// object returns a key's value as a JSON object. It also accepts [], which is how Erlang programs write an empty object.
func (f *fields) object(key string) map[string]any {
	value, given := f.take(key)
	object, ok := value.(map[string]any)
	if list, isList := value.([]any); given && !ok && (!isList || len(list) > 0) {
		f.wrongType(key, "an object", value)
	}
	return object
}

func (f *fields) table(key string) wire.Table {
	table := fieldValue(f.object(key)).(wire.Table)
	if _, err := wire.AppendTable(nil, table); err != nil {
		f.fail("%s is not a valid field table: %v", key, err)
	}
	return table
}

// fieldValue converts a JSON value to the corresponding AMQP 0-9-1 field table value.
func fieldValue(value any) any {
	switch v := value.(type) {
	case map[string]any:
		table := make(wire.Table, len(v))
		for key, element := range v {
			table[key] = fieldValue(element)
		}
		return table
	case []any:
		return xslices.Map(v, fieldValue)
	}
	return value
}

func (f *fields) uris(key string, parse func(string) (amqpclient.URI, error)) (uris []amqpclient.URI) {
	value, given := f.take(key)
	list, isList := value.([]any)
	switch {
	case !given:
		f.fail("Key %q not found in %s", key, f.name)
	case !isList:
		list = []any{value}
	case len(list) == 0:
		f.fail("%s must not be an empty list", key)
	}
	for _, element := range list {
		text, _ := element.(string)
		u, err := parse(text)
		if err != nil {
			f.fail("%s: %v", key, amqpclient.ExplainURIList(text, err))
			continue
		}
		for _, warning := range u.Warnings() {
			f.warn("%s: %s", key, warning)
		}
		f.newSyntax = f.newSyntax || u.NewSyntax()
		uris = append(uris, u)
	}
	return uris
}
