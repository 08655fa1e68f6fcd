package jms

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

type tokenKind uint8

const (
	tokenEnd    tokenKind = iota
	tokenSymbol           // an operator, a parenthesis, a comma, or a keyword in upper case
	tokenName
	tokenQuotedName
	tokenString
	tokenNumber
)

type token struct {
	kind tokenKind
	text string // without quotes
	at   int    // byte offset
}

// scanner holds the next token. After the first error, that token is always the end.
type scanner struct {
	text string
	next token
	end  int // the offset after next
	err  *Error
}

// fail records an error at a byte offset, unless there is an earlier error.
func (s *scanner) fail(at int, format string, args ...any) {
	if s.err == nil {
		s.err = &Error{Position: utf8.RuneCountInString(s.text[:at]) + 1, Reason: fmt.Sprintf(format, args...)}
	}
	s.next, s.end = token{at: len(s.text)}, len(s.text)
}

// expected fails at the next token.
func (s *scanner) expected(what string) {
	const shown = 20 // characters, so that the reason fits in an AMQP reply text
	found := "the end"
	if s.next.kind != tokenEnd {
		found = fmt.Sprintf("%.*s", shown, s.text[s.next.at:s.end])
	}
	s.fail(s.next.at, "expected %s, found %s", what, found)
}

func (s *scanner) is(symbol string) bool { return s.next.kind == tokenSymbol && s.next.text == symbol }

func (s *scanner) accept(symbol string) bool {
	if !s.is(symbol) {
		return false
	}
	s.take()
	return true
}

func (s *scanner) expect(symbol string) {
	if !s.accept(symbol) {
		s.expected(symbol)
	}
}

var (
	keywords = map[string]bool{
		"AND": true, "OR": true, "NOT": true, "BETWEEN": true, "IN": true, "LIKE": true, "ESCAPE": true,
		"IS": true, "NULL": true, "TRUE": true, "FALSE": true,
	}
	symbols = []string{"<>", "!=", "<=", ">=", "=", "<", ">", "+", "-", "*", "/", "(", ")", ","}
	number  = regexp.MustCompile(`^(?i:0x[0-9a-f]+l?|(\d+\.?\d*|\.\d+)(e[+-]?\d+)?[lfd]?)`)
)

// take returns the next token and scans the one after it.
func (s *scanner) take() token {
	taken := s.next
	rest := strings.TrimLeft(s.text[s.end:], " \t\f\r\n")
	at := len(s.text) - len(rest)
	emit := func(kind tokenKind, text string, size int) { s.next, s.end = token{kind, text, at}, at+size }
	c, _ := utf8.DecodeRuneInString(rest)
	switch digits := number.FindString(rest); {
	case rest == "":
		emit(tokenEnd, "", 0)
	case c == '\'':
		s.quoted(at, tokenString)
	case c == '"':
		s.quoted(at, tokenQuotedName)
	case digits != "":
		emit(tokenNumber, digits, len(digits))
		if leadingName(rest[len(digits):]) != "" {
			s.fail(at, "invalid number")
		}
	case startsName(c):
		name := leadingName(rest)
		// The lengths differ if a letter such as U+0131 only becomes ASCII in upper case.
		if upper := strings.ToUpper(name); keywords[upper] && len(upper) == len(name) {
			emit(tokenSymbol, upper, len(name))
		} else {
			emit(tokenName, name, len(name))
		}
	default:
		for _, symbol := range symbols {
			if strings.HasPrefix(rest, symbol) {
				emit(tokenSymbol, symbol, len(symbol))
				return taken
			}
		}
		s.fail(at, "unexpected character %q", c)
	}
	return taken
}

// startsName follows Java's rule for identifiers.
func startsName(c rune) bool { return unicode.In(c, unicode.L, unicode.Nl, unicode.Sc, unicode.Pc) }

// leadingName returns the characters at the start of text that can continue a name. Unlike in Java, a period is one.
func leadingName(text string) string {
	rest := strings.TrimLeftFunc(text, func(c rune) bool {
		return startsName(c) || c == '.' || unicode.In(c, unicode.Nd, unicode.Mn, unicode.Mc)
	})
	return text[:len(text)-len(rest)]
}

// quoted scans a string or a name, in which a doubled quote stands for one.
func (s *scanner) quoted(at int, kind tokenKind) {
	quote := s.text[at : at+1]
	for end := at + 1; ; end++ {
		n := strings.Index(s.text[end:], quote)
		if n < 0 {
			s.fail(at, "missing closing %s", quote)
			return
		}
		end += n + 1
		if !strings.HasPrefix(s.text[end:], quote) {
			s.next, s.end = token{kind, strings.ReplaceAll(s.text[at+1:end-1], quote+quote, quote), at}, end
			return
		}
	}
}

// parseNumber converts a number in Java's syntax, with an optional sign, to an int64 or a float64.
func parseNumber(text string) (any, error) {
	text = strings.ToLower(text)
	switch {
	case strings.Contains(text, "x") || !strings.ContainsAny(text, ".efd"):
		return strconv.ParseInt(strings.TrimSuffix(text, "l"), 0, 64)
	case strings.HasSuffix(text, "f"):
		return strconv.ParseFloat(strings.TrimSuffix(text, "f"), 32)
	}
	return strconv.ParseFloat(strings.TrimSuffix(text, "d"), 64)
}
