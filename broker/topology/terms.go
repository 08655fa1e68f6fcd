package topology

import (
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology/internal/field"
)

// Integer converts an integer of any width to int64.
func Integer(v any) (int64, bool) { return policy.Integer(v) }

// FieldType returns RabbitMQ's name for the type of v, or "" if it is not an AMQP field type.
func FieldType(v any) string { return field.Type(v) }

// Term formats a field value as an Erlang term, to match RabbitMQ's error messages.
func Term(v any) string { return field.Term(v) }

// SameValue compares field values as RabbitMQ does, ignoring their exact AMQP type. The width of an integer or float does not matter, and a
// string can equal a byte array.
func SameValue(a, b any) bool { return field.Same(a, b) }

func plain(v any) string  { return field.Plain(v) }
func quoted(v any) string { return "'" + plain(v) + "'" }
