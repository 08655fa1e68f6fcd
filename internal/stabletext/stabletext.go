// Package stabletext gives the same results in every Go release. Use it for text that is hashed, stored as a key or compared between nodes.
//
// The standard library follows new Unicode versions, and its JSON output can change. This package has the results of Go 1.26 and
// Unicode 15, from which Warren's releases up to 0.5.0 derived their identifiers.
package stabletext

import (
	jsonv1 "encoding/json"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/rangetable"
)

var assigned = rangetable.Assigned("15.0.0")

// Quote is like strconv.Quote and the verb %q, but also escapes the characters that were added after Unicode 15.
func Quote(s string) string {
	var b strings.Builder
	for _, r := range strconv.Quote(s) {
		if unicode.Is(assigned, r) {
			b.WriteRune(r)
		} else {
			b.WriteString(strings.Trim(strconv.QuoteRuneToASCII(r), "'"))
		}
	}
	return b.String()
}

// Script returns unicode.Scripts[name], or nil if the script was added after Unicode 15.
func Script(name string) *unicode.RangeTable {
	t := unicode.Scripts[name]
	if t == nil || (len(t.R16) == 0 && !unicode.Is(assigned, rune(t.R32[0].Lo))) { // all newer scripts lie above U+FFFF
		return nil
	}
	return t
}

// JSON is like Marshal of encoding/json, but writes each byte of invalid UTF-8 as the escape sequence \ufffd, and a nil map as {}.
func JSON(v any) ([]byte, error) {
	return json.Marshal(v, jsonv1.DefaultOptionsV1(), json.WithMarshalers(marshalers))
}

var marshalers = json.JoinMarshalers(json.MarshalToFunc(writeString), json.MarshalToFunc(writeObject))

// writeObject is needed because the standard library encodes the names again after it has sorted them.
func writeObject(e *jsontext.Encoder, object map[string]any) error {
	err := e.WriteToken(jsontext.BeginObject)
	for _, name := range slices.Sorted(maps.Keys(object)) {
		err = errors.Join(err, writeString(e, name), json.MarshalEncode(e, object[name]))
	}
	return errors.Join(err, e.WriteToken(jsontext.EndObject))
}

func writeString(e *jsontext.Encoder, s string) error {
	if utf8.ValidString(s) {
		return e.WriteToken(jsontext.String(s))
	}
	text := []byte{'"'}
	for i, r := range s {
		if r == utf8.RuneError && !strings.HasPrefix(s[i:], "\ufffd") {
			text = append(text, `\ufffd`...)
			continue
		}
		quoted, err := jsontext.AppendQuote(nil, string(r))
		if err != nil {
			return err
		}
		text = append(text, quoted[1:len(quoted)-1]...)
	}
	return e.WriteValue(append(text, '"'))
}
