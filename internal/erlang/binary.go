package erlang

import (
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"
)

// bitSyntax stands for a binary with a segment that is neither bytes nor UTF-8, as in <<1:32/native>>. No setting has such a value.
const bitSyntax = Opaque("a binary that is not text")

// binary reads the rest of <<"text", 10>>.
func (r *Reader) binary() (any, error) {
	segments, err := r.items(">>", r.segment)
	var b strings.Builder
	for _, segment := range segments {
		text, ok := segment.(String)
		if !ok {
			return segment, nil
		}
		b.WriteString(string(text))
	}
	return r.asBinary(String(b.String())), err
}

var segmentType = regexp.MustCompile(`^\s*\w+(?:\s*[-:]\s*\w+)*`)

// segment reads Value:Size/Type, and returns a String or an Opaque.
func (r *Reader) segment() (any, error) {
	r.space()
	start := r.rest
	value, err := r.nested(r.operand)
	var size any = Number("8")
	sized := err == nil && r.Skip(":")
	if sized {
		size, err = r.nested(r.operand)
	}
	if err != nil {
		return nil, err
	}
	kind := "integer"
	if r.Skip("/") {
		groups := r.take(segmentType)
		if groups == nil {
			return nil, r.expected("the type of a segment")
		}
		kind = strings.TrimSpace(groups[0])
	}
	asBytes := kind == "integer" && size == Number("8")
	switch v := plain(value).(type) {
	case String:
		if asBytes && start[0] == '"' {
			return NewReader(start).strings(true)
		}
		if !sized && (kind == "utf8" || kind == "binary" || kind == "bytes") {
			return v, nil
		}
	case Number:
		code, err := strconv.ParseInt(string(v), 10, 32)
		if err == nil && asBytes {
			return String([]byte{byte(code)}), nil
		}
		if err == nil && kind == "utf8" && utf8.ValidRune(rune(code)) {
			return String(rune(code)), nil
		}
	}
	return bitSyntax, nil
}

func (r *Reader) asBinary(s String) any {
	if r.Binaries {
		return Binary(s)
	}
	return s
}

func plain(term any) any {
	if b, is := term.(Binary); is {
		return String(b)
	}
	return term
}

// WithoutBinaries replaces each Binary in a term with a String. It works in place, so that Lines stays valid.
func WithoutBinaries(term any) any {
	var items []any
	switch t := term.(type) {
	case Tuple:
		items = t
	case List:
		items = t
	case Map:
		items = t
	}
	for i, item := range items {
		items[i] = WithoutBinaries(item)
	}
	return plain(term)
}
