package streamgroup

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/leader"
)

// fixture has a coordinator that has inherited stream 1, but not stream 2.
type fixture struct {
	*Coordinator
	t      *testing.T
	now    time.Time
	number uint64
	dead   string
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{t: t, now: time.Unix(1e9, 0)}
	f.Coordinator = NewCoordinator(f.now, 1, func(e leader.EdgeID) bool { return e.Node == f.dead })
	return f
}

func (f *fixture) expect(node string, members []Member, want ...Verdict) {
	f.t.Helper()
	f.number++
	decisions, _ := f.Handle(f.now, leader.EdgeID{Node: node}, Report{f.number, members})
	var got []Verdict
	for _, d := range decisions {
		got = append(got, d.Verdict)
	}
	if !slices.Equal(got, want) {
		f.t.Fatalf("report of %s: verdicts %v, want %v", node, got, want)
	}
}

func one(state State, since int64) []Member {
	return []Member{{ID: 1, Group: Key{2, "g"}, State: state, Since: since}}
}

func inherited(state State, since int64, leaseLeft time.Duration) []Member {
	return []Member{{ID: 1, Group: Key{1, "g"}, State: state, Since: since, LeaseLeft: leaseLeft}}
}

func TestFirstMemberOfNewStreamIsActiveAtOnce(t *testing.T) {
	f := newFixture(t)
	f.expect("a", one(Joining, 5), Grant)
	f.expect("b", one(Joining, 1), Wait)
	if list := f.List(f.now, 2); len(list) != 2 || list[0].Node != "a" || list[0].State != Active || list[1].State != Waiting {
		t.Errorf("%+v, want the active member first, although the other node's clock is behind", list)
	}
	f.dead = "a"
	f.expect("b", one(Waiting, 6), Grant)
}

func TestTakeoverRenewsOnlyValidLease(t *testing.T) {
	f := newFixture(t)
	f.expect("a", inherited(Active, 1, -5*time.Second), Keep)
	f.expect("b", inherited(Active, 2, time.Second), Grant)
	f.now = f.now.Add(takeoverWait)
	f.expect("a", inherited(Active, 1, -7*time.Second), Wait)
	f.expect("b", inherited(Active, 2, 0), Grant)
}

func TestTakeoverPrefersLatestLease(t *testing.T) {
	f := newFixture(t)
	f.expect("b", inherited(Active, 2, -time.Second), Keep)
	f.expect("a", inherited(Active, 1, -5*time.Second), Keep)
	f.now = f.now.Add(takeoverWait)
	f.expect("a", inherited(Active, 1, -7*time.Second), Wait)
	f.expect("b", inherited(Active, 2, -3*time.Second), Grant)
}

func TestActivateDeactivatesPredecessorFirst(t *testing.T) {
	f := newFixture(t)
	f.expect("b", one(Waiting, 2), Grant)
	f.expect("a", one(Waiting, 1), Wait)
	if !f.Activate(f.now, Key{2, "g"}) || f.Activate(f.now, Key{2, "other"}) {
		t.Fatal("Activate does not report which group exists")
	}
	f.expect("a", one(Waiting, 1), Next)
	f.expect("b", one(Active, 2), Wait)
	f.expect("b", one(Deactivating, 2), Wait)
	f.expect("a", one(Waiting, 1), Next)
	f.expect("b", one(Waiting, 2), Wait)
	f.expect("a", one(Waiting, 1), Grant)
}

func TestDueNamesTheNodeThatAHandoverWaitsFor(t *testing.T) {
	f := newFixture(t)
	step := func(node string, members []Member, due string, want ...Verdict) {
		t.Helper()
		f.expect(node, members, want...)
		if got := strings.Join(f.Due(f.now), ","); got != due {
			t.Fatalf("after the report of %s, %q is due, want %q", node, got, due)
		}
	}
	partition := func(state State, since int64) []Member {
		return []Member{{ID: 1, Group: Key{2, "g"}, SuperStream: "s", Partition: 1, State: state, Since: since}}
	}
	step("a", partition(Joining, 1), "", Grant)
	step("b", partition(Joining, 2), "a", Next)
	step("b", partition(Waiting, 2), "", Next)
	step("a", partition(Active, 1), "", Wait)
	step("a", partition(Waiting, 1), "b", Wait)
	step("b", partition(Waiting, 2), "", Grant)
	step("b", nil, "a")
	step("a", partition(Waiting, 1), "", Grant)

	f = newFixture(t)
	step("c", inherited(Waiting, 1, 0), "", Keep)
	step("b", one(Waiting, 2), "", Grant)
	step("a", one(Waiting, 1), "", Wait)
	f.Activate(f.now, Key{2, "g"})
	step("c", nil, "b")
}

func TestPausedLeaderEvictsNobodyAtOnce(t *testing.T) {
	f := newFixture(t)
	f.expect("a", one(Joining, 1), Grant)
	f.expect("b", one(Joining, 2), Wait)
	f.now = f.now.Add(2 * evictAfter)
	f.expect("b", one(Waiting, 2), Wait)
	f.expect("a", one(Active, 1), Grant)
}

func TestAdmission(t *testing.T) {
	f := newFixture(t)
	partition := Member{ID: 1, Group: Key{2, "g"}, SuperStream: "s", Partition: 1}
	f.expect("a", []Member{partition}, Grant)
	f.expect("b", one(Joining, 0), Conflict)
	partition.Partition = 2
	f.expect("b", []Member{partition}, Conflict)

	var members Members
	for id := range uint64(MaxNodeMembers + 1) {
		if added := members.Add(Member{ID: id, Group: Key{2, "large"}}) != nil; added != (id < MaxNodeMembers) {
			t.Fatalf("member %d: added = %v", id, added)
		}
	}
	decisions, _ := f.Handle(f.now, leader.EdgeID{Node: "c"}, members.Report(f.now, 1))
	members.Apply(f.now, 1, decisions)
	if members.Len() != MaxGroupMembers {
		t.Errorf("%d members admitted, want %d", members.Len(), MaxGroupMembers)
	}
}
