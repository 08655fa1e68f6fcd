package sql

import (
	"encoding/hex"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// token is a symbol, a value or a name. The token at the end of the text is none of them.
type token struct {
	symbol string // an operator, a parenthesis, a comma or a keyword
	value  any    // a bool, int64, float64 or string
	quoted bool   // the value is a string in quotes
	name   *Name

	at, end int // byte offsets
}

var (
	keywords = []string{"AND", "OR", "NOT", "LIKE", "IN", "IS", "NULL", "ESCAPE", "UTC"}
	// reserved are the other words of the standard. Like keywords, they cannot be names in any case.
	reserved = []string{"TRUE", "FALSE", "EXISTS", "NAN", "INF", "LOWER", "UPPER", "LEFT", "RIGHT", "SUBSTRING", "DATE"}

	// lexemes are tried in order.
	lexemes = []struct {
		pattern *regexp.Regexp
		convert func(text string) (t token, problem string)
	}{
		{regexp.MustCompile(`^0x([0-9A-F]{2})+`), binaryToken},
		{regexp.MustCompile(`^\d+(\.\d+(E[+-]?\d+)?)?`), numberToken},
		{regexp.MustCompile(`^('([^']|'')*'|"([^"]|"")*")`), stringToken},
		{regexp.MustCompile(`^[a-zA-Z][a-zA-Z_]*\.[a-zA-Z]\w*`), fieldToken},
		{regexp.MustCompile(`^\[([^\[\]]|\[\[|\]\])*\]`), delimitedToken},
		{regexp.MustCompile(`^[a-zA-Z]\w*`), wordToken},
		{regexp.MustCompile(`^(<>|!=|<=|>=|[-=<>+*/%(),])`), func(text string) (token, string) { return token{symbol: text}, "" }},
	}
)

// scan returns the token at or after a byte offset, or says why there is none.
func scan(text string, at int) (t token, problem string) {
	rest := strings.TrimLeft(text[at:], " \t\f\r\n")
	at, size := len(text)-len(rest), 0
	if rest != "" {
		problem = "unexpected character, or a missing closing quote or bracket"
	}
	for _, l := range lexemes {
		if found := l.pattern.FindString(rest); found != "" {
			t, problem = l.convert(found)
			size = len(found)
			break
		}
	}
	t.at, t.end = at, at+size
	return t, problem
}

func binaryToken(text string) (token, string) {
	b, err := hex.DecodeString(text[len("0x"):])
	if err != nil {
		return token{}, "invalid binary value"
	}
	return token{value: string(b)}, ""
}

// numberToken rounds an integer that exceeds 63 bits to a float, as happens to such a value in a message.
func numberToken(text string) (token, string) {
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return token{value: n}, ""
	}
	f, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return token{}, "the number is out of range"
	}
	return token{value: f}, ""
}

func stringToken(text string) (token, string) {
	quote := text[:1]
	return token{value: strings.ReplaceAll(text[1:len(text)-1], quote+quote, quote), quoted: true}, ""
}

func fieldToken(text string) (token, string) {
	switch section, field, _ := strings.Cut(text, "."); section {
	case "a", "application_properties":
		return token{name: &Name{ApplicationProperties, field}}, ""
	case "h", "header":
		if field == "priority" {
			return token{name: &Name{Header, field}}, ""
		}
	case "p", "properties":
		if slices.Contains(PropertyNames, field) {
			return token{name: &Name{Properties, field}}, ""
		}
	}
	return token{}, "unsupported field; use h.priority, p.NAME for a standard property, or a.NAME"
}

func delimitedToken(text string) (token, string) {
	if strings.ContainsFunc(text, unicode.IsControl) {
		return token{}, "a name cannot contain control characters"
	}
	name := strings.NewReplacer("[[", "[", "]]", "]").Replace(text[1 : len(text)-1])
	return token{name: &Name{ApplicationProperties, name}}, ""
}

func wordToken(text string) (token, string) {
	switch upper := strings.ToUpper(text); {
	case text == "TRUE" || text == "FALSE":
		return token{value: text == "TRUE"}, ""
	case slices.Contains(keywords, text):
		return token{symbol: text}, ""
	case slices.Contains(keywords, upper) || slices.Contains(reserved, upper):
		return token{}, text + " is reserved; write keywords in upper case, and such a name in brackets"
	}
	return token{name: &Name{ApplicationProperties, text}}, ""
}
