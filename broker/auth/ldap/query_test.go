package ldap

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	goldap "github.com/go-ldap/ldap/v3"
)

// tree is a fake directory. It supports only the filters built by the search function.
type tree struct {
	entries map[string]map[string][]string
	asked   []string
}

var errGone = errors.New("the directory is gone")

func (d *tree) Search(r *goldap.SearchRequest) (*goldap.SearchResult, error) {
	d.asked = append(d.asked, r.BaseDN+" "+r.Filter)
	if strings.Contains(r.BaseDN, "gone") {
		return nil, errGone
	}
	if _, there := d.entries[r.BaseDN]; !there {
		return nil, goldap.NewError(goldap.LDAPResultNoSuchObject, errors.New("no such object"))
	}
	attribute, value, _ := strings.Cut(strings.Trim(r.Filter, "()"), "=")
	found := new(goldap.SearchResult)
	for _, dn := range slices.Sorted(maps.Keys(d.entries)) {
		has := value == "*" || slices.ContainsFunc(d.entries[dn][attribute], func(v string) bool { return goldap.EscapeFilter(v) == value })
		above, below := strings.CutSuffix(dn, ","+r.BaseDN)
		below = below && (r.Scope == goldap.ScopeWholeSubtree || (r.Scope == goldap.ScopeSingleLevel && !strings.Contains(above, ",")))
		if has && ((dn == r.BaseDN && r.Scope != goldap.ScopeSingleLevel) || below) {
			found.Entries = append(found.Entries, goldap.NewEntry(dn, d.entries[dn]))
		}
	}
	return found, nil
}

func TestB12QueryResultsMatchRabbitMQ(t *testing.T) {
	const anna = "cn=anna,dc=d"
	d := &tree{entries: map[string]map[string][]string{
		"dc=d":                 {},
		anna:                   {"mail": {"a@d", "b@d"}, "title": {"chief"}, "empty": {""}, "gaps": {"a", ""}},
		"ou=g,dc=d":            {},
		"cn=users,ou=g,dc=d":   {"member": {anna}},
		"cn=staff,ou=g,dc=d":   {"member": {"cn=users,ou=g,dc=d", "cn=all,ou=g,dc=d"}},
		"cn=all,ou=g,dc=d":     {"member": {"cn=staff,ou=g,dc=d"}}, // a membership cycle
		"cn=a\\,b,ou=g,dc=d":   {"uniqueMember": {anna}},
		"cn=readers,ou=g,dc=d": {"member": {"cn=else,dc=d"}},
	}}
	for _, tt := range []struct {
		query string
		want  string // "error" if the query fails
	}{
		{`{constant, true}.`, "true"},
		{`{constant, false} % no`, "false"},
		{`{exists, "cn=${username},dc=d"}`, "true"},
		{`{exists, "cn=${vhost},dc=d"}`, "nothing there"},
		{`{in_group, "cn=users,ou=g,dc=d"}`, "true"},
		{`{in_group, "cn=readers,ou=g,dc=d"}`, "false"},
		{`{in_group, "cn=none,ou=g,dc=d"}`, "nothing there"},
		{`{'not', {in_group, "cn=none,ou=g,dc=d"}}`, "nothing there"}, // an error, not true: the group may be a list of banned users that exists but is unreadable
		{`{in_group, "cn=${vhost},ou=g,dc=d", "uniqueMember"}`, "true"},
		{`{in_group_nested, "CN=all,ou=g,dc=d"}`, "true"},
		{`{in_group_nested, "cn=all, ou=g,dc=d"}`, "error"},
		{`{in_group_nested, "cn=readers,ou=g,dc=d", "member", subtree}`, "false"},
		{`{in_group_nested, "cn=staff,ou=g,dc=d", "member", onelevel}`, "true"},
		{`{'not', {constant, false}}`, "true"},
		{`{'and', [{constant, true}, {constant, false}, {exists, "gone"}]}`, "false"},
		{`{'and', [{exists, "gone"}, {constant, true}]}`, "error"},
		{`{'and', [{exists, "gone"}, {constant, false}]}`, "false"},
		{`{'or', [{exists, "gone"}, {constant, true}]}`, "true"},
		{`{'or', [{exists, "gone"}, {constant, false}]}`, "error"},
		{`{'or', [{exists, "cn=none,dc=d"}, {exists, "gone"}]}`, "error"}, // the second query's error must be logged, so it takes precedence over the first query's missing entry
		{`{'not', {'and', [{exists, "gone"}]}}`, "error"},                 // negating an error grants nothing
		{`{'and', []}`, "true"},
		{`{'or', []}`, "false"},
		{`{equals, "${permission}", "read"}`, "true"},
		{`{equals, {attribute, "${user_dn}", "mail"}, {string, "b@d"}}`, "true"},
		{`{equals, "c@d", {attribute, "${user_dn}", "mail"}}`, "false"},
		{`{equals, {attribute, "${user_dn}", "mail"}, {attribute, "${user_dn}", "mail"}}`, "true"},
		{`{equals, {attribute, "${user_dn}", "phone"}, {attribute, "${user_dn}", "phone"}}`, "false"},
		{`{equals, {attribute, "gone", "mail"}, "x"}`, "error"},
		{`{match, {attribute, "${user_dn}", "title"}, "^ch"}`, "true"},
		{`{match, {attribute, "${user_dn}", "Title"}, "^ch"}`, "error"},
		{`{match, {attribute, "${user_dn}", "Title"}, "^x"}`, "false"},
		{`{match, "a", {attribute, "${user_dn}", "empty"}}`, "false"},
		{`{match, "a", {attribute, "${user_dn}", "gaps"}}`, "error"},
		{`{equals, {attribute, "dc=d", "title"}, "chief"}`, "true"},
		{`{'not', {match, "` + strings.Repeat("a", 60_000) + `secret", "(?<!no-)secret"}}`, "error"}, // the matcher gives up
		{`{'not', {equals, "${variable_map.username}", "anna"}}`, "error"},
		{`{'or', [{'not', {exists, "cn=none,dc=d"}}, {constant, true}]}`, "nothing there"},
		{`{'or', [{'and', [{exists, "cn=none,dc=d"}, {'not', {exists, "cn=none,dc=d"}}]}, {constant, true}]}`, "true"},
		{`{for, [{permission, "read", {constant, true}}]}`, "error"},
		{`{match, {attribute, "${user_dn}", "mail"}, {attribute, "${user_dn}", "mail"}}`, "false"},
		{`{match, "${name}", "^(?!amq\\.)"}`, "false"},
		{`{match, "${name}", "("}`, "error"},
		{`{for, [{permission, write, {constant, false}}, {permission, read, {for, [{vhost, <<"a,b">>, {constant, true}}]}}]}`, "true"},
		{`{for, [{permission, write, {constant, true}}]}`, "error"},
		{`{for, [{routing_key, "a", {constant, true}}]}`, "error"},
	} {
		query, err := parseQuery(tt.query)
		if err != nil {
			t.Errorf("%s: %v", tt.query, err)
			continue
		}
		got := query(&queryContext{searcher: d, groups: "ou=g,dc=d", variables: map[string]string{
			"username": "anna", "user_dn": anna, "vhost": "a,b", "permission": "read", "name": "amq.x"}})
		said, err := fmt.Sprint(got.certainly(yes)), got.doubt
		if errors.Is(err, errNoEntry) {
			said = "nothing there"
		} else if err != nil {
			said = "error"
		}
		if said != tt.want {
			t.Errorf("%.200s: %v, %v; want %s", tt.query, got, err, tt.want)
		}
	}
}

func TestInvalidLDAPQueriesAreRejected(t *testing.T) {
	for text, want := range map[string]string{
		"": "unexpected end of the Erlang term", "{constant, true": "unexpected end of the Erlang term", `{exists, "a`: "unexpected end of the Erlang term",
		"true": "true is not a valid LDAP query", "{constant}": "{constant} is not a valid LDAP query", "{constant, yes}": "{constant, yes} is not a valid LDAP query", "{maybe, true}": "{maybe, true} is not a valid LDAP query",
		`{in_group, "a", "b", c}`: `{in_group, "a", "b", c} is not a valid LDAP query`, `{in_group_nested, "a", "b", c}`: `{in_group_nested, "a", "b", c} is not a valid LDAP query`, `{exists, []}`: "{exists, []} is not a valid LDAP query",
		"{constant, true} {": `unexpected "{" after the Erlang term`, "{constant true}": `found "true}", expected a comma or }`, "Constant": `"Constant" is not a valid Erlang term`,
		"{'and', {constant, true}}": "{constant, true} is not a list of queries", "{for, [{a, b}]}": "{a, b} is not a {Variable, Value, Query} tuple", "{for, a}": "a is not a list of {Variable, Value, Query} tuples",
		`{equals, a, "b"}`: "a is not a string or attribute query", `{exists, "\xg"}`: `found "xg\"}", expected a valid escape sequence`, `{exists, <<"a"}`: "missing >> at the end of an Erlang binary",
		strings.Repeat("[", 65): "the Erlang term is nested more than 64 levels deep",
	} {
		if err := CheckQuery(text); err == nil || err.Error() != want {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
	for text, want := range map[string]string{
		"{a, b}": "{a, b} is not a list of tag queries such as [{administrator, {constant, false}}]", "[a]": "a is not a {Tag, Query} pair", "[{[], {constant, true}}]": "[] is not a valid user tag; write a name without double quotes", "[{a, b}]": "b is not a valid LDAP query",
	} {
		if err := CheckTags(text); err == nil || err.Error() != want {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
}

// A user name cannot inject DN components, variables or filters.
func TestUserNamesAreEscaped(t *testing.T) {
	for _, tt := range []struct{ pattern, user, want string }{
		{"cn=${username},dc=d", "anna,ou=chiefs", `cn=anna\,ou=chiefs,dc=d`},
		{"cn=${username},dc=d", "${ad_user}", "cn=${ad_user},dc=d"},
		{"${username}@d", `D\anna`, `D\anna@d`},
		{"${ad_user}@${ad_domain}.d", `D\anna`, "anna@D.d"},
		{"${ad_user}", `D\a\b`, `a\b`},
		{"${ad_user}", "anna", "${ad_user}"},
		{"${username}", "cn=anna,dc=d", "cn=anna,dc=d"},
	} {
		if got := fillDN(tt.pattern, userVariables(tt.user)); got != tt.want {
			t.Errorf("%s of %s: %s, want %s", tt.pattern, tt.user, got, tt.want)
		}
	}
	for value, filter := range map[string]string{"*)(a=b": `(uid=\2a\29\28a=b)`, "": "(uid=)"} {
		d := &tree{}
		if found, err := search(d, "dc=d", goldap.ScopeWholeSubtree, "uid", value); !errors.Is(err, errNoEntry) || found != nil || d.asked[0] != "dc=d "+filter {
			t.Errorf("%q: %v, %v, asked %q", value, found, err, d.asked)
		}
	}
}

func FuzzQuery(f *testing.F) {
	queries := []string{
		`{for, [{permission, write, {in_group, "cn=a"}}]}.`, `[{administrator, {'or', [{constant, true}]}}]`, `{match, <<"a">>, "\\" % x`,
		`{'and', [{'not', {exists, "cn=${username},dc=d"}}, {in_group_nested, "cn=a", "member", subtree}]}`,
		`{match, {attribute, "${user_dn}", "mail"}, {string, "^(?!x)[${username}]\\Q${username}"}}`, `{equals, "${username}", <<"a">>}`,
	}
	for i, value := range awkwardValues {
		f.Add(queries[i%len(queries)], value)
	}
	f.Fuzz(func(t *testing.T, s, user string) {
		if len(user) > 255 {
			return
		}
		checkValue(t, user)
		var checks []check
		if query, err := parseQuery(s); err == nil {
			checks = append(checks, query)
		}
		if tags, err := parseTags(s); err == nil {
			for _, tag := range tags {
				checks = append(checks, tag.query)
			}
		}
		variables := userVariables(user)
		variables["user_dn"], variables["permission"] = user, "write"
		for _, query := range checks {
			if got := query(&queryContext{searcher: &tree{}, variables: variables}); got.outcome >= failed && got.doubt == nil {
				t.Errorf("%q failed without an error", s)
			}
		}
	})
}

func TestTermsOfTheWrongTypeAreRejected(t *testing.T) {
	for _, query := range []string{
		`{in_group, "cn=a", member}`, `{in_group_nested, "cn=a", "member", "subtree"}`, `{equals, {attribute, "cn=a", mail}, "a"}`,
		`{equals, {attribute, {a}, "mail"}, "a"}`, `{for, [{"vhost", <<"a">>, {constant, true}}]}`, `{for, [{peeraddr, {256,0,0,1}, {constant, true}}]}`,
	} {
		if CheckQuery(query) == nil {
			t.Errorf("%s is accepted", query)
		}
	}
	if CheckTags(`[{"administrator", {constant, true}}]`) == nil {
		t.Error("a string is accepted as a tag")
	}
}
