package spec

import (
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
)

// VHost parses a virtual host. Any property missing from f is copied from old.
func VHost(name string, f Object, old topology.VHost) (v topology.VHost, reason string) {
	v = old
	v.Name = name
	if _, given := f["description"]; given {
		text, ok := f.OptionalString("description")
		if !ok {
			return v, f.NotString("description")
		}
		v.Description = text
	}
	switch tags := f["tags"].(type) {
	case nil:
	case string:
		v.Tags = nil
		for tag := range strings.SplitSeq(tags, ",") {
			if tag = strings.TrimSpace(tag); tag != "" {
				v.Tags = append(v.Tags, tag)
			}
		}
	case []any:
		v.Tags = nil
		for _, tag := range tags {
			text, ok := tag.(string)
			if !ok {
				return v, "every tag must be a string, not " + Format(tag)
			}
			v.Tags = append(v.Tags, text)
		}
	default:
		return v, "tags should be a list or a string, actually was " + policy.Term(tags)
	}
	for _, key := range []string{"defaultqueuetype", "default_queue_type"} { // RabbitMQ 3.11 spells it without underscores
		if kind := f[key]; kind != nil && kind != "undefined" {
			text, ok := kind.(string)
			text = topology.QueueTypeName(strings.TrimSpace(text))
			switch {
			case !ok:
				return v, policy.Term(kind) + " is not a valid default_queue_type value"
			case text == "":
				return v, "default_queue_type must not be an empty string"
			case !slices.Contains([]string{"classic", "quorum", "stream"}, text):
				return v, text + " is not a valid queue type"
			}
			v.DefaultQueueType = text
		}
	}
	if _, reason = f.Bool("tracing"); reason != "" {
		return v, reason
	}
	if f["protected_from_deletion"] != nil {
		v.Protected, reason = f.Bool("protected_from_deletion")
	}
	return v, reason
}

// Queue parses a queue declaration.
func Queue(vhost, name string, f Object) (q topology.Queue, reason string) {
	q = topology.Queue{VHost: vhost, Name: name}
	if reason = f.bools(map[string]*bool{"durable": &q.Durable, "auto_delete": &q.AutoDelete}); reason == "" {
		q.Arguments, reason = f.arguments()
	}
	return q, reason
}

// Exchange parses an exchange declaration.
func Exchange(vhost, name string, f Object) (x topology.Exchange, reason string) {
	x = topology.Exchange{VHost: vhost, Name: ExchangeName(name), Type: topology.Direct}
	if kind, given := f["type"]; given {
		var ok bool
		if x.Type, ok = kind.(string); !ok {
			return x, f.NotString("type")
		}
		x.Type = strings.TrimSpace(x.Type)
	}
	if reason = f.bools(map[string]*bool{"durable": &x.Durable, "auto_delete": &x.AutoDelete, "internal": &x.Internal}); reason == "" {
		x.Arguments, reason = f.arguments()
	}
	return x, reason
}

// ExchangeName maps the alias amq.default to the empty name of the default exchange.
func ExchangeName(name string) string {
	if name == "amq.default" {
		return ""
	}
	return name
}

// Binding returns b with the routing key and the arguments from f.
func Binding(b topology.Binding, f Object) (topology.Binding, string) {
	var ok bool
	if b.RoutingKey, ok = f.OptionalString("routing_key"); !ok {
		return b, f.NotString("routing_key")
	}
	var reason string
	b.Arguments, reason = f.arguments()
	return b, reason
}

// arguments returns the arguments of a declaration. Older clients send an empty list to mean no arguments.
func (f Object) arguments() (topology.Arguments, string) {
	switch v := f["arguments"].(type) {
	case nil:
		return nil, ""
	case []any:
		if len(v) == 0 {
			return nil, ""
		}
	case map[string]any:
		if hasNull(v) {
			return nil, "null_not_allowed"
		}
		return v, ""
	}
	return nil, "arguments should be an object, actually was " + policy.Term(f["arguments"])
}

func hasNull(v any) bool {
	switch v := v.(type) {
	case nil:
		return true
	case []any:
		return slices.ContainsFunc(v, hasNull)
	case map[string]any:
		for _, e := range v {
			if hasNull(e) {
				return true
			}
		}
	}
	return false
}
