package management

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/topology"
)

// parameterJSON is a runtime parameter of a vhost.
type parameterJSON struct {
	Value     any    `json:"value"`
	VHost     string `json:"vhost,omitempty"`
	Component string `json:"component"`
	Name      string `json:"name"`
}

// globalJSON is one of the whole cluster.
type globalJSON struct {
	Name  string `json:"name"`
	Value any    `json:"value"`
}

const (
	clusterName = "cluster_name"
	clusterTags = "cluster_tags"
	clusterID   = "internal_cluster_id"
)

// parametersOf are all parameters of a vhost, in RabbitMQ's sense.
func parametersOf(t *topology.Topology, vhost string) (list []parameterJSON) {
	for _, x := range t.Policies(vhost, true) {
		j := showPolicy(vhost, x)
		list = append(list, parameterJSON{map[string]any{
			"pattern": j.Pattern, "definition": j.Definition, "priority": j.Priority, "apply-to": string(j.ApplyTo),
		}, vhost, spec.OperatorPolicyComponent, x.Name})
	}
	for _, p := range t.Parameters() {
		if p.VHost == vhost {
			list = append(list, parameterJSON{p.Value, vhost, p.Component, p.Name})
		}
	}
	if limits := t.Limits(vhost); len(limits) > 0 {
		value := make(map[string]any, len(limits))
		for name, n := range limits {
			value[name] = n
		}
		list = append(list, parameterJSON{value, vhost, spec.VHostLimitsComponent, "limits"})
	}
	return list
}

func (s *Server) parameters(ctx context.Context, p params) []parameterJSON {
	list := []parameterJSON{}
	vhosts := s.visible(ctx, p)
	s.cfg.Definitions.View(func(t *topology.Topology) {
		for _, vhost := range vhosts {
			for _, x := range parametersOf(t, vhost) {
				if component, one := p["component"]; !one || component == x.Component {
					list = append(list, x)
				}
			}
		}
	})
	return list
}

func (s *Server) findParameter(p params) (found parameterJSON, ok bool) {
	s.cfg.Definitions.View(func(t *topology.Topology) {
		list := parametersOf(t, p["vhost"])
		i := slices.IndexFunc(list, func(x parameterJSON) bool { return x.Component == p["component"] && x.Name == p["name"] })
		if i >= 0 {
			found, ok = list[i], true
		}
	})
	return found, ok
}

func (s *Server) getParameter(w http.ResponseWriter, _ *http.Request, p params) {
	found, ok := s.findParameter(p)
	replyFound(w, found, ok)
}

func (s *Server) putParameter(w http.ResponseWriter, r *http.Request, p params) {
	f, ok := s.bodyIn(w, r, p, "value")
	if !ok {
		return
	}
	if !s.maySet(w, r, p["component"], administrators) {
		return
	}
	x := topology.Parameter{VHost: p["vhost"], Component: p["component"], Name: p["name"], Value: f["value"]}
	c, reason := spec.ParameterCommand(x)
	reason = cmp.Or(reason, s.checkShovelAccess(callerOf(r.Context()), x), checkUpstreamAccess(callerOf(r.Context()), x))
	if reason != "" {
		badRequest(w, reason)
		return
	}
	_, known := s.findParameter(p)
	if _, ok := s.apply(w, r, c); !ok {
		return
	}
	s.audit(r, "parameter.set", "vhost", p["vhost"], "component", p["component"], "name", p["name"]) // its value may hold a password
	warnings := spec.ParameterWarnings(x)
	s.cfg.Definitions.View(func(t *topology.Topology) { warnings = append(warnings, spec.LinkWarnings(t, x)...) })
	s.warnCaller(w, fmt.Sprintf("%s parameter %q in vhost %q", x.Component, x.Name, x.VHost), warnings)
	done(w, !known)
}

// administrators are the components, and administrative the parameters of the cluster, that bind policymakers, or are not theirs.
var (
	administrators = []string{spec.OperatorPolicyComponent, spec.VHostLimitsComponent}
	administrative = []string{clusterName, clusterTags, clusterID, "imported_definition_hash_value"}
)

// maySet tells whether the caller may change something of that name; if not, it answers the request.
func (s *Server) maySet(w http.ResponseWriter, r *http.Request, name string, reserved []string) bool {
	c := callerOf(r.Context())
	if !slices.Contains(reserved, name) || c.administers() {
		return true
	}
	s.refuse(w, c, "Not administrator user")
	return false
}

func (s *Server) deleteParameter(w http.ResponseWriter, r *http.Request, p params) {
	if !s.maySet(w, r, p["component"], administrators) {
		return
	}
	if _, ok := s.findParameter(p); !ok {
		missing(w)
		return
	}
	var c topology.Command = topology.ClearParameter{VHost: p["vhost"], Component: p["component"], Name: p["name"]}
	switch p["component"] {
	case spec.OperatorPolicyComponent:
		c = topology.ClearPolicy{VHost: p["vhost"], Operator: true, Name: p["name"]}
	case spec.VHostLimitsComponent:
		c = topology.SetVHostLimits{VHost: p["vhost"]}
	}
	_, err := s.cfg.Definitions.Apply(r.Context(), c)
	s.finish(w, r, err, false, "parameter.cleared", "vhost", p["vhost"], "component", p["component"], "name", p["name"])
}

// globals are the parameters of the cluster: its name and its id are always among them.
func (s *Server) globals(context.Context, params) []globalJSON {
	list := []globalJSON{}
	s.cfg.Definitions.View(func(t *topology.Topology) {
		for _, p := range t.Parameters() {
			if p.VHost == "" {
				list = append(list, globalJSON{p.Name, p.Value})
			}
		}
	})
	for name, value := range map[string]string{clusterName: s.cfg.ClusterName, clusterID: s.cfg.Nodes.ClusterID()} {
		if !slices.ContainsFunc(list, func(g globalJSON) bool { return g.Name == name }) {
			list = append(list, globalJSON{name, value})
		}
	}
	slices.SortFunc(list, func(a, b globalJSON) int { return cmp.Compare(a.Name, b.Name) })
	return list
}

func (s *Server) findGlobal(name string) (found globalJSON, ok bool) {
	for _, g := range s.globals(context.Background(), nil) {
		if g.Name == name {
			return g, true
		}
	}
	return globalJSON{}, false
}

func (s *Server) getGlobal(w http.ResponseWriter, _ *http.Request, p params) {
	found, ok := s.findGlobal(p["name"])
	replyFound(w, found, ok)
}

func (s *Server) putGlobal(w http.ResponseWriter, r *http.Request, p params) {
	if !s.maySet(w, r, p["name"], administrative) {
		return
	}
	f, ok := body(w, r, "value")
	if !ok {
		return
	}
	_, known := s.findGlobal(p["name"])
	if _, ok := s.apply(w, r, topology.SetParameter{Parameter: topology.Parameter{Name: p["name"], Value: f["value"]}}); !ok {
		return
	}
	s.audit(r, "parameter.set", "component", "global", "name", p["name"])
	done(w, !known)
}

func (s *Server) deleteGlobal(w http.ResponseWriter, r *http.Request, p params) {
	if !s.maySet(w, r, p["name"], administrative) {
		return
	}
	if _, ok := s.findGlobal(p["name"]); !ok {
		missing(w)
		return
	}
	_, err := s.cfg.Definitions.Apply(r.Context(), topology.ClearParameter{Name: p["name"]})
	s.finish(w, r, err, false, "parameter.cleared", "component", "global", "name", p["name"])
}

// clusterName is what the cluster is called: as it was named last, or as it is configured.
func (s *Server) clusterName() string {
	g, _ := s.findGlobal(clusterName)
	name, _ := g.Value.(string)
	return name
}

// clusterTags are those of the global parameter by which RabbitMQ keeps them, or as configured.
func (s *Server) clusterTags() map[string]string {
	g, known := s.findGlobal(clusterTags)
	if !known {
		return s.cfg.ClusterTags
	}
	tags := make(map[string]string)
	switch told := g.Value.(type) {
	case map[string]any:
		for name, value := range told {
			tags[name] = fmt.Sprint(value)
		}
	case []any: // pairs, which rabbitmqctl makes of a map when it exports definitions
		for _, one := range told {
			if pair, _ := one.([]any); len(pair) == 2 {
				tags[fmt.Sprint(pair[0])] = fmt.Sprint(pair[1])
			}
		}
	}
	return tags
}

func (s *Server) getClusterName(w http.ResponseWriter, _ *http.Request, _ params) {
	reply(w, http.StatusOK, map[string]string{"name": s.clusterName()})
}

func (s *Server) putClusterName(w http.ResponseWriter, r *http.Request, _ params) {
	f, ok := body(w, r, "name")
	if !ok {
		return
	}
	name, ok := f["name"].(string)
	if !ok {
		badRequest(w, f.NotString("name"))
		return
	}
	_, err := s.cfg.Definitions.Apply(r.Context(), topology.SetParameter{Parameter: topology.Parameter{Name: clusterName, Value: name}})
	s.finish(w, r, err, false, "parameter.set", "component", "global", "name", clusterName, "value", name)
}
