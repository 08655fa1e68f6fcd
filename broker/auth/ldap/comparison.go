package ldap

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/pattern"
	"github.com/warrenmq/warren/internal/erlang"
)

// operand is the result of a string query.
type operand struct {
	values    []string // none for a missing attribute, and several for a multi-valued one
	attribute bool
	err       error

	mistake  error    // see result.despite
	intended []string // the values without the mistake
}

func (o operand) corrected() operand {
	if o.mistake != nil {
		o.values = o.intended
	}
	return o
}

// malformed reports whether the operand has values that RabbitMQ fails to compare.
func (o operand) malformed() bool {
	return len(o.values) > 1 && slices.ContainsFunc(o.values, func(v string) bool { return v == "" || !utf8.ValidString(v) })
}

var errMalformed = errors.New("cannot compare a multi-valued attribute that has an empty or binary value")

// text is a string query.
type text func(*queryContext) operand

// filler expands the variables in a pattern.
type filler func(pattern string, variables map[string]string) string

// toComparison compiles an "equals" or a "match" query.
func toComparison(compare func(a, b operand) result, first, second any, fillSecond filler) (check, error) {
	a, errA := toText(first, fill)
	b, errB := toText(second, fillSecond)
	return func(q *queryContext) result {
		x, y := a(q), b(q)
		if err := worseError(x.err, y.err); err != nil {
			return result{no, err}
		}
		if x.malformed() || y.malformed() {
			return result{aborted, errMalformed}
		}
		r := compare(x, y)
		if mistake := cmp.Or(x.mistake, y.mistake); mistake != nil {
			return r.despite(mistake, compare(x.corrected(), y.corrected()))
		}
		return r
	}, errors.Join(errA, errB)
}

// toText compiles a string query.
func toText(t any, substitute filler) (text, error) {
	if s, ok := characters(t); ok {
		return unlessBinary(t, template(s, substitute)), nil
	}
	switch of, _ := t.(tuple); {
	case len(of) == 2 && of[0] == atom("string"):
		if s, ok := characters(of[1]); ok {
			return template(s, substitute), nil
		}
	case len(of) == 3 && of[0] == atom("attribute"):
		dn, isDN := characters(of[1])
		name, isName := characters(of[2])
		if isDN && isName {
			return unlessBinary(of[2], func(q *queryContext) operand { return q.attribute(dn, name) }), nil
		}
	}
	return nil, fmt.Errorf("%v is not a string or attribute query", t)
}

// unlessBinary returns query, or a query without a value if t is a binary, because RabbitMQ needs a string there.
func unlessBinary(t any, query text) text {
	b, is := t.(erlang.Binary)
	if !is {
		return query
	}
	mistake := fmt.Errorf("the query needs a string in place of %v; write %q", b, string(b))
	return func(q *queryContext) operand {
		o := query(q).corrected()
		o.values, o.intended, o.mistake = nil, o.values, mistake
		return o
	}
}

// RabbitMQ passes these two variables to the HTTP backend, but not to LDAP queries.
var (
	withoutVariableMap = strings.NewReplacer("${variable_map.username}", "${username}", "${variable_map.vhost}", "${vhost}")
	errVariableMap     = errors.New("LDAP queries have no ${variable_map.username} or ${variable_map.vhost}; write ${username} or ${vhost}")
)

// template returns the query for a string with variables.
func template(s string, substitute filler) text {
	intended := withoutVariableMap.Replace(s)
	return func(q *queryContext) operand {
		o := operand{values: []string{substitute(s, q.variables)}}
		if intended != s {
			o.mistake, o.intended = errVariableMap, []string{substitute(intended, q.variables)}
		}
		return o
	}
}

// equal compares two lists of values. If one list has a single value, equal reports whether the other list contains that value. Otherwise
// it reports whether the lists are identical and not empty.
func equal(a, b operand) result {
	switch {
	case len(a.values) == 1:
		return certain(slices.Contains(b.values, a.values[0]))
	case len(b.values) == 1:
		return certain(slices.Contains(a.values, b.values[0]))
	}
	return certain(len(a.values) > 0 && slices.Equal(a.values, b.values))
}

// match reports whether any expression matches any text. As in RabbitMQ, the result is false if both sides have several values. It is also
// false if either side is empty, unless both are plain strings. An empty attribute therefore is no expression that matches everything.
func match(texts, expressions operand) result {
	r := certain(false)
	several := len(texts.values) > 1 && len(expressions.values) > 1
	empty := len(texts.values) == 0 || slices.Contains(texts.values, "") || slices.Contains(expressions.values, "")
	if several || (empty && (texts.attribute || expressions.attribute)) {
		return r
	}
	for _, e := range expressions.values {
		p, err := pattern.Compile(e)
		if err != nil {
			return result{aborted, fmt.Errorf("%q is not a valid regular expression: %w", e, err)}
		}
		for _, t := range texts.values {
			matched, finished := p.TryMatch(t)
			if matched {
				return certain(true)
			}
			if !finished {
				r.doubt = fmt.Errorf("the regular expression %.200q needs more than %d steps for a text of %d bytes; simplify it", e, pattern.MaxSteps, len(t))
			}
		}
	}
	return r
}
