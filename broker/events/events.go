// Package events publishes the messages that the broker itself originates: events to amq.rabbitmq.event, and the
// firehose's traces to amq.rabbitmq.trace.
//
// Both are delivered at most once. They wait in a bounded buffer and are dropped when it is full, so they never
// block the operation that caused them.
package events

// Fields become the headers of an event. A value is a string, bool, int, int64, float64, []string, []any or
// map[string]any. Fields must not contain passwords, password hashes or the credentials of a URI.
type Fields = map[string]any

// Publisher publishes events. Any goroutine may call its methods, also while it holds locks. They never block.
type Publisher interface {
	// Wanted reports whether the event exchange is enabled and has a binding. It is cheap, so callers
	// check it before they build an event's fields.
	Wanted() bool
	// Publish takes ownership of fields and publishes them with the routing key, such as "queue.created".
	Publish(key string, fields Fields)
}

// Discard is a Publisher that wants no events.
type Discard struct{}

func (Discard) Wanted() bool           { return false }
func (Discard) Publish(string, Fields) {}
