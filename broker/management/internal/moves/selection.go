package moves

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/pattern"
)

// Selection selects the replicated queues to rebalance.
type Selection struct {
	Kind           string // a queue type, or "all"
	VHosts, Queues string // regular expressions
	Selects        func(vhost, name, queueType string) bool
}

// EveryQueue selects all replicated queues.
func EveryQueue() Selection {
	return Selection{Kind: "all", VHosts: ".*", Queues: ".*", Selects: func(_, _, _ string) bool { return true }}
}

// IsEverything reports whether the request has no restriction.
func (x Selection) IsEverything() bool {
	return x.Kind == "all" && x.VHosts == ".*" && x.Queues == ".*"
}

// SelectionIn reads the selection from a request body. Every key is optional.
func SelectionIn(f spec.Object) (x Selection, reason string) {
	x = EveryQueue()
	for _, member := range []struct {
		key   string
		value *string
	}{{"type", &x.Kind}, {"vhost_pattern", &x.VHosts}, {"queue_pattern", &x.Queues}} {
		text, ok := f.OptionalString(member.key)
		if !ok {
			return x, member.key + " must be a string"
		}
		*member.value = cmp.Or(text, *member.value)
	}
	if !slices.Contains([]string{"all", "classic", "quorum", "stream"}, x.Kind) {
		return x, fmt.Sprintf("type %q is not supported; use all, classic, quorum or stream", x.Kind)
	}
	vhosts, err := pattern.Compile(x.VHosts)
	if err != nil {
		return x, "vhost_pattern: " + err.Error()
	}
	queues, err := pattern.Compile(x.Queues)
	if err != nil {
		return x, "queue_pattern: " + err.Error()
	}
	if kind := x.Kind; !x.IsEverything() {
		x.Selects = func(vhost, name, queueType string) bool {
			return (kind == "all" || queueType == kind) && vhosts.Match(vhost) && queues.Match(name)
		}
	}
	return x, ""
}
