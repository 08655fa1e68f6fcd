package management

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/worker"
)

// linkJSON is a shovel or federation link. Unlike RabbitMQ's routes, it has one shape for both.
type linkJSON struct {
	Kind      worker.Kind    `json:"kind"`
	VHost     string         `json:"vhost"`
	Name      string         `json:"name"`
	Parameter string         `json:"parameter"`
	State     worker.State   `json:"state"`
	Reason    string         `json:"reason,omitempty"`
	PausedBy  string         `json:"paused_by,omitempty"`
	Node      string         `json:"node,omitempty"`
	Since     int64          `json:"since"`
	Forwarded uint64         `json:"forwarded"`
	Pending   uint64         `json:"pending"`
	Blocked   string         `json:"blocked,omitempty"`
	Info      map[string]any `json:"info,omitempty"`
	Details   map[string]any `json:"details,omitempty"`
}

var pausedBy = map[topology.Pause]string{
	topology.PausedByOperator: "operator", topology.PausedByImport: "import", topology.PausedByUpgrade: "upgrade",
}

// linkRoutes are what Warren adds to RabbitMQ's routes for shovels and federation.
func (s *Server) linkRoutes() {
	h := s.handle
	h(get, "/api/warren/links", monitor, scoped(s, s.links))
	h(get, "/api/warren/links/{vhost}", monitor, scoped(s, s.links))
	h(del, "/api/warren/links/{vhost}/{kind}/{name}/restart", policymaker, func(w http.ResponseWriter, r *http.Request, p params) {
		s.restartWorker(w, r, worker.Key{Kind: worker.Kind(p["kind"]), VHost: p["vhost"], Name: p["name"]})
	})
	of := func(path, component, event string) {
		h(put, path+"/pause", policymaker, s.pauseLink(component, true, event+".paused"))
		h(put, path+"/resume", policymaker, s.pauseLink(component, false, event+".resumed"))
	}
	of("/api/shovels/vhost/{vhost}/{name}", topology.ShovelComponent, "shovel")
	of("/api/federation-upstreams/{vhost}/{name}", topology.UpstreamComponent, "federation.upstream")
}

// links lists the shovels and federation links, and the upstreams that have no link.
func (s *Server) links(ctx context.Context, p params) []linkJSON {
	vhosts := []string{p["vhost"]}
	if _, one := p["vhost"]; !one {
		vhosts = s.vhosts(callerOf(ctx).learnsOf)
	}
	list := []linkJSON{}
	type upstream struct{ vhost, name string }
	linked := make(map[upstream]bool)
	for _, x := range s.workerStatuses(ctx, "", vhosts) {
		if x.Key.Kind == worker.Federation {
			linked[upstream{x.Key.VHost, x.Parameter}] = true
		}
		list = append(list, linkJSON{
			Kind: x.Key.Kind, VHost: x.Key.VHost, Name: x.Key.Name, Parameter: x.Parameter,
			State: x.State, Reason: x.Reason, PausedBy: pausedBy[x.Pause], Node: x.Node, Since: x.Since.UnixMilli(),
			Forwarded: x.Forwarded, Pending: x.Pending, Blocked: x.Blocked, Info: x.Info, Details: x.Details,
		})
	}
	s.cfg.Definitions.View(func(t *topology.Topology) {
		for _, x := range t.Parameters() {
			if x.Component != topology.UpstreamComponent || linked[upstream{x.VHost, x.Name}] || !slices.Contains(vhosts, x.VHost) {
				continue
			}
			link, _ := t.Link(x.VHost, x.Component, x.Name)
			row := linkJSON{Kind: "upstream", VHost: x.VHost, Name: x.Name, Parameter: x.Name, PausedBy: pausedBy[link.Pause],
				State: "unused", Reason: "no policy federates an exchange or queue from this upstream"}
			if link.Pause != topology.NotPaused {
				row.State, row.Reason = worker.Paused, worker.PauseReason(worker.Federation, link.Pause)
			}
			list = append(list, row)
		}
	})
	return list
}

// pauseLink pauses or resumes a shovel, or all links of a federation upstream.
func (s *Server) pauseLink(component string, paused bool, event string) handler {
	return func(w http.ResponseWriter, r *http.Request, p params) {
		var link topology.Link
		var known bool
		s.cfg.Definitions.View(func(t *topology.Topology) { link, known = t.Link(p["vhost"], component, p["name"]) })
		if !known {
			missing(w)
			return
		}
		// An older version stored it without checking that its author may access the virtual hosts in its URIs.
		if c := callerOf(r.Context()); link.Pause == topology.PausedByUpgrade && !c.administers() {
			s.refuse(w, c, "Not administrator user")
			return
		}
		result, ok := s.apply(w, r, topology.PauseLink{VHost: p["vhost"], Component: component, Name: p["name"], Paused: paused})
		if len(result.Changes) > 0 {
			s.audit(r, event, "vhost", p["vhost"], "name", p["name"])
		}
		if ok && paused && component == topology.ShovelComponent {
			var x topology.Parameter
			s.cfg.Definitions.View(func(t *topology.Topology) { x, _ = t.Parameter(p["vhost"], component, p["name"]) })
			s.warnCaller(w, fmt.Sprintf("shovel %q in vhost %q", x.Name, x.VHost), spec.ShovelPauseWarnings(x))
		}
		if ok {
			done(w, false)
		}
	}
}
