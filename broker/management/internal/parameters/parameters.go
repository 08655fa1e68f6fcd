// Package parameters serves policies, runtime parameters and global parameters.
package parameters

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/federation"
	"github.com/warrenmq/warren/broker/internal/arguments"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/auditlog"
	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/shovel"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/errcode"
)

// Runtime serves the runtime parameters of virtual hosts.
type Runtime struct {
	Defs  api.Catalog
	Audit *auditlog.Log
}

// Routes returns the route table.
func (s *Runtime) Routes() []api.Route {
	return []api.Route{
		{
			Match: "GET /api/parameters /api/parameters/{component} /api/parameters/{component}/{vhost}",
			Tag:   api.Policymaker, VHost: api.VHostAccess, MustExist: true,
			Cost: api.Total, Handler: api.ListOf(s.parameters), Query: api.Listing, Response: []ParameterJSON{},
		},
		{
			Match: "GET /api/parameters/{component}/{vhost}/{name}", Tag: api.Policymaker, VHost: api.VHostAccess,
			Handler: s.Get, Response: ParameterJSON{},
		},
		{
			Match: "PUT /api/parameters/{component}/{vhost}/{name}", Tag: api.Policymaker, VHost: api.VHostAccess,
			DryRun: api.Sandboxed, Handler: s.putParameter, Creates: true, Body: "value:any!",
		},
		{Match: "DELETE /api/parameters/{component}/{vhost}/{name}", Tag: api.Policymaker, VHost: api.VHostAccess, DryRun: api.Sandboxed, Handler: s.Delete},
	}
}

// ParameterJSON is a runtime parameter of a vhost.
type ParameterJSON struct {
	Value     any    `json:"value"`
	VHost     string `json:"vhost,omitempty"`
	Component string `json:"component"`
	Name      string `json:"name"`
}

const (
	clusterName = "cluster_name"
	clusterTags = "cluster_tags"
	clusterID   = "internal_cluster_id"
)

// ParametersOf returns a virtual host's parameters. As in RabbitMQ, operator policies and limits count as parameters.
func ParametersOf(t *topology.Topology, vhost string) (list []ParameterJSON) {
	for _, x := range t.Policies(vhost, true) {
		j := ShowPolicy(vhost, x)
		list = append(list, ParameterJSON{map[string]any{
			"pattern": j.Pattern, "definition": j.Definition, "priority": j.Priority, "apply-to": string(j.ApplyTo),
		}, vhost, spec.OperatorPolicyComponent, x.Name})
	}
	for _, p := range t.ParametersIn(vhost) {
		list = append(list, ParameterJSON{p.Value, vhost, p.Component, p.Name})
	}
	if limits := t.Limits(vhost); len(limits) > 0 {
		value := make(map[string]any, len(limits))
		for name, n := range limits {
			value[name] = n
		}
		list = append(list, ParameterJSON{value, vhost, spec.VHostLimitsComponent, "limits"})
	}
	return list
}

func (s *Runtime) parameters(ctx context.Context, p api.Params) []ParameterJSON {
	component, one := p["component"]
	vhosts := s.Defs.Visible(ctx, p)
	lists := make([][]ParameterJSON, len(vhosts))
	s.Defs.View(func(t *topology.Topology) {
		for i, vhost := range vhosts {
			lists[i] = slices.DeleteFunc(ParametersOf(t, vhost), func(x ParameterJSON) bool { return one && x.Component != component })
		}
	})
	return slices.Concat(lists...)
}

// Find returns the runtime parameter identified by the request path.
func (s *Runtime) Find(p api.Params) (found ParameterJSON, ok bool) {
	s.Defs.View(func(t *topology.Topology) {
		if x, stored := t.Parameter(p["vhost"], p["component"], p["name"]); stored {
			found, ok = ParameterJSON{x.Value, x.VHost, x.Component, x.Name}, true
			return
		}
		if p["component"] != spec.OperatorPolicyComponent && p["component"] != spec.VHostLimitsComponent {
			return
		}
		list := ParametersOf(t, p["vhost"])
		i := slices.IndexFunc(list, func(x ParameterJSON) bool { return x.Component == p["component"] && x.Name == p["name"] })
		if i >= 0 {
			found, ok = list[i], true
		}
	})
	return found, ok
}

// Get serves the runtime parameter identified by the request path.
func (s *Runtime) Get(w http.ResponseWriter, _ *http.Request, p api.Params) error {
	found, ok := s.Find(p)
	return api.ReplyFound(w, found, ok)
}

func (s *Runtime) putParameter(w http.ResponseWriter, r *http.Request, p api.Params) error {
	f, err := s.Defs.BodyIn(r, p, "value")
	if err != nil {
		return err
	}
	if err := checkReserved(r, p["component"], adminComponents); err != nil {
		return err
	}
	x := topology.Parameter{VHost: p["vhost"], Component: p["component"], Name: p["name"], Value: f["value"]}
	c, reason := spec.ParameterCommand(x)
	if reason != "" {
		return api.BadRequest(reason)
	}
	if err := s.checkShovelAccess(api.CallerOf(r.Context()), x); err != nil {
		return err
	}
	reason = checkUpstreamAccess(api.CallerOf(r.Context()), x)
	s.Defs.View(func(t *topology.Topology) { reason = cmp.Or(reason, spec.CheckNewLink(t, x)) })
	if reason != "" {
		return api.BadRequest(reason)
	}
	_, known := s.Find(p)
	if err := api.CheckNew(r, known, "%s %q in virtual host %q", x.Component, x.Name, x.VHost); err != nil {
		return err
	}
	if _, err := s.Audit.Apply(r, c); err != nil {
		return err
	}
	s.Audit.Record(r, "parameter.set", "vhost", p["vhost"], "component", p["component"], "name", p["name"]) // the value may hold a password, so omit it
	warnings := spec.ParameterWarnings(x)
	s.Defs.View(func(t *topology.Topology) {
		warnings = append(warnings, spec.LinkWarnings(t, x)...)
		if x.Component == spec.OperatorPolicyComponent {
			warnings = append(warnings, arguments.ReviewPolicies(t, x.VHost).Warnings(true, x.Name)...)
		}
	})
	s.Audit.WarnCaller(w, fmt.Sprintf("%s parameter %q in vhost %q", x.Component, x.Name, x.VHost), warnings)
	return api.Done(w, !known)
}

// Only administrators may change these components and global parameters. Otherwise policymakers could lift their own restrictions.
var (
	adminComponents = []string{spec.OperatorPolicyComponent, spec.VHostLimitsComponent}
	adminGlobals    = []string{clusterName, clusterTags, clusterID, "imported_definition_hash_value"}
)

// checkReserved refuses the request if name is in the reserved list and the caller is not an administrator.
func checkReserved(r *http.Request, name string, reserved []string) error {
	c := api.CallerOf(r.Context())
	if !slices.Contains(reserved, name) || c.IsAdministrator() {
		return nil
	}
	return api.Refuse(c, errcode.MissingTag, "Not administrator user")
}

// Delete clears the runtime parameter identified by the request path.
func (s *Runtime) Delete(w http.ResponseWriter, r *http.Request, p api.Params) error {
	if err := checkReserved(r, p["component"], adminComponents); err != nil {
		return err
	}
	if _, ok := s.Find(p); !ok {
		return api.ErrMissing
	}
	var c topology.Command = topology.ClearParameter{VHost: p["vhost"], Component: p["component"], Name: p["name"]}
	switch p["component"] {
	case spec.OperatorPolicyComponent:
		c = topology.ClearPolicy{VHost: p["vhost"], Operator: true, Name: p["name"]}
	case spec.VHostLimitsComponent:
		c = topology.SetVHostLimits{VHost: p["vhost"]}
	}
	_, err := s.Defs.Apply(r.Context(), c)
	return s.Audit.Finish(w, r, err, false, "parameter.cleared", "vhost", p["vhost"], "component", p["component"], "name", p["name"])
}

// checkShovelAccess returns an error if the caller may not define shovel x. A URI without a host connects to this cluster without
// credentials, so the caller must have access to that URI's virtual host. Otherwise a shovel would open up any virtual host.
func (s *Runtime) checkShovelAccess(c *api.Caller, x topology.Parameter) error {
	if x.Component != topology.ShovelComponent || c.Operator {
		return nil
	}
	d, err := shovel.Parse(x.Name, x.Value)
	if err != nil {
		return api.BadRequest(err.Error())
	}
	for _, vhost := range d.LocalVHosts() {
		if exists := s.Defs.HasVHost(vhost); !exists || !c.CanAccess(vhost) {
			e := api.BadRequest(fmt.Sprintf("Validation failed\n\nuser %q may not connect to vhost %q\n", c.Name(), shownVHost(vhost)))
			if !exists && c.CanSeeVHost(vhost) {
				e.Code = errcode.VHostNotFound
			}
			return e
		}
	}
	return nil
}

// shownVHost hides the part of a URI's virtual host before an @, which could be the end of a password that was not percent-encoded.
func shownVHost(vhost string) string {
	if at := strings.LastIndex(vhost, "@"); at >= 0 {
		return "(hidden)" + vhost[at:]
	}
	return vhost
}

// checkUpstreamAccess refuses a federation upstream with a local URI for a vhost that the caller cannot access. See checkShovelAccess.
func checkUpstreamAccess(c *api.Caller, x topology.Parameter) (reason string) {
	if x.Component != federation.UpstreamComponent || c.Operator {
		return ""
	}
	u, err := federation.ParseUpstream(x.Name, x.Value)
	if err != nil {
		return err.Error()
	}
	for _, uri := range u.URIs {
		if vhost := uri.WithDefaultVHost(x.VHost).VHost(); uri.Local() && vhost != x.VHost && !c.CanAccess(vhost) {
			return fmt.Sprintf("Validation failed\n\nuser %q may not connect to vhost %q\n", c.Name(), shownVHost(vhost))
		}
	}
	return ""
}
