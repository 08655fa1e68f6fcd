package sql

import (
	"encoding/hex"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/warrenmq/warren/broker/selector/internal/syntax"
)

type token = syntax.Token

var (
	keywords = []string{"AND", "OR", "NOT", "LIKE", "IN", "IS", "NULL", "ESCAPE", "UTC"}
	// reserved lists the standard's other reserved words. Like keywords, they are invalid as names in both upper and lower case.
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
		{regexp.MustCompile(`^(<>|!=|<=|>=|[-=<>+*/%(),])`), func(text string) (token, string) { return token{Symbol: text}, "" }},
	}
)

func (p *parser) Scan(text string) (t token, size int, problem string) {
	p.tokens++
	if p.tokens > MaxTokens {
		return t, 0, fmt.Sprintf("the expression has more than %d tokens", MaxTokens)
	}
	for _, l := range lexemes {
		if found := l.pattern.FindString(text); found != "" {
			t, problem = l.convert(found)
			return t, len(found), problem
		}
	}
	return t, 0, "unexpected character, or a missing closing quote or bracket"
}

func binaryToken(text string) (token, string) {
	b, err := hex.DecodeString(text[len("0x"):])
	if err != nil {
		return token{}, "invalid binary value"
	}
	return token{Value: b}, ""
}

// numberToken parses a number. An integer too large for int64 becomes a float. Integers in messages follow the same rule.
func numberToken(text string) (token, string) {
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return token{Value: n}, ""
	}
	f, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return token{}, "the number is out of range"
	}
	return token{Value: f}, ""
}

func stringToken(text string) (token, string) {
	quote := text[:1]
	return token{Value: strings.ReplaceAll(text[1:len(text)-1], quote+quote, quote)}, ""
}

func fieldToken(text string) (token, string) {
	switch section, field, _ := strings.Cut(text, "."); section {
	case "a", "application_properties":
		return token{Value: Name{ApplicationProperties, field}}, ""
	case "h", "header":
		if field == "priority" {
			return token{Value: Name{Header, field}}, ""
		}
	case "p", "properties":
		if slices.Contains(PropertyNames, field) {
			return token{Value: Name{Properties, field}}, ""
		}
	}
	return token{}, "unsupported field; use h.priority, p.NAME for a standard property, or a.NAME"
}

func delimitedToken(text string) (token, string) {
	if strings.ContainsFunc(text, unicode.IsControl) {
		return token{}, "a name cannot contain control characters"
	}
	name := strings.NewReplacer("[[", "[", "]]", "]").Replace(text[1 : len(text)-1])
	return token{Value: Name{ApplicationProperties, name}}, ""
}

func wordToken(text string) (token, string) {
	switch upper := strings.ToUpper(text); {
	case text == "TRUE" || text == "FALSE":
		return token{Value: text == "TRUE"}, ""
	case text == "UTC":
		return token{Value: Name{Section: Clock}}, ""
	case slices.Contains(keywords, text):
		return token{Symbol: text}, ""
	case slices.Contains(keywords, upper) || slices.Contains(reserved, upper):
		return token{}, text + " is reserved; write keywords in upper case, and such a name in brackets"
	}
	return token{Value: Name{ApplicationProperties, text}}, ""
}
