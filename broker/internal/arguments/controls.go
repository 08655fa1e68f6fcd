package arguments

import (
	"errors"
	"fmt"

	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/typed"
)

// fractional converts a number that may have a fraction. Integers and doubles are canonical.
func fractional(v any) (any, bool) {
	if _, double := v.(float64); double {
		return v, false
	}
	if _, err := typed.Integer(v); err == nil {
		return integer(v)
	}
	n, err := typed.Float(v)
	return n, err == nil
}

// checkControl returns the end of a sentence that starts with the value, or nil if the value is valid for a queue with these arguments.
func checkControl(c policy.Control, all topology.Arguments) error {
	switch v := all[c.Argument()]; {
	case v == nil:
	case !c.Streams && policy.KindOf(all) == policy.Stream:
		return errors.New("is not supported for streams")
	case !c.Valid(v):
		return errors.New("is not " + c.Values)
	}
	return nil
}

// IgnoredControls returns a warning for each declared control argument that has no effect because q predates cluster level 4.
func IgnoredControls(q *topology.Queue, declared topology.Arguments) (warnings []string) {
	for _, name := range q.IgnoredControls(declared) {
		warnings = append(warnings, fmt.Sprintf("argument %s has no effect on a queue that was declared below cluster level 4; use a policy instead", name))
	}
	return warnings
}
