package management

import (
	"context"
	"fmt"
	"maps"
	"mime"
	"net/http"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/management/definitions"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/topology"
)

// definitionsJSON is RabbitMQ's file of definitions, of a cluster or of one vhost:
// what is a nil pointer here is not in the other.
type definitionsJSON struct {
	RabbitVersion   string `json:"rabbit_version"`
	RabbitMQVersion string `json:"rabbitmq_version"`
	ProductName     string `json:"product_name"`
	ProductVersion  string `json:"product_version"`
	Format          string `json:"rabbitmq_definition_format"`
	ClusterName     string `json:"original_cluster_name,omitempty"`
	VHost           string `json:"original_vhost_name,omitempty"`
	Explanation     string `json:"explanation"`
	*vhostAbout
	Users            *[]userJSON            `json:"users,omitempty"`
	VHosts           *[]vhostDefinition     `json:"vhosts,omitempty"`
	Permissions      *[]permissionJSON      `json:"permissions,omitempty"`
	TopicPermissions *[]topicPermissionJSON `json:"topic_permissions,omitempty"`
	Parameters       []parameterDefinition  `json:"parameters"`
	GlobalParameters *[]globalJSON          `json:"global_parameters,omitempty"`
	Policies         []policyJSON           `json:"policies"`
	Queues           []queueDefinition      `json:"queues"`
	Exchanges        []exchangeDefinition   `json:"exchanges"`
	Bindings         []bindingDefinition    `json:"bindings"`

	// Only an exact export shows these.
	exclusiveQueues   []queueDefinition
	exclusiveBindings []bindingDefinition
}

type vhostDefinition struct {
	Name string   `json:"name"`
	Tags []string `json:"tags"`
	vhostAbout
}

// vhostAbout is what a file says of a vhost itself.
type vhostAbout struct {
	Description string         `json:"description"`
	Metadata    map[string]any `json:"metadata"`
	// Limits stand among the parameters, too.
	Limits map[string]int64 `json:"limits"`
}

type parameterDefinition struct {
	parameterJSON
	// Paused marks a shovel or federation upstream. RabbitMQ ignores it.
	Paused bool `json:"paused,omitempty"`
}

type queueDefinition struct {
	Name       string         `json:"name"`
	VHost      string         `json:"vhost,omitempty"`
	Type       string         `json:"type"`
	Durable    bool           `json:"durable"`
	AutoDelete bool           `json:"auto_delete"`
	Arguments  map[string]any `json:"arguments"`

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

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// exportDefinitions answers with the definitions of the cluster, or of the vhost that
// the path names.
func (s *Server) exportDefinitions(w http.ResponseWriter, r *http.Request, p params) {
	vhost, one := p["vhost"]
	if one && !s.hasVHost(vhost) {
		badRequest(w, "vhost_not_found")
		return
	}
	values, exact := r.URL.Query()["exact"]
	if exact && !slices.Equal(values, []string{"true"}) {
		badRequest(w, `the only supported value of exact is "true"`)
		return
	}
	if name := r.URL.Query().Get("download"); name != "" {
		w.Header().Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": name}))
	}
	var d definitionsJSON
	if one {
		d = s.emptyDefinitions()
		d.Format, d.VHost, d.Explanation = "single_virtual_host", vhost, fmt.Sprintf("Definitions of virtual host '%s'", vhost)
		s.cfg.Definitions.View(func(t *topology.Topology) {
			if v := t.VHost(vhost); v != nil { // it may have gone since
				d.vhostAbout = new(defineVHost(t, v).vhostAbout)
				d.add(t, vhost, "")
			}
		})
	} else {
		d = s.clusterDefinitions(r.Context(), func(*topology.Topology) {})
	}
	if exact {
		reply(w, http.StatusOK, d.exact())
		return
	}
	reply(w, http.StatusOK, d)
}

func (s *Server) emptyDefinitions() definitionsJSON {
	return definitionsJSON{
		RabbitVersion: s.cfg.RabbitMQVersion, RabbitMQVersion: s.cfg.RabbitMQVersion, ProductName: "Warren", ProductVersion: s.cfg.Version,
		Parameters: []parameterDefinition{}, Policies: []policyJSON{}, Queues: []queueDefinition{}, Exchanges: []exchangeDefinition{}, Bindings: []bindingDefinition{},
	}
}

// clusterDefinitions exports all definitions. It calls inspect with the version of the topology that it exports.
func (s *Server) clusterDefinitions(ctx context.Context, inspect func(*topology.Topology)) definitionsJSON {
	d := s.emptyDefinitions()
	d.Format, d.ClusterName = "cluster", s.clusterName()
	d.Explanation = fmt.Sprintf("Definitions of cluster '%s'", d.ClusterName)
	s.exportAccess(ctx, &d)
	s.cfg.Definitions.View(func(t *topology.Topology) {
		vhosts, globals := []vhostDefinition{}, []globalJSON{}
		for _, name := range t.VHosts() {
			vhosts = append(vhosts, defineVHost(t, t.VHost(name)))
			d.add(t, name, name)
		}
		for _, x := range t.Parameters() {
			if x.VHost == "" {
				globals = append(globals, globalJSON{x.Name, x.Value})
			}
		}
		d.VHosts, d.GlobalParameters = &vhosts, &globals
		inspect(t)
	})
	return d
}

func (s *Server) exportAccess(ctx context.Context, d *definitionsJSON) {
	users := []userJSON{}
	for _, u := range s.cfg.Access.Users() {
		users = append(users, s.user(u))
	}
	permissions, topics := s.permissions(ctx, nil), s.topicPermissions(ctx, nil)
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

// add puts in what is in a vhost; exportedName is its name in a cluster export, and "" in an export of
// the vhost alone. What belongs to the broker or to a connection is left out.
func (d *definitionsJSON) add(t *topology.Topology, vhost, exportedName string) {
	for _, x := range parametersOf(t, vhost) {
		link, _ := t.Link(vhost, x.Component, x.Name)
		x.VHost = exportedName
		d.Parameters = append(d.Parameters, parameterDefinition{x, link.Pause != topology.NotPaused && t.RequireLinks() == nil})
	}
	for _, x := range t.Policies(vhost, false) {
		d.Policies = append(d.Policies, showPolicy(exportedName, x))
	}
	for _, q := range t.Queues(vhost) {
		list := &d.Queues
		if q.Exclusive {
			list = &d.exclusiveQueues
		}
		if !topology.IsReplyQueue(q.Name) {
			*list = append(*list, queueDefinition{q.Name, exportedName, q.Type(), q.Durable, q.AutoDelete, message.JSONTable(q.Arguments), q})
		}
	}
	for _, x := range t.Exchanges(vhost) {
		if x.Name != "" && !strings.HasPrefix(x.Name, "amq.") {
			d.Exchanges = append(d.Exchanges, exchangeDefinition{x.Name, exportedName, x.Type, x.Durable, x.AutoDelete, x.Internal, message.JSONTable(x.Arguments), x})
		}
	}
	for _, b := range t.Bindings(vhost) {
		list := &d.Bindings
		if !b.ToExchange && t.Queue(vhost, b.Destination).Exclusive { // it has its two ends
			list = &d.exclusiveBindings
		}
		j := showBinding(b)
		*list = append(*list, bindingDefinition{j.Source, exportedName, j.Destination, j.DestinationType, j.RoutingKey, j.Arguments, b, definitions.OrderGroup(t, b)})
	}
}
