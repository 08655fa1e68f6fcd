package policyeffect

import (
	"fmt"

	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

// maxBindings limits the bindings that are examined for one queue.
const maxBindings = 1000

// fate is what happens to the messages that a length limit or a TTL removes.
type fate struct {
	deadLettered bool
	text         string
}

var discarded = fate{text: "discarded"}

// reach tells where the dead letters of a queue can go.
type reach int

const (
	nowhere   reach = iota
	ownQueue        // which is a cycle
	dependent       // on each message's routing key or headers, or on other exchanges
	otherQueue
)

func fateOf(t *topology.Topology, q *topology.Queue, s *queue.Settings) fate {
	if !s.DeadLetters {
		return discarded
	}
	target, fault, to := fmt.Sprintf("the exchange %q", s.DeadLetterExchange), "does not exist", nowhere
	switch x := t.Exchange(q.VHost, s.DeadLetterExchange); {
	case s.DeadLetterExchange == "" && !s.HasDeadLetterKey:
		text := "discarded"
		if s.DeadLettersWait {
			text = "kept as pending dead letters"
		}
		return fate{s.DeadLettersWait, text + ", unless their routing key names another queue, because dead letters go to the default exchange"}
	case s.DeadLetterExchange == "":
		target = fmt.Sprintf("the queue %q", s.DeadLetterKey)
		if s.DeadLetterKey == q.Name {
			to = ownQueue
		} else if t.Queue(q.VHost, s.DeadLetterKey) != nil {
			to = otherQueue
		}
	case x != nil:
		to, fault = reachThrough(t, x, q, s)
	}
	switch {
	case to == otherQueue:
		return fate{true, "dead-lettered to " + target}
	case to == dependent:
		return fate{true, "dead-lettered to " + target + ", which must route each of them to another queue"}
	case to == ownQueue:
		fault = "leads back to this queue, which is a cycle"
	}
	if s.DeadLettersWait {
		return fate{true, "kept as pending dead letters, because " + target + " " + fault}
	}
	return fate{false, "discarded, because " + target + " for dead letters " + fault}
}

// reachThrough follows the bindings of x. The fault explains the result nowhere.
func reachThrough(t *topology.Topology, x *topology.Exchange, q *topology.Queue, s *queue.Settings) (to reach, fault string) {
	byKey := x.Type == topology.Direct && s.HasDeadLetterKey
	certain := byKey || x.Type == topology.Fanout
	fault = "has no bindings"
	examined := 0
	for b := range t.EachBindingFrom(x.VHost, x.Name) {
		switch examined++; {
		case examined > maxBindings:
			return dependent, ""
		case byKey && b.RoutingKey != s.DeadLetterKey:
			fault = fmt.Sprintf("has no binding for the routing key %q", s.DeadLetterKey)
		case !b.ToExchange && b.Destination == q.Name:
			to = max(to, ownQueue)
		case !certain:
			return dependent, ""
		case b.ToExchange:
			to = dependent
		default:
			return otherQueue, ""
		}
	}
	user, operator := t.ExchangePolicies(x)
	if _, has := policy.Alternate(x.Arguments, user, operator); has && (to == nowhere || !certain) {
		return dependent, ""
	}
	return to, fault
}
