package streams

import (
	"context"
	"errors"
	"net/http"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/auditlog"
	"github.com/warrenmq/warren/broker/management/internal/clientlist"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/dryrun"
)

// Groups serves the groups of single active consumers.
type Groups struct {
	Defs   api.Catalog
	Audit  *auditlog.Log
	Peers  nodequery.Client
	Groups core.StreamGroups
}

// Routes returns the route table. The listings need the monitoring tag, because they name the connections of all users.
func (s *Groups) Routes() []api.Route {
	return []api.Route{
		{
			Match: "GET /api/warren/streams/{vhost}/groups", Tag: api.Monitoring, VHost: api.VHostAccess,
			MustExist: true, Cost: api.Total, Handler: s.listOfVHost, Query: api.Listing, Response: []Group{},
		},
		{
			Match: "GET /api/warren/streams/{vhost}/{queue}/groups", Tag: api.Monitoring, VHost: api.VHostAccess,
			MustExist: true, Cost: api.Total, Handler: s.listOfStream, Query: api.Listing, Response: []Group{},
		},
		{Match: "POST /api/warren/streams/{vhost}/{queue}/groups/{name}/activate", Tag: api.Administrator, VHost: api.VHostAccess, DryRun: api.Sandboxed, Handler: s.activate},
	}
}

// Group is a group of single active consumers.
type Group struct {
	Stream      string   `json:"stream"`
	Reference   string   `json:"reference"`
	SuperStream string   `json:"super_stream,omitempty"`
	Partition   int      `json:"partition_index"` // -1 unless the stream is consumed as a partition
	Members     []Member `json:"members"`         // oldest first
}

// Member is a member of a Group.
type Member struct {
	Subscription uint8  `json:"subscription_id"`
	Connection   string `json:"connection_name"`
	Node         string `json:"node"`
	Active       bool   `json:"active"`
}

// listOfVHost selects a page from the names of the groups, which it gets from the nodes of their members. It then queries only the leaders
// of the streams on that page.
func (s *Groups) listOfVHost(w http.ResponseWriter, r *http.Request, p api.Params) error {
	return api.Rows[use, Group]{
		List:  usesOf(r.Context(), s.Peers, groupUses, &clientlist.Scope{VHost: p["vhost"]}),
		Names: func(u use) []string { return []string{u.Stream, u.Group} }, Describe: s.describe,
	}.Reply(w, r)
}

func (s *Groups) describe(ctx context.Context, rows []use) ([]*Group, error) {
	list, ofStream := make([]*Group, len(rows)), make(map[queue.ID]map[string]*Group)
	for i, u := range rows {
		if ofStream[u.Queue] == nil {
			groups, err := s.groupsOf(ctx, u.Stream, u.Queue)
			if err != nil {
				return nil, err
			}
			ofStream[u.Queue] = groups
		}
		list[i] = ofStream[u.Queue][u.Group]
	}
	return list, nil
}

func (s *Groups) listOfStream(w http.ResponseWriter, r *http.Request, p api.Params) error {
	q, err := findStream(s.Defs, p)
	if err != nil {
		return err
	}
	groups, err := s.groupsOf(r.Context(), q.Name, q.ID)
	if err != nil {
		return err
	}
	return api.Rows[string, Group]{
		List: api.SortedKeys(groups), Names: func(name string) []string { return []string{q.Name, name} },
		Describe: api.Each(func(name string) Group { return *groups[name] }),
	}.Reply(w, r)
}

// groupsOf queries a stream's leader for its groups, and returns them by name.
func (s *Groups) groupsOf(ctx context.Context, stream string, id queue.ID) (map[string]*Group, error) {
	members, err := s.Groups.Members(ctx, id)
	if err != nil && !errors.Is(err, leader.ErrNoQueue) { // a stream that has just been deleted has no groups
		return nil, err
	}
	byName := make(map[string]*Group)
	for _, m := range members {
		name := string([]rune(m.Group)) // replaces invalid UTF-8 as JSON does, so that the name equals that of the group's use
		g := byName[name]
		if g == nil {
			g = &Group{Stream: stream, Reference: name}
			byName[name] = g
		}
		if g.SuperStream, g.Partition = m.SuperStream, m.Partition; m.SuperStream == "" {
			g.Partition = -1
		}
		g.Members = append(g.Members, Member{m.Subscription, m.Connection, m.Node, m.Active})
	}
	return byName, nil
}

func (s *Groups) activate(w http.ResponseWriter, r *http.Request, p api.Params) error {
	q, err := findStream(s.Defs, p)
	if err != nil {
		return err
	}
	if dryrun.Active(r.Context()) {
		return api.EndDryRun(w, r, "whether the consumer group exists")
	}
	err = s.Groups.Activate(r.Context(), q.ID, p["name"])
	return s.Audit.Finish(w, r, leaderError(err), false, "stream.group.activate", "vhost", q.VHost, "queue", q.Name, "name", p["name"])
}
