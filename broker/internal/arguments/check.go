package arguments

import (
	"errors"
	"fmt"
	"math"

	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/typed"
)

// unchecked lists the queue arguments that take effect but that the state machine stores without validation, as RabbitMQ does.
var unchecked = [...]struct {
	name  string
	check func(v any) error
}{
	{"x-delivery-limit", atLeast(math.MinInt64)},
	{"x-delayed-retry-type", retryType},
	{"x-delayed-retry-min", atLeast(0)},
	{"x-delayed-retry-max", atLeast(0)},
}

func atLeast(least int64) func(any) error {
	return func(v any) error {
		_, err := typed.IntegerIn(v, least, math.MaxInt64)
		return err
	}
}

func retryType(v any) error {
	switch text, _ := typed.Name(v); text {
	case "all", "failed", "returned", "disabled":
		return nil
	}
	return errors.New("is not one of all, failed, returned and disabled")
}

// CheckQueue refuses a value that the state machine would store and then ignore. It skips void values, which mean "not set", and the values
// in stored, which holds the arguments of the queue if it exists.
func CheckQueue(q *topology.Queue, stored topology.Arguments) error {
	for _, a := range unchecked {
		v := q.Arguments[a.name]
		if v == nil || topology.SameValue(stored[a.name], v) {
			continue
		}
		if err := a.check(v); err != nil {
			return invalid(q, a.name, err)
		}
	}
	for _, c := range policy.Controls() {
		name := c.Argument()
		if err := checkControl(c, q.Arguments); err != nil && !topology.SameValue(stored[name], q.Arguments[name]) {
			return invalid(q, name, err)
		}
	}
	return nil
}

func invalid(q *topology.Queue, name string, cause error) error {
	text := fmt.Sprintf("invalid arg '%s' for queue '%s' in vhost '%s': %s %v", name, q.Name, q.VHost, typed.Quote(q.Arguments[name]), cause)
	return &topology.Error{Kind: topology.ErrPreconditionFailed, Text: text}
}

// Ineffective returns a warning for each stored value that does not have the effect that it seems to have. Such a value comes from an
// earlier release, a backup or another broker.
func (k Kind) Ineffective(stored topology.Arguments) (warnings []string) {
	for _, key := range known[k] {
		v := stored[key]
		if _, double := v.(float64); v == nil || double || key == "x-queue-mode" || key == "x-queue-version" || key == "x-queue-master-locator" {
			continue // the state machine reads a whole double, and the three arguments never have an effect
		}
		if canonical, changed := convert(key, v); changed {
			warnings = append(warnings, fmt.Sprintf("argument %s is stored as %s and is not read as %s; delete the %s and declare it again",
				key, typed.Quote(v), typed.Quote(canonical), k))
		}
	}
	for _, a := range unchecked {
		if v := stored[a.name]; k == Queue && v != nil && a.check(v) != nil {
			warnings = append(warnings, fmt.Sprintf("argument %s has no effect: %s %v", a.name, typed.Quote(v), a.check(v)))
		}
	}
	for _, c := range policy.Controls() {
		if err := checkControl(c, stored); k == Queue && err != nil {
			warnings = append(warnings, fmt.Sprintf("argument %s has no effect: %s %v", c.Argument(), typed.Quote(stored[c.Argument()]), err))
		}
	}
	return warnings
}
