package ldap

import (
	"fmt"
	"unicode"
	"unicode/utf8"

	goldap "github.com/go-ldap/ldap/v3"

	"github.com/warrenmq/warren/internal/erlang"
)

// check is a boolean query.
type check func(*queryContext) result

type tagQuery struct {
	name  string
	query check
}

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
	t, err := erlang.ParseWithBinaries(s)
	if err != nil {
		return nil, err
	}
	return toCheck(t)
}

// parseTags parses a list of {Tag, Query} pairs.
func parseTags(s string) (tags []tagQuery, err error) {
	t, err := erlang.ParseWithBinaries(s)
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
		name, ok := pair[0].(atom)
		if !ok {
			return nil, fmt.Errorf("%v is not a valid user tag; write a name without double quotes", pair[0])
		}
		query, err := toCheck(pair[1])
		if err != nil {
			return nil, err
		}
		tags = append(tags, tagQuery{string(name), query})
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
		return func(*queryContext) result { return certain(granted) }, nil
	case kind == "for" && len(args) == 1:
		return toBranches(args[0])
	case kind == "not" && len(args) == 1:
		inner, err := toCheck(args[0])
		return func(q *queryContext) result { return inner(q).negated() }, err
	case kind == "and" && len(args) == 1:
		return toAll(args[0], no)
	case kind == "or" && len(args) == 1:
		return toAll(args[0], yes)
	case kind == "equals" && len(args) == 2:
		return toComparison(equal, args[0], args[1], fill)
	case kind == "match" && len(args) == 2:
		return toComparison(match, args[0], args[1], fillExpression)
	}
	terms := [3]string{1: "member", 2: "subtree"} // group, member attribute and search scope
	for i, a := range args {
		if i == len(terms) {
			return nil, unknown
		}
		terms[i], _ = word(a)
		if _, isAtom := a.(atom); terms[i] == "" || isAtom != (i == 2) { // only the scope is an atom
			return nil, unknown
		}
	}
	dn, member := terms[0], terms[1]
	scope, known := scopes[terms[2]]
	switch {
	case kind == "exists" && len(args) == 1:
		return func(q *queryContext) result { return q.has(dn, anyEntry) }, nil
	case kind == "in_group" && len(args) <= 2:
		return func(q *queryContext) result { return q.has(dn, equality(member, q.variables["user_dn"])) }, nil
	case kind == "in_group_nested" && known:
		return func(q *queryContext) result { return q.inNested(dn, member, scope) }, nil
	}
	return nil, unknown
}

var scopes = map[string]int{
	"subtree":     goldap.ScopeWholeSubtree,
	"singlelevel": goldap.ScopeSingleLevel, "single_level": goldap.ScopeSingleLevel, "onelevel": goldap.ScopeSingleLevel, "one_level": goldap.ScopeSingleLevel,
}

// toAll compiles an "or" or an "and" query. decisive is the subquery result that ends the evaluation: yes for "or", no for "and".
func toAll(t any, decisive outcome) (check, error) {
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
	return func(q *queryContext) result {
		all := result{outcome: decisive}.negated()
		for _, query := range queries {
			// RabbitMQ skips the rest of an "or" after a yes, and the rest of an "and" after anything else. Such a query still runs here
			// while the result is in doubt, because it may settle that result.
			skipped := (all.outcome == yes) == (decisive == yes)
			r := query(q)
			switch {
			case r.certainly(decisive), r.outcome == aborted && !skipped:
				return r
			case skipped:
				r.outcome = decisive
			}
			all = result{r.outcome, worseError(all.doubt, r.doubt)}
		}
		return all
	}, nil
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
	if name, ok := t.(atom); ok {
		return string(name), true
	}
	return characters(t)
}

// characters returns the text of a string or a binary.
func characters(t any) (string, bool) {
	switch t := t.(type) {
	case str:
		return decodeBytes(string(t)), true
	case erlang.Binary:
		return string(t), true
	case list:
		return "", len(t) == 0
	}
	return "", false
}

// decodeBytes decodes a string whose characters spell out UTF-8, as "\303\244" does for "ä". Queries have such strings because RabbitMQ
// takes each character as one byte. Any other string is returned unchanged.
func decodeBytes(s string) string {
	var raw []byte
	for _, c := range s {
		if c > unicode.MaxLatin1 {
			return s
		}
		raw = append(raw, byte(c))
	}
	if !utf8.Valid(raw) {
		return s
	}
	return string(raw)
}
