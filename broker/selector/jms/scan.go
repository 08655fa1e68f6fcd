package jms

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/selector/internal/syntax"
)

// numeral is the text of a number without its sign.
type numeral string

var (
	keywords = map[string]bool{
		"AND": true, "OR": true, "NOT": true, "BETWEEN": true, "IN": true, "LIKE": true, "ESCAPE": true,
		"IS": true, "NULL": true, "TRUE": true, "FALSE": true,
	}
	symbols = []string{"<>", "!=", "<=", ">=", "=", "<", ">", "+", "-", "*", "/", "(", ")", ","}
	number  = regexp.MustCompile(`^(?i:0x[0-9a-f]+l?|(\d+\.?\d*|\.\d+)(e[+-]?\d+)?[lfd]?)`)
)

func (p *parser) Scan(text string) (t syntax.Token, size int, problem string) {
	c, _ := utf8.DecodeRuneInString(text)
	switch digits := number.FindString(text); {
	case c == '\'' || c == '"':
		return quoted(text)
	case c == '%':
		return t, 0, "JMS selectors have no operator %; for integers, write a - a / b * b"
	case digits != "":
		if leadingName(text[len(digits):]) != "" {
			problem = "invalid number"
		}
		return syntax.Token{Value: numeral(digits)}, len(digits), problem
	case startsName(c):
		name := leadingName(text)
		switch upper := strings.ToUpper(name); {
		case !keywords[upper] || len(upper) != len(name): // the length check rejects non-ASCII names that ToUpper turns into a keyword (U+0131 becomes I)
			t.Value = Name{Text: name}
		case upper == "TRUE" || upper == "FALSE":
			t.Value = upper == "TRUE"
		default:
			t.Symbol = upper
		}
		return t, len(name), ""
	}
	for _, symbol := range symbols {
		if strings.HasPrefix(text, symbol) {
			return syntax.Token{Symbol: symbol}, len(symbol), ""
		}
	}
	return t, 0, fmt.Sprintf("unexpected character %q", c)
}

// startsName reports whether an identifier may start with c, by Java's rules.
func startsName(c rune) bool { return unicode.In(c, unicode.L, unicode.Nl, unicode.Sc, unicode.Pc) }

// leadingName returns the name at the start of text. Unlike a Java identifier, a name may contain periods.
func leadingName(text string) string {
	rest := strings.TrimLeftFunc(text, func(c rune) bool {
		return startsName(c) || c == '.' || unicode.In(c, unicode.Nd, unicode.Mn, unicode.Mc)
	})
	return text[:len(text)-len(rest)]
}

// quoted scans a quoted string or name. A doubled quote inside it is a literal quote.
func quoted(text string) (t syntax.Token, size int, problem string) {
	quote := text[:1]
	for strings.HasPrefix(text[size:], quote) {
		n := strings.Index(text[size+1:], quote)
		if n < 0 {
			return t, 0, "missing closing " + quote
		}
		size += n + 2
	}
	content := strings.ReplaceAll(text[1:size-1], quote+quote, quote)
	if quote == `"` {
		return syntax.Token{Value: Name{Text: content, Quoted: true}}, size, ""
	}
	return syntax.Token{Value: content}, size, ""
}

// parseNumber converts a Java number literal to an int64 or a float64. The literal may have a sign.
func parseNumber(text string) (any, error) {
	text = strings.ToLower(text)
	switch {
	case strings.Contains(text, "x") || !strings.ContainsAny(text, ".efd"): // as in Java, a leading 0 means octal
		return strconv.ParseInt(strings.TrimSuffix(text, "l"), 0, 64)
	case strings.HasSuffix(text, "f"):
		return strconv.ParseFloat(strings.TrimSuffix(text, "f"), 32)
	}
	return strconv.ParseFloat(strings.TrimSuffix(text, "d"), 64)
}
