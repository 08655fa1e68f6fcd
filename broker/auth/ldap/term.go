package ldap

import (
	"errors"
	"fmt"
	"strings"
)

// These types represent the Erlang terms in a query. Binaries are parsed as strings.
type (
	atom  string
	str   string
	tuple []any
	list  []any
)

func (s str) String() string   { return `"` + string(s) + `"` }
func (t tuple) String() string { return "{" + joined(t) + "}" }
func (l list) String() string  { return "[" + joined(l) + "]" }

func joined(items []any) string {
	parts := make([]string, len(items))
	for i, item := range items {
		parts[i] = fmt.Sprint(item)
	}
	return strings.Join(parts, ", ")
}

// word returns the text of an atom or a string.
func word(t any) (string, bool) {
	switch t := t.(type) {
	case atom:
		return string(t), true
	case str:
		return string(t), true
	}
	return "", false
}

// depthMax bounds how deep terms may be nested.
const depthMax = 64

var errEnds = errors.New("unexpected end of the Erlang term")

// reader parses Erlang terms.
type reader struct {
	rest  string
	depth int
}

// parseTerm parses an Erlang term with an optional trailing dot.
func parseTerm(s string) (any, error) {
	r := &reader{rest: s}
	t, err := r.term()
	if err != nil {
		return nil, err
	}
	r.space()
	r.rest = strings.TrimPrefix(r.rest, ".")
	r.space()
	if r.rest != "" {
		return nil, fmt.Errorf("unexpected %.20q after the Erlang term", r.rest)
	}
	return t, nil
}

// space skips whitespace and comments.
func (r *reader) space() {
	for {
		r.rest = strings.TrimLeft(r.rest, " \t\r\n")
		if !strings.HasPrefix(r.rest, "%") {
			return
		}
		_, r.rest, _ = strings.Cut(r.rest, "\n")
	}
}

// skip reports whether the remaining input starts with mark. If so, it consumes mark.
func (r *reader) skip(mark string) bool {
	r.space()
	rest, there := strings.CutPrefix(r.rest, mark)
	r.rest = rest
	return there
}

func (r *reader) term() (any, error) {
	switch {
	case r.skip("{"):
		items, err := r.items("}")
		return tuple(items), err
	case r.skip("["):
		items, err := r.items("]")
		return list(items), err
	case r.skip("<<\""):
		s, err := r.quoted('"')
		if err == nil && !r.skip(">>") {
			err = errors.New("missing >> at the end of an Erlang binary")
		}
		return str(s), err
	case r.skip(`"`):
		s, err := r.quoted('"')
		return str(s), err
	case r.skip("'"):
		s, err := r.quoted('\'')
		return atom(s), err
	}
	end := 0
	for end < len(r.rest) && isAtomChar(r.rest[end]) {
		end++
	}
	switch {
	case r.rest == "":
		return nil, errEnds
	case end == 0 || r.rest[0] < 'a' || r.rest[0] > 'z':
		return nil, fmt.Errorf("%.20q is not a valid Erlang term", r.rest)
	}
	name := r.rest[:end]
	r.rest = r.rest[end:]
	return atom(name), nil
}

func isAtomChar(c byte) bool {
	letter := (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z')
	return letter || (c >= '0' && c <= '9') || c == '_' || c == '@'
}

// items reads comma-separated terms up to the closing delimiter.
func (r *reader) items(closing string) (items []any, err error) {
	r.depth++
	if r.depth > depthMax {
		return nil, fmt.Errorf("the Erlang term is nested more than %d levels deep", depthMax)
	}
	defer func() { r.depth-- }()
	if r.skip(closing) {
		return nil, nil
	}
	for {
		item, err := r.term()
		if err != nil {
			return nil, err
		}
		items = append(items, item)
		switch {
		case r.skip(closing):
			return items, nil
		case r.rest == "":
			return nil, errEnds
		case !r.skip(","):
			return nil, fmt.Errorf("found %.20q, expected a comma or %s", r.rest, closing)
		}
	}
}

// quoted reads up to the closing quote. A backslash escapes the next character.
func (r *reader) quoted(quote byte) (string, error) {
	var b strings.Builder
	for i := 0; i < len(r.rest); i++ {
		c := r.rest[i]
		switch {
		case c == quote:
			r.rest = r.rest[i+1:]
			return b.String(), nil
		case c == '\\' && i+1 < len(r.rest):
			i++
			if c = r.rest[i]; isAtomChar(c) {
				return "", fmt.Errorf(`unknown escape sequence \%c in a string`, c)
			}
		}
		b.WriteByte(c)
	}
	return "", errEnds
}
