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
