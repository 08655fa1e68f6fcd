package parameters

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/auditlog"
	"github.com/warrenmq/warren/broker/topology"
)

// Globals serves the global parameters and the cluster name.
type Globals struct {
	Defs        api.Catalog
	Audit       *auditlog.Log
	ClusterID   func() string
	DefaultTags map[string]string
	DefaultName string
}

// Routes returns the route table.
func (s *Globals) Routes() []api.Route {
	return []api.Route{
		{Match: "GET /api/cluster-name", Tag: api.Management, Handler: s.getClusterName, Response: map[string]string{}},
		{Match: "PUT /api/cluster-name", Tag: api.Administrator, DryRun: api.Sandboxed, Handler: s.putClusterName, Body: "name:string!"},
		{
			Match: "GET /api/global-parameters", Tag: api.Policymaker,
			Cost: api.Total, Handler: api.ListOf(s.globals), Query: api.Listing, Response: []GlobalJSON{},
		},
		{Match: "GET /api/global-parameters/{name}", Tag: api.Policymaker, Handler: s.getGlobal, Response: GlobalJSON{}},
		{Match: "PUT /api/global-parameters/{name}", Tag: api.Policymaker, DryRun: api.Sandboxed, Handler: s.putGlobal, Creates: true, Body: "value:any!"},
		{Match: "DELETE /api/global-parameters/{name}", Tag: api.Policymaker, DryRun: api.Sandboxed, Handler: s.deleteGlobal},
	}
}

// GlobalJSON is a global parameter.
type GlobalJSON struct {
	Name  string `json:"name"`
	Value any    `json:"value"`
}

// globals returns the global parameters, sorted by name.
func (s *Globals) globals(context.Context, api.Params) []GlobalJSON {
	names, list := []string{clusterName, clusterID}, []GlobalJSON{}
	s.Defs.View(func(t *topology.Topology) {
		for _, p := range t.ParametersIn("") {
			names = append(names, p.Name)
		}
	})
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		if g, ok := s.findGlobal(name); ok {
			list = append(list, g)
		}
	}
	return list
}

// IsCleared reports whether p only records that cluster_name was cleared. Without such a record, the configured name is listed.
func IsCleared(p topology.Parameter) bool { return p.Name == clusterName && p.Value == nil }

// findGlobal returns a global parameter. The cluster's name and ID exist even if they were never set.
func (s *Globals) findGlobal(name string) (found GlobalJSON, ok bool) {
	var p topology.Parameter
	if s.Defs.View(func(t *topology.Topology) { p, ok = t.Parameter("", "", name) }); ok {
		return GlobalJSON{name, p.Value}, !IsCleared(p)
	}
	value, ok := map[string]string{clusterName: s.DefaultName, clusterID: s.ClusterID()}[name]
	return GlobalJSON{name, value}, ok
}

func (s *Globals) getGlobal(w http.ResponseWriter, _ *http.Request, p api.Params) error {
	found, ok := s.findGlobal(p["name"])
	return api.ReplyFound(w, found, ok)
}

func (s *Globals) putGlobal(w http.ResponseWriter, r *http.Request, p api.Params) error {
	if err := checkReserved(r, p["name"], adminGlobals); err != nil {
		return err
	}
	f, err := api.Body(r, "value")
	if err != nil {
		return err
	}
	_, known := s.findGlobal(p["name"])
	if err := api.CheckNew(r, known, "global parameter %q", p["name"]); err != nil {
		return err
	}
	if _, err := s.Audit.Apply(r, topology.SetParameter{Parameter: topology.Parameter{Name: p["name"], Value: f["value"]}}); err != nil {
		return err
	}
	s.Audit.Record(r, "parameter.set", "component", "global", "name", p["name"])
	return api.Done(w, !known)
}

func (s *Globals) deleteGlobal(w http.ResponseWriter, r *http.Request, p api.Params) error {
	if err := checkReserved(r, p["name"], adminGlobals); err != nil {
		return err
	}
	if _, ok := s.findGlobal(p["name"]); !ok {
		return api.ErrMissing
	}
	var change topology.Command = topology.ClearParameter{Name: p["name"]}
	s.Defs.View(func(t *topology.Topology) {
		if p["name"] == clusterName && t.Level() >= level.Seventh { // see IsCleared; an older node would report an empty name
			change = topology.SetParameter{Parameter: topology.Parameter{Name: clusterName}}
		}
	})
	_, err := s.Defs.Apply(r.Context(), change)
	return s.Audit.Finish(w, r, err, false, "parameter.cleared", "component", "global", "name", p["name"])
}

// ClusterName returns the global parameter cluster_name, or else the configured name.
func (s *Globals) ClusterName() (name string) {
	s.Defs.View(func(t *topology.Topology) { name = t.ClusterName(s.DefaultName) })
	return name
}

// ClusterTags returns the global parameter cluster_tags, or else the configured tags.
func (s *Globals) ClusterTags() map[string]string {
	g, known := s.findGlobal(clusterTags)
	if !known {
		return s.DefaultTags
	}
	tags := make(map[string]string)
	switch stored := g.Value.(type) {
	case map[string]any:
		for name, value := range stored {
			tags[name] = fmt.Sprint(value)
		}
	case []any: // rabbitmqctl exports a map as a list of pairs
		for _, one := range stored {
			if pair, _ := one.([]any); len(pair) == 2 {
				tags[fmt.Sprint(pair[0])] = fmt.Sprint(pair[1])
			}
		}
	}
	return tags
}

func (s *Globals) getClusterName(w http.ResponseWriter, _ *http.Request, _ api.Params) error {
	return api.Reply(w, map[string]string{"name": s.ClusterName()})
}

func (s *Globals) putClusterName(w http.ResponseWriter, r *http.Request, _ api.Params) error {
	f, err := api.Body(r, "name")
	if err != nil {
		return err
	}
	name, ok := f["name"].(string)
	if !ok {
		return api.BadRequest(f.NotString("name"))
	}
	_, err = s.Defs.Apply(r.Context(), topology.SetParameter{Parameter: topology.Parameter{Name: clusterName, Value: name}})
	return s.Audit.Finish(w, r, err, false, "parameter.set", "component", "global", "name", clusterName, "value", name)
}
