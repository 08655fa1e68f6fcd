package management

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
)

// stalled returns a world with a problem in every category.
func stalled(t *testing.T) *world {
	w := newWorld(t)
	w.addUser("boss", "monitoring", "/")
	w.addUser("clerk", "management")
	now := time.Now().UnixMilli()
	w.clients = []Connection{
		{Name: "a", User: "clerk", Node: "n1", State: "running", PeerHost: "h", ConnectedAt: now},
		{Name: "b", User: "boss", UserProvidedName: "mine", Node: "n1", State: "blocked", BlockedReason: "low on disk", PeerHost: "h", ConnectedAt: now},
		{Name: "c", User: "boss", Node: "n1", State: "flow", PeerHost: "h", ConnectedAt: now},
		{Name: "d", User: "boss", Node: "n1", State: "running", PeerHost: "h", ConnectedAt: now - 61_000},
	}
	w.channels = []Channel{
		{Number: 1, User: "boss", ConnectionDetails: ConnectionDetails{Name: "b"}, Transactional: true, Uncommitted: 3, UncommittedAcks: 1},
		{Number: 2, User: "clerk", ConnectionDetails: ConnectionDetails{Name: "a"}, MessageStats: statsMap{"return_unroutable_details": details{Rate: 2}, "drop_unroutable_details": details{Rate: 1.5}}},
	}
	for i, f := range []leader.Figures{
		{Ready: 9},                            // no consumers
		{Ready: 4, Consumers: 1},              // no deliveries
		{Unacked: 7, Consumers: 2},            // no acknowledgements
		{Ready: 5, Unacked: 5, Consumers: 1},  // healthy
		{Ready: 20},                           // no consumers, with a larger backlog
		{Consumers: 3},                        // idle
		{Ready: 1, Unacked: 2, Consumers: 10}, // neither deliveries nor acknowledgements
	} {
		declare(t, w, fmt.Sprintf("q%d", i+1))
		f.Queue, f.VHost = queue.ID(i+1), "/"
		q := observe.Queue{Figures: f}
		if i == 3 {
			q.Sampled = w.moved(stats.QueueSchema, q.Row(), &stats.Ranges{})
		}
		w.all = append(w.all, q)
	}
	return w
}

// listsOf removes the doctor's report from a response, and leaves the lists that follow it.
func listsOf(body string) string {
	_, lists, _ := strings.Cut(body, `,"blocked":`)
	return `{"blocked":` + lists
}

func TestStuckEndpointListsEveryKindOfStuckQueueAndClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := stalled(t)
		queue := func(name string, ready, unacked, consumers int) string {
			return fmt.Sprintf(`{"name":"%s","vhost":"/","messages_ready":%d,"messages_unacknowledged":%d,"consumers":%d}`, name, ready, unacked, consumers)
		}
		boss := `{"name":"b","user_provided_name":"mine","user":"boss","node":"n1","state":"blocked","blocked_reason":"low on disk"}`
		clerk := `{"name":"a","user":"clerk","node":"n1","state":"running"}`
		unroutable := `"unroutable":[{"connection":` + clerk + `,"number":2,"returned":2,"dropped":1.5,"messages_uncommitted":0,"acks_uncommitted":0}]`
		answer := w.as("boss", "GET /api/warren/stuck")
		if want := `{"blocked":[` + boss + `,{"name":"c","user":"boss","node":"n1","state":"flow"}],"leaderless":[],` +
			`"unacknowledged":[` + queue("q3", 0, 7, 2) + `,` + queue("q7", 1, 2, 10) + `],` +
			`"unconsumed":[` + queue("q5", 20, 0, 0) + `,` + queue("q1", 9, 0, 0) + `],` +
			`"undelivered":[` + queue("q2", 4, 0, 1) + `,` + queue("q7", 1, 2, 10) + `],"paused":[],` + unroutable + `,` +
			`"transactional":[{"connection":` + boss + `,"number":1,"returned":0,"dropped":0,"messages_uncommitted":3,"acks_uncommitted":1}],` +
			`"turnover":1,"newcomers":[{"user":"boss","peer_host":"h","user_provided_name":"mine","connections":2},{"user":"clerk","peer_host":"h","connections":1}],` +
			`"connection_churn_rate":1,"recent_connections":[{"user":"boss","peer_host":"h","user_provided_name":"mine","connections":2},{"user":"clerk","peer_host":"h","connections":1}]}`; answer.Code != http.StatusOK || listsOf(answer.Body.String()) != want {
			t.Errorf("%d %s\nwant %s", answer.Code, answer.Body, want)
		}
		// A user with no monitoring tag and no virtual host access sees only their own clients.
		answer = w.as("clerk", "GET /api/warren/stuck")
		if want := `{"blocked":[],"leaderless":[],"unacknowledged":[],"unconsumed":[],"undelivered":[],"paused":[],` + unroutable + `,"transactional":[],` +
			`"turnover":1,"newcomers":[{"user":"clerk","peer_host":"h","connections":1}],` +
			`"connection_churn_rate":1,"recent_connections":[{"user":"clerk","peer_host":"h","connections":1}]}`; answer.Code != http.StatusOK || listsOf(answer.Body.String()) != want {
			t.Errorf("%d %s\nwant %s", answer.Code, answer.Body, want)
		}
	})
}

// Leaderless queues are listed even though no node reports them. The queue missing the most replicas comes first.
func TestLeaderlessQueuesAreReportedAsStuck(t *testing.T) {
	w := newWorld(t)
	w.addUser("boss", "monitoring", "/")
	w.addUser("clerk", "management")
	w.groups = []GroupPlan{{ID: 1, Replicas: []string{"n1"}}, {ID: 2, Replicas: []string{"n1", "n2", "n3"}}, {ID: 3, Replicas: []string{"n2", "n3", "n4"}}}
	w.sight = LocalView{Node: "n1", Groups: []GroupMember{{Group: 1, Leading: true}, {Group: 2}}}
	for name, group := range map[string]uint64{"led": 1, "a": 2, "b": 2, "gone": 3} {
		if _, err := w.top.Apply(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: name, Durable: true, Group: group}}); err != nil {
			t.Fatal(err)
		}
	}
	const oneLeft = `"vhost":"/","members":["n1","n2","n3"],"online":["n1"]}`
	for user, want := range map[string]string{
		"boss":  `"leaderless":[{"name":"gone","vhost":"/","members":["n2","n3","n4"],"online":[]},{"name":"a",` + oneLeft + `,{"name":"b",` + oneLeft + `],`,
		"clerk": `"leaderless":[],`, // has access to no virtual host
	} {
		if answer := w.as(user, "GET /api/warren/stuck"); answer.Code != http.StatusOK || !strings.Contains(answer.Body.String(), want) {
			t.Errorf("%s: %d %s\nwant %s", user, answer.Code, answer.Body, want)
		}
	}
}

// A node sends no more entries than the response can show.
func TestReportOfStuckClientsIsLimitedInSize(t *testing.T) {
	w := newWorld(t)
	for i := range 3 * maxStuck {
		w.clients = append(w.clients, Connection{Name: fmt.Sprintf("c%03d", i), State: "blocked"})
	}
	all := w.clients
	w.clients = nil
	w.do("GET /api/warren/stuck")
	fixed := w.told // mostly the definitions of types
	w.clients, w.told = all[:maxStuck], 0
	w.do("GET /api/warren/stuck")
	needed := w.told
	w.clients, w.told = all, 0
	code, got := w.do("GET /api/warren/stuck")
	if n := strings.Count(got, `"state":"blocked"`); code != http.StatusOK || n != maxStuck || !strings.HasPrefix(listsOf(got), `{"blocked":[{"name":"c000"`) {
		t.Errorf("%d with %d: %.200s", code, n, got)
	}
	if perClient := (w.told - fixed) / (3 * maxStuck); perClient > 60 || w.told > needed+maxStuck {
		t.Errorf("nodes sent %d bytes, but only %d with %d clients", w.told, needed, maxStuck)
	}
}

func TestStuckReportListsTheUsersConsumersThatWaitForMemory(t *testing.T) {
	w := stalled(t)
	w.consumers = []Consumer{
		{Tag: "running", ChannelDetails: ChannelDetails{User: "clerk"}},
		{Tag: "own", ChannelDetails: ChannelDetails{User: "clerk"}, WaitingForMemory: true},
		{Tag: "foreign", ChannelDetails: ChannelDetails{User: "boss"}, WaitingForMemory: true},
	}
	body := w.as("clerk", "GET /api/warren/stuck").Body.String()
	if strings.Count(body, `"consumer_tag"`) != 1 || !strings.Contains(body, `"consumer_tag":"own"`) {
		t.Errorf("got %s, want only the consumer with the tag own", body)
	}
}

func TestStuckReportListsTheUsersGetsThatWaitForMemory(t *testing.T) {
	w := stalled(t)
	w.channels[0].WaitingGetQueue, w.channels[1].WaitingGetQueue = "foreign", "own"
	body := w.as("clerk", "GET /api/warren/stuck").Body.String()
	if strings.Contains(body, "foreign") || !strings.Contains(body, `"waiting_for_memory":[{"queue":{"name":"own"`) {
		t.Errorf("got %s, want only the get from the queue own", body)
	}
}
