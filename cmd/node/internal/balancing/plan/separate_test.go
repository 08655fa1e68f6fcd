package plan

import (
	"slices"
	"testing"

	"github.com/warrenmq/warren/broker/topology"
)

func TestALargeBacklogIsABurden(t *testing.T) {
	got := Burdens(7, map[uint64]float64{1: LargeBacklog - 1, 2: LargeBacklog})
	if len(got) != 1 || !(topology.QueueMove{Reason: got[2]}).Separated() {
		t.Errorf("the burdens are %v", got)
	}
}

func TestABurdenMovesOnlyAwayFromOtherQueues(t *testing.T) {
	burden, fixed := []Move{{Queue: 9, Reason: "large"}}, []Move{{Queue: 8}}
	packed := Group{ID: 1, Node: "a", Count: 20, Burdens: append(slices.Clone(fixed), burden...)}
	for name, c := range map[string]struct {
		groups []Group
		want   uint64
	}{
		"to the emptiest group": {[]Group{packed, {ID: 2, Node: "a", Count: 1, Burdens: fixed}, {ID: 3, Node: "a"}}, 3},
		"to other burdens":      {[]Group{packed, {ID: 2, Node: "a", Count: 1, Burdens: fixed}}, 2},
		"not to a quiet queue":  {[]Group{packed, {ID: 2, Node: "a", Count: 1}}, 0},
		"not to unfit groups":   {[]Group{packed, {ID: 2, Node: "b"}, {ID: 3, Node: "a", Closed: true}, {ID: 4, Node: "a", Replicas: Replicas{1, 1}}}, 0},
		"not during its import": {[]Group{{ID: 1, Node: "a", Count: 20, Burdens: burden, LeastBacklogged: 0.9}, {ID: 2, Node: "a"}}, 0},
		"not if it is alone":    {[]Group{{ID: 1, Node: "a", Count: 1, Burdens: burden}, {ID: 2, Node: "a"}}, 0},
		"not if it must stay":   {[]Group{{ID: 1, Node: "a", Count: 20, Burdens: fixed}, {ID: 2, Node: "a"}}, 0},
	} {
		if move, ok := Separate(c.groups); ok != (c.want != 0) || move.To != c.want || (ok && move.Queue != 9) {
			t.Errorf("%s: the move is %+v", name, move)
		}
	}
}

func TestNeighborsLeaveABurdenThatHasNowhereToGo(t *testing.T) {
	packed := Group{ID: 1, Node: "a", Count: 20, Burdens: []Move{{Queue: 9, Reason: "large"}}, Neighbor: 5}
	importing, stays := packed, packed
	importing.LeastBacklogged, stays.Burdens = 0.9, []Move{{Queue: 9}}
	for name, c := range map[string]struct {
		groups []Group
		want   Move
	}{
		"the burden moves if it can": {[]Group{packed, {ID: 2, Node: "a", Count: 1}, {ID: 3, Node: "a"}}, Move{Queue: 9, To: 3}},
		"no group is empty":          {[]Group{packed, {ID: 2, Node: "a", Count: 7}, {ID: 3, Node: "a", Count: 1}}, Move{Queue: 5, To: 3}},
		"the burden must stay":       {[]Group{stays, {ID: 2, Node: "a"}}, Move{Queue: 5, To: 2}},
		"not during its import":      {[]Group{importing, {ID: 2, Node: "a", Count: 1}}, Move{}},
		"not to unfit groups": {[]Group{stays, {ID: 2, Node: "b"}, {ID: 3, Node: "a", Closed: true}, {ID: 4, Node: "a", High: 0.9},
			{ID: 5, Node: "a", Reserved: true}, {ID: 6, Node: "a", Count: 1, Burdens: stays.Burdens}}, Move{}},
	} {
		move, ok := Separate(c.groups)
		if ok != (c.want.To != 0) || move.Queue != c.want.Queue || move.To != c.want.To ||
			(move.Queue == 5 && (topology.QueueMove{Reason: move.Reason}).Separated()) {
			t.Errorf("%s: the move is %+v", name, move)
		}
	}
}

func TestANewGroupRelievesAGroupThatIsTheOnlyOneOfItsSize(t *testing.T) {
	only := Group{ID: 1, Node: "a", Replicas: Replicas{5, 5}, Count: 20, Burdens: []Move{{Queue: 9, Reason: "large"}}, Neighbor: 5, CanAddGroup: true}
	stays, full, closed := only, only, only
	stays.Burdens, full.CanAddGroup, closed.Closed = []Move{{Queue: 9}}, false, true
	for name, c := range map[string]struct {
		groups []Group
		want   Move
	}{
		"the burden moves":       {[]Group{only}, Move{Queue: 9}},
		"the burden must stay":   {[]Group{stays}, Move{Queue: 5}},
		"the node has no room":   {[]Group{full, {ID: 2, Node: "b", Replicas: only.Replicas, CanAddGroup: true}}, Move{}},
		"an empty group exists":  {[]Group{only, {ID: 2, Node: "a", Replicas: only.Replicas, CanAddGroup: true}}, Move{Queue: 9, To: 2}},
		"one of its nodes fails": {[]Group{closed}, Move{}},
	} {
		if move, ok := Separate(WithNewGroups(c.groups)); ok != (c.want.Queue != 0) || move.Queue != c.want.Queue || move.To != c.want.To {
			t.Errorf("%s: the move is %+v", name, move)
		}
	}
}
