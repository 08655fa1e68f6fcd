package queue

import "strings"

// GroupKey is the value of x-group-key. It selects the field that holds a message's group ID. It is "" if the queue does not use message
// groups. Only the leader reads it.
type GroupKey string

// The message fields that can identify a message group.
const (
	GroupByRoutingKey    GroupKey = "routing-key"
	GroupByCorrelationID GroupKey = "correlation-id"
	GroupByGroupID       GroupKey = "group-id" // the AMQP 1.0 property, which maps to app-id in 0-9-1

	groupByHeader = "header:"
	maxHeaderName = 255
)

// Header returns NAME if k is header:NAME, and "" otherwise.
func (k GroupKey) Header() string {
	if name, ok := strings.CutPrefix(string(k), groupByHeader); ok && len(name) <= maxHeaderName {
		return name
	}
	return ""
}

// Valid reports whether k selects a supported message field.
func (k GroupKey) Valid() bool {
	return k == GroupByRoutingKey || k == GroupByCorrelationID || k == GroupByGroupID || k.Header() != ""
}
