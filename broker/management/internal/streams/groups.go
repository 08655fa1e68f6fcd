package streams

import (
	"context"
	"errors"
	"net/http"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/auditlog"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/queue"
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
			Match: "GET /api/warren/streams/{vhost}/groups /api/warren/streams/{vhost}/{queue}/groups", Tag: api.Monitoring, VHost: api.VHostAccess,
			MustExist: true, Cost: api.Total, Handler: s.list, Query: api.Listing, Response: []Group{},
		},
		{Match: "POST /api/warren/streams/{vhost}/{queue}/groups/{name}/activate", Tag: api.Administrator, VHost: api.VHostAccess, Handler: s.activate},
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

// streams returns the stream in the path, or else the virtual host's streams that have single active consumers.
func (s *Groups) streams(ctx context.Context, p api.Params) (map[string]queue.ID, error) {
	if p["queue"] != "" {
		q, err := findStream(s.Defs, p)
		return map[string]queue.ID{q.Name: q.ID}, err
	}
	found := make(map[string]queue.ID)
	for _, report := range reports(ctx, s.Peers, p) {
		for _, k := range report.Subscriptions {
			if k.Consumer.ActivityStatus != "up" {
				found[k.Consumer.Stream.Name] = k.Queue
			}
		}
	}
	return found, nil
}

func (s *Groups) list(w http.ResponseWriter, r *http.Request, p api.Params) error {
	streams, err := s.streams(r.Context(), p)
	if err != nil {
		return err
	}
	list := []Group{}
	for _, name := range api.SortedKeys(streams) {
		members, err := s.Groups.Members(r.Context(), streams[name])
		if err != nil && !errors.Is(err, leader.ErrNoQueue) { // a stream that has just been deleted has no groups
			return err
		}
		list = append(list, groupsOf(name, members)...)
	}
	return api.ReplyListBy(w, r, func(g *Group) []string { return []string{g.Stream, g.Reference} }, list)
}

func groupsOf(stream string, members []leader.GroupMemberInfo) (list []Group) {
	byName := make(map[string]Group)
	for _, m := range members {
		g := Group{Stream: stream, Reference: m.Group, SuperStream: m.SuperStream, Partition: m.Partition}
		if m.SuperStream == "" {
			g.Partition = -1
		}
		g.Members = append(byName[m.Group].Members, Member{m.Subscription, m.Connection, m.Node, m.Active})
		byName[m.Group] = g
	}
	for _, name := range api.SortedKeys(byName) {
		list = append(list, byName[name])
	}
	return list
}

func (s *Groups) activate(w http.ResponseWriter, r *http.Request, p api.Params) error {
	q, err := findStream(s.Defs, p)
	if err != nil {
		return err
	}
	err = s.Groups.Activate(r.Context(), q.ID, p["name"])
	return s.Audit.Finish(w, r, leaderError(err), false, "stream.group.activate", "vhost", q.VHost, "queue", q.Name, "name", p["name"])
}
