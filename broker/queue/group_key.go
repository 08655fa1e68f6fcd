package queue

import "strings"

// GroupKey says which part of a message names its message group. It is the value of x-group-key, or "" in a queue
// without groups. Only the leader reads it.
type GroupKey string

// The parts of a message that can name its group.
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

// Valid reports whether k names a part of a message.
func (k GroupKey) Valid() bool {
	return k == GroupByRoutingKey || k == GroupByCorrelationID || k == GroupByGroupID || k.Header() != ""
}
