package ldap

import (
	"errors"
	"fmt"
)

// outcome is the value that RabbitMQ computes for a query.
type outcome uint8

const (
	no outcome = iota
	yes
	failed  // an error. An enclosing "or" continues with its next query.
	aborted // an exception. It refuses access whatever the enclosing queries are.
)

// result is the result of a boolean query. It grants access only if RabbitMQ would, and only without a doubt.
type result struct {
	outcome outcome
	// doubt is an error on which the outcome depends. RabbitMQ reads some errors as false, which an enclosing "not" turns into a grant.
	// It is always set if the outcome is failed or aborted.
	doubt error
}

func certain(value bool) result {
	if value {
		return result{outcome: yes}
	}
	return result{outcome: no}
}

func (r result) certainly(o outcome) bool { return r.outcome == o && r.doubt == nil }

func (r result) negated() result {
	switch r.outcome {
	case yes:
		return result{no, r.doubt}
	case no:
		return result{yes, r.doubt}
	case failed:
		return result{aborted, fmt.Errorf("cannot evaluate a 'not' query: %w", r.doubt)}
	default:
		return r
	}
}

// despite handles a mistake that RabbitMQ overlooks, such as an attribute name in the wrong case. r is RabbitMQ's result, and intended is
// the result without the mistake. If they differ, either could admit a user whom the operator has excluded, so the result is in doubt.
func (r result) despite(mistake error, intended result) result {
	if !intended.certainly(r.outcome) {
		r.doubt = mistake
	}
	return r
}

// worseError returns the more serious of two errors. Any other error outranks errNoEntry, and the first error wins a tie.
func worseError(a, b error) error {
	if a == nil || (b != nil && errors.Is(a, errNoEntry)) {
		return b
	}
	return a
}
