package selector

import (
	"fmt"

	"github.com/warrenmq/warren/broker/pattern"
)

// Pattern decides whether a whole string matches.
type Pattern interface{ Match(s string) bool }

// wildcards is a LIKE pattern. Each element is a byte that matches itself, anyByte or anyBytes.
type wildcards []int16

const (
	anyByte  = -1
	anyBytes = -2
)

// CompileLike compiles a LIKE pattern, in which _ matches one byte and % any number of bytes. As in RabbitMQ, neither
// matches a line feed. The escape, which is empty or one byte, makes the byte after it literal.
func CompileLike(text, escape string) (Pattern, error) {
	if len(escape) > 1 {
		return nil, fmt.Errorf("the LIKE escape %.20q must be one ASCII character", escape)
	}
	p := make(wildcards, 0, len(text))
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case text[i:i+1] == escape && i+1 < len(text):
			i++
			p = append(p, int16(text[i]))
		case c == '_':
			p = append(p, anyByte)
		case c == '%':
			p = append(p, anyBytes)
		default:
			p = append(p, int16(c))
		}
	}
	return p, nil
}

// Match takes at most len(p) steps for each byte of s, because only the last % ever has to match more.
func (p wildcards) Match(s string) bool {
	at, i := 0, 0           // in p and in s
	resume, matched := 0, 0 // the element after the last %, or 0; and where that % ends in s
	for i < len(s) || at < len(p) {
		switch {
		case at < len(p) && p[at] == anyBytes:
			at++
			resume, matched = at, i
		case at < len(p) && i < len(s) && (p[at] == int16(s[i]) || p[at] == anyByte && s[i] != '\n'):
			at, i = at+1, i+1
		case resume > 0 && matched < len(s) && s[matched] != '\n':
			matched++
			at, i = resume, matched
		default:
			return false
		}
	}
	return true
}

// CompileRegexp compiles a PCRE expression. As in RabbitMQ, its first match must be the whole string, so "a|ab" does
// not match "ab". Matching fails after pattern.MaxSteps.
func CompileRegexp(text string) (Pattern, error) {
	if pattern.TooLarge(text) {
		return nil, fmt.Errorf("the regular expression %.40q is too large; use fewer repetitions", text)
	}
	p, err := pattern.Compile(text) // by itself, because "a)(b" is valid inside a group
	if err == nil {
		p, err = pattern.Compile(`\A(?>` + text + `)\z`)
	}
	if err != nil {
		return nil, fmt.Errorf("invalid regular expression %.40q: %w", text, err)
	}
	return p, nil
}
