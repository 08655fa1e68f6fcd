package policy

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/warrenmq/warren/internal/broker/setting"
	"github.com/warrenmq/warren/internal/xslices"
)

// Integer converts an integer of any width to int64.
func Integer(v any) (int64, bool) { return setting.Int64(v) }

// Age parses a stream's max-age: a positive number followed by Y, M, D, h, m or s.
func Age(text string) (age time.Duration, ok bool) { return setting.ParseAge(text) }

// Term formats a JSON value like Erlang's ~tp.
func Term(v any) string {
	if n, ok := setting.Whole(v); ok {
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
		parts := xslices.Map(v, Term)
		return "[" + strings.Join(parts, ",") + "]"
	case map[string]any:
		parts := xslices.Map(slices.Sorted(maps.Keys(v)), func(k string) string { return BinaryTerm(k) + " => " + Term(v[k]) })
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
		parts := xslices.Map([]byte(s), func(b byte) string { return strconv.Itoa(int(b)) })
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
