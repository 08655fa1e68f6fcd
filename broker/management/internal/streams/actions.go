package streams

import (
	"net/http"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/management/internal/api"
)

// Actions tells a client which actions its permissions allow, so that it can offer only those. These routes are separate from the
// statistics, which clients poll, because a check can be a request to an external backend.
type Actions struct {
	Defs        api.Catalog
	Permissions func() []auth.Permission // those of the internal backend
}

// Routes returns the route table.
func (s *Actions) Routes() []api.Route {
	return []api.Route{
		{Match: "GET /api/warren/stream-actions", Tag: api.Management, Handler: s.ofVHosts, Response: []vhostActions{}},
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
	VHost  string `json:"vhost"`
	Create bool   `json:"create"` // false if no name is allowed
}

type allowedActions struct {
	Read      bool `json:"read"`      // browse, and change offsets and scheduled messages
	Publish   bool `json:"publish"`   // through the default exchange
	Bind      bool `json:"bind"`      // also needs the read permission for the exchange
	Configure bool `json:"configure"` // pause and delete
}

type superStreamActions struct {
	Publish bool `json:"publish"`
	Delete  bool `json:"delete"`
}

func allowed(r *http.Request, a auth.Access, on auth.Resource) bool {
	return api.CheckAccess(r, a, on) == nil
}

func (s *Actions) ofVHosts(w http.ResponseWriter, r *http.Request, p api.Params) error {
	caller, refused := api.CallerOf(r.Context()), make(map[string]bool)
	if !caller.Operator && caller.Identity.Internal() { // other backends can only be asked about a particular name
		for _, x := range s.Permissions() {
			if x.User == caller.Name() {
				refused[x.VHost] = x.Configure == "" || x.Configure == "^$"
			}
		}
	}
	list := []vhostActions{}
	for _, vhost := range s.Defs.Visible(r.Context(), p) {
		list = append(list, vhostActions{vhost, !refused[vhost]})
	}
	return api.Reply(w, list)
}

func (s *Actions) ofStream(w http.ResponseWriter, r *http.Request, p api.Params) error {
	q, err := findStream(s.Defs, p)
	if err != nil {
		return err
	}
	stream := auth.Resource{VHost: q.VHost, Name: q.Name}
	return api.Reply(w, allowedActions{
		Read: allowed(r, auth.Read, stream), Publish: allowed(r, auth.Write, auth.Resource{VHost: q.VHost, Exchange: true}),
		Bind: allowed(r, auth.Write, stream), Configure: allowed(r, auth.Configure, stream),
	})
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
