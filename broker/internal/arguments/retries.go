package arguments

import (
	"fmt"

	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
)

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
