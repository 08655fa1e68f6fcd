package management

import (
	"net/http"
	"strings"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
)

// explainJSON lists a queue's effective settings and their sources.
type explainJSON struct {
	Name           string       `json:"name"`
	VHost          string       `json:"vhost"`
	Type           string       `json:"type"`
	Policy         *string      `json:"policy"`
	OperatorPolicy *string      `json:"operator_policy"`
	Settings       []effectJSON `json:"settings"`
}

type effectJSON struct {
	Key    string        `json:"key"` // the policy key
	Value  any           `json:"value"`
	Source policy.Source `json:"source"`
	// Overruled holds the values that lost to the effective one, keyed by where each was set.
	Overruled map[policy.Source]any `json:"overruled,omitempty"`
}

func (s *queueAPI) explain(w http.ResponseWriter, _ *http.Request, p api.Params) error {
	var found *explainJSON
	s.defs.View(func(t *topology.Topology) {
		if q := t.Queue(p["vhost"], p["queue"]); q != nil && !topology.IsReplyQueue(q.Name) {
			j := explainQueue(t, q)
			found = &j
		}
	})
	if found == nil {
		return api.ErrMissing
	}
	return api.Reply(w, found)
}

func explainQueue(t *topology.Topology, q *topology.Queue) explainJSON {
	user, operator := t.QueuePolicies(q)
	j := explainJSON{Name: q.Name, VHost: q.VHost, Type: q.Type(), Policy: policyName(user), OperatorPolicy: policyName(operator), Settings: []effectJSON{}}
	known := make(map[string]bool)
	for _, name := range append(topology.ControlArguments(), policy.TimeoutActionArgument) { // policy.Explain lists these if they have an effect
		known[name] = true
	}
	for _, e := range policy.Explain(q.EffectiveArguments(), user, operator) {
		known["x-"+e.Key] = true
		if "x-"+e.Key == policy.MessageDeduplication && t.AwaitsOptIn(q) {
			e.Value, e.Source = false, policy.Default
		}
		effect := effectJSON{Key: e.Key, Value: message.JSONValue(e.Value), Source: e.Source}
		bySource := map[policy.Source]any{
			policy.Argument: q.Arguments["x-"+e.Key], policy.UserPolicy: policyValue(user, e.Key), policy.OperatorPolicy: policyValue(operator, e.Key),
		}
		for source, other := range bySource {
			if source != e.Source && other != nil {
				if effect.Overruled == nil {
					effect.Overruled = make(map[policy.Source]any)
				}
				effect.Overruled[source] = message.JSONValue(other)
			}
		}
		j.Settings = append(j.Settings, effect)
	}
	for _, name := range api.SortedKeys(q.Arguments) { // also list the queue arguments that have no equivalent policy key
		if !known[name] {
			j.Settings = append(j.Settings, effectJSON{Key: strings.TrimPrefix(name, "x-"), Value: message.JSONValue(q.Arguments[name]), Source: policy.Argument})
		}
	}
	return j
}

// policyValue returns the value of key in p, or nil. For some keys, it also accepts the spelling with an "x-" prefix. p may be nil.
func policyValue(p *policy.Policy, key string) any {
	if p == nil {
		return nil
	}
	if value, ok := p.Definition[key]; ok {
		return value
	}
	return p.Definition["x-"+key]
}
