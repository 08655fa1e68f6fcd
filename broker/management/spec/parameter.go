package spec

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/federation"
	"github.com/warrenmq/warren/broker/internal/arguments"
	"github.com/warrenmq/warren/broker/pattern"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/broker/setting"
	"github.com/warrenmq/warren/internal/broker/typed"
)

// RabbitMQ's runtime parameter components for operator policies and vhost limits. Warren stores these as policies and limits instead.
const (
	OperatorPolicyComponent = "operator_policy"
	VHostLimitsComponent    = "vhost-limits"
)

// ParameterCommand validates a runtime parameter and returns the command that sets it.
func ParameterCommand(x topology.Parameter) (topology.Command, string) {
	value, isObject := x.Value.(map[string]any)
	switch {
	case x.Component == "policy":
		return nil, "policies may not be set using this method"
	case x.Component == topology.ShovelComponent:
		return shovelCommand(x)
	case x.Component == federation.UpstreamComponent, x.Component == federation.SetComponent:
		return federationCommand(x)
	case x.Component == OperatorPolicyComponent && isObject:
		rule, reason := Policy(x.Name, value)
		if reason == "" {
			reason = CheckPolicy(&rule, true)
		}
		return topology.SetPolicy{VHost: x.VHost, Operator: true, Policy: rule}, reason
	case x.Component == VHostLimitsComponent && isObject:
		limits, reason := VHostLimits(value)
		return topology.SetVHostLimits{VHost: x.VHost, Limits: limits}, reason
	case x.Component != OperatorPolicyComponent && x.Component != VHostLimitsComponent && inactiveComponents[x.Component] == "":
		return nil, "Validation failed\n\ncomponent " + x.Component + " not found\n"
	case !isObject && x.Component != "federation":
		return nil, "Validation failed\n\n" + x.Name + " should be an object, actually was " + policy.Term(x.Value) + "\n"
	}
	return topology.SetParameter{Parameter: x}, ""
}

// Policy parses a policy and checks the types of its fields. CheckPolicy validates the definition.
func Policy(name string, f Object) (x policy.Policy, reason string) {
	x.Name = name
	var ok bool
	if x.Pattern, ok = f["pattern"].(string); !ok {
		return x, "Validation failed\n\npattern should be a binary but was " + policy.Term(f["pattern"]) + "\n"
	}
	if pattern.TooLarge(x.Pattern) { // not checked in the state machine, where old and new versions would then disagree on the same log entry
		return x, "Validation failed\n\npattern is too large\n"
	}
	if x.Definition, ok = f["definition"].(map[string]any); !ok {
		return x, "Validation failed\n\ndefinition not a list " + policy.Term(f["definition"]) + "\n"
	}
	x.Definition = arguments.Policy(x.Definition)
	if err := federation.CheckPolicy(x.Definition); err != nil {
		return x, "Validation failed\n\n" + err.Error() + "\n"
	}
	if _, given := f["priority"]; given && f["priority"] != nil {
		if x.Priority, ok = f.Int("priority"); !ok {
			return x, "Validation failed\n\npriority should be a number, actually was " + policy.Term(f["priority"]) + "\n"
		}
	}
	x.ApplyTo = policy.All
	if to, given := f["apply-to"]; given && to != nil {
		text, err := typed.Name(to)
		if err != nil {
			return x, "Validation failed\n\napply-to should be binary, actually was " + policy.Term(to) + "\n"
		}
		x.ApplyTo = policy.ApplyTo(text)
	}
	return x, ""
}

// CheckPolicy returns the reason to refuse a parsed policy, or "".
func CheckPolicy(p *policy.Policy, operator bool) (reason string) {
	if err := policy.Check(p, operator); err != nil {
		return err.Error() + PolicyKeyHint(p.Definition, operator)
	}
	return ""
}

// PolicyKeyHint returns a line that suggests a correction for the first mistyped key of a policy definition, or "".
func PolicyKeyHint(definition map[string]any, operator bool) string {
	known, all := policy.Keys(operator), policy.Keys(false)
	for _, key := range slices.Sorted(maps.Keys(definition)) {
		meant := strings.TrimPrefix(key, "x-") // the prefix belongs to arguments
		if !slices.Contains(known, meant) {
			meant = cmp.Or(typed.Nearest(key, known), typed.Nearest(meant, known))
		}
		if meant != "" && !slices.Contains(all, key) {
			return fmt.Sprintf("unknown key %.64q; did you mean %q?\n", key, meant)
		}
	}
	return ""
}

// VHostLimits parses the limits of a virtual host.
func VHostLimits(f Object) (map[string]int64, string) {
	return parseLimits(f, VHostLimitsComponent, append(topology.Quotas(), "max-connections", "max-queues")...)
}

// UserLimits parses the limits of a user.
func UserLimits(f Object) (map[string]int64, string) {
	return parseLimits(f, "user-limits", append(topology.Quotas(), "max-connections", "max-channels")...)
}

func parseLimits(f Object, kind string, names ...string) (map[string]int64, string) {
	limits := make(map[string]int64, len(f))
	for _, name := range slices.Sorted(maps.Keys(f)) {
		n, ok := f.Int(name)
		switch {
		case !slices.Contains(names, name):
			return nil, fmt.Sprintf("Validation failed\n\nUnrecognised terms [{%s,%s}] in %s\n", policy.Term(name), policy.Term(f[name]), kind)
		case !ok && slices.Contains(topology.Quotas(), name):
			return nil, fmt.Sprintf("Validation failed\n\n%s must be an integer without a unit or fraction, such as 1000000\n", name)
		case !ok:
			return nil, fmt.Sprintf("Validation failed\n\n%s should be a number, actually was %s\n", name, policy.Term(f[name]))
		}
		limits[name] = n
	}
	return limits, ""
}

// Warren stores some of RabbitMQ's parameters and policy keys without acting on them, so that they survive an import and export. These
// texts explain to the operator why each one has no effect.
const (
	NoSharding       = setting.NoSharding
	NoMirroring      = "durable queues are always replicated, and non-durable queues never are" // a released value; warnings use setting.NoMirroring
	NoTracer         = "Warren writes no trace files; run warrenctl trace_on, and consume from a queue that is bound to amq.rabbitmq.trace"
	OneStorageEngine = setting.OneStorageEngine
)

var inactiveComponents = map[string]string{
	"federation": "this component is obsolete; use federation-upstream and set_cluster_name",
}

// PolicyWarnings returns warnings about policy keys that have no effect in Warren.
func PolicyWarnings(definition map[string]any) (warnings []string) {
	var reasons []string
	keys := make(map[string][]string)
	for _, s := range setting.All() {
		if s.Unused == "" || s.InDefinition(definition) == nil {
			continue
		}
		if keys[s.Unused] == nil {
			reasons = append(reasons, s.Unused)
		}
		keys[s.Unused] = append(keys[s.Unused], s.Key)
	}
	for _, reason := range reasons {
		verb := " has"
		if len(keys[reason]) > 1 {
			verb = " have"
		}
		warnings = append(warnings, strings.Join(keys[reason], ", ")+verb+" no effect: "+reason)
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
