package spec

import (
	"strings"

	"github.com/warrenmq/warren/broker/topology"
)

// Warren stores some of RabbitMQ's parameters and policy keys without acting on them, so that they survive an import and export. These
// texts explain to the operator why each one has no effect.
const (
	NoSharding       = "the sharding plugin is not supported; declare the queues and bind them to the x-modulus-hash exchange"
	NoMirroring      = "durable queues are always replicated, and non-durable queues never are"
	NoTracer         = "Warren writes no trace files; run warrenctl trace_on, and consume from a queue that is bound to amq.rabbitmq.trace"
	OneStorageEngine = "Warren has one storage engine and manages its memory automatically"
)

var (
	inactiveComponents = map[string]string{
		"federation": "this component is obsolete; use federation-upstream and set_cluster_name",
	}

	inactivePolicyKeys = []struct{ keys, reason string }{
		{"shards-per-node routing-key", NoSharding},
		{"ha-mode ha-params ha-sync-mode ha-sync-batch-size ha-promote-on-shutdown ha-promote-on-failure", NoMirroring},
		{"queue-mode queue-version max-in-memory-length max-in-memory-bytes", OneStorageEngine},
		{"queue-master-locator", "use queue-leader-locator"},
		{"member-placement-tag", "replicas are not placed by node tags"},
		{"consumer-disconnected-timeout", "the timeout for the consumers of an unreachable node is fixed"},
		{"stream-filter-size-bytes", "stream filters are exact and need no Bloom filter"},
	}
)

// PolicyWarnings returns warnings about policy keys that have no effect in Warren.
func PolicyWarnings(definition map[string]any) (warnings []string) {
	for _, group := range inactivePolicyKeys {
		var found []string
		for key := range strings.FieldsSeq(group.keys) {
			if _, set := definition[key]; set {
				found = append(found, key)
			}
		}
		switch {
		case len(found) == 1:
			warnings = append(warnings, found[0]+" has no effect: "+group.reason)
		case len(found) > 1:
			warnings = append(warnings, strings.Join(found, ", ")+" have no effect: "+group.reason)
		}
	}
	return warnings
}

// ParameterWarnings returns the warnings for the parts of a runtime parameter that are mistyped or have no effect.
func ParameterWarnings(x topology.Parameter) []string {
	if x.Component == OperatorPolicyComponent {
		f := ObjectOf(x.Value)
		return append(f.Typos("", []string{"pattern", "definition", "priority", "apply-to"}), PolicyWarnings(ObjectOf(f["definition"]))...)
	}
	return append(reviewLink(x).warnings, storedOnly(inactiveComponents[x.Component])...)
}

func storedOnly(reason string) []string {
	if reason == "" {
		return nil
	}
	return []string{"it is stored but has no effect: " + reason}
}
