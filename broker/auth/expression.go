package auth

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// QuoteExpression returns a regular expression that matches value literally. Unlike the result of regexp.QuoteMeta, it is also safe inside
// a character class and in extended mode, where spaces and # are special.
func QuoteExpression(value string) string {
	var b strings.Builder
	for _, c := range []byte(value) {
		if c >= utf8.RuneSelf || c == '_' || unicode.IsDigit(rune(c)) || unicode.IsLetter(rune(c)) {
			b.WriteByte(c)
		} else {
			fmt.Fprintf(&b, `\x%02X`, c)
		}
	}
	return b.String()
}

// FillExpression replaces the placeholders in a regular expression with values, escaped to match literally. The variadic arguments
// alternate between a placeholder and its value.
func FillExpression(expression string, pairs ...string) string {
	var b strings.Builder
	quoted := false // between \Q and \E, where escapes have no effect
scan:
	for rest := expression; rest != ""; {
		for i := 0; i < len(pairs); i += 2 {
			if after, found := strings.CutPrefix(rest, pairs[i]); found {
				value := QuoteExpression(pairs[i+1])
				if quoted {
					value = `\E` + value + `\Q`
				}
				b.WriteString(value)
				rest = after
				continue scan
			}
		}
		n := 1
		switch {
		case strings.HasPrefix(rest, `\E`):
			quoted, n = false, 2
		case !quoted && rest[0] == '\\' && len(rest) > 1:
			quoted, n = rest[1] == 'Q', 2
		}
		b.WriteString(rest[:n])
		rest = rest[n:]
	}
	return b.String()
}
