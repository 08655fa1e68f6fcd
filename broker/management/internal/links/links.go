// Package links serves the status of shovels and federation links, and pauses and restarts them.
package links

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/auditlog"
	"github.com/warrenmq/warren/broker/management/internal/parameters"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/worker"
	"github.com/warrenmq/warren/internal/errcode"
)

// API serves shovels and federation links.
type API struct {
	Defs    api.Catalog
	Audit   *auditlog.Log
	Peers   nodequery.Client
	Workers func() *worker.Supervisor
	Params  *parameters.Runtime
}

// Routes returns the route table.
func (s *API) Routes() []api.Route {
	return []api.Route{
		{
			Match: "GET /api/shovels /api/shovels/{vhost}", Tag: api.Monitoring, VHost: api.VHostOrEmpty, MustExist: true,
			Cost: api.Total, Handler: s.listShovels, Query: api.Listing, Response: []map[string]any{},
		},
		// The next four routes reveal passwords or change the cluster. Unlike RabbitMQ, Warren requires more than the monitoring tag.
		{
			Match: "GET /api/shovels/vhost/{vhost}/{name}", Tag: api.Policymaker, VHost: api.VHostAccess,
			Handler: ofShovel(s.Params.Get), Response: parameters.ParameterJSON{},
		},
		{Match: "DELETE /api/shovels/vhost/{vhost}/{name}", Tag: api.Policymaker, VHost: api.VHostAccess, DryRun: api.Sandboxed, Handler: ofShovel(s.deleteShovel)},
		{Match: "DELETE /api/shovels/vhost/{vhost}/{name}/restart", Tag: api.Policymaker, VHost: api.VHostAccess, DryRun: api.Sandboxed, Handler: s.restartShovel},
		{
			Match: "DELETE /api/federation-links/vhost/{vhost}/{id}/{node}/restart", Tag: api.Policymaker, VHost: api.VHostAccess,
			Cost: api.Total, DryRun: api.Sandboxed, Handler: s.restartFederationLink,
		},
		{
			Match: "GET /api/warren/links /api/warren/links/{vhost}", Tag: api.Monitoring, VHost: api.VHostOrEmpty, MustExist: true,
			Cost: api.Total, Handler: s.listLinks, Query: api.Listing, Response: []linkJSON{},
		},
		{
			Match: "GET /api/federation-links /api/federation-links/{vhost}", Tag: api.Monitoring, VHost: api.VHostOrEmpty, MustExist: true,
			Cost: api.Total, Handler: s.listFederationLinks, Query: api.Listing, Response: []federationLinkJSON{},
		},
		{
			Match: "GET /api/federation-links/state/down /api/federation-links/{vhost}/state/down", Tag: api.Monitoring, VHost: api.VHostOrEmpty,
			MustExist: true, Cost: api.Total, Handler: s.listDownFederationLinks, Query: api.Listing, Response: []federationLinkJSON{},
		},
		{Match: "DELETE /api/warren/links/{vhost}/{kind}/{name}/restart", Tag: api.Policymaker, VHost: api.VHostAccess, DryRun: api.AccessOnly, Handler: s.restartLink},
		{
			Match: "PUT /api/shovels/vhost/{vhost}/{name}/pause", Tag: api.Policymaker, VHost: api.VHostAccess,
			DryRun: api.Sandboxed, Handler: s.pauseLink(topology.ShovelComponent, true, "shovel.paused"),
		},
		{
			Match: "PUT /api/shovels/vhost/{vhost}/{name}/resume", Tag: api.Policymaker, VHost: api.VHostAccess,
			DryRun: api.Sandboxed, Handler: s.pauseLink(topology.ShovelComponent, false, "shovel.resumed"),
		},
		{
			Match: "PUT /api/federation-upstreams/{vhost}/{name}/pause", Tag: api.Policymaker, VHost: api.VHostAccess,
			DryRun: api.Sandboxed, Handler: s.pauseLink(topology.UpstreamComponent, true, "federation.upstream.paused"),
		},
		{
			Match: "PUT /api/federation-upstreams/{vhost}/{name}/resume", Tag: api.Policymaker, VHost: api.VHostAccess,
			DryRun: api.Sandboxed, Handler: s.pauseLink(topology.UpstreamComponent, false, "federation.upstream.resumed"),
		},
	}
}

// linkJSON is a common format for shovels and federation links. RabbitMQ's API has no such format.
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

// unusedUpstream is the kind of a row that stands for a federation upstream without links.
const unusedUpstream worker.Kind = "upstream"

// listLinks lists the shovels and federation links. It also lists each federation upstream that no link uses.
func (s *API) listLinks(w http.ResponseWriter, r *http.Request, p api.Params) error {
	vhosts := s.Defs.Visible(r.Context(), p)
	var keys []worker.Key
	linked := make(map[worker.Key]bool)
	for _, x := range s.statuses(selecting("", vhosts), noReports) {
		keys = append(keys, x.Key)
		if x.Key.Kind == worker.Federation {
			linked[worker.Key{Kind: unusedUpstream, VHost: x.Key.VHost, Name: x.Parameter}] = true
		}
	}
	s.Defs.View(func(t *topology.Topology) {
		for _, vhost := range vhosts {
			for _, x := range t.ParametersIn(vhost) {
				if key := (worker.Key{Kind: unusedUpstream, VHost: x.VHost, Name: x.Name}); x.Component == topology.UpstreamComponent && !linked[key] {
					keys = append(keys, key)
				}
			}
		}
	})
	return api.Rows[worker.Key, linkJSON]{List: keys, Names: nameOf, Describe: s.describeLinks}.Reply(w, r)
}

func (s *API) describeLinks(ctx context.Context, keys []worker.Key) ([]*linkJSON, error) {
	items, err := describing(s, showLink)(ctx, keys)
	s.Defs.View(func(t *topology.Topology) {
		for i, key := range keys {
			if key.Kind == unusedUpstream {
				items[i] = showUnusedUpstream(t, key)
			}
		}
	})
	return items, err
}

func showLink(x *worker.Status) linkJSON {
	return linkJSON{
		Kind: x.Key.Kind, VHost: x.Key.VHost, Name: x.Key.Name, Parameter: x.Parameter,
		State: x.State, Reason: x.Reason, PausedBy: pausedBy[x.Pause], Node: x.Node, Since: x.Since.UnixMilli(),
		Forwarded: x.Forwarded, Pending: x.Pending, Blocked: x.Blocked, Info: x.Info, Details: x.Details,
	}
}

// showUnusedUpstream returns nil if the upstream no longer exists.
func showUnusedUpstream(t *topology.Topology, key worker.Key) *linkJSON {
	if _, exists := t.Parameter(key.VHost, topology.UpstreamComponent, key.Name); !exists {
		return nil
	}
	link, _ := t.Link(key.VHost, topology.UpstreamComponent, key.Name)
	j := &linkJSON{Kind: key.Kind, VHost: key.VHost, Name: key.Name, Parameter: key.Name, PausedBy: pausedBy[link.Pause],
		State: "unused", Reason: "no policy federates an exchange or queue from this upstream"}
	if link.Pause != topology.NotPaused {
		j.State, j.Reason = worker.Paused, worker.PauseReason(worker.Federation, link.Pause)
	}
	return j
}

// pauseLink pauses or resumes a shovel, or all links of a federation upstream.
func (s *API) pauseLink(component string, paused bool, event string) api.Handler {
	return func(w http.ResponseWriter, r *http.Request, p api.Params) error {
		var link topology.Link
		var known bool
		s.Defs.View(func(t *topology.Topology) { link, known = t.Link(p["vhost"], component, p["name"]) })
		if !known {
			return api.ErrMissing
		}
		// An upgrade pauses links that an older version stored without checking the author's access to the vhosts in their URIs. Running
		// such a link could give the author access to other vhosts, so only an administrator may change its pause state.
		if c := api.CallerOf(r.Context()); link.Pause == topology.PausedByUpgrade && !c.IsAdministrator() {
			return api.Refuse(c, errcode.MissingTag, "Not administrator user")
		}
		result, err := s.Audit.Apply(r, topology.PauseLink{VHost: p["vhost"], Component: component, Name: p["name"], Paused: paused})
		if len(result.Changes) > 0 {
			s.Audit.Record(r, event, "vhost", p["vhost"], "name", p["name"])
		}
		if err != nil {
			return err
		}
		if paused && component == topology.ShovelComponent {
			var x topology.Parameter
			s.Defs.View(func(t *topology.Topology) { x, _ = t.Parameter(p["vhost"], component, p["name"]) })
			s.Audit.WarnCaller(w, fmt.Sprintf("shovel %q in vhost %q", x.Name, x.VHost), spec.ShovelPauseWarnings(x))
		}
		return api.Done(w, false)
	}
}

func (s *API) restartLink(w http.ResponseWriter, r *http.Request, p api.Params) error {
	return s.restartWorker(w, r, worker.Key{Kind: worker.Kind(p["kind"]), VHost: p["vhost"], Name: p["name"]})
}

// supervisor returns the supervisor of shovels and federation links, or nil while the node is starting.
func (s *API) supervisor() *worker.Supervisor {
	if s.Workers == nil {
		return nil
	}
	return s.Workers()
}

// restartWorker restarts a shovel or federation link on whichever node runs it, and responds to the request.
func (s *API) restartWorker(w http.ResponseWriter, r *http.Request, key worker.Key) error {
	supervisor := s.supervisor()
	if supervisor == nil {
		return api.Unavailable(errors.New("this node is still starting"))
	}
	switch err := supervisor.Restart(r.Context(), key); {
	case errors.Is(err, worker.ErrNotFound):
		return api.ErrMissing
	case errors.Is(err, worker.ErrNotRunnable):
		return api.BadRequest(err.Error())
	case err != nil:
		return api.Unavailable(err)
	default:
		return s.Audit.Finish(w, r, nil, false, string(key.Kind)+".restarted", "vhost", key.VHost, "name", key.Name)
	}
}
