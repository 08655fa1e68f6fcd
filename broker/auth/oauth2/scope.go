package oauth2

import (
	"net/url"
	"slices"
	"strings"

	"github.com/golang-jwt/jwt/v5"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/pattern"
)

// scope is one permission in a token: "read:vhost/name" or "read:vhost/name/routing-key". Each part is a pattern.
type scope struct {
	access           auth.Access
	vhost, name, key matcher
	hasKey           bool
}

type matcher interface{ match(subject string) bool }

// syntax defines how the patterns in a scope are parsed, and how literal values are escaped in them.
type syntax struct {
	parse   func(text string) (matcher, bool)
	literal func(value string) string
}

var (
	wildcards   = &syntax{func(text string) (matcher, bool) { return parsePattern(text) }, url.QueryEscape}
	expressions = &syntax{parseExpression, auth.QuoteExpression} // quoting also escapes "/", the separator in scopes
)

// scope parses a permission such as "read:vhost/name", without Server.ScopePrefix. It accepts only configure, write and read.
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

// vhostVariable is the placeholder in a scope for the vhost being accessed.
const vhostVariable = "{vhost}"

// expand replaces each {name} in a scope with its escaped value, except {vhost}. As in RabbitMQ, an undefined {name} becomes "name".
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

// expression is a Perl regular expression that must match the whole name.
type expression struct{ *pattern.Pattern }

func (e expression) match(subject string) bool { return e.Match(subject) }

const expressionMax = 2048 // bytes

// forbiddenSyntax lists the constructs that RabbitMQ forbids in a token's regular expressions, such as inline modifiers.
var forbiddenSyntax = []string{"(?i", "(?I", "(?m", "(?M", "(?s", "(?S", "(?x", "(?X", "(?J", "(?U", "(?n", "(?-", "(?C", "(?#", "(*"}

func parseExpression(text string) (matcher, bool) {
	if len(text) > expressionMax || slices.ContainsFunc(forbiddenSyntax, func(construct string) bool { return strings.Contains(text, construct) }) {
		return nil, false
	}
	p, err := pattern.Compile(`\A(?:` + text + `)\z`)
	return expression{p}, err == nil
}

// wildcard is a pattern with * wildcards, stored as the literal parts between the asterisks.
type wildcard []string

// parsePattern parses a wildcard pattern whose literal parts may be URL-encoded.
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

// match reports whether subject matches the pattern. For any pattern, it takes time linear in the length of subject.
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

// details converts a token's rich authorization requests (RFC 9396) to scopes. Each request lists actions and locations. An action is a
// permission or a user tag. A location looks like cluster:warren/vhost:v/queue:q.
func (s *server) details(claims jwt.MapClaims) (scopes []string) {
	list, _ := claims["authorization_details"].([]any)
	for _, item := range list {
		detail, _ := item.(map[string]any)
		if s.Type == "" || detail["type"] != s.Type {
			continue
		}
		var places []string
		for _, location := range texts(detail["locations"]) {
			if place, ok := s.place(location); ok {
				places = append(places, place)
			}
		}
		for _, action := range texts(detail["actions"]) {
			for _, place := range places {
				switch action {
				case "read", "write", "configure":
					scopes = append(scopes, s.ID+"."+action+":"+place)
				case "management", "policymaker", "monitoring", "administrator":
					scopes = append(scopes, s.ID+".tag:"+action)
				}
				if len(scopes) > scopesMax {
					return scopes // stop early, because the caller rejects a token with this many scopes
				}
			}
		}
	}
	slices.Sort(scopes)
	return slices.Compact(scopes)
}

// place converts a location from a rich authorization request to the vhost/name/routing-key part of a scope. ours reports whether the
// location refers to this broker.
func (s *server) place(location string) (place string, ours bool) {
	at := make(map[string]string)
	for part := range strings.SplitSeq(location, "/") {
		if key, value, ok := strings.Cut(part, ":"); ok {
			at[key] = value
		}
	}
	cluster, valid := parsePattern(at["cluster"])
	name, isQueue := at["queue"]
	if exchange, isExchange := at["exchange"]; isExchange {
		valid = valid && (!isQueue || name == exchange)
		name, isQueue = exchange, true
	}
	if !isQueue {
		name = "*"
	}
	or := func(key string) string {
		if value, said := at[key]; said {
			return value
		}
		return "*"
	}
	return or("vhost") + "/" + name + "/" + or("routing-key"), valid && at["cluster"] != "" && cluster.match(s.ID)
}

// texts returns the strings in a claim. The claim may be a list or a single string.
func texts(claim any) []string {
	if text, one := claim.(string); one {
		return []string{text}
	}
	return words(claim)
}
