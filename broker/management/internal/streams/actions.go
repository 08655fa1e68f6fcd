package streams

import (
	"net/http"
	"slices"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/topology"
)

// Actions tells a client which actions its permissions allow, so that it can offer only those. These routes are separate from the
// statistics, which clients poll, because a check can be a request to an external backend.
type Actions struct {
	Defs        api.Catalog
	Permissions func() []auth.Permission // those of the internal backend
	MinReplicas func(group uint64) int
}

// Routes returns the route table.
func (s *Actions) Routes() []api.Route {
	return []api.Route{
		{Match: "GET /api/warren/stream-actions", Tag: api.Management, Cost: api.Total, Handler: s.ofVHosts, Response: []vhostActions{}},
		{
			Match: "GET /api/warren/streams/{vhost}/{queue}/actions", Tag: api.Management, VHost: api.VHostAccess,
			Handler: s.ofStream, Response: allowedActions{},
		},
		{
			Match: "GET /api/warren/super-streams/{vhost}/{name}/actions", Tag: api.Management, VHost: api.VHostAccess,
			Handler: s.ofSuperStream, Response: superStreamActions{},
		},
	}
}

type vhostActions struct {
	VHost             string `json:"vhost"`
	Create            bool   `json:"create"`              // false if no name is allowed
	CreateSuperStream bool   `json:"create_super_stream"` // also needs the read and write permissions
}

type allowedActions struct {
	Read      bool `json:"read"`      // browse, and change offsets and scheduled messages
	Publish   bool `json:"publish"`   // through the default exchange
	Bind      bool `json:"bind"`      // to at least one exchange
	Configure bool `json:"configure"` // pause and delete

	// If Bind is true, the caller may remove all of the stream's bindings but these.
	UnbindRefused []bindingName `json:"unbind_refused,omitempty"`
	// With no more replicas than this, one can be removed only if another node can replace it.
	MinReplicas int `json:"min_replicas,omitempty"`
}

type bindingName struct {
	Source     string `json:"source"`
	RoutingKey string `json:"routing_key"`
}

// maxChecked limits the exchanges and the bindings that one request checks. The others count as allowed.
const maxChecked = 1000

type superStreamActions struct {
	Publish bool `json:"publish"`
	Delete  bool `json:"delete"`
}

func allowed(r *http.Request, a auth.Access, on auth.Resource) bool {
	return api.CheckAccess(r, a, on) == nil
}

func (s *Actions) ofVHosts(w http.ResponseWriter, r *http.Request, p api.Params) error {
	caller, known := api.CallerOf(r.Context()), make(map[string]auth.Permission)
	if !caller.Operator && caller.Identity.Internal() { // other backends can only be asked about a particular name
		for _, x := range s.Permissions() {
			if x.User == caller.Name() {
				known[x.VHost] = x
			}
		}
	}
	list := []vhostActions{}
	for _, vhost := range s.Defs.Visible(r.Context(), p) {
		x, isKnown := known[vhost]
		create := !isKnown || allowsAName(x.Configure)
		list = append(list, vhostActions{vhost, create, !isKnown || create && allowsAName(x.Read) && allowsAName(x.Write)})
	}
	return api.Reply(w, list)
}

func allowsAName(pattern string) bool { return pattern != "" && pattern != "^$" }

func (s *Actions) ofStream(w http.ResponseWriter, r *http.Request, p api.Params) error {
	q, err := findStream(s.Defs, p)
	if err != nil {
		return err
	}
	stream := auth.Resource{VHost: q.VHost, Name: q.Name}
	a := allowedActions{
		Read: allowed(r, auth.Read, stream), Publish: allowed(r, auth.Write, auth.Resource{VHost: q.VHost, Exchange: true}),
		Configure: allowed(r, auth.Configure, stream), MinReplicas: s.MinReplicas(q.Group),
	}
	if allowed(r, auth.Write, stream) {
		a.Bind, a.UnbindRefused = s.ofBindings(r, q.VHost, q.Name)
	}
	return api.Reply(w, a)
}

// ofBindings makes the checks that core.CheckBinding makes on a binding's source.
func (s *Actions) ofBindings(r *http.Request, vhost, stream string) (anySource bool, refused []bindingName) {
	var bindings []bindingName
	topics := make(map[string]bool)
	s.Defs.View(func(t *topology.Topology) {
		for _, b := range t.BindingsTo(vhost, stream, false) {
			x := t.Exchange(vhost, b.Source)
			bindings, topics[b.Source] = append(bindings, bindingName{b.Source, b.RoutingKey}), x != nil && x.Type == topology.Topic
		}
	})
	exchange := func(name string) auth.Resource { return auth.Resource{VHost: vhost, Name: name, Exchange: true} }
	checked := make(map[string]bool)
	readable := func(source string) bool {
		if _, done := checked[source]; !done {
			checked[source] = allowed(r, auth.Read, exchange(source))
		}
		return checked[source]
	}
	if !readable("amq.direct") && !s.anyExchange(vhost, readable) { // the first check spares most callers the search
		return false, nil
	}
	for _, b := range bindings[:min(len(bindings), maxChecked)] {
		checkTopic := func(id *auth.Identity) error { return id.CheckTopicAccess(auth.Read, exchange(b.Source), b.RoutingKey) }
		if !readable(b.Source) || topics[b.Source] && api.CheckInVHost(r, vhost, checkTopic) != nil {
			refused = append(refused, b)
		}
	}
	return true, refused
}

// ofSuperStream makes the same checks as core.SuperStreams.Delete.
func (s *Actions) ofSuperStream(w http.ResponseWriter, r *http.Request, p api.Params) error {
	partitions, err := findSuperStream(s.Defs, p)
	if err != nil {
		return err
	}
	exchange := auth.Resource{VHost: p["vhost"], Name: p["name"], Exchange: true}
	a := superStreamActions{allowed(r, auth.Write, exchange), allowed(r, auth.Configure, exchange) && allowed(r, auth.Read, exchange)}
	for _, partition := range partitions {
		stream := auth.Resource{VHost: p["vhost"], Name: partition.name}
		a.Delete = a.Delete && allowed(r, auth.Configure, stream) && allowed(r, auth.Write, stream)
	}
	return api.Reply(w, a)
}

// anyExchange reports whether an exchange other than the default one matches. It assumes so if there are more than maxChecked.
func (s *Actions) anyExchange(vhost string, matches func(name string) bool) bool {
	var all []*topology.Exchange
	var count int
	s.Defs.View(func(t *topology.Topology) {
		if count = t.ExchangeCount(vhost) - 1; count <= maxChecked {
			all = t.Exchanges(vhost)
		}
	})
	return count > maxChecked || slices.ContainsFunc(all, func(x *topology.Exchange) bool { return x.Name != "" && matches(x.Name) })
}
