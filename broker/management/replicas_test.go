package management

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/dryrun"
)

// fakeReplicas implements Replicas and records its calls.
type fakeReplicas struct {
	told   []string
	refuse error
}

func (s *fakeReplicas) Replicas(context.Context, uint64) []Replica {
	return []Replica{
		{Node: "n1", Voter: true, State: "leader", Last: 9, Applied: 8, Committed: 8, Snapshot: 3, Term: 2, Version: 1},
		{Node: "n2", Err: errors.New("gone")},
		{Node: "n3", State: "follower", Last: 4, Applied: 4, Committed: 4, Term: 2, Version: 1},
	}
}

func (s *fakeReplicas) tell(what string, group uint64, node string) error {
	s.told = append(s.told, fmt.Sprint(what, " ", group, " ", node))
	return s.refuse
}

func (s *fakeReplicas) AddReplica(_ context.Context, group uint64, node string) error {
	return s.tell("add", group, node)
}
func (s *fakeReplicas) GrowGroup(_ context.Context, group uint64, count int) error {
	return s.tell("grow", group, fmt.Sprint(count))
}
func (s *fakeReplicas) RemoveReplica(_ context.Context, group uint64, node string) error {
	return s.tell("remove", group, node)
}
func (s *fakeReplicas) Lead(_ context.Context, group uint64, node string) error {
	return s.tell("lead", group, node)
}

func (s *fakeReplicas) Rebalance(context.Context) error { return s.tell("rebalance", 0, "") }

func (s *fakeReplicas) Lost(context.Context) ([]Remains, error) {
	return []Remains{{Group: 7, Missing: []string{"n2", "n3"}, Heir: "n1"}}, s.refuse
}
func (s *fakeReplicas) Recover(ctx context.Context, group uint64) (Remains, error) {
	if err := dryrun.CheckSource(ctx, "n1"); err != nil {
		return Remains{}, err
	}
	return Remains{Group: group, Missing: []string{"n2", "n3"}, Heir: "n1"}, s.tell("recover", group, "")
}

func TestQueueReplicaRoutes(t *testing.T) {
	w := newWorld(t)
	for i, name := range []string{"orders", "other", "mine"} {
		q := topology.Queue{VHost: "/", Name: name, Durable: name != "mine", Group: uint64(7 + i)}
		if name == "mine" {
			q.Group, q.Home = 0, "n1@1"
		}
		if _, err := w.top.Apply(topology.DeclareQueue{Queue: q}); err != nil {
			t.Fatal(err)
		}
	}
	w.groups = []GroupPlan{{ID: 7}}
	w.sight, w.balancer.targets = LocalView{Node: "n1", Groups: []GroupMember{{Group: 7, Leading: true}}}, map[uint64]string{7: "n1"}
	const orders, on = "/api/queues/quorum/%2F/orders/", "/api/queues/quorum/replicas/on/n1/"
	for _, tc := range []struct {
		name, method, path, body string
		refuse                   error
		code                     int
		want                     string // a substring of the response
		told                     []string
	}{
		{name: "a row for each replica", method: "GET", path: orders + "status", code: 200,
			want: `{"Node Name":"n1","Raft State":"leader","Membership":"voter","Last Log Index":9,"Last Written":9,"Last Applied":8,"Commit Index":8,"Snapshot Index":3,"Term":2,"Machine Version":1}`},
		{name: "who does not answer", method: "GET", path: orders + "status", code: 200,
			want: `{"Node Name":"n2","Raft State":"noproc","Membership":"","Last Log Index":""`},
		{name: "no replicas", method: "GET", path: "/api/queues/quorum/%2F/mine/status", code: 503, want: notReplicated},
		{name: "no queue", method: "GET", path: "/api/queues/quorum/%2F/none/status", code: 404},
		{name: "add", method: "POST", path: orders + "replicas/add", body: `{"node":"n4"}`, code: 204, told: []string{"add 7 n4"}},
		{name: "add without a node", method: "POST", path: orders + "replicas/add", body: `{}`, code: 400, want: "key_missing"},
		{name: "refused", method: "POST", path: orders + "replicas/add", body: `{"node":"n4"}`, refuse: errors.New("no room"), code: 503, want: "no room", told: []string{"add 7 n4"}},
		{name: "add to what is not replicated", method: "POST", path: "/api/queues/quorum/%2F/mine/replicas/add", body: `{"node":"n4"}`, code: 503, want: notReplicated},
		{name: "delete", method: "DELETE", path: orders + "replicas/delete", body: `{"node":"n1"}`, code: 202, told: []string{"remove 7 n1"}},
		{name: "lead", method: "PUT", path: orders + "leader", body: `{"node":"n1"}`, code: 204, told: []string{"lead 7 n1"}},
		{name: "grow what matches", method: "POST", path: on + "grow", body: `{"vhost_pattern":".*","queue_pattern":"^ord","strategy":"all"}`, code: 204, told: []string{"add 7 n1"}},
		{name: "grow even ones", method: "POST", path: on + "grow", body: `{"vhost_pattern":".*","queue_pattern":".*","strategy":"even"}`, code: 204},
		{name: "grow to a number", method: "POST", path: "/api/warren/replicas/grow", body: `{"count":5,"vhost_pattern":".*","queue_pattern":"^ord","strategy":"all"}`, code: 204, told: []string{"grow 7 5"}},
		{name: "grow to none", method: "POST", path: "/api/warren/replicas/grow", body: `{"count":0,"vhost_pattern":".*","queue_pattern":"^ord","strategy":"all"}`, code: 400, want: "count"},
		{name: "grow by no strategy", method: "POST", path: on + "grow", body: `{"vhost_pattern":".*","queue_pattern":".*","strategy":"some"}`, code: 400, want: "strategy"},
		{name: "grow on no node", method: "POST", path: "/api/queues/quorum/replicas/on/n9/grow", body: `{"vhost_pattern":".*","queue_pattern":".*","strategy":"all"}`, code: 404},
		{name: "shrink", method: "DELETE", path: on + "shrink", code: 202, told: []string{"remove 7 n1", "remove 8 n1"}},
		{name: "surviving replicas", method: "GET", path: "/api/warren/recovery", code: 200, want: `[{"group":7,"queues":1,"missing":["n2","n3"],"heir":"n1","recovery_source":"n1"}]`},
		{name: "what is left is not known", method: "GET", path: "/api/warren/recovery", refuse: errors.New("n2 does not say"), code: 503, want: "n2 does not say"},
		{name: "recover", method: "POST", path: "/api/warren/recovery/7", code: 200, want: `"queues":1`, told: []string{"recover 7 "}},
		{name: "recover what is well", method: "POST", path: "/api/warren/recovery/7", refuse: errors.New("it has a majority"), code: 503, want: "majority", told: []string{"recover 7 "}},
		{name: "recover with a null body", method: "POST", path: "/api/warren/recovery/7", body: "null", code: 200, told: []string{"recover 7 "}},
		{name: "recover with dry_run", method: "POST", path: "/api/warren/recovery/7", body: `{"dry_run":true}`, code: 400},
		{name: "the expected source", method: "POST", path: "/api/warren/dry-run/warren/recovery/7", body: `{"recovery_source":"n1"}`, code: 200},
		{name: "another source", method: "POST", path: "/api/warren/dry-run/warren/recovery/7", body: `{"recovery_source":"n2"}`, code: 503, want: "is now"},
		{name: "an unexpected source", method: "POST", path: "/api/warren/dry-run/warren/recovery/7", body: `{"recovery_source":""}`, code: 503, want: "is now"},
		{name: "recover from the source", method: "POST", path: "/api/warren/recovery/7", body: `{"recovery_source":"n1"}`, code: 200, told: []string{"recover 7 "}},
		{name: "recover from another source", method: "POST", path: "/api/warren/recovery/7", body: `{"recovery_source":"n2"}`, code: 503, want: "is now"},
		{name: "recover no group", method: "POST", path: "/api/warren/recovery/70", code: 404},
		{name: "rebalance", method: "POST", path: "/api/rebalance/queues", code: 204, told: []string{"rebalance 0 "}},
	} {
		w.replicas.told, w.replicas.refuse = nil, tc.refuse
		code, answer := w.do(tc.method + " " + tc.path + " " + tc.body)
		slices.Sort(w.replicas.told)
		if code != tc.code || !strings.Contains(answer, tc.want) || !slices.Equal(w.replicas.told, tc.told) {
			t.Errorf("%s: %d %s, told %q; want %d, %q, %q", tc.name, code, answer, w.replicas.told, tc.code, tc.want, tc.told)
		}
	}
}

// A leaderless queue can be deleted, except with if-unused or if-empty.
func TestLeaderlessQueueCanBeDeletedOverHTTP(t *testing.T) {
	w := newWorld(t)
	if _, err := w.top.Apply(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: "lost", Durable: true, Group: 7}}); err != nil {
		t.Fatal(err)
	}
	w.leaderless = true
	for _, tc := range []struct {
		query string
		code  int
	}{{"?if-empty=true", 503}, {"?force=true&if-unused=true", 503}, {"", 204}, {"?force=true", 404}} {
		if code, answer := w.do("DELETE /api/queues/%2F/lost" + tc.query); code != tc.code {
			t.Errorf("%q: %d %s, want %d", tc.query, code, answer, tc.code)
		}
	}
}
