package management

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/management/internal/doctor"
	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/health"
)

func TestReportNamesMissingDeadLetterTargetsOfTheUsersVHosts(t *testing.T) {
	w := newWorld(t)
	w.addUser("boss", "monitoring", "/")
	w.addUser("clerk", "monitoring")
	w.steps([]step{
		{`PUT /api/queues/%2F/no-exchange {"durable":true,"arguments":{"x-dead-letter-exchange":"dlx"}}`, 201, ""},
		{`PUT /api/queues/%2F/no-queue {"durable":true,"arguments":{"x-dead-letter-exchange":"","x-dead-letter-routing-key":"dlq"}}`, 201, ""},
		{`PUT /api/queues/%2F/fine {"durable":true,"arguments":{"x-dead-letter-exchange":"amq.fanout"}}`, 201, ""},
	})
	for user, want := range map[string][]string{"boss": {"no-exchange", "no-queue"}, "clerk": nil} {
		body := w.as(user, "GET /api/warren/stuck").Body.String()
		var report doctor.Report
		if err := json.Unmarshal([]byte(body), &report); err != nil || !strings.HasPrefix(body, `{"verdict":`) {
			t.Fatal(err, body)
		}
		var queues []string
		for _, f := range report.Findings {
			if f.Kind == "dead_letter_target_missing" {
				queues = append(queues, f.Queue)
			}
		}
		if !slices.Equal(queues, want) {
			t.Errorf("%s sees %v, want %v", user, queues, want)
		}
	}
}

func TestReportNamesTheLossesOfAStreamButNotItsBacklog(t *testing.T) {
	w := newWorld(t)
	w.addUser("boss", "monitoring", "/")
	w.steps([]step{
		{`PUT /api/queues/%2F/queue {"durable":true}`, 201, ""},
		{`PUT /api/queues/%2F/stream {"durable":true,"arguments":{"x-queue-type":"stream"}}`, 201, ""},
	})
	for id := range w.top.LastID() {
		q := observe.Queue{RecentLosses: map[queue.Counter]uint64{queue.DiscardedCorrupt: 31}}
		q.Queue, q.Ready, q.OldestReady = id+1, 3, time.Now().Add(-time.Hour)
		for range stats.QueueSchema {
			q.Sampled.Samples = append(q.Sampled.Samples, make([]uint64, doctor.Window+1))
		}
		q.Sampled.Samples[columnOf(stats.QueueSchema, "messages_ready")] = slices.Repeat([]uint64{3}, doctor.Window+1)
		w.all = append(w.all, q)
	}
	var report doctor.Report
	if err := json.Unmarshal(w.as("boss", "GET /api/warren/stuck").Body.Bytes(), &report); err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, f := range report.Findings {
		if f.Queue != "" {
			got = append(got, f.Queue+" "+f.Kind)
		}
	}
	slices.Sort(got)
	if want := []string{"queue messages_discarded", "queue no_consumers", "stream messages_discarded"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestATailQueueNeedsNoDeadLetterTarget(t *testing.T) {
	definitions := topology.New()
	for name, missing := range map[string]bool{topology.TailPrefix + "A": false, "ordinary": true} {
		result, err := definitions.Apply(topology.DeclareQueue{ServerNamed: true, Queue: topology.Queue{
			VHost: "/", Name: name, Exclusive: true, Owner: "c1",
			Arguments: topology.Arguments{topology.TailArgument: "amq.topic", "x-dead-letter-exchange": "", "x-dead-letter-routing-key": topology.TailPrefix},
		}})
		if err != nil {
			t.Fatal(err)
		}
		if target := missingTarget(definitions, result.Queue); (target != "") != missing {
			t.Errorf("queue %s lacks the target %q, want a missing target: %v", name, target, missing)
		}
	}
}

func TestSlowNodesDoNotCostTheirGroupsTheMajority(t *testing.T) {
	all := []string{"n1", "n2", "n3"}
	follower := []GroupMember{{Group: 7}}
	for name, tc := range map[string]struct {
		views                []LocalView
		n3, group            string
		unknown, unavailable int
	}{
		"the leader is too slow to hear its followers": {
			ledByN1(Follower{Node: "n2", Voter: true, Heard: 1}, Follower{Node: "n3", Voter: true, Heard: 1}), "running", "under-replicated", 1, 0,
		},
		"two nodes do not respond": {[]LocalView{{Node: "n1", Sees: all, Connected: all, Groups: follower}}, "unknown", "unknown", 1, 0},
		"two nodes are slow":       {[]LocalView{{Node: "n1", Sees: all, SlowPeers: all[1:], Groups: follower}}, "slow", "unknown", 1, 0},
		"two nodes are down":       {[]LocalView{{Node: "n1", Sees: all[:1], SlowPeers: all[1:], Groups: follower}}, "down", "no leader", 0, 1},
	} {
		a := assessGroup(Health{MetadataVoters: 3, MetadataNodes: all}, GroupPlan{ID: 7, Replicas: all}, tc.views)
		g, got := a.groups[0], tolerance(a.Cluster)
		if len(got.UnknownGroups) != tc.unknown || len(got.UnavailableGroups) != tc.unavailable || got.Metadata < 0 != (tc.unavailable > 0) {
			t.Errorf("%s: %+v", name, got)
		}
		if n3 := clusterHealth(a.Cluster).NodeStates["n3"]; n3 != tc.n3 || g.State != tc.group {
			t.Errorf("%s: n3 is %s and the group is %s, want %s and %s", name, n3, g.State, tc.n3, tc.group)
		}
	}
}

func TestConnectionsAreFoundByTheirDisplayedName(t *testing.T) {
	w := newWorld(t)
	w.clients = []Connection{{Name: "c1", UserProvidedName: "billing"}, {Name: "c2"}}
	w.steps([]step{{"GET /api/connections?page=1&name=bill&columns=name", 200, `"items":[{"name":"c1"}]`}})
}

func TestDoctorIgnoresAnEmptyGroupThatWasCreatedWithOneReplica(t *testing.T) {
	w := newWorld(t)
	all := []string{"n1", "n2", "n3"}
	views := ledByN1(voting("n2"), voting("n3"))
	views[0].Groups = append(views[0].Groups, GroupMember{Group: 8, Leading: true, Term: 1})
	for i := range views {
		views[i].Report = new(health.Report)
	}
	s := groupAPI{defs: w.server.queueGroups.defs, nodes: w, health: func() Health { return Health{MetadataVoters: 3, MetadataNodes: all} }}
	expect := func(situation string, tolerated int) {
		t.Helper()
		if c := s.assess(views).Tolerance; c.Failures != tolerated {
			t.Errorf("%s: %+v, want %d tolerated failures", situation, c, tolerated)
		}
	}
	w.groups = []GroupPlan{{ID: 7, Replicas: all, Size: 3}, {ID: 8, Replicas: all[:1], Size: 3}}
	expect("an empty group of the default size lacks replicas", 0)
	w.groups[1] = GroupPlan{ID: 8, Replicas: all[:1], Size: 1, BelowDefault: true}
	expect("the group is empty", 1)
	if _, err := w.top.Apply(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: "q", Durable: true, Group: 8}}); err != nil {
		t.Fatal(err)
	}
	expect("the group has a queue", 0)
}
