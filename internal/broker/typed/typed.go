// Package typed reads the numbers, booleans, durations, times and names that clients put in arguments, headers, policies and parameters.
//
// Client libraries encode the same value in different ways, so every function accepts all encodings of AMQP 0-9-1, AMQP 1.0 and JSON, and
// also text: 42, 42.0 and "42" are the same number. Spaces around text do not matter. A value that cannot be read is an error, never a
// default.
//
// The package is pure, and reading a number, a boolean or a duration does not allocate. Replicated state machines call it from cluster
// level 4 on, so a change to any result needs a new level.
package typed

import (
	"bytes"
	"errors"
	"fmt"
	"strings"

	"github.com/warrenmq/warren/broker/wire10"
)

// Each error text completes a sentence that starts with the value, as in `x-delay "soon" is not a number`.
var (
	ErrNotNumber = errors.New("is not a number")
	ErrFraction  = errors.New("is not a whole number")
	ErrRange     = errors.New("is out of range")
	ErrAmbiguous = errors.New("is ambiguous, because the period could separate thousands or a fraction; write digits only")
	ErrNotBool   = errors.New("is not true or false")
	ErrNotText   = errors.New("is not a string")
	ErrNotTime   = errors.New("is not a time; use milliseconds since 1970, a timestamp, or RFC 3339 text such as 2030-01-31T09:00:00Z")
	ErrTimeUnit  = errors.New("is before March 1973, so it is probably in seconds or relative to now; use milliseconds since 1970")
)

// Text returns the content of a string, an AMQP 1.0 symbol or a byte array, unchanged. Some clients send all text as byte arrays.
func Text(v any) (string, error) {
	switch v := v.(type) {
	case string:
		return v, nil
	case wire10.Symbol:
		return string(v), nil
	case []byte:
		return string(v), nil
	}
	return "", ErrNotText
}

// StringOrSymbol is like Text, but refuses a byte array.
func StringOrSymbol(v any) (text string, ok bool) {
	if symbol, ok := v.(wire10.Symbol); ok {
		return string(symbol), true
	}
	text, ok = v.(string)
	return text, ok
}

// Name reads a keyword or the name of a header, and removes the spaces around it. Use Text for the name of a queue or an exchange and for
// a routing key, where spaces are significant.
func Name(v any) (string, error) {
	text, err := Text(v)
	return strings.TrimSpace(text), err
}

// Bool reads a boolean, or the text "true" or "false" in any letter case.
func Bool(v any) (bool, error) {
	switch v := v.(type) {
	case bool:
		return v, nil
	case []byte:
		return parseBool(string(bytes.TrimSpace(v)))
	}
	text, _ := Name(v) // any other type yields "", which is refused below
	return parseBool(text)
}

func parseBool(text string) (bool, error) {
	switch {
	case strings.EqualFold(text, "true"):
		return true, nil
	case strings.EqualFold(text, "false"):
		return false, nil
	}
	return false, ErrNotBool
}

// Quote formats a value for an error message, and shortens it. A client can send a value of any size.
func Quote(v any) string {
	if text, err := Text(v); err == nil {
		return fmt.Sprintf("%.40q", text)
	}
	return fmt.Sprintf("%.40s", fmt.Sprint(v))
}
