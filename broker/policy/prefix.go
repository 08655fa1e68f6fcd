package policy

import "strings"

// Prefix returns a text with which every name that s matches begins. It is often "", but a policy such as ^orders\. has a prefix.
func (s Set) Prefix() string {
	if len(s.ranked) == 0 {
		return ""
	}
	prefix := s.ranked[0][0].prefix
	for c := range s.all {
		for !strings.HasPrefix(c.prefix, prefix) {
			prefix = prefix[:len(prefix)-1]
		}
	}
	return prefix
}

// literalPrefix returns a text with which every name that matches the expression begins. It reads only the simplest syntax, which has the
// same meaning at every cluster level.
func literalPrefix(expression string) string {
	rest, anchored := strings.CutPrefix(expression, "^")
	if !anchored || strings.Contains(rest, "|") {
		return ""
	}
	var prefix []byte
	for rest != "" {
		if strings.HasPrefix(rest, `\.`) {
			rest = rest[1:]
		} else if !isLiteral(rest[0]) {
			break
		}
		prefix, rest = append(prefix, rest[0]), rest[1:]
	}
	if len(prefix) > 0 && rest != "" && rest[0] != '$' && rest[0] != '.' {
		prefix = prefix[:len(prefix)-1] // a quantifier may make the last character optional, even from behind a comment
	}
	return string(prefix)
}

func isLiteral(c byte) bool {
	return ('a' <= c && c <= 'z') || ('A' <= c && c <= 'Z') || ('0' <= c && c <= '9') || strings.IndexByte("-_:/", c) >= 0
}
