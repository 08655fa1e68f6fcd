// Package transfer serves the export and import of definitions, and the restore of backups.
package transfer

import (
	"context"
	"fmt"
	"maps"
	"mime"
	"net/http"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/internal/arguments"
	"github.com/warrenmq/warren/broker/management/definitions"
	"github.com/warrenmq/warren/broker/management/internal/accounts"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/bindings"
	"github.com/warrenmq/warren/broker/management/internal/parameters"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/errcode"
)

// Export exports definitions.
type Export struct {
	Defs            api.Catalog
	Version         string
	RabbitMQVersion string
	Users           *accounts.Users
	Permissions     *accounts.Permissions
	Globals         *parameters.Globals
	Replicas        ReplicaCounts
	Nodes           api.NodeSet
}

// ReplicaCounts is management.Config.ExportedReplicas. It may be nil.
type ReplicaCounts func() func(*topology.Topology, *topology.Queue) (count int, implied bool)

func (f ReplicaCounts) now() func(*topology.Topology, *topology.Queue) (int, bool) {
	if f == nil {
		return func(*topology.Topology, *topology.Queue) (int, bool) { return 0, false }
	}
	return f()
}

// Routes returns the route table.
func (s *Export) Routes() []api.Route {
	return []api.Route{
		{
			Match: "GET /api/definitions /api/definitions/{vhost} /api/all-configuration", Tag: api.Administrator, VHost: api.VHostAccess,
			Cost: api.Total, Handler: s.exportDefinitions, Query: "download exact", Response: DefinitionsJSON{},
		},
	}
}

// DefinitionsJSON is a RabbitMQ definitions file, in either the cluster-wide or the single-vhost format. Each pointer field appears in only
// one of the two formats.
type DefinitionsJSON struct {
	RabbitVersion   string `json:"rabbit_version"`
	RabbitMQVersion string `json:"rabbitmq_version"`
	ProductName     string `json:"product_name"`
	ProductVersion  string `json:"product_version"`
	Format          string `json:"rabbitmq_definition_format"`
	ClusterName     string `json:"original_cluster_name,omitempty"`
	VHost           string `json:"original_vhost_name,omitempty"`
	Explanation     string `json:"explanation"`
	*vhostAbout
	Users            *[]accounts.UserJSON            `json:"users,omitempty"`
	VHosts           *[]vhostDefinition              `json:"vhosts,omitempty"`
	Permissions      *[]accounts.PermissionJSON      `json:"permissions,omitempty"`
	TopicPermissions *[]accounts.TopicPermissionJSON `json:"topic_permissions,omitempty"`
	Parameters       []parameterDefinition           `json:"parameters"`
	GlobalParameters *[]parameters.GlobalJSON        `json:"global_parameters,omitempty"`
	Policies         []parameters.PolicyJSON         `json:"policies"`
	Queues           []queueDefinition               `json:"queues"`
	Exchanges        []exchangeDefinition            `json:"exchanges"`
	Bindings         []bindingDefinition             `json:"bindings"`

	// These fields appear only in the exact export format.
	exclusiveQueues   []queueDefinition
	exclusiveBindings []bindingDefinition
	replicated        []replicatedQueue

	replicas func(*topology.Topology, *topology.Queue) (count int, implied bool)
	nodes    int
}

type vhostDefinition struct {
	Name string   `json:"name"`
	Tags []string `json:"tags"`
	vhostAbout
}

// vhostAbout holds the metadata and limits of a virtual host.
type vhostAbout struct {
	Description string         `json:"description"`
	Metadata    map[string]any `json:"metadata"`
	// Limits duplicates the vhost-limits runtime parameter, which the export also contains.
	Limits map[string]int64 `json:"limits"`
}

type parameterDefinition struct {
	parameters.ParameterJSON
	// Paused is set for a paused shovel or federation upstream. RabbitMQ ignores this field.
	Paused bool `json:"paused,omitempty"`
}

type queueDefinition struct {
	Name       string         `json:"name"`
	VHost      string         `json:"vhost,omitempty"`
	Type       string         `json:"type"`
	Durable    bool           `json:"durable"`
	AutoDelete bool           `json:"auto_delete"`
	Arguments  map[string]any `json:"arguments"`
	// Replicas is set unless the queue has the default replica count. RabbitMQ ignores this field.
	Replicas int `json:"replicas,omitempty"`
	// Unchecked is set if a declaration would refuse the stored arguments, so that an import accepts them.
	Unchecked bool `json:"unchecked_arguments,omitempty"`

	stored *topology.Queue
}

type exchangeDefinition struct {
	Name       string         `json:"name"`
	VHost      string         `json:"vhost,omitempty"`
	Type       string         `json:"type"`
	Durable    bool           `json:"durable"`
	AutoDelete bool           `json:"auto_delete"`
	Internal   bool           `json:"internal"`
	Arguments  map[string]any `json:"arguments"`
	Unchecked  bool           `json:"unchecked_arguments,omitempty"` // as in queueDefinition

	stored *topology.Exchange
}

type bindingDefinition struct {
	Source          string         `json:"source"`
	VHost           string         `json:"vhost,omitempty"`
	Destination     string         `json:"destination"`
	DestinationType string         `json:"destination_type"`
	RoutingKey      string         `json:"routing_key"`
	Arguments       map[string]any `json:"arguments"`

	stored     *topology.Binding
	orderGroup string
}

// exportDefinitions serves the definitions of the whole cluster, or of the virtual host in the URL path.
func (s *Export) exportDefinitions(w http.ResponseWriter, r *http.Request, p api.Params) error {
	vhost, one := p["vhost"]
	if one && !s.Defs.HasVHost(vhost) {
		return api.BadRequest("vhost_not_found").WithCode(errcode.VHostNotFound)
	}
	values, exact := r.URL.Query()["exact"]
	if exact && !slices.Equal(values, []string{"true"}) {
		return api.BadRequest(`the only supported value of exact is "true"`)
	}
	if name := r.URL.Query().Get("download"); name != "" {
		w.Header().Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": name}))
	}
	var d DefinitionsJSON
	if one {
		d = s.emptyDefinitions()
		d.Format, d.VHost, d.Explanation = "single_virtual_host", vhost, fmt.Sprintf("Definitions of virtual host '%s'", vhost)
		s.Defs.View(func(t *topology.Topology) {
			if v := t.VHost(vhost); v != nil { // the vhost may have been deleted after the route's check
				d.vhostAbout = new(defineVHost(t, v).vhostAbout)
				d.add(t, vhost, "")
			}
		})
	} else {
		d = s.ClusterDefinitions(r.Context(), func(*topology.Topology) {})
	}
	if exact {
		return api.Reply(w, d.Exact())
	}
	return api.Reply(w, d)
}

func (s *Export) emptyDefinitions() DefinitionsJSON {
	return DefinitionsJSON{
		RabbitVersion: s.RabbitMQVersion, RabbitMQVersion: s.RabbitMQVersion, ProductName: "Warren", ProductVersion: s.Version,
		Parameters: []parameterDefinition{}, Policies: []parameters.PolicyJSON{},
		Queues: []queueDefinition{}, Exchanges: []exchangeDefinition{}, Bindings: []bindingDefinition{},
		replicas: s.Replicas.now(), nodes: len(s.Nodes.Names()),
	}
}

// ClusterDefinitions exports all definitions. It also calls inspect with the exact topology state that it exported.
func (s *Export) ClusterDefinitions(ctx context.Context, inspect func(*topology.Topology)) DefinitionsJSON {
	d := s.emptyDefinitions()
	d.Format, d.ClusterName = "cluster", s.Globals.ClusterName()
	d.Explanation = fmt.Sprintf("Definitions of cluster '%s'", d.ClusterName)
	s.exportAccess(ctx, &d)
	s.Defs.View(func(t *topology.Topology) {
		vhosts, globals := []vhostDefinition{}, []parameters.GlobalJSON{}
		for _, name := range t.VHosts() {
			vhosts = append(vhosts, defineVHost(t, t.VHost(name)))
			d.add(t, name, name)
		}
		for _, x := range slices.DeleteFunc(t.ParametersIn(""), parameters.IsCleared) {
			globals = append(globals, parameters.GlobalJSON{Name: x.Name, Value: x.Value})
		}
		d.VHosts, d.GlobalParameters = &vhosts, &globals
		inspect(t)
	})
	return d
}

func (s *Export) exportAccess(ctx context.Context, d *DefinitionsJSON) {
	users := s.Users.List(ctx, nil)
	permissions, topics := s.Permissions.List(ctx, nil), s.Permissions.ListTopic(ctx, nil)
	d.Users, d.Permissions, d.TopicPermissions = &users, &permissions, &topics
}

func defineVHost(t *topology.Topology, v *topology.VHost) vhostDefinition {
	d := vhostDefinition{
		Name: v.Name, Tags: append([]string{}, v.Tags...),
		vhostAbout: vhostAbout{
			Description: v.Description, Limits: maps.Clone(t.Limits(v.Name)),
			Metadata: map[string]any{"description": v.Description, "tags": append([]string{}, v.Tags...)},
		},
	}
	if d.Limits == nil {
		d.Limits = map[string]int64{}
	}
	if v.DefaultQueueType != "" {
		d.Metadata["default_queue_type"] = v.DefaultQueueType
	}
	if v.Protected {
		d.Metadata["protected_from_deletion"] = true
	}
	return d
}

// add exports a virtual host's objects, except built-in and exclusive ones. exportedName is the virtual host's name in a
// cluster-wide export, and "" in a single-vhost export.
func (d *DefinitionsJSON) add(t *topology.Topology, vhost, exportedName string) {
	for _, x := range parameters.ParametersOf(t, vhost) {
		link, _ := t.Link(vhost, x.Component, x.Name)
		x.VHost = exportedName
		d.Parameters = append(d.Parameters, parameterDefinition{x, link.Pause != topology.NotPaused && t.RequireLinks() == nil})
	}
	for _, x := range t.Policies(vhost, false) {
		d.Policies = append(d.Policies, parameters.ShowPolicy(exportedName, x))
	}
	for _, q := range t.Queues(vhost) {
		list := &d.Queues
		if q.Exclusive {
			list = &d.exclusiveQueues
		}
		if !topology.IsReplyQueue(q.Name) {
			unchecked := arguments.CheckDeclaration(t, q, nil) != nil
			x := queueDefinition{q.Name, exportedName, q.Type(), q.Durable, q.AutoDelete, message.JSONTable(q.Arguments), 0, unchecked, q}
			count, implied := d.replicas(t, q)
			if !implied {
				x.Replicas = count
			}
			if count > 0 {
				d.replicated = append(d.replicated, replicatedQueue{q.Name, exportedName, count})
			}
			*list = append(*list, x)
		}
	}
	for _, x := range t.Exchanges(vhost) {
		if x.Name != "" && !strings.HasPrefix(x.Name, "amq.") {
			args, unchecked := message.JSONTable(x.Arguments), arguments.CheckExchangeScope(x) != nil
			d.Exchanges = append(d.Exchanges, exchangeDefinition{x.Name, exportedName, x.Type, x.Durable, x.AutoDelete, x.Internal, args, unchecked, x})
		}
	}
	for _, b := range t.Bindings(vhost) {
		list := &d.Bindings
		if !b.ToExchange && t.Queue(vhost, b.Destination).Exclusive { // t.Queue is not nil: a binding's destination always exists
			list = &d.exclusiveBindings
		}
		j := bindings.Show(b)
		*list = append(*list, bindingDefinition{j.Source, exportedName, j.Destination, j.DestinationType, j.RoutingKey, j.Arguments, b, definitions.OrderGroup(t, b)})
	}
}
