package erlang

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
)

const (
	// MaxBytes is the size of the longest text that a Reader accepts.
	MaxBytes = 1 << 20
	// depthMax bounds how deep terms may be nested.
	depthMax = 64
)

// Error is a syntax error. Its text quotes the input, which may be secret, but Problem does not.
type Error struct {
	Problem string
	quoting string
}

func (e *Error) Error() string { return cmp.Or(e.quoting, e.Problem) }

var errEnds error = &Error{Problem: "unexpected end of the Erlang term"}

// Lines has the line on which each tuple starts, by the address of the tuple's first element.
type Lines map[*any]int

// Of returns the line of a tuple or of a map's entry, and 0 for any other term.
func (l Lines) Of(term any) int {
	if t, _ := term.(Tuple); len(t) > 0 {
		return l[&t[0]]
	}
	return 0
}

// Reader parses a sequence of terms and punctuation. All its errors have the type *Error.
type Reader struct {
	// Extension, if set, is tried before each term. It lets the caller read something else in place of a term.
	Extension func() (value any, found bool)
	// Call, if set, makes the reader accept expressions too: arithmetic, ++, calls and funs. It returns the result of a function
	// such as "os:getenv", or an Opaque.
	Call func(function string, arguments []any) any
	// Binaries makes the reader return a binary as a Binary instead of a String.
	Binaries bool
	// Lines covers the terms that have been read.
	Lines Lines

	text, rest      string
	depth           int
	counted, breaks int // text[:counted] has this many line breaks
}

// NewReader returns a Reader for text.
func NewReader(text string) *Reader { return &Reader{text: text, rest: text, Lines: make(Lines)} }

// Parse parses one term with an optional final period.
func Parse(text string) (any, error) {
	t, err := ParseWithBinaries(text)
	return WithoutBinaries(t), err
}

// ParseWithBinaries is like Parse, but tells a Binary from a String.
func ParseWithBinaries(text string) (any, error) {
	r := NewReader(text)
	r.Binaries = true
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
		return &Error{Problem: "unexpected text after the Erlang term", quoting: fmt.Sprintf("unexpected %.20q after the Erlang term", r.rest)}
	}
	return nil
}

// Line returns the number of the line that the reader has reached.
func (r *Reader) Line() int {
	offset := max(r.counted, len(r.text)-len(r.rest))
	r.breaks += strings.Count(r.text[r.counted:offset], "\n")
	r.counted = offset
	return 1 + r.breaks
}

// space skips whitespace and comments.
func (r *Reader) space() {
	for {
		r.rest = strings.TrimLeftFunc(r.rest, func(c rune) bool { return c <= ' ' || (c >= 0x80 && c <= 0xa0) })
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

// take consumes a match of pattern, which must start with ^, and returns its groups.
func (r *Reader) take(pattern *regexp.Regexp) []string {
	groups := pattern.FindStringSubmatch(r.rest)
	if groups != nil {
		r.rest = r.rest[len(groups[0]):]
	}
	return groups
}

// Term reads the next term.
func (r *Reader) Term() (any, error) {
	if len(r.text) > MaxBytes {
		return nil, &Error{Problem: fmt.Sprintf("the Erlang term is longer than the maximum of %d bytes", MaxBytes)}
	}
	if r.Call != nil {
		return r.nested(r.concatenation)
	}
	return r.nested(r.operand)
}

// nested calls read one level deeper. Every recursion goes through it.
func (r *Reader) nested(read func() (any, error)) (any, error) {
	if r.depth > depthMax {
		return nil, &Error{Problem: fmt.Sprintf("the Erlang term is nested more than %d levels deep", depthMax)}
	}
	r.depth++
	defer func() { r.depth-- }()
	return read()
}

// operand reads a term without a binary operator.
func (r *Reader) operand() (any, error) {
	if r.Extension != nil {
		if value, found := r.Extension(); found {
			return value, nil
		}
	}
	switch r.space(); {
	case r.rest == "":
		return nil, errEnds
	case r.rest[0] == '"':
		return r.strings(false)
	case r.rest[0] == '$' || isDigit(r.rest[0]):
		return r.number()
	case r.Skip("{"):
		return r.tuple()
	case r.Skip("["):
		return r.list()
	case r.Skip("#", "{"):
		items, err := r.items("}", r.association)
		return Map(items), err
	case r.Skip("<<"):
		return r.binary()
	case r.Skip("~"):
		if strings.HasPrefix(r.rest, "s") || strings.HasPrefix(r.rest, "S") {
			return r.sigil()
		}
		text, err := r.sigil()
		return r.asBinary(text), err
	case r.Skip("("):
		term, err := r.Term()
		return term, r.closing(")", err)
	case r.rest[0] == '-' || r.rest[0] == '+':
		return r.signed()
	}
	if reference := r.take(externalFun); reference != nil {
		return Function(reference[0]), nil
	}
	quoted := r.rest[0] == '\''
	name, err := r.atom()
	switch {
	case err != nil || r.Call == nil:
		return name, err
	case name == "fun" && !quoted:
		return r.funBody()
	}
	return r.atomOrCall(name)
}

const atomSyntax = `[a-zß-öø-ÿ][\w@À-ÖØ-öø-ÿ]*`

var (
	bareAtom    = regexp.MustCompile(`^` + atomSyntax)
	externalFun = regexp.MustCompile(`^fun\s+(?:` + atomSyntax + `|'[^']*')\s*:\s*(?:` + atomSyntax + `|'[^']*')\s*/\s*\d+`)
)

func (r *Reader) atom() (Atom, error) {
	if r.Skip("'") {
		name, err := r.quoted("'", quoting{})
		return Atom(name), err
	}
	if name := r.take(bareAtom); name != nil {
		return Atom(name[0]), nil
	}
	return "", &Error{Problem: "expected an Erlang term", quoting: fmt.Sprintf("%.20q is not a valid Erlang term", r.rest)}
}

func (r *Reader) tuple() (Tuple, error) {
	line := r.Line()
	items, err := r.items("}", r.Term)
	return r.at(line, items), err
}

// at records the line of a tuple.
func (r *Reader) at(line int, t Tuple) Tuple {
	if len(t) > 0 {
		r.Lines[&t[0]] = line
	}
	return t
}

// list reads the rest of [a, b] or [a | Tail].
func (r *Reader) list() (any, error) {
	var list List
	if r.Skip("]") {
		return list, nil
	}
	for more := true; more; more = r.Skip(",") {
		item, err := r.Term()
		if err != nil {
			return nil, err
		}
		list = append(list, item)
	}
	if r.Skip("]") {
		return list, nil
	}
	if !r.Skip("|") {
		return nil, r.expected("a comma or ]")
	}
	tail, err := r.Term()
	return concatenate(list, tail), r.closing("]", err)
}

// association reads one entry of a map.
func (r *Reader) association() (any, error) {
	r.space()
	line := r.Line()
	key, err := r.Term()
	if err := r.closing("=>", err); err != nil {
		return nil, err
	}
	value, err := r.Term()
	return r.at(line, Tuple{key, value}), err
}

// closing consumes the token that must follow a term. err is the result of reading that term.
func (r *Reader) closing(token string, err error) error {
	if err == nil && !r.Skip(token) {
		return r.expected(token)
	}
	return err
}

// items reads comma-separated items up to the closing delimiter.
func (r *Reader) items(closing string, next func() (any, error)) (items []any, err error) {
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
		case r.Skip(","):
		case closing == ">>":
			return nil, &Error{Problem: "missing >> at the end of an Erlang binary"}
		default:
			return nil, r.expected("a comma or " + closing)
		}
	}
}

func (r *Reader) expected(what string) error {
	if r.rest == "" {
		return errEnds
	}
	return &Error{Problem: "expected " + what, quoting: fmt.Sprintf("found %.20q, expected %s", r.rest, what)}
}
