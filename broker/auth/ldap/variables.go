package ldap

import (
	"fmt"
	"strings"
	"unicode/utf8"

	goldap "github.com/go-ldap/ldap/v3"

	"github.com/warrenmq/warren/broker/auth"
)

// peerVariable is the client's IP address. As in RabbitMQ, only a "for" query can test it. In a string it expands to nothing.
const peerVariable = "peeraddr"

// setIfKnown sets a variable that only some clients have. The placeholder of an unset variable stays as it is.
func setIfKnown(variables map[string]string, name, value string) {
	if value != "" {
		variables[name] = value
	}
}

// userVariables returns the query variables derived from a user name. A name of the form DOMAIN\user also sets ad_domain and ad_user.
func userVariables(user string) map[string]string {
	v := map[string]string{"username": user}
	if domain, name, two := strings.Cut(user, `\`); two && domain != "" && name != "" {
		v["ad_domain"], v["ad_user"] = domain, name
	}
	return v
}

// fill replaces each ${name} in pattern with the variable's value. A ${name} inside a substituted value is left as it is.
func fill(pattern string, variables map[string]string) string {
	return strings.NewReplacer(placeholders(variables)...).Replace(pattern)
}

// fillExpression is like fill, but escapes the values to match literally in a regular expression.
func fillExpression(expression string, variables map[string]string) string {
	return auth.FillExpression(expression, placeholders(variables)...)
}

// placeholders returns the variables as a list of alternating placeholders and values.
func placeholders(variables map[string]string) []string {
	pairs := make([]string, 0, 2*len(variables))
	for name, value := range variables {
		if name == peerVariable {
			value = ""
		}
		pairs = append(pairs, "${"+name+"}", value)
	}
	return pairs
}

// fillDN expands the variables in a DN pattern, escaping their values (RFC 4514). The value of user_dn is already a DN and is not escaped.
// A pattern without "=" is a plain bind name rather than a DN, so none of its values are escaped.
func fillDN(pattern string, variables map[string]string) string {
	if !strings.Contains(pattern, "=") {
		return fill(pattern, variables)
	}
	safe := make(map[string]string, len(variables))
	for name, value := range variables {
		if name != "user_dn" {
			value = escapeDN(value)
		}
		safe[name] = value
	}
	return fill(pattern, safe)
}

// escapeDN escapes an attribute value. goldap.EscapeDN is unsuitable: it replaces invalid UTF-8 bytes with U+FFFD, so different values
// could yield the same DN.
func escapeDN(value string) string {
	if utf8.ValidString(value) {
		return goldap.EscapeDN(value)
	}
	var b strings.Builder
	for _, c := range []byte(value) {
		fmt.Fprintf(&b, `\%02x`, c)
	}
	return b.String()
}
