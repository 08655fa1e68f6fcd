package standby

import (
	"strconv"
	"strings"
	"unicode"
)

// Printable replaces control characters and line breaks with escape sequences such as \n. Use it for text that the other cluster has
// chosen, such as its name, because that text ends up in terminals and logs.
func Printable(text string) string {
	var b strings.Builder
	for _, r := range text {
		if unicode.In(r, unicode.Cc, unicode.Zl, unicode.Zp, unicode.Bidi_Control) {
			b.WriteString(strings.Trim(strconv.QuoteRuneToASCII(r), "'"))
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}
