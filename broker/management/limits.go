package management

import (
	"context"
	"maps"
	"net/http"

	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/quota"
	"github.com/warrenmq/warren/broker/topology"
)

type vhostLimitsJSON struct {
	VHost string           `json:"vhost"`
	Value map[string]int64 `json:"value"`
	Usage map[string]int64 `json:"usage,omitempty"` // of the quotas among the limits
}

type userLimitsJSON struct {
	User  string           `json:"user"`
	Value map[string]int64 `json:"value"`
	Usage map[string]int64 `json:"usage,omitempty"` // of the quotas among the limits
}

func (s *Server) vhostLimits(ctx context.Context, p params) []vhostLimitsJSON {
	list := []vhostLimitsJSON{}
	vhosts := s.vhosts(callerOf(ctx).learnsOf)
	if vhost, one := p["vhost"]; one {
		vhosts = []string{vhost}
	}
	s.cfg.Definitions.View(func(t *topology.Topology) {
		for _, vhost := range vhosts {
			if limits := t.Limits(vhost); len(limits) > 0 {
				list = append(list, vhostLimitsJSON{vhost, limits, s.quotaUsage(quota.Tenant{Name: vhost})})
			}
		}
	})
	return list
}

func (s *Server) userLimits(_ context.Context, p params) []userLimitsJSON {
	list := []userLimitsJSON{}
	for _, u := range s.cfg.Access.Users() {
		if name, one := p["user"]; one && name != u.Name {
			continue
		}
		if limits := s.cfg.Access.UserLimits(u.Name); len(limits) > 0 {
			list = append(list, userLimitsJSON{u.Name, limits, s.quotaUsage(quota.Tenant{User: true, Name: u.Name})})
		}
	}
	return list
}

func (s *Server) quotaUsage(t quota.Tenant) map[string]int64 {
	used := make(map[string]int64)
	if quotas := s.cfg.Core.Quotas; quotas != nil {
		for _, u := range quotas.Usage(t) {
			used[u.Quota] = u.Used
		}
	}
	return used
}

// limit reads a limit's value; where it is none it answers the request.
func limit(w http.ResponseWriter, r *http.Request, name string, parse func(spec.Object) (map[string]int64, string)) (n int64, ok bool) {
	f, ok := body(w, r, "value")
	if !ok {
		return 0, false
	}
	limits, reason := parse(spec.Object{name: f["value"]})
	if reason != "" {
		badRequest(w, reason)
		return 0, false
	}
	return limits[name], true
}

// changed is a copy of limits with one more, or with one less.
func changed(limits map[string]int64, name string, value *int64) map[string]int64 {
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

func (s *Server) changeVHostLimit(w http.ResponseWriter, r *http.Request, p params, value *int64) {
	var limits map[string]int64
	s.cfg.Definitions.View(func(t *topology.Topology) { limits = t.Limits(p["vhost"]) })
	limits = changed(limits, p["name"], value)
	_, err := s.cfg.Definitions.Apply(r.Context(), topology.SetVHostLimits{VHost: p["vhost"], Limits: limits})
	s.finish(w, r, err, false, limitsEvent("vhost", value), "vhost", p["vhost"], "limits", limits)
}

func (s *Server) putVHostLimit(w http.ResponseWriter, r *http.Request, p params) {
	if !s.hasVHost(p["vhost"]) {
		notFound(w, "vhost_not_found")
		return
	}
	if n, ok := limit(w, r, p["name"], spec.VHostLimits); ok {
		s.changeVHostLimit(w, r, p, &n)
	}
}

func (s *Server) deleteVHostLimit(w http.ResponseWriter, r *http.Request, p params) {
	if !s.hasVHost(p["vhost"]) {
		notFound(w, "vhost_not_found")
		return
	}
	s.changeVHostLimit(w, r, p, nil)
}

func (s *Server) changeUserLimit(w http.ResponseWriter, r *http.Request, p params, value *int64) {
	limits := changed(s.cfg.Access.UserLimits(p["user"]), p["name"], value)
	if value == nil && p["name"] == "all" {
		limits = map[string]int64{}
	}
	err := s.cfg.Access.SetUserLimits(r.Context(), p["user"], limits)
	s.finish(w, r, err, false, limitsEvent("user", value), "user", p["user"], "limits", limits)
}

func (s *Server) putUserLimit(w http.ResponseWriter, r *http.Request, p params) {
	if !s.known(p) {
		notFound(w, "user_not_found")
		return
	}
	if n, ok := limit(w, r, p["name"], spec.UserLimits); ok {
		s.changeUserLimit(w, r, p, &n)
	}
}

func (s *Server) deleteUserLimit(w http.ResponseWriter, r *http.Request, p params) {
	if !s.known(p) {
		notFound(w, "user_not_found")
		return
	}
	s.changeUserLimit(w, r, p, nil)
}
