package management

import (
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/federation"
	"github.com/warrenmq/warren/broker/internal/arguments"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/pattern"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/broker/setting"
	"github.com/warrenmq/warren/internal/xmaps"
)

// explainJSON lists a queue's settings and their sources.
type explainJSON struct {
	Name           string       `json:"name"`
	VHost          string       `json:"vhost"`
	Type           string       `json:"type"`
	Policy         *string      `json:"policy"`
	OperatorPolicy *string      `json:"operator_policy"`
	Settings       []effectJSON `json:"settings"`
}

type effectJSON struct {
	Key    string         `json:"key"` // the policy key
	Value  any            `json:"value"`
	Source setting.Source `json:"source"`
	Policy string         `json:"policy,omitempty"` // where the value is from, if a policy inherits
	// Overruled holds the values that lost to the effective one, keyed by where each was set.
	Overruled map[setting.Source]any `json:"overruled,omitempty"`
	Ignored   string                 `json:"ignored,omitempty"` // why the value has no effect
	Warning   string                 `json:"warning,omitempty"` // a missing target, or why a policy with this key is skipped
}

func (s *queueAPI) explain(w http.ResponseWriter, _ *http.Request, p api.Params) error {
	var found *explainJSON
	hasStore := s.health().Report.ObjectStore != nil
	s.defs.View(func(t *topology.Topology) {
		if q := t.Queue(p["vhost"], p["queue"]); q != nil && !topology.IsReplyQueue(q.Name) {
			found = new(explainQueue(t, q, hasStore))
		}
	})
	return api.ReplyFound(w, found, found != nil)
}

func explainQueue(t *topology.Topology, q *topology.Queue, hasStore bool) explainJSON {
	user, operator := t.QueuePolicies(q)
	j := explainJSON{Name: q.Name, VHost: q.VHost, Type: q.Type(), Policy: policyName(user), OperatorPolicy: policyName(operator), Settings: []effectJSON{}}
	for _, e := range arguments.Explain(t, q) {
		for source, v := range e.Overruled {
			e.Overruled[source] = message.JSONValue(v)
		}
		effect := effectJSON{Key: e.Key, Value: message.JSONValue(e.Value), Source: e.Source, Policy: e.Policy, Overruled: e.Overruled, Ignored: e.Ignored}
		if e.Ignored == "" {
			effect.Warning = strings.Join(append(missingTargets(t, q, e, hasStore), e.Warnings...), "; ")
		}
		j.Settings = append(j.Settings, effect)
	}
	return j
}

// missingTargets describes the exchange, upstream or object store that an effective setting needs and lacks. Such a setting does not count
// as ignored, because it starts to work without a change to the queue.
func missingTargets(t *topology.Topology, q *topology.Queue, e arguments.Entry, hasStore bool) []string {
	switch s := setting.Named(e.Key); {
	case s == setting.DeadLetterExchange && missingTarget(t, q) != "":
		fate := "are discarded"
		if t.Settings(q).DeadLettersWait {
			fate = "wait in the queue"
		}
		return []string{missingTarget(t, q) + " does not exist, so dead-lettered messages " + fate}
	case (s == setting.LocalMaxAge || s == setting.LocalMaxBytes) && !hasStore:
		return []string{"this node has no object store, so it keeps all segments on its disk; set object_store on every node"}
	case s == setting.UpstreamSet && e.Value == "all" && !hasUpstream(t, q.VHost, ""):
		return []string{"this virtual host has no upstream; define one"}
	case s == setting.UpstreamPattern && !hasUpstream(t, q.VHost, fmt.Sprint(e.Value)):
		return []string{"no upstream in this virtual host matches the pattern; define one or change the pattern"}
	}
	return federation.PolicyWarnings(t, q.VHost, map[string]any{e.Key: e.Value})
}

// hasUpstream reports whether the name of an upstream matches a regular expression. An invalid expression matches none.
func hasUpstream(t *topology.Topology, vhost, expression string) bool {
	re, err := pattern.Compile(expression)
	return err == nil && slices.ContainsFunc(t.ParametersIn(vhost), func(p topology.Parameter) bool {
		return p.Component == federation.UpstreamComponent && re.Match(p.Name)
	})
}

// keySources maps each key of an effective definition to its policy. It is nil unless a policy inherits, because the names then say as much.
func keySources(user, operator *policy.Policy) (sources map[string]keySourceJSON) {
	if !user.Inherits() && !operator.Inherits() {
		return nil
	}
	for key, v := range policy.Effective(user, operator) {
		source := keySourceJSON{OperatorPolicy: operator.Origin(key)}
		if reflect.DeepEqual(v, arguments.Definition(user)[key]) {
			source = keySourceJSON{Policy: user.Origin(key)}
		}
		xmaps.Put(&sources, key, source)
	}
	return sources
}

type keySourceJSON struct {
	Policy         string `json:"policy,omitempty"`
	OperatorPolicy string `json:"operator_policy,omitempty"`
}

// wantsSettings reports whether a request asks for the field effective_settings. The field is optional, because it slows down long lists.
func wantsSettings(r *http.Request) bool {
	query := r.URL.Query()
	return query.Get("effective_settings") == "true" ||
		strings.Contains(query.Get("columns"), "effective_settings") || strings.Contains(query.Get("sort"), "effective_settings")
}

func effectiveSettings(t *topology.Topology, q *topology.Queue) map[string]any {
	return message.JSONTable(arguments.Effective(t, q))
}
