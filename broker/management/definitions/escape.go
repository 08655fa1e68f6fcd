package definitions

import (
	"errors"
	"fmt"
	"maps"
	"net/url"
	"strings"
	"unicode/utf8"
)

// escape percent-encodes each percent sign and each invalid UTF-8 byte in s.
func escape(s string) string {
	var b strings.Builder
	for s != "" {
		r, size := utf8.DecodeRuneInString(s)
		if r == '%' || (r == utf8.RuneError && size == 1) {
			fmt.Fprintf(&b, "%%%02X", s[0])
		} else {
			b.WriteString(s[:size])
		}
		s = s[size:]
	}
	return b.String()
}

// EscapeNames preserves an entry's names that are not valid UTF-8, which JSON cannot represent. If there are any, it returns a copy of the
// entry with an extra field, "escaped", that holds them in percent-encoded form.
func EscapeNames(entry map[string]any) map[string]any {
	escaped := make(map[string]any)
	for key, v := range entry {
		if s, _ := v.(string); !utf8.ValidString(s) {
			escaped[key] = escape(s)
		}
	}
	if len(escaped) > 0 {
		entry = maps.Clone(entry)
		entry["escaped"] = escaped
	}
	return entry
}

// UnescapeNames reverses EscapeNames in place.
func UnescapeNames(entry map[string]any) error {
	escaped, ok := entry["escaped"].(map[string]any)
	if !ok && entry["escaped"] != nil {
		return errors.New("escaped must be an object")
	}
	delete(entry, "escaped")
	for key, v := range escaped {
		text, ok := v.(string)
		name, err := url.PathUnescape(text)
		if !ok || err != nil {
			return fmt.Errorf("field %q of escaped must be a percent-encoded string", key)
		}
		entry[key] = name
	}
	return nil
}
