package ldap

import (
	"errors"
	"fmt"

	"github.com/warrenmq/warren/internal/erlang"
)

var errNoBranch = errors.New("no branch of the 'for' query matches")

// branch is one {Variable, Value, Query} of a "for" query.
type branch struct {
	variable, value string
	query           check
	mistake         error // set if Value has another Erlang type than the variable, so that RabbitMQ never takes the branch
}

// toBranches compiles a query that branches on the value of a variable: [{permission, read, Query}, ...].
func toBranches(t any) (check, error) {
	of, ok := t.(list)
	if !ok {
		return nil, fmt.Errorf("%v is not a list of {Variable, Value, Query} tuples", t)
	}
	branches := make([]branch, len(of))
	for i, item := range of {
		var err error
		if branches[i], err = toBranch(item); err != nil {
			return nil, err
		}
	}
	return func(q *queryContext) result { return follow(branches, q) }, nil
}

func toBranch(t any) (b branch, err error) {
	invalid := fmt.Errorf("%v is not a {Variable, Value, Query} tuple", t)
	three, _ := t.(tuple)
	if len(three) != 3 {
		return b, invalid
	}
	variable, isVariable := three[0].(atom)
	value, isValue := word(three[1])
	_, isAtom := three[1].(atom)
	_, isBinary := three[1].(erlang.Binary)
	fits, form := isBinary, `<<%q>>`
	switch variable {
	case "resource", "permission":
		fits, form = isAtom, `%s`
	case "user_dn":
		fits, form = !isAtom && !isBinary, `%q`
	case peerVariable:
		value, isValue = address(three[1])
		fits = true
	}
	if !isVariable || !isValue {
		return b, invalid
	}
	b = branch{variable: string(variable), value: value}
	if !fits {
		b.mistake = fmt.Errorf("the variable %s never equals %v in a 'for' query; write "+form, variable, three[1], value)
	}
	b.query, err = toCheck(three[2])
	return b, err
}

// address returns the text of an IP address in Erlang's notation: a tuple of 4 bytes, or of 8 numbers with 16 bits.
func address(t any) (text string, ok bool) {
	ip, ok := erlang.IPAddress(t)
	if !ok {
		return "", false
	}
	return ip.Unmap().String(), true
}

// follow evaluates the first branch that matches.
func follow(branches []branch, q *queryContext) result {
	for i, b := range branches {
		value, known := q.variables[b.variable]
		switch {
		case !known:
			return result{failed, fmt.Errorf("%w: variable %s is not available in this query", errNoBranch, b.variable)}
		case value != b.value:
		case b.mistake != nil:
			return follow(branches[i+1:], q).despite(b.mistake, b.query(q))
		default:
			return b.query(q)
		}
	}
	return result{failed, errNoBranch}
}
