// Package spec parses and validates the JSON descriptions of users, virtual hosts, queues, exchanges, bindings, policies and
// parameters. The HTTP API and the definitions import share it, so both accept the same input.
//
// It does no I/O. A result named "reason" is empty for valid input, and otherwise holds the error text for the client. The
// text matches RabbitMQ's wherever clients depend on it.
package spec

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/internal/broker/typed"
)

// Object is a decoded JSON object. Its numbers are int64 or float64.
type Object map[string]any

// InvalidError is the reason for rejecting invalid input.
type InvalidError string

func (e InvalidError) Error() string { return string(e) }

// Invalid returns reason as an InvalidError, or nil if reason is empty.
func Invalid(reason string) error {
	if reason == "" {
		return nil
	}
	return InvalidError(reason)
}

// ObjectOf returns v if it is a JSON object, and nil otherwise.
func ObjectOf(v any) Object {
	object, _ := v.(map[string]any)
	return object
}

// String returns a string field. It returns "" if the field is missing or has another type.
func (f Object) String(key string) string {
	text, _ := f[key].(string)
	return text
}

// OptionalString returns a string field, or "" if it is missing or null. It reports false for any other type.
func (f Object) OptionalString(key string) (string, bool) {
	switch v := f[key].(type) {
	case nil:
		return "", true
	case string:
		return v, true
	}
	return "", false
}

// Strings returns the values of the given fields, in order. Each field must be present and must be a string.
func (f Object) Strings(keys ...string) (list []string, err error) {
	for _, key := range keys {
		text, ok := f[key].(string)
		if !ok {
			return nil, Invalid(f.NotString(key))
		}
		list = append(list, text)
	}
	return list, nil
}

// NotString returns the reason for rejecting a field that must be a string.
func (f Object) NotString(key string) string {
	if _, given := f[key]; !given {
		return MissingField(key)
	}
	return key + " must be a string, not " + Format(f[key])
}

// MissingField returns the reason for rejecting an object that lacks a required field.
func MissingField(key string) string { return fmt.Sprintf("the required field %q is missing", key) }

// Int returns an integer field, which may also be written as 42.0 or "42".
func (f Object) Int(key string) (n int64, ok bool) {
	n, err := typed.Integer(f[key])
	return n, err == nil
}

// Bool returns a boolean field, or false if it is missing. It also accepts "true" and "false".
func (f Object) Bool(key string) (is bool, reason string) {
	is, err := typed.Bool(f[key])
	if err != nil && f[key] != nil {
		return false, "{not_boolean," + policy.Term(f[key]) + "}"
	}
	return is, ""
}

// bools reads several boolean fields into their variables.
func (f Object) bools(to map[string]*bool) (reason string) {
	for key, at := range to {
		is, invalid := f.Bool(key)
		if invalid != "" {
			return invalid
		}
		*at = is
	}
	return ""
}

// object returns a nested object, or nil if the field is missing or is an empty list. Exports from rabbitmqctl use [] for {}.
func (f Object) object(key string) (Object, error) {
	switch v := f[key].(type) {
	case nil:
		return nil, nil
	case map[string]any:
		return v, nil
	case []any:
		if len(v) == 0 {
			return nil, nil
		}
	}
	return nil, Invalid(key + " should be a map, actually was " + policy.Term(f[key]))
}

// Format formats a value for an error message. Strings are returned unchanged, and other values are encoded as JSON.
func Format(value any) string {
	switch v := value.(type) {
	case string, error, fmt.Stringer:
		return fmt.Sprint(value)
	case map[string]any:
		if v == nil {
			return "{}"
		}
	}
	b, err := json.Marshal(value)
	if err != nil {
		return fmt.Sprint(value)
	}
	return string(b)
}

// maxQuotedBytes limits how much input is quoted in an error message.
const maxQuotedBytes = 1000

// Truncate shortens a name or an error text, because either can contain client input of any length.
func Truncate(text string) string {
	if len(text) <= maxQuotedBytes {
		return text
	}
	return strings.ToValidUTF8(text[:maxQuotedBytes], "") + "..."
}
