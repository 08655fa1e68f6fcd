package policyeffect

import (
	"fmt"
	"slices"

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
	targets      []string // the other queues that dead letters may reach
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
		return fate{deadLettered: s.DeadLettersWait, text: text + ", unless their routing key names another queue, because dead letters go to the default exchange"}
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
	var targets []string
	if to >= dependent {
		targets = possibleTargets(t, q, s)
	}
	switch {
	case to == otherQueue:
		return fate{true, "dead-lettered to " + target, targets}
	case to == dependent && len(targets) == 0:
		fault = "is not known to lead to another queue"
	case to == dependent:
		return fate{true, "dead-lettered to " + target + ", which must route each of them to another queue", targets}
	case to == ownQueue:
		fault = "leads back to this queue, which is a cycle"
	}
	if s.DeadLettersWait {
		return fate{deadLettered: true, text: "kept as pending dead letters, because " + target + " " + fault}
	}
	return fate{text: "discarded, because " + target + " for dead letters " + fault}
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

// possibleTargets lists the queues other than q that are bound to its dead-letter exchange, also through further exchanges. It rules out
// only the bindings of a direct exchange that have another key.
func possibleTargets(t *topology.Topology, q *topology.Queue, s *queue.Settings) (names []string) {
	if s.DeadLetterExchange == "" {
		return []string{s.DeadLetterKey}
	}
	exchanges, examined := []string{s.DeadLetterExchange}, 0
	follow := func(name string) {
		if !slices.Contains(exchanges, name) {
			exchanges = append(exchanges, name)
		}
	}
	for i := 0; i < len(exchanges); i++ {
		x := t.Exchange(q.VHost, exchanges[i])
		if x == nil {
			continue
		}
		for b := range t.EachBindingFrom(x.VHost, x.Name) {
			if examined++; examined > maxBindings {
				break
			}
			switch {
			case x.Type == topology.Direct && s.HasDeadLetterKey && b.RoutingKey != s.DeadLetterKey:
			case b.ToExchange:
				follow(b.Destination)
			case b.Destination != q.Name:
				names = append(names, b.Destination)
			}
		}
		user, operator := t.ExchangePolicies(x)
		if alternate, has := policy.Alternate(x.Arguments, user, operator); has {
			follow(alternate)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
