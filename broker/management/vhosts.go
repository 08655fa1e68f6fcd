package management

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/management/audit"
	"github.com/warrenmq/warren/broker/management/internal/accounts"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/auditlog"
	"github.com/warrenmq/warren/broker/management/internal/clientlist"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/xslices"
)

// vhostAPI serves virtual hosts and their tracing.
type vhostAPI struct {
	defs     api.Catalog
	audit    *auditlog.Log
	peers    nodequery.Client
	access   accounts.Store
	nodes    api.NodeSet
	firehose Firehose
	clients  *clientAPI
}

func (s *vhostAPI) routes() []api.Route {
	return []api.Route{
		{
			Match: "PUT /api/warren/vhosts/{vhost}/tracing", Tag: api.Administrator, VHost: api.VHostAccess,
			DryRun: api.Sandboxed, Handler: s.switchTracing(true), Query: "node",
		},
		{
			Match: "DELETE /api/warren/vhosts/{vhost}/tracing", Tag: api.Administrator, VHost: api.VHostAccess,
			DryRun: api.Sandboxed, Handler: s.switchTracing(false), Query: "node",
		},
		{
			Match: "GET /api/vhosts", Tag: api.Management,
			Cost: api.Total, Handler: sampled(s.listVHosts), Query: api.Listing + "disable_stats " + api.Sampling, Response: []vhostJSON{},
		},
		{
			Match: "GET /api/vhosts/{vhost}", Tag: api.Administrator, VHost: api.VHostAccess,
			Handler: sampled(s.getVHost), Query: "columns " + api.Sampling, Response: vhostJSON{},
		},
		{
			Match: "PUT /api/vhosts/{vhost}", Tag: api.Administrator, VHost: api.VHostAccess,
			DryRun: api.Sandboxed, Handler: s.putVHost, Creates: true,
			Body: "description:string tags:array|string default_queue_type:string protected_from_deletion:boolean tracing:boolean",
		},
		{Match: "DELETE /api/vhosts/{vhost}", Tag: api.Administrator, VHost: api.VHostAccess, Cost: api.Result, DryRun: api.Sandboxed, Handler: s.deleteVHost},
		{
			Match: "GET /api/vhosts/{vhost}/deletion/protection", Tag: api.Administrator, VHost: api.VHostAccess,
			Handler: s.vhostProtection, Response: protectionJSON{},
		},
		{Match: "POST /api/vhosts/{vhost}/deletion/protection", Tag: api.Administrator, VHost: api.VHostAccess, DryRun: api.Sandboxed, Handler: s.protectVHost(true)},
		{Match: "DELETE /api/vhosts/{vhost}/deletion/protection", Tag: api.Administrator, VHost: api.VHostAccess, DryRun: api.Sandboxed, Handler: s.protectVHost(false)},
		{Match: "POST /api/vhosts/{vhost}/start/{node}", Tag: api.Administrator, VHost: api.VHostAccess, DryRun: api.AccessOnly, Handler: s.startVHost},
	}
}

// vhostJSON is a vhost in listings.
type vhostJSON struct {
	Name             string            `json:"name"`
	Description      string            `json:"description"`
	Tags             []string          `json:"tags"`
	DefaultQueueType string            `json:"default_queue_type"`
	Metadata         vhostMetadata     `json:"metadata"`
	Protected        bool              `json:"protected_from_deletion"`
	Tracing          bool              `json:"tracing"`
	ClusterState     map[string]string `json:"cluster_state"`
	*vhostActivity
}

// vhostActivity holds the statistics of a virtual host.
type vhostActivity struct {
	lengthsJSON
	ReceivedBytes uint64   `json:"recv_oct"`
	ReceivedMove  details  `json:"recv_oct_details"`
	SentBytes     uint64   `json:"send_oct"`
	SentMove      details  `json:"send_oct_details"`
	MessageStats  statsMap `json:"message_stats"`
}

// addClusterState fills in where virtual hosts run. A virtual host has no process of its own, so it runs on every node that responds.
func (s *vhostAPI) addClusterState(list []*vhostJSON, responded map[string]bool) {
	state := make(map[string]string)
	for _, name := range s.nodes.Names() {
		state[name] = "nodedown"
		if responded[name] {
			state[name] = "running"
		}
	}
	for _, j := range list {
		j.ClusterState = state
	}
}

// addActivity fills in the cluster state of virtual hosts, and their statistics, summed over all nodes.
func (s *vhostAPI) addActivity(ctx context.Context, list []*vhostJSON, sampling stats.Ranges) {
	request := nodequery.Request{Ranges: sampling, VHosts: xslices.Map(list, func(j *vhostJSON) string { return j.Name })}
	all := clusterTotals(ctx, s.peers, request)
	s.addClusterState(list, all.responded)
	for i := range list {
		v := all.of([]string{list[i].Name})
		data := statsOf(stats.VHostSchema, &v.Activity, &sampling, stats.Data)
		a := vhostActivity{
			lengthsJSON:  showLengths(stats.LengthSchema, &v.Lengths, &sampling),
			MessageStats: messageStats(&v, &sampling),
		}
		a.ReceivedBytes, a.ReceivedMove = data["recv_oct"].(uint64), data["recv_oct_details"].(details)
		a.SentBytes, a.SentMove = data["send_oct"].(uint64), data["send_oct_details"].(details)
		list[i].vhostActivity = &a
	}
}

// messageStats returns the message_stats field for one virtual host or a sum of several.
func messageStats(v *observe.VHost, sampling *stats.Ranges) statsMap {
	m := statsOf(stats.VHostSchema, &v.Activity, sampling, stats.Rates)
	maps.Copy(m, statsOf(stats.DiskSchema, &v.Disk, sampling, stats.Rates))
	return m
}

type vhostMetadata struct {
	Description      string   `json:"description"`
	Tags             []string `json:"tags"`
	DefaultQueueType string   `json:"default_queue_type"`
}

func (s *vhostAPI) showVHost(v *topology.VHost) vhostJSON {
	m := vhostMetadata{v.Description, append([]string{}, v.Tags...), cmp.Or(v.DefaultQueueType, "classic")}
	return vhostJSON{
		Name: v.Name, Description: m.Description, Tags: m.Tags, DefaultQueueType: m.DefaultQueueType,
		Metadata: m, Protected: v.Protected, Tracing: s.traces(v.Name),
	}
}

func (s *vhostAPI) listVHosts(w http.ResponseWriter, r *http.Request, _ api.Params, sampling stats.Ranges) error {
	var responding map[string]bool
	describe := func(ctx context.Context, names []string) ([]*vhostJSON, error) {
		list, existing := make([]*vhostJSON, len(names)), make([]*vhostJSON, 0, len(names))
		for i, name := range names {
			if v, ok := s.findVHost(name); ok {
				list[i] = new(s.showVHost(&v))
				existing = append(existing, list[i])
			}
		}
		switch query := r.URL.Query(); {
		case query.Get("disable_stats") != "true":
			s.addActivity(ctx, existing, sampling)
		case query.Get("columns") == "" || strings.Contains(query.Get("columns"), "cluster_state"):
			if responding == nil {
				responding = s.peers.Responding(ctx)
			}
			s.addClusterState(existing, responding)
		}
		return list, nil
	}
	names := s.defs.VHosts(api.CallerOf(r.Context()).CanSeeVHost)
	return api.Rows[string, vhostJSON]{List: names, Names: func(name string) []string { return []string{name} }, Describe: describe}.Reply(w, r)
}

func (s *vhostAPI) findVHost(name string) (v topology.VHost, ok bool) {
	s.defs.View(func(t *topology.Topology) {
		if found := t.VHost(name); found != nil {
			v, ok = *found, true
		}
	})
	return v, ok
}

func (s *vhostAPI) getVHost(w http.ResponseWriter, r *http.Request, p api.Params, sampling stats.Ranges) error {
	v, ok := s.findVHost(p["vhost"])
	if !ok {
		return api.ErrMissing
	}
	list := []*vhostJSON{new(s.showVHost(&v))}
	s.addActivity(r.Context(), list, sampling)
	return api.ReplyOne(w, r, list[0])
}

func (s *vhostAPI) putVHost(w http.ResponseWriter, r *http.Request, p api.Params) error {
	f, err := api.Body(r)
	if err != nil {
		return err
	}
	old, known := s.findVHost(p["vhost"])
	if err := api.CheckNew(r, known, "virtual host %q", p["vhost"]); err != nil {
		return err
	}
	v, reason := spec.VHost(p["vhost"], f, old)
	if reason != "" {
		return api.BadRequest(reason)
	}
	var command topology.Command = topology.DeclareVHost{VHost: v}
	if known {
		command = topology.UpdateVHost{VHost: v}
	}
	result, err := s.audit.Apply(r, command)
	if err == nil || result.Created {
		s.audit.Record(r, audit.PutEvent("vhost", known), "vhost", v.Name)
	}
	if err != nil {
		return err
	}
	if on, _ := f.Bool("tracing"); on || (known && f["tracing"] != nil) {
		if err := s.setTracing(w, r, v.Name, "", on); err != nil { // report a failure as a warning, because the virtual host itself is already stored
			api.AddWarning(w, err.Error())
		}
	}
	if creator := api.CallerOf(r.Context()); !known && !creator.Operator { // grant the creator full permissions
		if _, stored := s.access.User(creator.Name()); stored {
			all := auth.Permission{User: creator.Name(), VHost: v.Name, Configure: ".*", Write: ".*", Read: ".*"}
			if err := s.access.SetPermission(r.Context(), all); err != nil {
				return err
			}
			s.audit.Record(r, "permission.created", audit.PermissionAttrs(&all)...)
		}
	}
	return api.Done(w, !known)
}

func (s *vhostAPI) deleteVHost(w http.ResponseWriter, r *http.Request, p api.Params) error {
	v, ok := s.findVHost(p["vhost"])
	switch {
	case !ok:
		return api.ErrMissing
	case v.Protected:
		return api.NewError(http.StatusPreconditionFailed, "precondition_failed",
			fmt.Sprintf("Refusing to delete virtual host '%s' because it is protected from deletion", v.Name))
	}
	if _, err := s.audit.Apply(r, topology.DeleteVHost{Name: v.Name}); err != nil {
		return err
	}
	s.audit.Record(r, "vhost.deleted", "vhost", v.Name)
	s.clients.closeAll(r.Context(), clientlist.Scope{VHost: v.Name}, fmt.Sprintf("vhost '%s' is deleted", v.Name))
	return api.Done(w, false)
}

// protectionJSON is a virtual host's deletion protection. RabbitMQ advertises GET for this path, but fails to serve it.
type protectionJSON struct {
	Protected bool `json:"protected_from_deletion"`
}

func (s *vhostAPI) vhostProtection(w http.ResponseWriter, r *http.Request, p api.Params) error {
	v, ok := s.findVHost(p["vhost"])
	if !ok {
		return api.ErrMissing
	}
	return api.ReplyOne(w, r, protectionJSON{v.Protected})
}

// protectVHost turns deletion protection on or off.
func (s *vhostAPI) protectVHost(protected bool) api.Handler {
	return func(w http.ResponseWriter, r *http.Request, p api.Params) error {
		v, ok := s.findVHost(p["vhost"])
		if !ok {
			return api.ErrMissing
		}
		v.Protected = protected
		if _, err := s.audit.Apply(r, topology.UpdateVHost{VHost: v}); err != nil {
			return err
		}
		s.audit.Record(r, "vhost.changed", "vhost", v.Name, "protected", protected)
		return api.Done(w, false)
	}
}

// startVHost only validates the URL path. Unlike in RabbitMQ, a virtual host has no process to start.
func (s *vhostAPI) startVHost(w http.ResponseWriter, _ *http.Request, p api.Params) error {
	switch {
	case !s.defs.HasVHost(p["vhost"]):
		return api.ErrMissing
	case !slices.Contains(s.nodes.Names(), p["node"]):
		return api.BadRequest("Unknown node: " + p["node"])
	default:
		return api.Done(w, false)
	}
}
