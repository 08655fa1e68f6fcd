package arguments

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/broker/setting"
	"github.com/warrenmq/warren/internal/broker/typed"
	"github.com/warrenmq/warren/internal/errcode"
)

// checkedByNode lists the queue arguments that take effect but that the state machine stores without validation.
var checkedByNode = setting.Arguments(func(s *setting.Setting) bool { return s.Argument.Check == setting.ByNode })

// checkValue returns the end of a sentence that starts with the value, or nil if the value is valid for a queue with these arguments.
// RabbitMQ's arguments, which need no level, are accepted on every queue type.
func checkValue(s *setting.Setting, all topology.Arguments) error {
	switch v := all[s.Name()]; {
	case v == nil:
	case s.Level > 0 && s.Queues&setting.TypeOf(all) == 0:
		return fmt.Errorf("is not supported for %v", setting.TypeOf(all))
	case s.Values.Type == setting.Keyword:
		words, last := s.Values.Words, len(s.Values.Words)-1
		if text, _ := typed.Name(v); !slices.Contains(words, text) {
			return fmt.Errorf("is not one of %s and %s", strings.Join(words[:last], ", "), words[last])
		}
	case s.Level == 0 && s.Values.Type == setting.Integer:
		_, err := typed.IntegerIn(v, s.Values.Min, s.Values.Max)
		return err
	case !s.Values.Valid(v):
		return errors.New("is not " + s.Values.Text)
	}
	return nil
}

// CheckDeclaration makes all checks of a queue's arguments that the state machine leaves to the node. existing is nil for a new queue.
func CheckDeclaration(t *topology.Topology, q, existing *topology.Queue) error {
	switch {
	case t.Level() < level.Fourth && existing != nil:
		return nil
	case t.Level() < level.Fourth:
		return CheckJobs(t, q)
	case existing != nil:
		return cmp.Or(CheckQueue(q, existing.Arguments), CheckScopeLevel(t, q, existing.Arguments))
	}
	return cmp.Or(CheckQueue(q, nil), CheckRetries(t, q), CheckJobs(t, q))
}

// CheckQueue refuses a value that the state machine would store and then ignore. It skips void values, which mean "not set", and the values
// in stored, which holds the arguments of the queue if it exists.
func CheckQueue(q *topology.Queue, stored topology.Arguments) error {
	for _, s := range checkedByNode {
		name := s.Name()
		if err := checkValue(s, q.Arguments); err != nil && !topology.SameValue(stored[name], q.Arguments[name]) {
			return invalid(q, name, typed.Quote(q.Arguments[name])+" "+err.Error())
		}
	}
	return nil
}

func invalid(q *topology.Queue, name, fault string) error {
	r := errcode.Queue(q.VHost, q.Name)
	err := &topology.Error{Kind: topology.ErrPreconditionFailed, Text: fmt.Sprintf("invalid arg '%s' for %v: %s", name, r, fault)}
	return errcode.With(err, errcode.Details{Resource: r, Argument: name})
}

// Ineffective returns a warning for each stored value that does not have the effect that it seems to have. Such a value comes from an
// earlier release, a backup or another broker.
func (k Kind) Ineffective(stored topology.Arguments) (warnings []string) {
	for _, key := range known[k] {
		v := stored[key]
		if _, double := v.(float64); v == nil || double { // the state machine reads a whole double
			continue
		}
		if s := setting.OfArgument(key); s != nil && s.Argument.Check == setting.Unchecked { // it has no effect in any form
			continue
		}
		if canonical, changed := convert(key, v); changed {
			warnings = append(warnings, fmt.Sprintf("argument %s is stored as %s and is not read as %s; delete the %s and declare it again",
				key, typed.Quote(v), typed.Quote(canonical), k))
		}
	}
	for _, s := range checkedByNode {
		if err := checkValue(s, stored); k == Queue && err != nil {
			warnings = append(warnings, fmt.Sprintf("argument %s has no effect: %s %v", s.Name(), typed.Quote(stored[s.Name()]), err))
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

// IgnoredControls returns a warning for each declared control argument that has no effect because q predates cluster level 4. It also
// warns of a timeout action that differs from q's, which a redeclaration does not compare.
func IgnoredControls(q *topology.Queue, declared topology.Arguments) (warnings []string) {
	for _, name := range q.IgnoredControls(declared) {
		warnings = append(warnings, fmt.Sprintf("argument %s has no effect on a queue that was declared below cluster level 4; use a policy instead", name))
	}
	for _, s := range checkedByNode {
		if name := s.Name(); s.Argument.NodeLocal && declared[name] != nil && !topology.SameValue(declared[name], q.Arguments[name]) {
			warnings = append(warnings, fmt.Sprintf("argument %s does not change an existing queue; set it on the consumer instead", name))
		}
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
	key, fault := policy.RetryFault(q.Arguments, matchingPolicy(t, &q, false), matchingPolicy(t, &q, true))
	if fault == "" {
		return nil
	}
	return invalid(&q, "x-"+key, "it "+fault)
}

// RetryWarnings returns a warning if the delayed retries of a stored queue do not work as its arguments and policies say.
func RetryWarnings(t *topology.Topology, q *topology.Queue) []string {
	user, operator := t.QueuePolicies(q)
	if key, fault := policy.RetryFault(q.Arguments, user, operator); fault != "" {
		return []string{key + " " + fault}
	}
	return nil
}

// Hint returns the cause and the valid forms if err refuses the value of one of q's arguments with one of RabbitMQ's terse errors.
// Otherwise, or if the value is a name, it returns "".
func Hint(q *topology.Queue, err error) string {
	name := errcode.Of(err).Argument
	s := setting.OfArgument(name)
	v, declared := q.Arguments[name]
	if !declared || s == nil || s.Argument.Check != setting.AsRabbitMQ || s.Values.Type == setting.Target || s.Values.Type == setting.Label {
		return ""
	}
	return fmt.Sprintf("%s %s %s; use %s", name, typed.Quote(v), cause(s, v), s.Values.Text)
}

// cause completes a sentence that starts with the refused value.
func cause(s *setting.Setting, v any) string {
	if _, isInteger := topology.Integer(v); isInteger || s.Values.Type != setting.Integer {
		return "is not valid"
	}
	if _, err := typed.Integer(v); err != nil {
		return err.Error()
	}
	return "must be sent as an integer, not as a " + topology.FieldType(v)
}
