package erlang

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// depthMax bounds how deep terms may be nested.
const depthMax = 64

var errEnds = errors.New("unexpected end of the Erlang term")

// Reader parses a sequence of terms and punctuation. Its errors quote the input, which may be secret.
type Reader struct {
	// Extension, if set, is tried before each term. It lets the caller read something else in place of a term.
	Extension func() (value any, found bool)

	text, rest string
	depth      int
}

// NewReader returns a Reader for text.
func NewReader(text string) *Reader { return &Reader{text: text, rest: text} }

// Parse parses one term with an optional final period.
func Parse(text string) (any, error) {
	r := NewReader(text)
	t, err := r.Term()
	if err == nil {
		err = r.End()
	}
	return t, err
}

// End consumes an optional period, and fails if anything follows it.
func (r *Reader) End() error {
	r.Skip(".")
	if r.space(); r.rest != "" {
		return fmt.Errorf("unexpected %.20q after the Erlang term", r.rest)
	}
	return nil
}

// Line returns the number of the line that the reader has reached.
func (r *Reader) Line() int { return 1 + strings.Count(r.text[:len(r.text)-len(r.rest)], "\n") }

// space skips whitespace and comments.
func (r *Reader) space() {
	for {
		r.rest = strings.TrimLeft(r.rest, " \t\r\n")
		if !strings.HasPrefix(r.rest, "%") {
			return
		}
		_, r.rest, _ = strings.Cut(r.rest, "\n")
	}
}

// Skip consumes the tokens if the input continues with all of them. Whitespace and comments may precede each token.
func (r *Reader) Skip(tokens ...string) (found bool) {
	r.space()
	start := r.rest
	for _, token := range tokens {
		r.space()
		if r.rest, found = strings.CutPrefix(r.rest, token); !found {
			r.rest = start
			return false
		}
	}
	return true
}

var (
	number   = regexp.MustCompile(`^[-+]?\d+(_\d+)*(\.\d+([eE][-+]?\d+)?)?`)
	function = regexp.MustCompile(`^fun\s+\w+:\w+/\d+`)
)

// Term reads the next term.
func (r *Reader) Term() (any, error) {
	if r.Extension != nil {
		if value, found := r.Extension(); found {
			return value, nil
		}
	}
	switch {
	case r.Skip("{"):
		items, err := r.items("}", r.Term)
		return Tuple(items), err
	case r.Skip("["):
		items, err := r.items("]", r.Term)
		return List(items), err
	case r.Skip("#{"):
		items, err := r.items("}", r.association)
		return Map(items), err
	case r.Skip("<<", ">>"):
		return String(""), nil
	case r.Skip("<<", `"`):
		s, err := r.quoted('"')
		if err == nil && !r.Skip(">>") && !r.Skip("/", "utf8", ">>") {
			err = errors.New("missing >> at the end of an Erlang binary")
		}
		return String(s), err
	case r.Skip(`"`):
		s, err := r.quoted('"')
		return String(s), err
	case r.Skip("'"):
		s, err := r.quoted('\'')
		return Atom(s), err
	}
	return r.unquoted()
}

// unquoted reads a number, a reference to a function, or an atom.
func (r *Reader) unquoted() (any, error) {
	if text := number.FindString(r.rest); text != "" {
		r.rest = r.rest[len(text):]
		return Number(strings.TrimPrefix(strings.ReplaceAll(text, "_", ""), "+")), nil
	}
	if text := function.FindString(r.rest); text != "" {
		r.rest = r.rest[len(text):]
		return Function(text), nil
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
	return Atom(name), nil
}

// association reads one entry of a map.
func (r *Reader) association() (any, error) {
	key, err := r.Term()
	if err != nil {
		return nil, err
	}
	if !r.Skip("=>") {
		return nil, fmt.Errorf("found %.20q, expected =>", r.rest)
	}
	value, err := r.Term()
	return Tuple{key, value}, err
}

func isAtomChar(c byte) bool {
	letter := (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z')
	return letter || (c >= '0' && c <= '9') || c == '_' || c == '@'
}

// items reads comma-separated items up to the closing delimiter.
func (r *Reader) items(closing string, next func() (any, error)) (items []any, err error) {
	r.depth++
	if r.depth > depthMax {
		return nil, fmt.Errorf("the Erlang term is nested more than %d levels deep", depthMax)
	}
	defer func() { r.depth-- }()
	if r.Skip(closing) {
		return nil, nil
	}
	for {
		item, err := next()
		if err != nil {
			return nil, err
		}
		items = append(items, item)
		switch {
		case r.Skip(closing):
			return items, nil
		case r.rest == "":
			return nil, errEnds
		case !r.Skip(","):
			return nil, fmt.Errorf("found %.20q, expected a comma or %s", r.rest, closing)
		}
	}
}

// quoted reads up to the closing quote. A backslash escapes the next character.
func (r *Reader) quoted(quote byte) (string, error) {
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
