package management

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/warrenmq/warren/internal/health"
)

// ledByN1 returns node views in which n1 leads group 7 with the given followers.
func ledByN1(followers ...Follower) []LocalView {
	sights := []LocalView{{Node: "n1", Groups: []GroupMember{{Group: 7, Leading: true, Term: 2, Last: 50, Followers: followers}}}}
	for _, f := range followers {
		sights = append(sights, LocalView{Node: f.Node, Groups: []GroupMember{{Group: 7}}})
	}
	return sights
}

// assessGroup applies the health model to one group. A view without a report gets one that has no complaints.
func assessGroup(h Health, plan GroupPlan, views []LocalView) *assessment {
	views = slices.Clone(views)
	for i := range views {
		views[i].Report = cmp.Or(views[i].Report, new(health.Report))
	}
	return assess(plan.Replicas, h, []GroupPlan{plan}, nil, views)
}

func voting(node string) Follower { return Follower{Node: node, Voter: true, Last: 50} }

func TestReadinessConditions(t *testing.T) {
	all, others := []string{"n1", "n2", "n3"}, []string{"n1", "n3"}
	elsewhere := []string{"n1", "n3", "n4"}
	restarted := ledByN1(voting("n2"), voting("n3"))
	restarted[1].Groups[0].NoLeader = true
	five := Health{Members: 5}
	for _, tc := range []struct {
		name   string
		plan   GroupPlan
		sights []LocalView
		health Health
		waits  bool // whether n2 waits
	}{
		{"it is a voter", GroupPlan{Replicas: all, Target: all}, ledByN1(voting("n2"), voting("n3")), five, false},
		{"another node is down", GroupPlan{Replicas: all, Target: all}, ledByN1(voting("n2"), voting("n3"))[:2], five, false},
		{"it has not heard from the leader since its restart", GroupPlan{Replicas: all, Target: all}, restarted, five, true},
		{"it lacks a few old entries", GroupPlan{Replicas: all, Target: all}, ledByN1(Follower{Node: "n2", Voter: true, Last: 40, Overdue: true}, voting("n3")), five, true},
		{"the vote is that of its predecessor", GroupPlan{Replicas: all, Replaced: []string{"n2"}, Target: all}, ledByN1(voting("n2"), voting("n3")), five, true},
		{"the leader has removed it", GroupPlan{Replicas: all, Target: all}, append(ledByN1(voting("n3")), LocalView{Node: "n2", Groups: []GroupMember{{Group: 7}}}), five, true},
		{"its predecessor was removed", GroupPlan{Replicas: others, Target: all}, ledByN1(voting("n3")), five, true},
		{"no node is assigned yet, and only it can be", GroupPlan{Replicas: others, Target: others}, ledByN1(voting("n3")), Health{Members: 3}, true},
		{"it is new, and another node gets the replica", GroupPlan{Replicas: others, Target: elsewhere}, ledByN1(voting("n3")), Health{Members: 5, FirstStart: true}, true},
		{"it has restarted, and another node gets the replica", GroupPlan{Replicas: others, Target: elsewhere}, ledByN1(voting("n3")), five, false},
		{"a replica moves to it for balance", GroupPlan{Replicas: elsewhere, Target: all}, ledByN1(voting("n3"), voting("n4")), Health{Members: 5, FirstStart: true}, false},
		{"the group cannot elect a leader", GroupPlan{Replicas: others, Target: all}, []LocalView{{Node: "n3", Groups: []GroupMember{{Group: 7}}}}, five, true},
	} {
		tc.plan.ID, tc.plan.Size = 7, 3
		g := &assessGroup(tc.health, tc.plan, tc.sights).Groups[0]
		if waits := g.Awaits("n2") || awaitsNewReplica(g, "n2", tc.plan, tc.health); waits != tc.waits {
			t.Errorf("%s: waits = %t, want %t", tc.name, waits, tc.waits)
		}
	}
}

// n2 was replaced by a new server with the same name. The new server reports an empty replica, and the groups still list the old server.
func TestQuorumCheckDoesNotCountAReplacedServer(t *testing.T) {
	all, sights := []string{"n1", "n2", "n3"}, ledByN1(voting("n2"), voting("n3"))
	if a := assessGroup(Health{}, GroupPlan{ID: 7, Replicas: all, Replaced: []string{"n2"}}, sights); !a.Needs(&a.Groups[0], "n3") {
		t.Error("the queue group does not need n3")
	}
	if a := assessGroup(Health{MetadataVoters: 3, MetadataNodes: []string{"n1", "n3"}}, GroupPlan{}, sights); !a.Needs(&a.Meta, "n3") {
		t.Error("the meta group does not need n3")
	}
	if a := assessGroup(Health{MetadataVoters: 3, MetadataNodes: all}, GroupPlan{}, sights); a.Needs(&a.Meta, "n3") {
		t.Error("an intact meta group needs n3")
	}
}

func TestFailureTolerance(t *testing.T) {
	five := []string{"n1", "n2", "n3", "n4", "n5"}
	meta := Health{MetadataVoters: 5, MetadataNodes: five}
	whole := ledByN1(voting("n2"), voting("n3"), voting("n4"), voting("n5"))
	three := append(ledByN1(voting("n2"), voting("n3")), LocalView{Node: "n4"}, LocalView{Node: "n5"})
	none, group := []uint64{}, []uint64{7}
	for _, tc := range []struct {
		name   string
		plan   GroupPlan
		sights []LocalView
		want   toleranceJSON
	}{
		{"five replicas", GroupPlan{Replicas: five}, whole, toleranceJSON{2, 2, group, none, nil, 5}},
		{"five replicas, one down", GroupPlan{Replicas: five}, whole[:4], toleranceJSON{1, 1, group, none, nil, 4}},
		{"three replicas on five nodes", GroupPlan{Replicas: five[:3]}, three, toleranceJSON{1, 2, group, none, nil, 5}},
		{"one of three was wiped", GroupPlan{Replicas: five[:3], Replaced: five[1:2]}, three, toleranceJSON{0, 2, group, none, nil, 5}},
		{"two of three are down", GroupPlan{Replicas: five[:3]}, three[2:], toleranceJSON{0, 0, none, group, nil, 3}},
		{"no majority at all", GroupPlan{Replicas: five[:3]}, three[4:], toleranceJSON{0, -1, none, group, nil, 1}},
	} {
		tc.plan.ID = 7
		if got := tolerance(assessGroup(meta, tc.plan, tc.sights).Cluster); !reflect.DeepEqual(got, tc.want) {
			t.Errorf("%s: %+v, want %+v", tc.name, got, tc.want)
		}
	}
}

func TestAMetaGroupVoterCountsOnlyIfItFollowsTheLeader(t *testing.T) {
	all := []string{"n1", "n2", "n3"}
	for name, tc := range map[string]struct {
		third     health.Report
		tolerated int
	}{
		"up to date": {health.Report{MetaIndex: 4990}, 1},
		"far behind": {health.Report{MetaIndex: 10}, 0},
		"no leader":  {health.Report{MetaIndex: 5000, NoMetaLeader: true}, 0},
		"disk alarm": {health.Report{MetaIndex: 5000, DiskAlarm: true}, 0},
		"full disk":  {health.Report{MetaIndex: 5000, DiskAlarm: true, DiskFull: true}, 0},
	} {
		views := ledByN1(voting("n2"), voting("n3"))
		views[0].Report, views[1].Report, views[2].Report = &health.Report{MetaIndex: 5000}, &health.Report{MetaIndex: 5000}, &tc.third
		a := assessGroup(Health{MetadataVoters: 3, MetadataNodes: all}, GroupPlan{ID: 7, Replicas: all}, views)
		if got := tolerance(a.Cluster); got.Metadata != tc.tolerated || a.Needs(&a.Meta, "n1") != (tc.tolerated == 0) {
			t.Errorf("%s: %+v, want %d tolerated failures", name, got, tc.tolerated)
		}
	}
}

// During a rolling upgrade, the replicas of older nodes must count, or no node could be stopped.
func TestAnOlderNodeIsUnknownAndItsReplicasCountUnlessItHasADiskAlarm(t *testing.T) {
	all := []string{"n1", "n2", "n3"}
	for alarm, want := range map[bool]string{false: "unknown counts 1", true: "degraded degraded 0"} {
		views := ledByN1(voting("n2"), voting("n3"))
		completeReports(views, []Node{{Name: "n3", DiskFreeAlarm: alarm}})
		a := assessGroup(Health{MetadataVoters: 3, MetadataNodes: all}, GroupPlan{ID: 7, Replicas: all}, views)
		if got := fmt.Sprint(a.Verdict(), " ", a.groups[0].Replicas[2].State, " ", a.Tolerance.Failures); got != want {
			t.Errorf("with a disk alarm: %t; got %q, want %q", alarm, got, want)
		}
	}
}

// Node n1 was down while the meta group's voters changed. Only n1 and n2 are left.
func TestALeaderlessNodeCountsTheVotersOfTheLongestLog(t *testing.T) {
	stale := []string{"n1", "n2", "n3"}
	for _, current := range [][]string{{"n1", "n2", "n3", "n4", "n5"}, {"n2", "n3", "n4"}} {
		for leaderless, want := range map[bool][]string{true: current, false: stale} {
			own := health.Report{MetaIndex: 10, MetaVoters: stale, NoMetaLeader: true}
			views := []LocalView{
				{Node: "n1", Report: &own},
				{Node: "n2", Report: &health.Report{MetaIndex: 50, MetaVoters: current, NoMetaLeader: leaderless}},
			}
			var got []string
			for _, r := range assessGroup(Health{MetadataNodes: stale, MetadataVoters: 3, Report: own}, GroupPlan{}, views).Meta.Replicas {
				got = append(got, r.Node)
			}
			if !slices.Equal(got, want) {
				t.Errorf("without a leader: %t; got the voters %v, want %v", leaderless, got, want)
			}
		}
	}
}
