package management

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/management/audit"
	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
)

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

// vhostActivity is what goes on in a vhost.
type vhostActivity struct {
	lengthsJSON
	ReceivedBytes uint64   `json:"recv_oct"`
	ReceivedMove  details  `json:"recv_oct_details"`
	SentBytes     uint64   `json:"send_oct"`
	SentMove      details  `json:"send_oct_details"`
	MessageStats  statsMap `json:"message_stats"`
}

// addActivity says of vhosts what goes on there, all over the cluster.
func (s *Server) addActivity(ctx context.Context, list []vhostJSON, asked stats.Ranges) {
	all := s.totals(ctx, asked)
	for i := range list {
		v := all.of([]string{list[i].Name})
		data := statsOf(stats.VHostSchema, &v.Activity, &asked, stats.Data)
		a := vhostActivity{
			lengthsJSON:  showLengths(stats.LengthSchema, &v.Lengths, &asked),
			MessageStats: messageStats(&v, &asked),
		}
		a.ReceivedBytes, a.ReceivedMove = data["recv_oct"].(uint64), data["recv_oct_details"].(details)
		a.SentBytes, a.SentMove = data["send_oct"].(uint64), data["send_oct_details"].(details)
		list[i].vhostActivity = &a
	}
}

// messageStats is message_stats of a vhost, or of the sum of some.
func messageStats(v *observe.VHost, asked *stats.Ranges) statsMap {
	m := statsOf(stats.VHostSchema, &v.Activity, asked, stats.Rates)
	maps.Copy(m, statsOf(stats.DiskSchema, &v.Disk, asked, stats.Rates))
	return m
}

type vhostMetadata struct {
	Description      string   `json:"description"`
	Tags             []string `json:"tags"`
	DefaultQueueType string   `json:"default_queue_type"`
}

func (s *Server) showVHost(v *topology.VHost) vhostJSON {
	m := vhostMetadata{v.Description, append([]string{}, v.Tags...), v.DefaultQueueType}
	if m.DefaultQueueType == "" {
		m.DefaultQueueType = "classic"
	}
	j := vhostJSON{
		Name: v.Name, Description: m.Description, Tags: m.Tags, DefaultQueueType: m.DefaultQueueType,
		Metadata: m, Protected: v.Protected, Tracing: s.traces(v.Name), ClusterState: make(map[string]string),
	}
	for _, name := range s.cfg.Nodes.Names() {
		j.ClusterState[name] = "running" // a vhost is no process that could be down
	}
	return j
}

func (s *Server) listVHosts(w http.ResponseWriter, r *http.Request, _ params) {
	asked, ok := ranges(w, r)
	if !ok {
		return
	}
	list := []vhostJSON{}
	for _, name := range s.vhosts(callerOf(r.Context()).learnsOf) {
		if v, ok := s.findVHost(name); ok { // it was there a moment ago
			list = append(list, s.showVHost(&v))
		}
	}
	if r.URL.Query().Get("disable_stats") != "true" {
		s.addActivity(r.Context(), list, asked)
	}
	replyList(w, r, list)
}

// findVHost is a vhost as it is defined.
func (s *Server) findVHost(name string) (v topology.VHost, ok bool) {
	s.cfg.Definitions.View(func(t *topology.Topology) {
		if found := t.VHost(name); found != nil {
			v, ok = *found, true
		}
	})
	return v, ok
}

func (s *Server) getVHost(w http.ResponseWriter, r *http.Request, p params) {
	asked, ok := ranges(w, r)
	if !ok {
		return
	}
	v, ok := s.findVHost(p["vhost"])
	if !ok {
		missing(w)
		return
	}
	list := []vhostJSON{s.showVHost(&v)}
	s.addActivity(r.Context(), list, asked)
	replyOne(w, r, list[0])
}

func (s *Server) putVHost(w http.ResponseWriter, r *http.Request, p params) {
	f, ok := body(w, r)
	if !ok {
		return
	}
	old, known := s.findVHost(p["vhost"])
	v, reason := spec.VHost(p["vhost"], f, old)
	if reason != "" {
		badRequest(w, reason)
		return
	}
	var command topology.Command = topology.DeclareVHost{VHost: v}
	if known {
		command = topology.UpdateVHost{VHost: v}
	}
	result, ok := s.apply(w, r, command)
	if ok || result.Created {
		s.audit(r, audit.PutEvent("vhost", known), "vhost", v.Name)
	}
	if !ok {
		return
	}
	if on, _ := f.Bool("tracing"); on || (known && f["tracing"] != nil) {
		if err := s.setTracing(w, r, v.Name, "", on); err != nil { // the virtual host is stored, so the request has not failed
			addWarning(w, err.Error())
		}
	}
	if maker := callerOf(r.Context()); !known && !maker.operator { // who makes a vhost may use it
		if _, stored := s.cfg.Access.User(maker.name()); stored {
			all := auth.Permission{User: maker.name(), VHost: v.Name, Configure: ".*", Write: ".*", Read: ".*"}
			if err := s.cfg.Access.SetPermission(r.Context(), all); err != nil {
				failed(w, err)
				return
			}
			s.audit(r, "permission.created", audit.PermissionAttrs(&all)...)
		}
	}
	done(w, !known)
}

func (s *Server) deleteVHost(w http.ResponseWriter, r *http.Request, p params) {
	v, ok := s.findVHost(p["vhost"])
	switch {
	case !ok:
		missing(w)
		return
	case v.Protected:
		reply(w, http.StatusPreconditionFailed, problem{"precondition_failed",
			fmt.Sprintf("Refusing to delete virtual host '%s' because it is protected from deletion", v.Name)})
		return
	}
	if _, ok := s.apply(w, r, topology.DeleteVHost{Name: v.Name}); !ok {
		return
	}
	s.audit(r, "vhost.deleted", "vhost", v.Name)
	s.closeWhere(r.Context(), func(c *Connection) bool { return c.VHost == v.Name }, fmt.Sprintf("vhost '%s' is deleted", v.Name))
	done(w, false)
}

// protectionJSON is a vhost's protection from deletion. RabbitMQ lists GET for the path and fails at it.
type protectionJSON struct {
	Protected bool `json:"protected_from_deletion"`
}

func (s *Server) vhostProtection(w http.ResponseWriter, r *http.Request, p params) {
	if v, ok := s.findVHost(p["vhost"]); ok {
		replyOne(w, r, protectionJSON{v.Protected})
	} else {
		missing(w)
	}
}

// protectVHost lets a vhost be deleted only after the protection is taken away again.
func (s *Server) protectVHost(protected bool) handler {
	return func(w http.ResponseWriter, r *http.Request, p params) {
		v, ok := s.findVHost(p["vhost"])
		if !ok {
			missing(w)
			return
		}
		v.Protected = protected
		if _, ok := s.apply(w, r, topology.UpdateVHost{VHost: v}); !ok {
			return
		}
		s.audit(r, "vhost.changed", "vhost", v.Name, "protected", protected)
		done(w, false)
	}
}

// startVHost agrees to what is so already: a vhost is no process that could be down.
func (s *Server) startVHost(w http.ResponseWriter, _ *http.Request, p params) {
	switch {
	case !s.hasVHost(p["vhost"]):
		missing(w)
	case !slices.Contains(s.cfg.Nodes.Names(), p["node"]):
		badRequest(w, "Unknown node: "+p["node"])
	default:
		done(w, false)
	}
}
