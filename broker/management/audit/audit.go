// Package audit names the events of the audit log and lists their attributes, so that a change is
// logged the same way whether it comes from the HTTP API, a definitions file or an AMQP client.
//
// Event names follow RabbitMQ's. Attributes are slog key-value pairs and never contain secrets.
package audit

import (
	"fmt"
	"strings"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
)

// Change returns the audit event for c. It returns "" if AMQP clients cannot make that kind of change.
func Change(c *topology.Change) (what string, attrs []any) {
	switch c.Kind {
	case topology.QueueAdded:
		return "queue.created", []any{"vhost", c.Queue.VHost, "queue", c.Queue.Name, "durable", c.Queue.Durable, "arguments", c.Queue.Arguments}
	case topology.QueueChanged:
		return "queue.changed", []any{"vhost", c.Queue.VHost, "queue", c.Queue.Name, "arguments", c.Queue.Arguments}
	case topology.QueueRemoved:
		return "queue.deleted", []any{"vhost", c.Queue.VHost, "queue", c.Queue.Name}
	case topology.ExchangeAdded:
		return "exchange.created", []any{"vhost", c.Exchange.VHost, "exchange", c.Exchange.Name, "type", c.Exchange.Type,
			"durable", c.Exchange.Durable, "arguments", c.Exchange.Arguments}
	case topology.ExchangeRemoved:
		return "exchange.deleted", []any{"vhost", c.Exchange.VHost, "exchange", c.Exchange.Name}
	case topology.BindingAdded:
		return "binding.created", bindingAttrs(c.Binding)
	case topology.BindingRemoved:
		return "binding.deleted", bindingAttrs(c.Binding)
	}
	return "", nil
}

// Command returns the audit event for a command that only operators can issue.
func Command(c topology.Command) (what string, attrs []any) {
	switch c := c.(type) {
	case topology.DeclareVHost:
		return PutEvent("vhost", false), []any{"vhost", c.VHost.Name}
	case topology.UpdateVHost:
		return PutEvent("vhost", true), []any{"vhost", c.VHost.Name}
	case topology.SetVHostLimits:
		return "vhost.limits.set", []any{"vhost", c.VHost, "limits", c.Limits}
	case topology.SetPolicy:
		return PolicyKind(c.Operator) + ".set", PolicyAttrs(c.VHost, &c.Policy)
	case topology.SetPausedParameter:
		what, attrs = Command(topology.SetParameter(c))
		return what, append(attrs, "paused", true)
	case topology.SetParameter: // omit the parameter's value, which may hold a password
		if p := c.Parameter; p.VHost != "" {
			return "parameter.set", []any{"vhost", p.VHost, "component", p.Component, "name", p.Name}
		}
		return "parameter.set", []any{"component", "global", "name", c.Parameter.Name}
	}
	return fmt.Sprintf("%T", c), nil
}

// PutEvent returns the audit event name for creating or, if existed is true, updating a user or a virtual host.
func PutEvent(kind string, existed bool) string {
	if existed {
		return kind + ".changed"
	}
	return kind + ".created"
}

// PolicyKind returns the event name prefix for policies or operator policies.
func PolicyKind(operator bool) string {
	if operator {
		return "operator.policy"
	}
	return "policy"
}

// PolicyAttrs returns the attributes of a policy event.
func PolicyAttrs(vhost string, x *policy.Policy) []any {
	return []any{"vhost", vhost, "name", x.Name, "pattern", x.Pattern, "apply_to", string(x.ApplyTo), "priority", x.Priority, "definition", x.Definition}
}

// UserAttrs returns the attributes of a user event.
func UserAttrs(u *auth.User) []any { return []any{"user", u.Name, "tags", strings.Join(u.Tags, ",")} }

// PermissionAttrs returns the attributes of a permission event.
func PermissionAttrs(x *auth.Permission) []any {
	return []any{"user", x.User, "vhost", x.VHost, "configure", x.Configure, "write", x.Write, "read", x.Read}
}

// TopicPermissionAttrs returns the attributes of a topic permission event.
func TopicPermissionAttrs(x *auth.TopicPermission) []any {
	return []any{"user", x.User, "vhost", x.VHost, "exchange", x.Exchange, "write", x.Write, "read", x.Read}
}

func bindingAttrs(b *topology.Binding) []any {
	return []any{"vhost", b.VHost, "source", b.Source, "destination", b.Destination, "routing_key", b.RoutingKey, "arguments", b.Arguments}
}
