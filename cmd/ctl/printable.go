package ctl

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// printable escapes invalid UTF-8 and all control characters except newline and tab, so that a terminal does not interpret them. All
// human-readable output passes through printable, because any client can put escape sequences in an object's name.
func printable(text string) string {
	var b strings.Builder
	for text != "" {
		r, size := utf8.DecodeRuneInString(text)
		switch {
		case r == '\n', r == '\t':
			b.WriteRune(r)
		case size == 1 && (r == utf8.RuneError || unicode.IsControl(r)):
			fmt.Fprintf(&b, `\x%02x`, text[0])
		case isControl(r):
			fmt.Fprintf(&b, `\u%04x`, r)
		default:
			b.WriteRune(r)
		}
		text = text[size:]
	}
	return b.String()
}

// isControl reports whether r is a control character. Bidirectional controls such as U+202E count too.
func isControl(r rune) bool { return unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r) }

// printableJSON escapes the control characters that JSON allows unescaped: DEL, C1 and the bidirectional
// controls. The decoded value does not change.
func printableJSON(text string) string {
	var b strings.Builder
	for _, r := range text {
		if r >= 0x7f && isControl(r) {
			fmt.Fprintf(&b, `\u%04x`, r)
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}
