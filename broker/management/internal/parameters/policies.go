package parameters

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/warrenmq/warren/broker/internal/arguments"
	"github.com/warrenmq/warren/broker/management/audit"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/auditlog"
	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
)

// Policies serves either policies or operator policies.
type Policies struct {
	Defs     api.Catalog
	Audit    *auditlog.Log
	Operator bool
	Closed   string // if not "", the routes are restricted to the control socket, and this text gives the reason
}

// Routes returns the route table.
func (s *Policies) Routes() []api.Route {
	set, del := s.changeRoutes()
	return []api.Route{
		{
			Match: "GET " + s.path() + " " + s.path() + "/{vhost}", Tag: api.Management, VHost: api.VHostAccess, MustExist: true,
			Cost: api.Total, Handler: api.ListOf(s.all), Query: api.Listing, Response: []PolicyJSON{},
		},
		{Match: "GET " + s.onePath(), Tag: set.Tag, VHost: api.VHostAccess, Closed: s.Closed, Handler: s.get, Response: PolicyJSON{}},
		set, del,
	}
}

func (s *Policies) changeRoutes() (set, del api.Route) {
	tag := api.Policymaker
	if s.Operator {
		tag = api.Administrator
	}
	set = api.Route{
		Match: "PUT " + s.onePath(), Tag: tag, VHost: api.VHostAccess, Closed: s.Closed, DryRun: api.Sandboxed,
		Cost: api.Total, Handler: s.put, Creates: true, Body: "pattern:string! definition:object! priority:integer apply-to:string",
	}
	return set, api.Route{Match: "DELETE " + s.onePath(), Tag: tag, VHost: api.VHostAccess, Closed: s.Closed, Cost: api.Total, DryRun: api.Sandboxed, Handler: s.del}
}

func (s *Policies) path() string {
	if s.Operator {
		return "/api/operator-policies"
	}
	return "/api/policies"
}

func (s *Policies) onePath() string { return s.path() + "/{vhost}/{name}" }

// PolicyJSON is a policy in listings and exports.
type PolicyJSON struct {
	VHost      string         `json:"vhost,omitempty"`
	Name       string         `json:"name"`
	Pattern    string         `json:"pattern"`
	ApplyTo    policy.ApplyTo `json:"apply-to"`
	Definition map[string]any `json:"definition"`
	Priority   int64          `json:"priority"`
}

// ShowPolicy returns a policy's API representation, with defaults filled in.
func ShowPolicy(vhost string, p *policy.Policy) PolicyJSON {
	j := PolicyJSON{vhost, p.Name, p.Pattern, cmp.Or(p.ApplyTo, policy.All), p.Definition, p.Priority}
	if j.Definition == nil {
		j.Definition = map[string]any{}
	}
	return j
}

func (s *Policies) all(ctx context.Context, p api.Params) []PolicyJSON {
	list := []PolicyJSON{}
	vhosts := s.Defs.Visible(ctx, p)
	s.Defs.View(func(t *topology.Topology) {
		for _, vhost := range vhosts {
			for _, x := range t.Policies(vhost, s.Operator) {
				list = append(list, ShowPolicy(vhost, x))
			}
		}
	})
	slices.SortStableFunc(list, func(a, b PolicyJSON) int { return cmp.Compare(a.Priority, b.Priority) })
	return list
}

func (s *Policies) one(p api.Params) (j PolicyJSON, ok bool) {
	s.Defs.View(func(t *topology.Topology) {
		if x := t.Policy(p["vhost"], s.Operator, p["name"]); x != nil {
			j, ok = ShowPolicy(p["vhost"], x), true
		}
	})
	return j, ok
}

func (s *Policies) get(w http.ResponseWriter, _ *http.Request, p api.Params) error {
	j, ok := s.one(p)
	return api.ReplyFound(w, j, ok)
}

// parse reads and validates the policy in a request. The state machine checks the cluster level.
func (s *Policies) parse(r *http.Request, p api.Params) (policy.Policy, error) {
	f, err := s.Defs.BodyIn(r, p, "pattern", "definition")
	if err != nil {
		return policy.Policy{}, err
	}
	x, reason := spec.Policy(p["name"], f)
	if reason == "" {
		reason = spec.CheckPolicy(&x, s.Operator)
	}
	if reason != "" {
		return x, api.BadRequest(reason)
	}
	return x, nil
}

// keyWarnings returns the warnings that do not depend on the matching queues.
func (s *Policies) keyWarnings(vhost string, definition map[string]any) []string {
	warnings := append(spec.PolicyWarnings(definition), arguments.PolicyWarnings(definition)...)
	s.Defs.View(func(t *topology.Topology) {
		warnings = append(warnings, spec.UpstreamWarnings(t, vhost, definition)...)
	})
	return warnings
}

func (s *Policies) put(w http.ResponseWriter, r *http.Request, p api.Params) error {
	x, err := s.parse(r, p)
	if err != nil {
		return err
	}
	_, known := s.one(p)
	if err := api.CheckNew(r, known, "policy %q in virtual host %q", x.Name, p["vhost"]); err != nil {
		return err
	}
	if _, err := s.Audit.Apply(r, topology.SetPolicy{VHost: p["vhost"], Operator: s.Operator, Policy: x}); err != nil {
		return err
	}
	warnings := s.keyWarnings(p["vhost"], x.Definition)
	s.Defs.View(func(t *topology.Topology) {
		warnings = append(warnings, arguments.ReviewPolicies(t, p["vhost"]).Warnings(s.Operator, x.Name)...)
	})
	s.Audit.WarnCaller(w, fmt.Sprintf("policy %q in vhost %q", x.Name, p["vhost"]), warnings)
	s.Audit.Record(r, audit.PolicyKind(s.Operator)+".set", audit.PolicyAttrs(p["vhost"], &x)...)
	return api.Done(w, !known)
}

func (s *Policies) del(w http.ResponseWriter, r *http.Request, p api.Params) error {
	if _, ok := s.one(p); !ok {
		return api.ErrMissing
	}
	_, err := s.Defs.Apply(r.Context(), topology.ClearPolicy{VHost: p["vhost"], Operator: s.Operator, Name: p["name"]})
	return s.Audit.Finish(w, r, err, false, audit.PolicyKind(s.Operator)+".cleared", "vhost", p["vhost"], "name", p["name"])
}
