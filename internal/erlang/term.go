// Package erlang reads the text form of Erlang terms, as in LDAP queries, advanced.config and the arguments of RabbitMQ's server.
// It evaluates nothing.
package erlang

import (
	"fmt"
	"strings"
)

// The types of terms.
type (
	// Atom is a name, with or without single quotes.
	Atom string
	// String is a string or a binary.
	String string
	// Number is an integer or a float in decimal notation.
	Number string
	// Function is a reference such as "fun module:name/1".
	Function string
	// Tuple holds the terms between braces.
	Tuple []any
	// List holds the terms between brackets.
	List []any
	// Map holds one Tuple for each key and its value.
	Map []any
)

func (s String) String() string { return `"` + string(s) + `"` }
func (t Tuple) String() string  { return "{" + joined(t) + "}" }
func (l List) String() string   { return "[" + joined(l) + "]" }

func joined(items []any) string {
	parts := make([]string, len(items))
	for i, item := range items {
		parts[i] = fmt.Sprint(item)
	}
	return strings.Join(parts, ", ")
}

// Text returns the text of an atom, a string or a number.
func Text(term any) (text string, ok bool) {
	switch t := term.(type) {
	case Atom:
		return string(t), true
	case String:
		return string(t), true
	case Number:
		return string(t), true
	}
	return "", false
}

// Pair returns the parts of a tuple such as {key, Value}.
func Pair(term any) (key string, value any, ok bool) {
	t, _ := term.(Tuple)
	if len(t) != 2 {
		return "", nil, false
	}
	name, ok := t[0].(Atom)
	return string(name), t[1], ok
}
