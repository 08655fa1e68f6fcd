package erlang

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// scanner reads the tokens of an Erlang term. After the first error, it behaves as if the text had ended.
type scanner struct {
	text string
	at   int
	err  error
}

// end is returned by peek when no token is left.
const end = -1

func (s *scanner) fail(format string, args ...any) {
	if s.err == nil {
		s.err = fmt.Errorf("%w at byte %d", fmt.Errorf(format, args...), s.at)
	}
}

// peek skips white space and returns the next byte.
func (s *scanner) peek() int {
	s.at = len(s.text) - len(strings.TrimLeft(s.text[s.at:], " \t\r\n"))
	if s.err != nil || s.at == len(s.text) {
		return end
	}
	return int(s.text[s.at])
}

// accept consumes token if it comes next.
func (s *scanner) accept(token string) bool {
	if s.peek() == end || !strings.HasPrefix(s.text[s.at:], token) {
		return false
	}
	s.at += len(token)
	return true
}

func (s *scanner) expect(token string) {
	if !s.accept(token) {
		s.fail("expected %s", token)
	}
}

var (
	bareAtom = regexp.MustCompile(`^[a-z][a-zA-Z0-9_@]*`)
	numeral  = regexp.MustCompile(`^[-+]?[0-9]+(\.[0-9]+([eE][-+]?[0-9]+)?)?`)
)

// token consumes the next token, which must match re.
func (s *scanner) token(re *regexp.Regexp, what string) (token string) {
	if s.peek() != end {
		token = re.FindString(s.text[s.at:])
	}
	if token == "" {
		s.fail("expected %s", what)
	}
	s.at += len(token)
	return token
}

func (s *scanner) atom() string {
	if s.peek() == '\'' {
		return s.quoted("'")
	}
	return s.token(bareAtom, "an atom")
}

func (s *scanner) expectAtom(name string) {
	if s.atom() != name {
		s.fail("expected a binary or %s", name)
	}
}

// number scans a numeric literal and returns it as an int64 or a float64.
func (s *scanner) number() (n any) {
	var err error
	token := s.token(numeral, "a number")
	if strings.Contains(token, ".") {
		n, err = strconv.ParseFloat(token, 64)
	} else {
		n, err = strconv.ParseInt(token, 10, 64)
	}
	if err != nil {
		s.fail("the number %.40s does not fit 64 bits", token)
	}
	return n
}

// binary reads <<"text">> or <<>>.
func (s *scanner) binary() (text string) {
	s.expect("<<")
	if s.peek() != '>' {
		text = s.quoted(`"`)
	}
	s.expect(">>")
	return text
}

// quoted reads text between two quotes, and resolves its escape sequences.
func (s *scanner) quoted(quote string) string {
	const escaped, unescaped = `\"'nrt`, "\\\"'\n\r\t"
	var text strings.Builder
	for s.expect(quote); s.err == nil && s.at < len(s.text); s.at++ {
		c := s.text[s.at]
		if c == quote[0] {
			s.at++
			return text.String()
		}
		if c == '\\' && s.at+1 < len(s.text) {
			s.at++
			i := strings.IndexByte(escaped, s.text[s.at])
			if i < 0 {
				s.fail("unsupported escape sequence for %q", s.text[s.at])
				break
			}
			c = unescaped[i]
		}
		text.WriteByte(c)
	}
	s.fail("missing closing %s", quote)
	return ""
}
