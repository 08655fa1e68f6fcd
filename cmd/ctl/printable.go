package ctl

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// printable escapes everything that a terminal would interpret, except newlines and tabs: control characters
// and bytes that are not UTF-8.
// Names come from any client of the broker, so all output for people passes through it.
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

// isControl includes the bidirectional controls such as U+202E, which reorder the text around them.
func isControl(r rune) bool { return unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r) }

// printableJSON escapes the control characters that JSON allows unescaped: DEL, C1 and the bidirectional
// controls. The value stays the same.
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
