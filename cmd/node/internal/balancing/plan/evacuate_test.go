package plan

import (
	"slices"
	"testing"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

func TestOnlyActiveQueuesWithFewBytesCountAsDelayed(t *testing.T) {
	got := Delayed(map[uint64]Traffic{
		1: {Messages: 100, Added: 100 << 20},
		2: {Messages: 20, Added: 20 << 20},   // a second import
		3: {Messages: 50, Added: 5000},       // fewer messages than the import
		4: {Messages: 900, Added: 90_000},    // more messages than the import
		5: {Messages: 900, Stored: 50 << 20}, // expensive to copy
		6: {Stored: 100},                     // idle
	})
	if !slices.Equal(got, []uint64{4, 3}) {
		t.Errorf("the delayed queues are %v, want [4 3]", got)
	}
	if got := Delayed(map[uint64]Traffic{1: {Messages: 5}}); len(got) > 0 {
		t.Errorf("the delayed queues of a group without new bytes are %v", got)
	}
}

func TestADelayedQueueLeavesForAGroupWithoutABacklog(t *testing.T) {
	saturated := Group{ID: 1, Node: "a", Count: 20, LeastBacklogged: 0.9, MostBacklogged: 1, Delayed: []queue.ID{9, 8}}
	burst, alone := saturated, saturated
	burst.LeastBacklogged, alone.Delayed = 0.3, nil
	empty := Group{ID: 2, Node: "a"}
	for name, c := range map[string]struct {
		groups []Group
		want   uint64
	}{
		"to other quiet queues":   {[]Group{saturated, empty, {ID: 3, Node: "a", Count: 5}}, 3},
		"not to a pinned queue":   {[]Group{saturated, empty, {ID: 3, Node: "a", Count: 5, Reserved: true}}, 2},
		"not to a large backlog":  {[]Group{saturated, {ID: 2, Node: "a", Count: 1, Burdens: []Move{{Queue: 7}}}}, 0},
		"not to loaded groups":    {[]Group{saturated, {ID: 2, Node: "a", MostBacklogged: 0.2}, {ID: 3, Node: "a", High: 0.6}}, 0},
		"not to unfit groups":     {[]Group{saturated, {ID: 2, Node: "b"}, {ID: 3, Node: "a", Closed: true}, {ID: 4, Node: "a", Replicas: Replicas{1, 1}}}, 0},
		"not after a burst":       {[]Group{burst, empty}, 0},
		"not the backlog's cause": {[]Group{alone, empty}, 0},
	} {
		move, ok := Evacuate(c.groups, 256)
		if ok != (c.want != 0) || move.To != c.want || (ok && move.Queue != 9) {
			t.Errorf("%s: the move is %+v", name, move)
		}
		if (topology.QueueMove{Reason: move.Reason}).Separated() {
			t.Errorf("%s: new queues would avoid the target, because %s", name, move.Reason)
		}
	}
}

func TestABusyQueueDoesNotMoveBehindAnImport(t *testing.T) {
	busy := Group{ID: 1, Node: "a", Low: 0.75, High: 0.75, Queues: []Queue{{ID: 8, Load: 0.45, Fixed: true}, {ID: 9, Load: 0.3}}}
	importing := Group{ID: 2, Node: "a", Low: 0.1, High: 0.1, LeastBacklogged: 1, MostBacklogged: 1}
	if move, ok := Next([]Group{busy, importing, {ID: 3, Node: "a"}}); !ok || move.To != 3 {
		t.Errorf("the move is %+v, want one to group 3", move)
	}
}
