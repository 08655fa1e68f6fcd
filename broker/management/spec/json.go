package spec

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

// ParseObject decodes a JSON object. Empty input is an empty object.
func ParseObject(raw []byte) (f Object, reason string) {
	switch string(raw) {
	case "", "null", "undefined":
		return Object{}, ""
	}
	v, err := ParseJSON(raw)
	if err != nil {
		return nil, "not_json"
	}
	switch v := v.(type) {
	case map[string]any:
		return v, ""
	case string:
		return nil, "invalid payload: the request body JSON-decoded to a string. Is the input doubly-JSON-encoded?"
	}
	return nil, "not_json"
}

// ParseJSON decodes one JSON value. Integers become int64, and other numbers float64.
func ParseJSON(raw []byte) (any, error) {
	d := json.NewDecoder(bytes.NewReader(raw))
	d.UseNumber()
	var v any
	if err := d.Decode(&v); err != nil {
		return nil, err
	}
	if _, err := d.Token(); err != io.EOF {
		return nil, errors.New("unexpected data after the JSON value")
	}
	return numbers(v), nil
}

func numbers(v any) any {
	switch v := v.(type) {
	case json.Number:
		if n, err := v.Int64(); err == nil {
			return n
		}
		f, err := v.Float64()
		if err != nil { // too large for a float64; keep the text, because infinity could not be encoded as JSON again
			return v.String()
		}
		return f
	case []any:
		for i := range v {
			v[i] = numbers(v[i])
		}
	case map[string]any:
		for k := range v {
			v[k] = numbers(v[k])
		}
	}
	return v
}

// CheckUnicode rejects JSON with invalid UTF-8 or unpaired surrogate escapes. Package encoding/json would silently replace both with
// U+FFFD.
func CheckUnicode(text []byte) error {
	if at := invalidUTF8(text); at >= 0 {
		return ErrorAt(text, at, fmt.Sprintf("byte 0x%02X is not valid UTF-8; encode the JSON as UTF-8", text[at]))
	}
	const size = len(`\uD800`)
	for at := 0; at < len(text); at++ {
		if text[at] != '\\' {
			continue
		}
		switch r := unicodeEscape(text[at:]); {
		case !utf16.IsSurrogate(r):
			at++ // skip the escaped character, which may itself be a backslash
		case utf16.DecodeRune(r, unicodeEscape(text[at+size:])) == utf8.RuneError:
			return ErrorAt(text, at, fmt.Sprintf("%s is an unpaired surrogate, which UTF-8 cannot represent; remove it", text[at:at+size]))
		default:
			at += 2*size - 1
		}
	}
	return nil
}

// unicodeEscape decodes a \uXXXX escape at the start of text. It returns the UTF-16 code unit, or 0 if there is no escape.
func unicodeEscape(text []byte) rune {
	if len(text) < 6 || text[0] != '\\' || text[1] != 'u' {
		return 0
	}
	n, err := strconv.ParseUint(string(text[2:6]), 16, 16)
	if err != nil {
		return 0
	}
	return rune(n)
}

// invalidUTF8 returns the offset of the first byte that is not valid UTF-8, or -1.
func invalidUTF8(text []byte) int {
	for at := 0; at < len(text); {
		r, size := utf8.DecodeRune(text[at:])
		if r == utf8.RuneError && size == 1 {
			return at
		}
		at += size
	}
	return -1
}

// ErrorAt returns an error with message and the line and column of text[offset]. Columns are counted in characters, starting at 1.
func ErrorAt(text []byte, offset int, message string) error {
	before := text[:offset]
	line := bytes.Count(before, []byte("\n")) + 1
	column := utf8.RuneCount(before[bytes.LastIndexByte(before, '\n')+1:]) + 1
	return fmt.Errorf("line %d, column %d: %s", line, column, message)
}
