package topology

import (
	"maps"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/queue"
)

// Below cluster level 3, deduplication arguments are stored but ignored. An upgrade must not make an existing queue or exchange start
// dropping messages. For an object declared below level 3, the arguments alone therefore never enable deduplication, and a policy is
// required. A policy is always a deliberate opt-in, because policies could not contain these keys before level 3.

// Deduplication returns the effective settings of a queue's own deduplication window.
func (t *Topology) Deduplication(q *Queue) queue.Deduplication {
	user, operator := t.QueuePolicies(q)
	in := q.inputs(t.level, user, operator)
	return in.Deduplication()
}

// AwaitsOptIn reports whether a queue's x-message-deduplication argument is ignored. This happens if the queue was declared below level 3
// and no policy sets the corresponding key.
func (t *Topology) AwaitsOptIn(q *Queue) bool {
	user, operator := t.QueuePolicies(q)
	return !q.sinceLevel3 && onByArgument(q.Arguments, user, operator)
}

// ExchangeAwaitsOptIn reports whether an exchange's x-message-deduplication argument is ignored, because the exchange was declared below
// level 3 and no policy sets the corresponding key.
func (t *Topology) ExchangeAwaitsOptIn(x *Exchange) bool {
	user, operator := t.ExchangePolicies(x)
	return !x.sinceLevel3 && onByArgument(x.Arguments, user, operator)
}

func onByArgument(args Arguments, user, operator *policy.Policy) bool {
	on, source := policy.DeduplicationSwitch(args, user, operator)
	return on && source == policy.Argument
}

// Deduplication returns the exchange's deduplication settings, which are zero for most exchanges. Each destination queue keeps a
// deduplication window on behalf of the exchange.
func (x *Exchange) Deduplication() queue.Deduplication { return x.deduplication }

// asksForDeduplication reports whether x requests deduplication through its type or a LavinMQ-style argument.
func (x *Exchange) asksForDeduplication() bool {
	on, _ := policy.DeduplicationSwitch(x.Arguments, nil, nil)
	return on || x.RoutingType() == Deduplicating
}

// exchangeDeduplication computes an exchange's effective deduplication settings. A policy cannot enable deduplication on an ordinary
// exchange, because policies meant for queues often have apply-to=all and would make exchanges deduplicate by accident.
func (v *vhost) exchangeDeduplication(x *Exchange) queue.Deduplication {
	if !x.asksForDeduplication() {
		return queue.Deduplication{}
	}
	user, operator := v.policies.ofExchange(x)
	on, source := policy.DeduplicationSwitch(x.Arguments, user, operator)
	if source == "" || source == policy.Argument {
		on = x.sinceLevel3
	}
	if !on {
		return queue.Deduplication{}
	}
	return policy.DeduplicationWindow(x.Arguments, user, operator)
}

// DeduplicatingExchanges returns the serial numbers of the exchanges that deduplicate.
func (t *Topology) DeduplicatingExchanges() map[uint64]bool {
	serials := make(map[uint64]bool)
	for _, v := range t.vhosts {
		for _, x := range v.exchanges {
			if x.deduplication.Enabled() {
				serials[x.Serial] = true
			}
		}
	}
	return serials
}

// checkDeduplication validates the deduplication arguments of a new queue or exchange. It skips a declaration that does not enable
// deduplication: earlier cluster levels accepted any values, and an upgrade must not break a client over values that are never used.
func checkDeduplication(args Arguments, byType bool, r resource, at uint64) error {
	_, named := args[policy.MessageDeduplication]
	on, source := policy.DeduplicationSwitch(args, nil, nil)
	off := !named || (source != "" && !on)
	if at < level.Third || (!byType && off) {
		return nil
	}
	if name, reason := policy.CheckDeduplication(args); name != "" {
		return invalidArgument(name, r, reason)
	}
	return nil
}

// checkDeduplicatingExchange checks the cluster level and the deduplication arguments for a new exchange.
func (t *Topology) checkDeduplicatingExchange(x *Exchange, at uint64) error {
	byType := x.RoutingType() == Deduplicating
	if byType {
		if err := t.RequireLevel(level.Third, "exchange type '"+Deduplicating+"'"); err != nil {
			return err
		}
		if on, source := policy.DeduplicationSwitch(x.Arguments, nil, nil); source != "" && !on {
			return invalidArgument(policy.MessageDeduplication, exchangeNamed(x.VHost, x.Name), "must not be false for an exchange of this type")
		}
	}
	return checkDeduplication(x.Arguments, byType, exchangeNamed(x.VHost, x.Name), at)
}

// checkDeduplicationEquivalent rejects a redeclaration with different deduplication settings. Accepting it would mislead the client,
// because the queue keeps its old settings. A redeclaration may omit the arguments, as in RabbitMQ. For backward compatibility, queues
// declared below level 3 are not checked.
func checkDeduplicationEquivalent(old, declared *Queue) error {
	if !old.sinceLevel3 {
		return nil
	}
	if name := policy.DeduplicationDifference(old.Arguments, declared.Arguments); name != "" {
		return checkArgumentEquivalent(name, queueNamed(old.VHost, old.Name), old.Arguments, declared.Arguments)
	}
	return nil
}

// checkExchangeDeduplicationEquivalent rejects an exchange redeclaration with different deduplication settings. Exchanges declared below
// level 3 are not checked.
func checkExchangeDeduplicationEquivalent(old, declared *Exchange) error {
	if !old.sinceLevel3 {
		return nil
	}
	current := Arguments{policy.MessageDeduplication: old.asksForDeduplication()} // if the argument is absent, compare with the value that the exchange's type implies
	maps.Copy(current, old.Arguments)
	if name := policy.DeduplicationDifference(current, declared.Arguments); name != "" {
		return checkArgumentEquivalent(name, exchangeNamed(old.VHost, old.Name), old.Arguments, declared.Arguments)
	}
	return nil
}
