package management

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/auditlog"
	"github.com/warrenmq/warren/broker/management/internal/clientlist"
	"github.com/warrenmq/warren/broker/management/internal/streams"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

// mixedCluster sends the queries of its first node to three nodes. The last one responds like release 0.4.0.
type mixedCluster struct {
	*world
	core.StreamTracking
	core.StreamGroups
	nodes     []*world
	groups    map[queue.ID][]leader.GroupMemberInfo
	sentBytes int // by the nodes that select
	asked     int // calls of Members
}

func newMixedCluster(t *testing.T) *mixedCluster {
	c := &mixedCluster{nodes: []*world{newWorld(t), newWorld(t), newWorld(t)}, groups: make(map[queue.ID][]leader.GroupMemberInfo)}
	c.world = c.nodes[0]
	c.server.cfg.Clients, c.server.cfg.Streams.Tracking, c.server.cfg.Streams.Groups = c, c, c
	c.rewire()
	return c
}

func (c *mixedCluster) AskAll(ctx context.Context, request []byte) (responses [][]byte) {
	for i, n := range c.nodes {
		r := nodequery.Responder{Node: fmt.Sprint("n", i+1), Objects: n.server.localObjects}
		if i == 2 {
			r.Objects = func(ctx context.Context, req *nodequery.Request) ([][]byte, bool) {
				req.Value, req.Command, req.Queues = "", "", nil
				return n.server.localUnselected(ctx, req), req.Kind != clientlist.Describe
			}
		}
		if responses = append(responses, r.Respond(ctx, request)); i < 2 {
			c.sentBytes += len(responses[i])
		}
	}
	return responses
}

func endOf(id queue.ID) uint64 { return 100 + 37*uint64(id) }

func (c *mixedCluster) Bounds(_ context.Context, id queue.ID) (leader.StreamBounds, error) {
	return leader.StreamBounds{First: 1, Next: endOf(id) + 1}, nil
}

func (c *mixedCluster) Members(_ context.Context, id queue.ID) ([]leader.GroupMemberInfo, error) {
	c.asked++
	return c.groups[id], nil
}

// streamClients are the expected lists, in their default order.
type streamClients struct {
	publishers []streams.Publisher
	consumers  []streams.Consumer
	groups     []streams.Group
}

// addStreamClients spreads connections over the nodes. Each has a publisher and a consumer of one of the streams s0 to s9.
func (c *mixedCluster) addStreamClients(r *rand.Rand, connections int) (want streamClients) {
	var ids []queue.ID
	for i := range 10 {
		ids = append(ids, c.addStream("/", fmt.Sprint("s", i), "u", "", ""))
	}
	c.streams.connections = nil
	groups := make(map[string]streams.Group)
	for i := range connections {
		s, name, group, next, active := r.IntN(len(ids)), fmt.Sprintf("c%04d", i), fmt.Sprint("g", r.IntN(3)), r.Uint64N(100), r.IntN(4) > 0
		stream, node := streams.Name{Name: fmt.Sprint("s", s), VHost: "/"}, c.nodes[r.IntN(len(c.nodes))]
		node.streams.connections = append(node.streams.connections, core.StreamConnectionInfo{
			Info:       core.Info{Name: name, VHost: "/", User: "u"},
			Publishers: []core.StreamPublisherInfo{{Stream: stream.Name, Queue: ids[s], Reference: group, Published: next}},
			Subscriptions: []core.StreamSubscriptionInfo{{
				Stream: stream.Name, Queue: ids[s], Properties: map[string]string{"name": group}, SingleActive: true, Active: active, Next: next, Lag: 1,
			}},
		})
		connection := streams.Connection{Name: name, User: "u", Node: "n1"}
		connection.PeerHost, connection.PeerPort = hostPort(nil)
		want.publishers = append(want.publishers, streams.Publisher{Stream: stream, Connection: connection, Reference: group, Published: next})
		k := streams.Consumer{Stream: stream, Connection: connection, ActivityStatus: "waiting", Properties: map[string]string{"name": group}}
		if active {
			k.Active, k.ActivityStatus, k.Offset, k.Lag = true, "single_active", max(next, 1)-1, endOf(ids[s])-next
		}
		want.consumers = append(want.consumers, k)
		c.groups[ids[s]] = append(c.groups[ids[s]], leader.GroupMemberInfo{Group: group, Connection: name})
		members := append(groups[stream.Name+group].Members, streams.Member{Connection: name})
		groups[stream.Name+group] = streams.Group{Stream: stream.Name, Reference: group, Partition: -1, Members: members}
	}
	for _, key := range api.SortedKeys(groups) {
		want.groups = append(want.groups, groups[key])
	}
	return want
}

// expectList compares a response with the one that is made from all objects.
func expectList[T any](c *mixedCluster, path string, all []T, names func(*T) []string) {
	c.t.Helper()
	want := httptest.NewRecorder()
	if err := api.ReplyListBy(want, httptest.NewRequest(http.MethodGet, path, nil), names, all); err != nil {
		api.WriteError(want, err)
	}
	if code, got := c.do("GET " + path); code != want.Code || got != strings.TrimSpace(want.Body.String()) {
		c.t.Errorf("%s:\ngot  %d %.600s\nwant %d %.600s", path, code, got, want.Code, want.Body)
	}
}

func pick(r *rand.Rand, choices ...string) string { return choices[r.IntN(len(choices))] }

func randomPage(r *rand.Rand) string {
	return pick(r, "?", "?page=1&", "?page=1&page_size=3&", "?page=2&page_size=20&") + pick(r, "", "sort_reverse=true&")
}

func TestStreamListsOfAMixedClusterEqualThoseMadeFromAllClients(t *testing.T) {
	for seed, size := range []int{0, 5, 100, 700} {
		r, c := rand.New(rand.NewPCG(uint64(seed), 0)), newMixedCluster(t)
		want := c.addStreamClients(r, size)
		publisherNames := func(x *streams.Publisher) []string { return []string{x.Stream.Name, x.Reference} }
		consumerNames := func(x *streams.Consumer) []string { return []string{x.Stream.Name, x.Properties["name"]} }
		publishersOfOne := slices.DeleteFunc(slices.Clone(want.publishers), func(x streams.Publisher) bool { return x.Stream.Name != "s1" })
		consumersOfOne := slices.DeleteFunc(slices.Clone(want.consumers), func(x streams.Consumer) bool { return x.Stream.Name != "s1" })
		for range 20 {
			query := randomPage(r) + pick(r, "", "name=G1&", "name=s[12]&use_regex=true&") + pick(r, "", "", "columns=reference,offset_lag&") +
				pick(r, "", "sort=offset_lag", "sort=offset_lag", "sort=published", "sort=reference", "sort=queue.name")
			expectList(c, "/api/stream/publishers"+query, want.publishers, publisherNames)
			expectList(c, "/api/stream/publishers/%2F/s1"+query, publishersOfOne, publisherNames)
			expectList(c, "/api/stream/consumers/%2F"+query, want.consumers, consumerNames)
			expectList(c, "/api/warren/streams/%2F/s1/consumers"+query, consumersOfOne, consumerNames)
			expectList(c, "/api/warren/streams/%2F/groups"+query, want.groups, func(g *streams.Group) []string { return []string{g.Stream, g.Reference} })
		}
	}
}

// addEvents records events on random nodes, a millisecond apart.
func (c *mixedCluster) addEvents(r *rand.Rand, events int) {
	client := &core.Info{User: "app", Peer: &net.TCPAddr{}}
	for i := range events {
		time.Sleep(time.Millisecond)
		switch log, name := c.nodes[r.IntN(len(c.nodes))].server.audit, fmt.Sprint("q", i); r.IntN(2) {
		case 0:
			log.RecordAs(&api.Caller{}, pick(r, "queue.purged", "queue.paused"), "queue", name)
		default:
			log.RecordClient(client, topology.Change{Kind: topology.QueueRemoved, Queue: &topology.Queue{VHost: "/", Name: name}})
		}
	}
}

func TestAuditListOfAMixedClusterEqualsTheOneMadeFromAllEvents(t *testing.T) {
	for seed, size := range []int{0, 5, 100, 700} {
		synctest.Test(t, func(t *testing.T) {
			r, c := rand.New(rand.NewPCG(uint64(seed), 0)), newMixedCluster(t)
			c.addEvents(r, size)
			all, err := clientlist.Decode[auditlog.AuditLine](slices.Concat(c.server.audit.Lines(), c.nodes[1].server.audit.Lines(), c.nodes[2].server.audit.Lines()))
			if err != nil || len(all) != size {
				t.Fatalf("%d events: %v", len(all), err)
			}
			slices.SortFunc(all, func(a, b auditlog.AuditLine) int { return int(b.At - a.At) })
			for range 20 {
				text := pick(r, "", "q1")
				matching := slices.DeleteFunc(slices.Clone(all), func(l auditlog.AuditLine) bool { return !strings.Contains(l.Details["queue"], text) })
				expectList(c, "/api/warren/audit"+randomPage(r)+pick(r, "", "sort=what&")+"text="+text, matching, nil)
			}
		})
	}
}

func TestEventsOfOneMillisecondAreListedNewestFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		for i := range auditlog.MaxEvents + 50 {
			w.server.audit.RecordAs(&api.Caller{}, fmt.Sprint(i))
		}
		w.steps([]step{
			{"GET /api/warren/audit?page=1&page_size=20&columns=what", 200, `[{"what":"1049"},{"what":"1048"},`},
			{"GET /api/warren/audit?page=50&page_size=20&columns=what", 200, `{"what":"51"},{"what":"50"}]`},
		})
	})
}

func TestNodesSendOnlyAPageOfStreamClientsAndEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, c := rand.New(rand.NewPCG(1, 0)), newMixedCluster(t)
		c.addStreamClients(r, 1000)
		c.addEvents(r, 1000)
		for _, path := range []string{
			"stream/publishers?", "stream/consumers?", "stream/consumers?sort=offset_lag&", "warren/audit?text=q&", "warren/streams/%2F/groups?",
		} {
			c.sentBytes = 0
			var page api.PageJSON
			_, body := c.do("GET /api/" + path + "page=1&page_size=3")
			if err := json.Unmarshal([]byte(body), &page); err != nil || page.ItemCount != 3 || c.sentBytes > 20<<10 {
				t.Errorf("%s: the nodes sent %d bytes for %.200s: %v", path, c.sentBytes, body, err)
			}
			t.Logf("%s: %d bytes", path, c.sentBytes)
		}
		if c.asked != 1 {
			t.Errorf("%d leaders were queried for the groups of one stream", c.asked)
		}
	})
}
