package management

import (
	"encoding/json"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/auditlog"
	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/health"
)

func TestGroupStateIsDerivedFromReplicaReports(t *testing.T) {
	plan := GroupPlan{ID: 7, Replicas: []string{"n1", "n2", "n3"}, Preferred: "n1"}
	leading := func(term uint64, followers ...Follower) GroupMember {
		return GroupMember{Group: 7, Leading: true, Term: term, Last: 5000, Followers: followers}
	}
	following := GroupMember{Group: 7, Term: 2}
	voter := func(node string, last uint64) Follower { return Follower{Node: node, Voter: true, Last: last} }
	for _, tc := range []struct {
		name          string
		sights        []LocalView
		state, leader string
	}{
		{"all is well", []LocalView{{Node: "n1", Groups: []GroupMember{leading(2, voter("n2", 5000), voter("n3", 4999))}}, {Node: "n2", Groups: []GroupMember{following}}, {Node: "n3", Groups: []GroupMember{following}}}, "ok", "n1"},
		{"no leader", []LocalView{{Node: "n2", Groups: []GroupMember{following}}}, "no leader", ""},
		{"a node is gone", []LocalView{{Node: "n1", Groups: []GroupMember{leading(2, voter("n2", 5000), voter("n3", 5000))}}, {Node: "n2", Groups: []GroupMember{following}}}, "under-replicated", "n1"},
		{"one has no vote yet", []LocalView{{Node: "n1", Groups: []GroupMember{leading(2, voter("n2", 5000), Follower{Node: "n3", Last: 5000})}}, {Node: "n2", Groups: []GroupMember{following}}, {Node: "n3", Groups: []GroupMember{following}}}, "under-replicated", "n1"},
		{"one is far behind", []LocalView{{Node: "n1", Groups: []GroupMember{leading(2, voter("n2", 5000), voter("n3", 100))}}, {Node: "n2", Groups: []GroupMember{following}}, {Node: "n3", Groups: []GroupMember{following}}}, "lagging", "n1"},
		{"one is damaged", []LocalView{{Node: "n1", Groups: []GroupMember{leading(2, voter("n2", 5000), voter("n3", 5000))}}, {Node: "n2", Groups: []GroupMember{following}}, {Node: "n3", Groups: []GroupMember{{Group: 7, Damaged: true}}}}, "damaged", "n1"},
		{"the higher term wins", []LocalView{{Node: "n1", Groups: []GroupMember{leading(2)}}, {Node: "n2", Groups: []GroupMember{leading(3, voter("n1", 5000), voter("n3", 5000))}}, {Node: "n3", Groups: []GroupMember{following}}}, "ok", "n2"},
	} {
		if g := assessGroup(Health{}, plan, tc.sights).groups[0]; g.State != tc.state || g.Leader != tc.leader {
			t.Errorf("%s: %s led by %q, want %s led by %q", tc.name, g.State, g.Leader, tc.state, tc.leader)
		}
	}
}

func TestQuorumCriticalAndLaggingNodes(t *testing.T) {
	member := func(node string, m GroupMember) LocalView {
		m.Group = 7
		return LocalView{Node: node, Groups: []GroupMember{m}}
	}
	leading := func(followers ...Follower) LocalView {
		return member("n1", GroupMember{Leading: true, Term: 2, Last: 5000, Followers: followers})
	}
	well := func(node string) Follower { return Follower{Node: node, Voter: true, Last: 4999} }
	slow := func(node string) Follower { return Follower{Node: node, Voter: true, Last: 100} }
	n2, n3 := member("n2", GroupMember{}), member("n3", GroupMember{})
	three := []string{"n1", "n2", "n3"}
	for _, tc := range []struct {
		name            string
		replicas        []string
		sights          []LocalView
		needed, awaited string // names of nodes
	}{
		{"all are well", three, []LocalView{leading(well("n2"), well("n3")), n2, n3}, "", ""},
		{"one is down", three, []LocalView{leading(well("n2"), well("n3")), n2}, "n1 n2", "n3"},
		{"one lags", three, []LocalView{leading(well("n2"), slow("n3")), n2, n3}, "n1 n2", "n3"},
		{"one has no vote yet", three, []LocalView{leading(well("n2"), Follower{Node: "n3", Last: 5000}), n2, n3}, "n1 n2", "n3"},
		{"one is being rebuilt", three, []LocalView{leading(well("n2"), well("n3")), n2, member("n3", GroupMember{Damaged: true})}, "n1 n2", "n3"},
		{"one lacks segment files", three, []LocalView{leading(well("n2"), well("n3")), n2, member("n3", GroupMember{MissingSegments: 1})}, "n1 n2", "n3"},
		{"no leader yet", three, []LocalView{n2, n3}, "n1 n2 n3", "n1 n2 n3"},
		{"no majority", three, []LocalView{n3}, "n1 n2 n3", "n1 n2 n3"},
		{"it has one replica", three[:1], []LocalView{leading()}, "", ""},
		{"the only replica lacks files", three[:1], []LocalView{member("n1", GroupMember{Leading: true, MissingSegments: 1})}, "", ""},
		{"there are none here", []string{"n4"}, []LocalView{n2}, "", "n1 n2 n3"},
	} {
		a := assessGroup(Health{}, GroupPlan{ID: 7, Replicas: tc.replicas}, tc.sights)
		g := &a.Groups[0]
		var needed, awaited []string
		for _, node := range three {
			if a.Needs(g, node) {
				needed = append(needed, node)
			}
			if g.Awaits(node) {
				awaited = append(awaited, node)
			}
		}
		if n, a := strings.Join(needed, " "), strings.Join(awaited, " "); n != tc.needed || a != tc.awaited {
			t.Errorf("%s: needs %q and awaits %q, want %q and %q", tc.name, n, a, tc.needed, tc.awaited)
		}
	}
}

func TestNodeCaughtUpStatus(t *testing.T) {
	w := newWorld(t)
	w.groups = []GroupPlan{{ID: 3, Replicas: []string{"n1", "n2", "n3"}}}
	w.sight = LocalView{Node: "n1", Groups: []GroupMember{{Group: 3}}}
	w.health.Online = 2
	if w.server.CaughtUp(t.Context()) {
		t.Error("caught up although an unresponsive node may be a leader")
	}
	w.health.Online = 1 // the other nodes are down, so there is no leader
	if w.server.CaughtUp(t.Context()) {
		t.Error("a node is ready while a group is down")
	}
}

func TestEveryReportShowsADrainedNode(t *testing.T) {
	w := newWorld(t)
	w.health = Health{MetadataVoters: 1, MetadataNodes: []string{"n1"}, Report: health.Report{Drained: true}}
	w.sight = LocalView{Node: "n1", Report: &w.health.Report}
	const reason = "the node is in maintenance mode"
	w.steps([]step{
		{"GET /api/warren/cluster", 200, `"state":"degraded","reason":"` + reason + `"`},
		{"GET /api/warren/cluster", 200, `"absent_nodes":[{"name":"n2","state":"down"`},
		{"GET /api/warren/cluster", 200, `"health_verdict":"degraded","reasons":["Node n1 does not serve clients, because ` + reason + `.",`},
		{"GET /api/warren/stuck", 200, `{"kind":"node_not_serving","severity":"critical",`},
		{"GET /api/healthchecks/node", 503, reason},
		{"GET /api/health/checks/is-in-service", 503, `"cause":"maintenance"`},
	})
}

func TestChecksFailOnAStartingNode(t *testing.T) {
	w := newWorld(t)
	w.health = Health{Listeners: []Listener{{Protocol: "amqp", Port: 5672}}, Report: health.Report{Waiting: "a majority"}}
	for _, check := range []string{"virtual-hosts", "port-listener/5672", "protocol-listener/amqp", "is-in-service", "ready-to-serve-clients"} {
		w.steps([]step{{"GET /api/health/checks/" + check, 503, "a majority"}})
	}
	w.steps([]step{{"GET /api/aliveness-test/%2F", 503, "a majority"}})
}

func TestListGroupsAndSetLeader(t *testing.T) {
	w := newWorld(t)
	w.groups = []GroupPlan{{ID: 3, Replicas: []string{"n1"}, Preferred: "n1"}, {ID: 4, Replicas: []string{"n1"}, Preferred: "n1", Chosen: true}}
	w.sight = LocalView{Node: "n1", Sees: []string{"n1"}, RoundTrips: map[string]float64{"n2": 0.5}, Groups: []GroupMember{{Group: 3, Leading: true, Term: 1}}}
	code, answer := w.do("GET /api/warren/groups")
	if code != 200 || !strings.Contains(answer, `[{"id":4,"state":"no leader","leader":"","preferred":"n1","chosen":true`) {
		t.Errorf("%d %s: the worst should come first", code, answer)
	}
	if code, answer = w.do("GET /api/warren/cluster"); !strings.Contains(answer, `"sight":{"n1":{"n1":true,"n2":false}},"round_trips":{"n1":{"n2":0.5}}`) {
		t.Errorf("%d %s", code, answer)
	}
	if code, _ = w.do(`PUT /api/warren/groups/3/leader {"node":"n2"}`); code != 204 || strings.Join(w.replicas.told, ",") != "lead 3 n2" {
		t.Errorf("%d, told %q", code, w.replicas.told)
	}
	if code, _ = w.do(`PUT /api/warren/groups/5/leader {"node":"n2"}`); code != 404 {
		t.Errorf("a group that is not there: %d", code)
	}
}

func TestReplicaLagIsReported(t *testing.T) {
	g, _ := groupOf(GroupPlan{ID: 7, Replicas: []string{"n1", "n2", "n3"}}, []LocalView{
		{Node: "n1", Groups: []GroupMember{{
			Group: 7, Leading: true, LedSince: 1600, Lately: 1, Last: 50, Bytes: 9000, Followers: []Follower{{Node: "n2", Voter: true, Last: 20, Bytes: 4096, Since: 1700, Heard: 1699}},
		}}},
		{Node: "n3", Groups: []GroupMember{{Group: 7, Lately: 3, Bytes: 8000}}},
	})
	if want := (groupReplicaJSON{Node: "n2", Voter: true, Behind: 30, Bytes: 4096, Since: 1700, Heard: 1699}); g.Replicas[1] != want {
		t.Errorf("%+v, want %+v", g.Replicas[1], want)
	}
	if g.LeaderSince != 1600 || g.Lately != 3 || g.Bytes != 9000 {
		t.Errorf("led since %d, %d elections, %d bytes", g.LeaderSince, g.Lately, g.Bytes)
	}
}

func TestRebalanceRouteTriggersLeaderTransfers(t *testing.T) {
	w := newWorld(t)
	if code, answer := w.do("POST /api/rebalance/queues"); code != 204 || w.rebalanced != 1 {
		t.Errorf("%d %s, rebalanced %d times", code, answer, w.rebalanced)
	}
}

func TestRecentAuditEventsAreListed(t *testing.T) {
	w := newWorld(t)
	for _, request := range []string{`PUT /api/vhosts/one`, `PUT /api/vhosts/two`} {
		if code, answer := w.do(request); code != 201 {
			t.Fatalf("%s: %d %s", request, code, answer)
		}
	}
	_, answer := w.do("GET /api/warren/audit?text=two")
	var lines []auditlog.AuditLine
	if err := json.Unmarshal([]byte(answer), &lines); err != nil || len(lines) != 1 || lines[0].Who != "local" || lines[0].Node != "n1" {
		t.Errorf("%s, %v", answer, err)
	}
	w.server.ClientChanged(&core.Info{User: "app", Peer: &net.TCPAddr{IP: net.IPv4(10, 0, 0, 1), Port: 5}},
		topology.Change{Kind: topology.QueueAdded, Queue: &topology.Queue{VHost: "/", Name: "orders", Durable: true}})
	const want = `who=app from=10.0.0.1:5 what=queue.created vhost=/ queue=orders durable=true`
	if log := w.log.String(); !strings.Contains(log, want) || !strings.Contains(log, "category=definitions") {
		t.Errorf("the log has no %s with its category: %s", want, log)
	}
	time.Sleep(2 * time.Millisecond) // events are sorted by millisecond timestamps, which must differ
	for range auditlog.MaxEvents {
		w.server.audit.RecordAs(&api.Caller{}, "later")
	}
	if _, answer = w.do("GET /api/warren/audit"); !strings.Contains(answer, `"queue":"orders"`) {
		t.Error("changes by operators push those by clients out")
	}
}

func TestAuditedValuesAreReadable(t *testing.T) {
	for _, c := range []struct {
		value any
		want  string
	}{
		{"^a b", "^a b"}, {true, "true"}, {7, "7"}, {[]string{"x", "y"}, `["x","y"]`}, {map[string]any{"max-length": 10}, `{"max-length":10}`},
	} {
		if got := spec.Format(c.value); got != c.want {
			t.Errorf("%v: %s, want %s", c.value, got, c.want)
		}
	}
}
