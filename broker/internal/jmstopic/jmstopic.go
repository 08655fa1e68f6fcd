// Package jmstopic defines how JMS topics are stored in the definitions, and which messages a subscription selects.
//
// A topic is a routing key of Exchange. A subscription is a queue that is bound to Exchange, and that has its Terms in its arguments. The AMQP
// 1.0 front end creates the queues. Package routing applies the terms, so that they hold for messages of every origin.
//
// The package is pure.
package jmstopic

import (
	"strings"

	"github.com/warrenmq/warren/broker/topology"
)

const (
	// Exchange carries the topics.
	Exchange = "amq.topic"
	// TemporaryPrefix begins the name of each temporary topic.
	TemporaryPrefix = "jms-temporary-topic-"
	// QueuePrefix begins the name of each subscription's queue.
	QueuePrefix = "jms-subscription-"
)

// These queue arguments store Terms.
const (
	topicArgument   = "x-jms-topic"
	filtersArgument = "x-jms-filters"
	noLocalArgument = "x-jms-no-local"
	sharedArgument  = "x-jms-shared"
)

// IsTemporary reports whether a routing key of Exchange is the name of a temporary topic.
func IsTemporary(key string) bool { return strings.HasPrefix(key, TemporaryPrefix) }

// SubscribesToTemporary reports whether b binds a subscription's queue to a temporary topic. No other binding gets that topic's messages.
func SubscribesToTemporary(b *topology.Binding) bool {
	return b.Source == Exchange && IsTemporary(b.RoutingKey) && !b.ToExchange && strings.HasPrefix(b.Destination, QueuePrefix)
}

// Terms are a subscription's criteria for selecting messages. They are stored with the queue, so that any node can resume the subscription.
type Terms struct {
	Topic   string
	Filters string // the text of a filter.Set
	NoLocal string // the origin whose messages are excluded, or ""
	Shared  bool
}

// TermsOf returns the terms of a subscription's queue. They are zero for any other queue.
func TermsOf(q *topology.Queue) (t Terms) {
	if strings.HasPrefix(q.Name, QueuePrefix) {
		t.Topic, _ = q.Arguments[topicArgument].(string)
		t.Filters, _ = q.Arguments[filtersArgument].(string)
		t.NoLocal, _ = q.Arguments[noLocalArgument].(string)
		t.Shared, _ = q.Arguments[sharedArgument].(bool)
	}
	return t
}

// Arguments returns the queue arguments that store t.
func (t Terms) Arguments() map[string]any {
	arguments := map[string]any{topicArgument: t.Topic}
	if t.Filters != "" {
		arguments[filtersArgument] = t.Filters
	}
	if t.NoLocal != "" {
		arguments[noLocalArgument] = t.NoLocal
	}
	if t.Shared {
		arguments[sharedArgument] = true
	}
	return arguments
}
