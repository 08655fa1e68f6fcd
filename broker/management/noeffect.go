package management

import (
	"net/http"
	"strconv"
	"strings"
)

// Warren stores some of RabbitMQ's parameters and policy keys without acting on them, so that
// definitions survive a round trip. These tables give the reason that the caller is warned with.
const (
	noShovels    = "shovels are not supported, so no messages are moved"
	noFederation = "federation is not supported, so no messages are federated"
	noSharding   = "the sharding plugin is not supported; declare the queues and bind them to the x-modulus-hash exchange"
	noMirroring  = "durable queues are always replicated, and non-durable queues never are"
	noMQTT       = "MQTT is not supported"
	oneStorage   = "Warren has one storage engine and manages its memory automatically"
)

var (
	inactiveComponents = map[string]string{
		"shovel": noShovels, "federation": noFederation, "federation-upstream": noFederation, "federation-upstream-set": noFederation,
	}
	inactiveGlobals = map[string]string{"mqtt_default_vhosts": noMQTT, "mqtt_port_to_vhost_mapping": noMQTT}

	inactivePolicyKeys = []struct{ keys, reason string }{
		{"federation-upstream federation-upstream-pattern federation-upstream-set", noFederation},
		{"shards-per-node routing-key", noSharding},
		{"ha-mode ha-params ha-sync-mode ha-sync-batch-size ha-promote-on-shutdown ha-promote-on-failure", noMirroring},
		{"queue-mode queue-version max-in-memory-length max-in-memory-bytes", oneStorage},
		{"queue-master-locator", "use queue-leader-locator"},
		{"member-placement-tag", "replicas are not placed by node tags"},
		{"consumer-disconnected-timeout", "the timeout for the consumers of an unreachable node is fixed"},
		{"stream-filter-size-bytes", "stream filters are not supported"},
	}
)

// policyWarnings names the keys of a policy definition that have no effect.
func policyWarnings(definition map[string]any) (warnings []string) {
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

func parameterWarnings(x parameterJSON) []string {
	if x.Component == operatorPolicies {
		return policyWarnings(anyObject(anyObject(x.Value)["definition"]))
	}
	return storedOnly(inactiveComponents[x.Component])
}

func globalWarnings(name string) []string { return storedOnly(inactiveGlobals[name]) }

func storedOnly(reason string) []string {
	if reason == "" {
		return nil
	}
	return []string{"it is stored but has no effect: " + reason}
}

// warnCaller logs warnings about an object and adds them to the response.
func (s *Server) warnCaller(w http.ResponseWriter, object string, warnings []string) {
	object = shorten(object)
	for _, reason := range warnings {
		s.logger.Warn("setting has no effect", "object", object, "reason", reason)
		addWarning(w, object+": "+reason)
	}
}

// addWarning adds a Warning header in the form that Kubernetes uses (RFC 7234, code 299).
// The status and the body stay those of RabbitMQ, which clients depend on.
func addWarning(w http.ResponseWriter, text string) {
	w.Header().Add("Warning", "299 - "+strconv.QuoteToASCII(text))
}
