package ldap

import (
	"errors"
	"strings"
	"testing"
	"unicode/utf8"

	goldap "github.com/go-ldap/ldap/v3"

	"github.com/warrenmq/warren/broker/auth"
)

// awkwardValues contain characters that are special in a filter, a DN or a regular expression.
var awkwardValues = []string{
	"anna", "", "\x00", "a\x00b", "*", ".*", "a|", "a.b", "(", "*)(a=b", "a,ou=x", "a+cn=b", `a\`, `a\E.*`, " a ", "#a", "a b#c", "a-z", "${name}", "é", "\xff", "\n",
}

// ask runs a query against an empty directory.
func ask(t *testing.T, text string, variables map[string]string) (granted bool, searches []string) {
	t.Helper()
	query, err := parseQuery(text)
	if err != nil {
		t.Fatal(err)
	}
	d := &tree{}
	got := query(&queryContext{searcher: d, variables: variables})
	if err := got.doubt; err != nil && !errors.Is(err, errNoEntry) && !errors.Is(err, errGone) {
		t.Fatalf("%s with %q: %v", text, variables, err)
	}
	return got.certainly(yes), d.asked
}

// checkValue verifies that a substituted value cannot inject syntax into an LDAP filter, a DN or a regular expression.
func checkValue(t *testing.T, value string) {
	t.Helper()
	_, searches := ask(t, `{in_group, "cn=g"}`, map[string]string{"user_dn": value})
	filter, err := goldap.CompileFilter(strings.TrimPrefix(searches[0], "cn=g "))
	if err != nil || filter.Tag != goldap.FilterEqualityMatch || filter.Children[1].Data.String() != value {
		t.Errorf("%q makes the search %q: %v", value, searches[0], err)
	}

	text := fillDN("cn=${username},dc=d", map[string]string{"username": value})
	dn, err := goldap.ParseDN(text)
	if err != nil || len(dn.RDNs) != 2 || len(dn.RDNs[0].Attributes) != 1 || dn.RDNs[0].Attributes[0].Value != value || dn.RDNs[1].String() != "dc=d" {
		t.Errorf("%q makes the DN %q: %v", value, text, err)
	}

	if !utf8.ValidString(value) {
		return
	}
	for _, expression := range []string{`^${username}/$`, `^(?!/x/)${username}/$`, `^\\Q${username}/\\E$`} {
		for _, name := range []string{value + "/", value + "x/", "x" + value + "/", "/", "anna/", "aXb/"} {
			granted, _ := ask(t, `{match, "${name}", {string, "`+expression+`"}}`, map[string]string{"username": value, "name": name})
			if want := name == value+"/"; granted != want && !strings.HasPrefix(name, "/x/") {
				t.Errorf("%s for user %q matches %q: %v, want %v", expression, value, name, granted, want)
			}
		}
	}
}

func TestSubstitutedValuesCannotChangeQueryStructure(t *testing.T) {
	for _, value := range awkwardValues {
		checkValue(t, value)
	}
}

func TestInvalidUserNamesAreRefusedBeforeAnyRequest(t *testing.T) {
	b, err := New(Config{Servers: []string{"127.0.0.1"}})
	if err != nil {
		t.Fatal(err)
	}
	b.cfg.Servers = nil // the test must not dial
	for _, name := range []string{"\x00", "anna\x00x", "\xff"} {
		if _, err := b.Authenticate(t.Context(), auth.Credentials{User: name, Password: "p"}); !errors.Is(err, errUserName) {
			t.Errorf("%q: %v", name, err)
		}
	}
}
