// Package events defines the events of the exchange amq.rabbitmq.event, with the routing keys and fields that RabbitMQ
// uses. Package outbox delivers them.
//
// No event contains a password, a password hash or the credentials of a URI.
package events

import (
	"cmp"
	"context"
)

// Fields become the headers of an event. A value is a string, bool, int, int64, float64, []string, []any,
// map[string]any or Arguments. Fields must not contain passwords, password hashes or the credentials of a URI.
type Fields = map[string]any

// Publisher publishes events. Its methods never block. Any goroutine may call them, even while holding locks.
type Publisher interface {
	// Wanted reports whether the event exchange is enabled and has a binding. It is cheap, so callers
	// check it before they build an event's fields.
	Wanted() bool
	// Publish takes ownership of fields and publishes them with the routing key, such as "queue.created".
	Publish(key string, fields Fields)
}

// Discard is a Publisher that drops all events.
type Discard struct{}

func (Discard) Wanted() bool           { return false }
func (Discard) Publish(string, Fields) {}

// ActorField is the field that names the user who caused an event.
const ActorField = "user_who_performed_action"

// RabbitMQ's names for the actors that are not users.
const (
	Broker = "rmq-internal" // the broker itself
	CLI    = "rmq-cli"      // a command on the control socket
)

type actorKey struct{}

// WithActor returns a context that attributes changes to the user.
func WithActor(ctx context.Context, user string) context.Context {
	return context.WithValue(ctx, actorKey{}, user)
}

// Actor returns the user that WithActor stored in ctx, or "".
func Actor(ctx context.Context) string {
	user, _ := ctx.Value(actorKey{}).(string)
	return user
}

// Recorder collects events about changes to definitions and users. The caller publishes the events after the changes have taken effect. The
// zero value is ready to use.
type Recorder struct {
	Actor  string // the user that later events are attributed to; "" is the broker
	events []event
}

type event struct {
	key    string
	fields Fields
}

func (r *Recorder) add(key string, fields Fields) {
	fields[ActorField] = cmp.Or(r.Actor, Broker)
	r.events = append(r.events, event{key, fields})
}

// Flush publishes the collected events in order.
func (r *Recorder) Flush(to Publisher) {
	for _, e := range r.events {
		to.Publish(e.key, e.fields)
	}
	r.events = nil
}
