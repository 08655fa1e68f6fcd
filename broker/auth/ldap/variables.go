package ldap

import (
	"fmt"
	"strings"
	"unicode/utf8"

	goldap "github.com/go-ldap/ldap/v3"

	"github.com/warrenmq/warren/broker/auth"
)

// userVariables returns the variables for a user name. An Active Directory name, DOMAIN\user, also sets ad_domain and ad_user.
func userVariables(user string) map[string]string {
	v := map[string]string{"username": user}
	if domain, name, two := strings.Cut(user, `\`); two && domain != "" && name != "" && !strings.Contains(name, `\`) {
		v["ad_domain"], v["ad_user"] = domain, name
	}
	return v
}

// fill expands the variables in pattern. Variables inside values are not expanded.
func fill(pattern string, variables map[string]string) string {
	return strings.NewReplacer(placeholders(variables)...).Replace(pattern)
}

// fillExpression is like fill for a regular expression: the values are escaped so that they match literally.
func fillExpression(expression string, variables map[string]string) string {
	return auth.FillExpression(expression, placeholders(variables)...)
}

// placeholders returns the variables as a flat list of placeholder, value pairs.
func placeholders(variables map[string]string) []string {
	pairs := make([]string, 0, 2*len(variables))
	for name, value := range variables {
		pairs = append(pairs, "${"+name+"}", value)
	}
	return pairs
}

// fillDN is like fill, but escapes values for a DN (RFC 4514), except user_dn, which is already a DN. A pattern without
// "=" is a plain bind name and gets no escaping.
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

// escapeDN escapes an attribute value. goldap.EscapeDN would replace each byte that is not UTF-8
// with U+FFFD, which gives different values the same DN.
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
