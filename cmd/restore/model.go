package restore

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/restore"
	"github.com/warrenmq/warren/broker/topology"
)

// model computes effective settings and routes from a set of definitions.
type model struct {
	objects  map[restore.Name]definition   // queues and exchanges
	from     map[restore.Name][]definition // each source exchange's bindings, in order; a binding that is in several input lists can appear twice
	policies map[policyScope]policy.Set
	origins  map[*policy.Policy]definition
}

type policyScope struct {
	vhost    string
	operator bool
}

// newModel merges lists of definitions. A later definition replaces an earlier one.
func newModel(lists ...[]definition) *model {
	m := &model{
		objects: make(map[restore.Name]definition), from: make(map[restore.Name][]definition),
		policies: make(map[policyScope]policy.Set), origins: make(map[*policy.Policy]definition),
	}
	policies := make(map[string]definition)
	for _, d := range slices.Concat(lists...) {
		switch name, named := d.name(); {
		case named:
			m.objects[name] = d
		case d.list == "bindings":
			source, _ := d.ends()
			m.from[source] = append(m.from[source], d)
		case d.list == "policies" || d.isParameter(spec.OperatorPolicyComponent):
			policies[d.String()] = d
		}
	}
	byScope := make(map[policyScope][]*policy.Policy)
	for _, d := range policies {
		s, p := policyScope{d.vhost(), d.list != "policies"}, d.policy()
		byScope[s], m.origins[p] = append(byScope[s], p), d
	}
	for s, list := range byScope {
		m.policies[s] = policy.NewSet(list)
	}
	return m
}

func (d definition) policy() *policy.Policy {
	f := withNumbers(d.fields)
	if d.list != "policies" {
		f = withNumbers(d.fields["value"])
	}
	priority, _ := f["priority"].(int64)
	return &policy.Policy{
		Name: d.text("name"), Pattern: f.String("pattern"), ApplyTo: policy.ApplyTo(f.String("apply-to")),
		Priority: priority, Definition: withNumbers(f["definition"]),
	}
}

// withNumbers copies a JSON object and converts its numbers to the types expected by the policy package.
func withNumbers(v any) spec.Object {
	object := maps.Clone(spec.ObjectOf(v))
	for key, value := range object {
		number, ok := value.(json.Number)
		if !ok {
			continue
		}
		if n, err := number.Int64(); err == nil {
			object[key] = n
		} else if f, err := number.Float64(); err == nil {
			object[key] = f
		}
	}
	return object
}

// inputs returns the arguments, the policy and the operator policy that determine the settings of a queue or an exchange.
func (m *model) inputs(n restore.Name) (arguments map[string]any, user, operator *policy.Policy) {
	arguments = withNumbers(m.objects[n].fields["arguments"])
	kind := policy.KindOf(arguments)
	if n.Exchange {
		kind = policy.Exchange
	}
	return arguments, m.policies[policyScope{n.VHost, false}].Match(kind, n.Name), m.policies[policyScope{n.VHost, true}].Match(kind, n.Name)
}

func (m *model) settings(n restore.Name) queue.Settings {
	arguments, user, operator := m.inputs(n)
	return policy.Settings(queue.Settings{}, arguments, user, operator)
}

// effects returns the effective values of a queue's or exchange's policy-controlled settings, by policy key.
func (m *model) effects(n restore.Name) map[string]string {
	arguments, user, operator := m.inputs(n)
	effects := make(map[string]string)
	on, source := policy.DeduplicationSwitch(arguments, user, operator)
	byArgument, _ := policy.DeduplicationSwitch(arguments, nil, nil)
	byType := m.routingType(n) == topology.Deduplicating
	dormant := source == policy.Argument && m.objects[n].fields["legacy_arguments"] == true
	if (on || (byType && source == "")) && !dormant && (!n.Exchange || byArgument || byType) {
		effects["deduplication"] = fmt.Sprintf("%+v", policy.DeduplicationWindow(arguments, user, operator))
		if !n.Exchange && m.settings(n).UniqueJobs { // the queue has no window, so cache-ttl and cache-size change nothing
			effects["deduplication"] = "unique jobs"
		}
	}
	if !n.Exchange {
		for _, e := range policy.Explain(arguments, user, operator) {
			effects[e.Key] = fmt.Sprint(e.Value)
		}
	} else if name, ok := policy.Alternate(arguments, user, operator); ok {
		effects["alternate-exchange"] = name
	}
	for key, value := range policy.Effective(user, operator) {
		if strings.HasPrefix(key, "federation-") {
			effects[key] = fmt.Sprint(value)
		}
	}
	return effects
}

func (m *model) routingType(exchange restore.Name) string {
	if exchange.Name == "amq.direct" { // exports omit predeclared exchanges
		return topology.Direct
	}
	d := m.objects[exchange]
	x := topology.Exchange{Type: d.text("type"), Arguments: spec.ObjectOf(d.fields["arguments"])}
	return x.RoutingType()
}

// reach returns the queues that a message can reach from an exchange. A nil key stands for any routing key. The result may include extra
// queues, because only direct and topic bindings are evaluated. All other bindings are assumed to match.
func (m *model) reach(exchange restore.Name, key *string) (queues []restore.Name) {
	seen := make(map[restore.Name]bool)
	for next := []restore.Name{exchange}; len(next) > 0; next = next[1:] {
		n := next[0]
		if n.Exchange && n.Name == "" && key != nil {
			n = restore.Name{VHost: n.VHost, Name: *key}
		}
		if seen[n] {
			continue
		}
		seen[n] = true
		_, exists := m.objects[n]
		if !n.Exchange {
			if exists {
				queues = append(queues, n)
			}
			continue
		}
		kind, before := m.routingType(n), len(next)
		for _, b := range m.from[n] {
			if _, destination := b.ends(); key == nil || mayMatch(kind, b.text("routing_key"), *key) {
				next = append(next, destination)
			}
		}
		if name, ok := policy.Alternate(m.inputs(n)); ok && exists && (key == nil || len(next) == before) {
			next = append(next, restore.Name{VHost: n.VHost, Name: name, Exchange: true})
		}
	}
	return queues
}

func mayMatch(exchangeType, bindingKey, key string) bool {
	if wildcard := strings.IndexAny(bindingKey, "*#"); exchangeType == topology.Topic && wildcard >= 0 {
		return strings.HasPrefix(key+".", bindingKey[:wildcard])
	}
	return bindingKey == key || (exchangeType != topology.Direct && exchangeType != topology.Topic)
}
