package arguments

import (
	"errors"
	"fmt"
	"math"
	"strings"

	"github.com/warrenmq/warren/broker/internal/before/policy"
	"github.com/warrenmq/warren/broker/internal/before/topology"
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
	{policy.TimeoutActionArgument, timeoutAction},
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

func timeoutAction(v any) error {
	if text, _ := typed.Name(v); policy.ParseTimeoutAction(text) == "" {
		return errors.New("is not one of cancel and close")
	}
	return nil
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

// IgnoredControls returns a warning for each declared control argument that has no effect because q predates cluster level 4. It also
// warns of a timeout action that differs from q's, which a redeclaration does not compare.
func IgnoredControls(q *topology.Queue, declared topology.Arguments) (warnings []string) {
	for _, name := range q.IgnoredControls(declared) {
		warnings = append(warnings, fmt.Sprintf("argument %s has no effect on a queue that was declared below cluster level 4; use a policy instead", name))
	}
	if name := policy.TimeoutActionArgument; declared[name] != nil && !topology.SameValue(declared[name], q.Arguments[name]) {
		warnings = append(warnings, fmt.Sprintf("argument %s does not change an existing queue; set it on the consumer instead", name))
	}
	return warnings
}

// CheckRetries refuses a new queue whose arguments for delayed retries cannot work, unless its policies supply what is missing. A policy
// alone never causes a refusal, because the client cannot correct it. A queue that running clients create again at each reconnect only gets
// RetryWarnings, or an upgrade would stop those clients.
func CheckRetries(t *topology.Topology, declared *topology.Queue) error {
	if declared.Exclusive || declared.AutoDelete || !declared.Durable {
		return nil
	}
	q := *declared
	t.Complete(&q) // the virtual host's default may make it a stream
	if _, fault := policy.RetryFault(q.Arguments, nil, nil); fault == "" {
		return nil
	}
	effective := func(operator bool) *policy.Policy {
		if list := t.MatchingPolicies(q.VHost, operator, policy.KindOf(q.Arguments), q.Name); len(list) > 0 {
			return list[0]
		}
		return nil
	}
	key, fault := policy.RetryFault(q.Arguments, effective(false), effective(true))
	if fault == "" {
		return nil
	}
	text := fmt.Sprintf("invalid arg 'x-%s' for queue '%s' in vhost '%s': it %s", key, q.Name, q.VHost, fault)
	return &topology.Error{Kind: topology.ErrPreconditionFailed, Text: text}
}

// RetryWarnings returns a warning if the delayed retries of a stored queue do not work as its arguments and policies say.
func RetryWarnings(t *topology.Topology, q *topology.Queue) []string {
	user, operator := t.QueuePolicies(q)
	if key, fault := policy.RetryFault(q.Arguments, user, operator); fault != "" {
		return []string{key + " " + fault}
	}
	return nil
}

const (
	milliseconds = "a whole number of milliseconds, such as 60000"
	byteCount    = "a whole number of bytes, such as 1000000"
	messageCount = "a whole number of messages, such as 1000"
	replicaCount = "a whole number of replicas, at least 1"
)

// validForms describes the values of the queue arguments that the state machine refuses with RabbitMQ's terse errors.
var validForms = map[string]string{
	"x-expires":                       "a whole number of milliseconds from 1 to 315360000000 (10 years)",
	"x-message-ttl":                   "a whole number of milliseconds from 0 to 315360000000 (10 years)",
	"x-consumer-timeout":              milliseconds,
	"x-consumer-disconnected-timeout": milliseconds,
	"x-max-length":                    messageCount,
	"x-max-in-memory-length":          messageCount,
	"x-max-length-bytes":              byteCount,
	"x-max-in-memory-bytes":           byteCount,
	"x-stream-max-segment-size-bytes": byteCount,
	"x-stream-filter-size-bytes":      "a whole number from 16 to 255",
	"x-max-priority":                  "a whole number from 0 to 255",
	"x-quorum-initial-group-size":     replicaCount,
	"x-initial-cluster-size":          replicaCount,
	"x-max-age":                       "a positive whole number and one of the case-sensitive units Y, M (months), D, h, m and s, such as 7D",
	"x-overflow":                      "drop-head, reject-publish or reject-publish-dlx",
	"x-dead-letter-strategy":          "at-most-once or at-least-once",
	"x-queue-leader-locator":          "client-local or balanced",
	"x-queue-type":                    "classic, quorum or stream",
	"x-single-active-consumer":        "true or false",
}

// Hint returns the cause and the valid forms if err refuses the value of one of q's arguments. Otherwise it returns "". It has to read the
// error's text, because an error from the meta group's leader has only a kind and a text.
func Hint(q *topology.Queue, err error) string {
	refusal, ok := errors.AsType[*topology.Error](err)
	if !ok {
		return ""
	}
	for key, v := range q.Arguments {
		fault, ok := strings.CutPrefix(refusal.Text, fmt.Sprintf("invalid arg '%s' for queue '%s' in vhost '%s': ", key, q.Name, q.VHost))
		if ok && validForms[key] != "" {
			return fmt.Sprintf("%s %s %s; use %s", key, typed.Quote(v), cause(v, fault), validForms[key])
		}
	}
	return ""
}

// cause completes a sentence that starts with the refused value.
func cause(v any, fault string) string {
	if !strings.HasPrefix(fault, `"expected integer`) {
		return "is not valid"
	}
	if _, err := typed.Integer(v); err != nil {
		return err.Error()
	}
	return "must be sent as an integer, not as a " + topology.FieldType(v)
}
