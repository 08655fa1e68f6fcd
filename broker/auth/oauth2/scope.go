package oauth2

import (
	"net/url"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/pattern"
)

// scope is a right that a token grants: "read:vhost/name" or "read:vhost/name/routing-key",
// each part something that names match.
type scope struct {
	access           auth.Access
	vhost, name, key matcher
	hasKey           bool
}

type matcher interface{ match(subject string) bool }

// syntax is how the parts of scopes are written, and values in them so that they mean themselves.
type syntax struct {
	parse   func(text string) (matcher, bool)
	literal func(value string) string
}

var (
	wildcards   = &syntax{func(text string) (matcher, bool) { return parsePattern(text) }, url.QueryEscape}
	expressions = &syntax{parseExpression, auth.QuoteExpression} // which also escapes the slash that would end a part
)

// scope reads one whose prefix is off. Others than these three kinds grant nothing.
func (y *syntax) scope(text string) (s scope, ok bool) {
	access, resource, _ := strings.Cut(text, ":")
	s.access = auth.Access(access)
	if s.access != auth.Configure && s.access != auth.Write && s.access != auth.Read {
		return s, false
	}
	parts := strings.Split(resource, "/")
	if len(parts) != 2 && len(parts) != 3 {
		return s, false
	}
	patterns := make([]matcher, 3)
	for i, part := range parts {
		if patterns[i], ok = y.parse(part); !ok {
			return s, false
		}
	}
	s.vhost, s.name, s.key, s.hasKey = patterns[0], patterns[1], patterns[2], len(parts) == 3
	return s, true
}

// vhostVariable stands in a scope for the vhost that a client wants something of.
const vhostVariable = "{vhost}"

// expand puts in the values of variables, but for the vhost. One without a value is its name, as
// in RabbitMQ.
func (y *syntax) expand(text string, value func(name string) (string, bool)) string {
	var out strings.Builder
	for {
		before, rest, opened := strings.Cut(text, "{")
		name, after, closed := strings.Cut(rest, "}")
		if !opened || !closed {
			out.WriteString(text)
			return out.String()
		}
		out.WriteString(before)
		if v, known := value(name); "{"+name+"}" == vhostVariable {
			out.WriteString(vhostVariable)
		} else if known {
			out.WriteString(y.literal(v))
		} else {
			out.WriteString(name)
		}
		text = after
	}
}

// expression is one of Perl's, for all of a name.
type expression struct{ *pattern.Pattern }

func (e expression) match(subject string) bool { return e.Match(subject) }

const expressionMax = 2048 // bytes

// never are what RabbitMQ wants in no expression of a token: what changes its meaning as it goes.
var never = []string{"(?i", "(?I", "(?m", "(?M", "(?s", "(?S", "(?x", "(?X", "(?J", "(?U", "(?n", "(?-", "(?C", "(?#", "(*"}

func parseExpression(text string) (matcher, bool) {
	if len(text) > expressionMax || slices.ContainsFunc(never, func(construct string) bool { return strings.Contains(text, construct) }) {
		return nil, false
	}
	p, err := pattern.Compile(`\A(?:` + text + `)\z`)
	return expression{p}, err == nil
}

// wildcard is what stands between asterisks.
type wildcard []string

// parsePattern reads one whose other characters may be escaped as in a URL.
func parsePattern(text string) (p wildcard, ok bool) {
	p = strings.Split(text, "*")
	for i, part := range p {
		plain, err := url.QueryUnescape(part)
		if err != nil {
			return nil, false
		}
		p[i] = plain
	}
	return p, true
}

// match takes time in proportion to the subject, whatever the pattern.
func (p wildcard) match(subject string) bool {
	last := len(p) - 1
	rest, ok := strings.CutPrefix(subject, p[0])
	if !ok || last == 0 {
		return ok && rest == ""
	}
	for _, part := range p[1:last] {
		_, after, found := strings.Cut(rest, part)
		if !found {
			return false
		}
		rest = after
	}
	return strings.HasSuffix(rest, p[last])
}
