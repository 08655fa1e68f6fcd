package policy

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Integer converts an integer of any width to int64.
func Integer(v any) (int64, bool) {
	switch v := v.(type) {
	case int8:
		return int64(v), true
	case uint8:
		return int64(v), true
	case int16:
		return int64(v), true
	case uint16:
		return int64(v), true
	case int32:
		return int64(v), true
	case uint32:
		return int64(v), true
	case int64:
		return v, true
	case int:
		return int64(v), true
	}
	return 0, false
}

// whole is like Integer, but also accepts an integral float64, because policy definitions are decoded from JSON. It reads stored
// values, whose meaning must not change. Package arguments converts other forms of a number before they are stored.
func whole(v any) (int64, bool) {
	if f, ok := v.(float64); ok && f == math.Trunc(f) && math.Abs(f) < 1<<53 {
		return int64(f), true
	}
	return Integer(v)
}

// Term formats a JSON value like Erlang's ~tp.
func Term(v any) string {
	if n, ok := whole(v); ok {
		return strconv.FormatInt(n, 10)
	}
	switch v := v.(type) {
	case nil:
		return "null"
	case bool:
		return strconv.FormatBool(v)
	case float64:
		return strconv.FormatFloat(v, 'g', -1, 64)
	case string:
		return BinaryTerm(v)
	case []any:
		parts := make([]string, len(v))
		for i, e := range v {
			parts[i] = Term(e)
		}
		return "[" + strings.Join(parts, ",") + "]"
	case map[string]any:
		parts := make([]string, 0, len(v))
		for _, k := range slices.Sorted(maps.Keys(v)) {
			parts = append(parts, BinaryTerm(k)+" => "+Term(v[k]))
		}
		return "#{" + strings.Join(parts, ",") + "}"
	}
	return fmt.Sprint(v)
}

// BinaryTerm formats s as an Erlang binary.
func BinaryTerm(s string) string {
	printable := utf8.ValidString(s) && strings.IndexFunc(s, func(r rune) bool { return r < ' ' || r == 0x7f }) < 0
	switch {
	case s == "":
		return "<<>>"
	case !printable:
		parts := make([]string, len(s))
		for i := range len(s) {
			parts[i] = strconv.Itoa(int(s[i]))
		}
		return "<<" + strings.Join(parts, ",") + ">>"
	case utf8.RuneCountInString(s) != len(s):
		return "<<" + quoted(s, `"`) + "/utf8>>"
	default:
		return "<<" + quoted(s, `"`) + ">>"
	}
}

// Atom formats s as an Erlang atom.
func Atom(s string) string {
	const letters = "abcdefghijklmnopqrstuvwxyz0123456789_@ABCDEFGHIJKLMNOPQRSTUVWXYZ"
	if s != "" && s[0] >= 'a' && s[0] <= 'z' && strings.Trim(s, letters) == "" {
		return s
	}
	return quoted(s, "'")
}

func quoted(s, quote string) string {
	return quote + strings.NewReplacer(`\`, `\\`, quote, `\`+quote).Replace(s) + quote
}
