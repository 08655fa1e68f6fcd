package accounts

import (
	"context"
	"maps"
	"net/http"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/auditlog"
	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/quota"
	"github.com/warrenmq/warren/broker/topology"
)

// Limits serves the limits of users and virtual hosts.
type Limits struct {
	Defs   api.Catalog
	Audit  *auditlog.Log
	Access Store
	Quotas *quota.Limiter
}

// Routes returns the route table.
func (s *Limits) Routes() []api.Route {
	return []api.Route{
		{
			Match: "GET /api/vhost-limits /api/vhost-limits/{vhost}", Tag: api.Management, VHost: api.VHostOrMonitor, MustExist: true,
			Cost: api.Total, Handler: api.ListOf(s.vhostLimits), Query: api.Listing, Response: []vhostLimitsJSON{},
		},
		{
			Match: "PUT /api/vhost-limits/{vhost}/{name}", Tag: api.Administrator, VHost: api.VHostAccess,
			DryRun: api.Sandboxed, Handler: s.changeVHostLimit, Creates: true, Body: "value:integer!",
		},
		{Match: "DELETE /api/vhost-limits/{vhost}/{name}", Tag: api.Administrator, VHost: api.VHostAccess, DryRun: api.Sandboxed, Handler: s.changeVHostLimit},
		{
			Match: "GET /api/user-limits", Tag: api.Administrator,
			Cost: api.Total, Handler: api.ListOf(s.userLimits), Query: api.Listing, Response: []userLimitsJSON{},
		},
		{
			Match: "GET /api/user-limits/{user}", Tag: api.Owner, MustExist: true,
			Handler: api.ListOf(s.userLimits), Query: api.Listing, Response: []userLimitsJSON{},
		},
		{Match: "PUT /api/user-limits/{user}/{name}", Tag: api.Administrator, DryRun: api.Sandboxed, Handler: s.changeUserLimit, Creates: true, Body: "value:integer!"},
		{Match: "DELETE /api/user-limits/{user}/{name}", Tag: api.Administrator, DryRun: api.Sandboxed, Handler: s.changeUserLimit},
	}
}

type vhostLimitsJSON struct {
	VHost string           `json:"vhost"`
	Value map[string]int64 `json:"value"`
	Usage map[string]int64 `json:"usage,omitempty"` // current usage of each quota
}

type userLimitsJSON struct {
	User  string           `json:"user"`
	Value map[string]int64 `json:"value"`
	Usage map[string]int64 `json:"usage,omitempty"` // current usage of each quota
}

func (s *Limits) vhostLimits(ctx context.Context, p api.Params) []vhostLimitsJSON {
	list := []vhostLimitsJSON{}
	vhosts := s.Defs.VHosts(api.CallerOf(ctx).CanSeeVHost)
	if vhost, one := p["vhost"]; one {
		vhosts = []string{vhost}
	}
	s.Defs.View(func(t *topology.Topology) {
		for _, vhost := range vhosts {
			if limits := t.Limits(vhost); len(limits) > 0 {
				list = append(list, vhostLimitsJSON{vhost, limits, s.quotaUsage(quota.Tenant{Name: vhost})})
			}
		}
	})
	return list
}

func (s *Limits) userLimits(_ context.Context, p api.Params) []userLimitsJSON {
	list := []userLimitsJSON{}
	users := []auth.User{{Name: p["user"]}}
	if _, one := p["user"]; !one {
		users = s.Access.Users()
	}
	for _, u := range users {
		if limits := s.Access.UserLimits(u.Name); len(limits) > 0 {
			list = append(list, userLimitsJSON{u.Name, limits, s.quotaUsage(quota.Tenant{User: true, Name: u.Name})})
		}
	}
	return list
}

func (s *Limits) quotaUsage(t quota.Tenant) map[string]int64 {
	used := make(map[string]int64)
	if quotas := s.Quotas; quotas != nil {
		for _, u := range quotas.Usage(t) {
			used[u.Quota] = u.Used
		}
	}
	return used
}

// readLimit returns the new value of a limit, or nil for a DELETE.
func readLimit(r *http.Request, name string, parse func(spec.Object) (map[string]int64, string)) (*int64, error) {
	if r.Method == http.MethodDelete {
		return nil, nil
	}
	f, err := api.Body(r, "value")
	if err != nil {
		return nil, err
	}
	limits, reason := parse(spec.Object{name: f["value"]})
	if reason != "" {
		return nil, api.BadRequest(reason)
	}
	return new(limits[name]), nil
}

// withLimit returns a copy of limits in which name is set to value, or removed if value is nil.
func withLimit(limits map[string]int64, name string, value *int64) map[string]int64 {
	limits = maps.Clone(limits)
	if limits == nil {
		limits = make(map[string]int64)
	}
	delete(limits, name)
	if value != nil {
		limits[name] = *value
	}
	return limits
}

func (s *Limits) changeVHostLimit(w http.ResponseWriter, r *http.Request, p api.Params) error {
	if !s.Defs.Exists(p, s.Access.User) {
		return api.ErrNoVHost
	}
	value, err := readLimit(r, p["name"], spec.VHostLimits)
	if err != nil {
		return err
	}
	var limits map[string]int64
	s.Defs.View(func(t *topology.Topology) { limits = t.Limits(p["vhost"]) })
	_, known := limits[p["name"]]
	if err := api.CheckNew(r, known, "limit %q of virtual host %q", p["name"], p["vhost"]); err != nil {
		return err
	}
	limits = withLimit(limits, p["name"], value)
	_, err = s.Defs.Apply(r.Context(), topology.SetVHostLimits{VHost: p["vhost"], Limits: limits})
	return s.Audit.Finish(w, r, err, false, limitsEvent("vhost", value), "vhost", p["vhost"], "limits", limits)
}

func (s *Limits) changeUserLimit(w http.ResponseWriter, r *http.Request, p api.Params) error {
	if !s.Defs.Exists(p, s.Access.User) {
		return api.InPath(api.NotFound("user_not_found"))
	}
	value, err := readLimit(r, p["name"], spec.UserLimits)
	if err != nil {
		return err
	}
	limits := s.Access.UserLimits(p["user"])
	_, known := limits[p["name"]]
	if err := api.CheckNew(r, known, "limit %q of user %q", p["name"], p["user"]); err != nil {
		return err
	}
	limits = withLimit(limits, p["name"], value)
	if value == nil && p["name"] == "all" {
		limits = map[string]int64{}
	}
	err = s.Access.SetUserLimits(r.Context(), p["user"], limits)
	return s.Audit.Finish(w, r, err, false, limitsEvent("user", value), "user", p["user"], "limits", limits)
}

// limitsEvent returns the audit event for a changed limit. A nil value means that the limit was cleared.
func limitsEvent(of string, value *int64) string {
	if value == nil {
		return of + ".limits.cleared"
	}
	return of + ".limits.set"
}
