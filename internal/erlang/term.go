// Package erlang reads the text form of Erlang terms, as in LDAP queries, advanced.config and the arguments of RabbitMQ's server.
// It has the term syntax of Erlang/OTP 27. On request it also computes constant expressions, but it never runs code.
package erlang

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/warrenmq/warren/internal/xslices"
)

// The types of terms.
type (
	// Atom is a name, with or without single quotes.
	Atom string
	// String is a string or a binary.
	String string
	// Binary is a binary, if Reader.Binaries is set.
	Binary string
	// Number is an integer or a float in decimal notation.
	Number string
	// Function is a reference such as "fun module:name/1".
	Function string
	// Opaque stands for a value that the reader does not represent or compute, such as a fun. Its text says which, and is never secret.
	Opaque string
	// Tuple holds the terms between braces.
	Tuple []any
	// List holds the terms between brackets.
	List []any
	// Map holds one Tuple for each key and its value.
	Map []any
)

func (s String) String() string { return `"` + string(s) + `"` }
func (b Binary) String() string { return `<<"` + string(b) + `">>` }
func (t Tuple) String() string  { return "{" + joined(t) + "}" }
func (l List) String() string   { return "[" + joined(l) + "]" }

func joined(items []any) string {
	parts := xslices.Map(items, func(item any) string { return fmt.Sprint(item) })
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

// Characters returns the text of a string, which can also be written as a list of character codes.
func Characters(term any) (text string, ok bool) {
	list, isList := term.(List)
	if !isList {
		s, ok := plain(term).(String)
		return string(s), ok
	}
	var b strings.Builder
	for _, item := range list {
		n, _ := item.(Number)
		code, err := strconv.ParseInt(string(n), 10, 32)
		if err != nil || !utf8.ValidRune(rune(code)) {
			return "", false
		}
		b.WriteRune(rune(code))
	}
	return b.String(), true
}

var escaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`, `'`, `\'`, "\n", `\n`, "\r", `\r`)

// Format returns a text on one line that Parse reads as the same term. Parse refuses the text of an Opaque.
func Format(term any) string {
	all := func(items []any, separator string) string {
		parts := xslices.Map(items, Format)
		return strings.Join(parts, separator)
	}
	switch t := term.(type) {
	case Atom:
		if t != "" && bareAtom.FindString(string(t)) == string(t) && !slices.Contains([]Atom{"and", "or", "not", "fun"}, t) {
			return string(t)
		}
		return "'" + escaper.Replace(string(t)) + "'"
	case String:
		return `"` + escaper.Replace(string(t)) + `"`
	case Binary:
		return "<<" + Format(String(t)) + ">>"
	case Number, Function:
		return fmt.Sprint(t)
	case Tuple:
		return "{" + all(t, ", ") + "}"
	case List:
		return "[" + all(t, ", ") + "]"
	case Map:
		parts := make([]string, len(t))
		for i, entry := range t {
			pair, _ := entry.(Tuple)
			parts[i] = all(pair, " => ")
		}
		return "#{" + strings.Join(parts, ", ") + "}"
	}
	return fmt.Sprintf("<%v>", term)
}
