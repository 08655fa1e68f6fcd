package management

import (
	"net/http"
	"strings"

	"github.com/warrenmq/warren/broker/internal/arguments"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/setting"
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
	// Overruled holds the values that lost to the effective one, keyed by where each was set.
	Overruled map[setting.Source]any `json:"overruled,omitempty"`
	Ignored   string                 `json:"ignored,omitempty"` // why the value has no effect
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
	for _, e := range arguments.Explain(t, q) {
		for source, v := range e.Overruled {
			e.Overruled[source] = message.JSONValue(v)
		}
		j.Settings = append(j.Settings, effectJSON{Key: e.Key, Value: message.JSONValue(e.Value), Source: e.Source, Overruled: e.Overruled, Ignored: e.Ignored})
	}
	return j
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
