package ldap

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	goldap "github.com/go-ldap/ldap/v3"

	"github.com/warrenmq/warren/broker/pattern"
	"github.com/warrenmq/warren/internal/erlang"
)

// searcher is a connection to a directory.
type searcher interface {
	Search(*goldap.SearchRequest) (*goldap.SearchResult, error)
}

// queryContext holds the inputs for evaluating a query.
type queryContext struct {
	searcher
	variables map[string]string
	groups    string // search base for nested groups
}

// check is a boolean query. An error counts as neither true nor false, so an enclosing query such as "not" cannot turn it into a grant.
type check func(*queryContext) (bool, error)

// text is a string query. It may return several values for a multi-valued attribute.
type text func(*queryContext) ([]string, error)

type tagQuery struct {
	name  string
	query check
}

const (
	anyEntry        = "(objectClass=*)" // a filter that every entry matches
	maxNestedGroups = 1000              // limit on a user's nested groups
)

// errNoEntry reports a missing LDAP entry. This is an error, not a false result, because servers also report unreadable entries as missing.
// With a false result, the query "not in the banned group" would admit everyone if that group were unreadable.
var errNoEntry = errors.New("LDAP entry does not exist or is not readable")

// CheckQuery validates an authorization query.
func CheckQuery(s string) error {
	_, err := parseQuery(s)
	return err
}

// CheckTags validates a value for Config.Tags.
func CheckTags(s string) error {
	_, err := parseTags(s)
	return err
}

// parseQuery parses a RabbitMQ LDAP query, which is written as an Erlang term.
func parseQuery(s string) (check, error) {
	t, err := erlang.Parse(s)
	if err != nil {
		return nil, err
	}
	return toCheck(t)
}

// parseTags parses a list of {Tag, Query} pairs.
func parseTags(s string) (tags []tagQuery, err error) {
	t, err := erlang.Parse(s)
	if err != nil {
		return nil, err
	}
	pairs, ok := t.(list)
	if !ok {
		return nil, fmt.Errorf("%v is not a list of tag queries such as [{administrator, {constant, false}}]", t)
	}
	for _, p := range pairs {
		pair, _ := p.(tuple)
		if len(pair) != 2 {
			return nil, fmt.Errorf("%v is not a {Tag, Query} pair", p)
		}
		name, ok := word(pair[0])
		if !ok {
			return nil, fmt.Errorf("%v is not a valid user tag", pair[0])
		}
		query, err := toCheck(pair[1])
		if err != nil {
			return nil, err
		}
		tags = append(tags, tagQuery{name, query})
	}
	return tags, nil
}

// toCheck compiles any of RabbitMQ's boolean queries.
func toCheck(t any) (check, error) {
	unknown := fmt.Errorf("%v is not a valid LDAP query", t)
	of, _ := t.(tuple)
	if len(of) < 2 {
		return nil, unknown
	}
	kind, _ := of[0].(atom)
	args := of[1:]
	switch {
	case kind == "constant" && len(args) == 1 && (args[0] == atom("true") || args[0] == atom("false")):
		granted := args[0] == atom("true")
		return func(*queryContext) (bool, error) { return granted, nil }, nil
	case kind == "for" && len(args) == 1:
		return toBranches(args[0])
	case kind == "not" && len(args) == 1:
		inner, err := toCheck(args[0])
		return func(q *queryContext) (bool, error) {
			granted, err := inner(q)
			return !granted && err == nil, err
		}, err
	case (kind == "and" || kind == "or") && len(args) == 1:
		return toAll(args[0], kind == "or")
	case (kind == "equals" || kind == "match") && len(args) == 2:
		compare, fillSecond := equal, fill
		if kind == "match" {
			compare, fillSecond = match, fillExpression
		}
		a, errA := toText(args[0], fill)
		b, errB := toText(args[1], fillSecond)
		return func(q *queryContext) (bool, error) {
			x, errX := a(q)
			y, errY := b(q)
			if err := worseError(errX, errY); err != nil {
				return false, err
			}
			return compare(x, y)
		}, errors.Join(errA, errB)
	}
	terms := [3]string{1: "member", 2: "subtree"} // group, member attribute and search scope
	for i, a := range args {
		if i == len(terms) {
			return nil, unknown
		}
		var ok bool
		if terms[i], ok = word(a); !ok {
			return nil, unknown
		}
	}
	dn, member := terms[0], terms[1]
	scope, known := scopes[terms[2]]
	switch {
	case kind == "exists" && len(args) == 1:
		return func(q *queryContext) (bool, error) { return q.has(dn, anyEntry) }, nil
	case kind == "in_group" && len(args) <= 2:
		return func(q *queryContext) (bool, error) { return q.has(dn, equality(member, q.variables["user_dn"])) }, nil
	case kind == "in_group_nested" && known:
		return func(q *queryContext) (bool, error) { return q.inNested(dn, member, scope) }, nil
	}
	return nil, unknown
}

var scopes = map[string]int{
	"subtree":     goldap.ScopeWholeSubtree,
	"singlelevel": goldap.ScopeSingleLevel, "single_level": goldap.ScopeSingleLevel, "onelevel": goldap.ScopeSingleLevel, "one_level": goldap.ScopeSingleLevel,
}

// toBranches compiles a query that branches on the value of a variable: [{permission, read, Query}, ...].
func toBranches(t any) (check, error) {
	type branch struct {
		variable, value string
		query           check
	}
	var branches []branch
	of, ok := t.(list)
	for _, item := range of {
		three, _ := item.(tuple)
		if len(three) != 3 {
			return nil, fmt.Errorf("%v is not a {Variable, Value, Query} tuple", item)
		}
		variable, isVariable := word(three[0])
		value, isValue := word(three[1])
		query, err := toCheck(three[2])
		if err != nil {
			return nil, err
		}
		ok = ok && isVariable && isValue
		branches = append(branches, branch{variable, value, query})
	}
	if !ok {
		return nil, fmt.Errorf("%v is not a list of {Variable, Value, Query} tuples", t)
	}
	return func(q *queryContext) (bool, error) {
		for _, b := range branches {
			value, known := q.variables[b.variable]
			if !known {
				return false, fmt.Errorf("variable %s is not available in this query", b.variable)
			}
			if value == b.value {
				return b.query(q)
			}
		}
		return false, errors.New("no branch of the 'for' query matches")
	}, nil
}

// toAll compiles an "or" or an "and" query. decisive is the subquery result that ends the evaluation: true for "or", false for "and".
func toAll(t any, decisive bool) (check, error) {
	of, ok := t.(list)
	if !ok {
		return nil, fmt.Errorf("%v is not a list of queries", t)
	}
	queries := make([]check, len(of))
	for i, item := range of {
		var err error
		if queries[i], err = toCheck(item); err != nil {
			return nil, err
		}
	}
	return func(q *queryContext) (bool, error) {
		var failed error
		for _, query := range queries {
			granted, err := query(q)
			if err == nil && granted == decisive {
				return decisive, nil
			}
			failed = worseError(failed, err)
		}
		return !decisive && failed == nil, failed
	}, nil
}

// worseError returns the more serious of two errors. Any other error outranks errNoEntry, and the first error wins a tie.
func worseError(a, b error) error {
	if a == nil || (b != nil && errors.Is(a, errNoEntry)) {
		return b
	}
	return a
}

// toText compiles a string-valued query. It calls substitute to expand the query's variables.
func toText(t any, substitute func(string, map[string]string) string) (text, error) {
	if s, ok := t.(str); ok {
		return func(q *queryContext) ([]string, error) { return []string{substitute(string(s), q.variables)}, nil }, nil
	}
	of, _ := t.(tuple)
	words := make([]string, len(of))
	for i, a := range of {
		words[i], _ = word(a)
	}
	switch {
	case len(of) == 2 && of[0] == atom("string"):
		return toText(of[1], substitute)
	case len(of) == 3 && of[0] == atom("attribute"):
		return func(q *queryContext) ([]string, error) { return q.attribute(words[1], words[2]) }, nil
	}
	return nil, fmt.Errorf("%v is not a string or attribute query", t)
}

// equal compares two lists of values. If one list has a single value, equal reports whether the other list contains that value. Otherwise
// it reports whether the lists are identical and not empty.
func equal(a, b []string) (bool, error) {
	switch {
	case len(a) == 1:
		return slices.Contains(b, a[0]), nil
	case len(b) == 1:
		return slices.Contains(a, b[0]), nil
	}
	return len(a) > 0 && slices.Equal(a, b), nil
}

// match reports whether any expression matches any text. As in RabbitMQ, the result is false if both lists have several values.
func match(texts, expressions []string) (bool, error) {
	if len(texts) > 1 && len(expressions) > 1 {
		return false, nil
	}
	for _, e := range expressions {
		p, err := pattern.Compile(e)
		if err != nil {
			return false, fmt.Errorf("%q is not a valid regular expression: %w", e, err)
		}
		for _, t := range texts {
			if p.Match(t) {
				return true, nil
			}
		}
	}
	return false, nil
}

// has reports whether the entry at dn matches filter.
func (q *queryContext) has(dn, filter string) (bool, error) {
	found, err := searchFilter(q, fillDN(dn, q.variables), goldap.ScopeBaseObject, filter)
	return len(found) > 0, err
}

func (q *queryContext) attribute(dn, name string) ([]string, error) {
	found, err := searchFilter(q, fillDN(dn, q.variables), goldap.ScopeBaseObject, anyEntry, name)
	if err != nil || len(found) == 0 {
		return nil, err
	}
	return found[0].GetEqualFoldAttributeValues(name), nil
}

// inNested reports whether the user is a direct or indirect member of a group.
func (q *queryContext) inNested(group, member string, scope int) (bool, error) {
	wanted := canonical(fillDN(group, q.variables))
	open, seen := []string{q.variables["user_dn"]}, make(map[string]bool)
	for len(open) > 0 {
		groups, err := search(q, q.groups, scope, member, open[0])
		if err != nil {
			return false, err
		}
		open = open[1:]
		for _, g := range groups {
			name := canonical(g.DN)
			if name == wanted {
				return true, nil
			}
			if !seen[name] {
				seen[name] = true
				open = append(open, g.DN)
			}
		}
		if len(seen) > maxNestedGroups {
			return false, fmt.Errorf("the user belongs to more than %d LDAP groups", maxNestedGroups)
		}
	}
	return false, nil
}

// equality returns the LDAP filter (attribute=value).
func equality(attribute, value string) string {
	return "(" + attribute + "=" + goldap.EscapeFilter(value) + ")"
}

// search returns the entries whose attribute equals value.
func search(in searcher, base string, scope int, attribute, value string) ([]*goldap.Entry, error) {
	return searchFilter(in, base, scope, equality(attribute, value))
}

// searchFilter returns the requested attributes of the entries that match filter.
func searchFilter(in searcher, base string, scope int, filter string, wanted ...string) ([]*goldap.Entry, error) {
	if wanted == nil {
		wanted = []string{"1.1"} // no attributes (RFC 4511, section 4.5.1.8)
	}
	found, err := in.Search(goldap.NewSearchRequest(base, scope, goldap.NeverDerefAliases, 0, 0, false, filter, wanted, nil))
	switch {
	case goldap.IsErrorWithCode(err, goldap.LDAPResultNoSuchObject):
		return nil, fmt.Errorf("%s: %w", base, errNoEntry)
	case err != nil:
		return nil, err
	}
	return found.Entries, nil
}

// canonical normalizes a DN for comparison.
func canonical(dn string) string {
	if parsed, err := goldap.ParseDN(dn); err == nil {
		dn = parsed.String()
	}
	return strings.ToLower(dn)
}

// These types represent the Erlang terms in a query.
type (
	atom  = erlang.Atom
	str   = erlang.String
	tuple = erlang.Tuple
	list  = erlang.List
)

// word returns the text of an atom or a string.
func word(t any) (string, bool) {
	switch t := t.(type) {
	case atom:
		return string(t), true
	case str:
		return string(t), true
	}
	return "", false
}
