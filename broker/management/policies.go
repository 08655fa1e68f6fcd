package management

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/warrenmq/warren/broker/management/audit"
	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
)

type policyJSON struct {
	VHost      string         `json:"vhost,omitempty"`
	Name       string         `json:"name"`
	Pattern    string         `json:"pattern"`
	ApplyTo    policy.ApplyTo `json:"apply-to"`
	Definition map[string]any `json:"definition"`
	Priority   int64          `json:"priority"`
}

func showPolicy(vhost string, p *policy.Policy) policyJSON {
	j := policyJSON{vhost, p.Name, p.Pattern, p.ApplyTo, p.Definition, p.Priority}
	if j.ApplyTo == "" {
		j.ApplyTo = policy.All
	}
	if j.Definition == nil {
		j.Definition = map[string]any{}
	}
	return j
}

// policies answers for the policies, or for the operator policies.
type policies struct {
	*Server
	operator bool
}

func (s policies) all(ctx context.Context, p params) []policyJSON {
	list := []policyJSON{}
	vhosts := s.visible(ctx, p)
	s.cfg.Definitions.View(func(t *topology.Topology) {
		for _, vhost := range vhosts {
			for _, x := range t.Policies(vhost, s.operator) {
				list = append(list, showPolicy(vhost, x))
			}
		}
	})
	slices.SortStableFunc(list, func(a, b policyJSON) int { return cmp.Compare(a.Priority, b.Priority) })
	return list
}

func (s policies) one(p params) (j policyJSON, ok bool) {
	s.cfg.Definitions.View(func(t *topology.Topology) {
		if x := t.Policy(p["vhost"], s.operator, p["name"]); x != nil {
			j, ok = showPolicy(p["vhost"], x), true
		}
	})
	return j, ok
}

func (s policies) get(w http.ResponseWriter, _ *http.Request, p params) {
	j, ok := s.one(p)
	replyFound(w, j, ok)
}

func (s policies) put(w http.ResponseWriter, r *http.Request, p params) {
	f, ok := s.bodyIn(w, r, p, "pattern", "definition")
	if !ok {
		return
	}
	x, reason := spec.Policy(p["name"], f)
	if reason == "" {
		if err := policy.Check(&x, s.operator); err != nil {
			reason = err.Error()
		}
	}
	if reason != "" {
		badRequest(w, reason)
		return
	}
	_, known := s.one(p)
	if _, ok := s.apply(w, r, topology.SetPolicy{VHost: p["vhost"], Operator: s.operator, Policy: x}); !ok {
		return
	}
	warnings := spec.PolicyWarnings(x.Definition)
	s.cfg.Definitions.View(func(t *topology.Topology) {
		warnings = append(warnings, spec.UpstreamWarnings(t, p["vhost"], x.Definition)...)
	})
	s.warnCaller(w, fmt.Sprintf("policy %q in vhost %q", x.Name, p["vhost"]), warnings)
	s.audit(r, audit.PolicyKind(s.operator)+".set", audit.PolicyAttrs(p["vhost"], &x)...)
	done(w, !known)
}

func (s policies) del(w http.ResponseWriter, r *http.Request, p params) {
	if _, ok := s.one(p); !ok {
		missing(w)
		return
	}
	_, err := s.cfg.Definitions.Apply(r.Context(), topology.ClearPolicy{VHost: p["vhost"], Operator: s.operator, Name: p["name"]})
	s.finish(w, r, err, false, audit.PolicyKind(s.operator)+".cleared", "vhost", p["vhost"], "name", p["name"])
}
