package plan

import (
	"fmt"
	"testing"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

func TestSpreadEvensOutWhatCanMove(t *testing.T) {
	three := Replicas{3, 3}
	listed := func(movable, fixed int) (list []Queue) {
		for i := range movable + fixed {
			list = append(list, Queue{ID: queue.ID(i + 1), Fixed: i >= movable})
		}
		return list
	}
	for _, c := range []struct {
		name    string
		queues  []Queue
		targets []Group
		want    string // the number of moves to each group
	}{
		{"even", listed(1, 0), []Group{{ID: 2, Replicas: three}}, "map[]"},
		{"fixed queues count", listed(2, 8), []Group{{ID: 2, Replicas: three}}, "map[2:2]"},
		{"groups fill one by one", listed(12, 0), []Group{{ID: 2, Replicas: three}, {ID: 3, Replicas: three, Count: 1}}, "map[2:3 3:3]"},
		{"reserved", listed(4, 0), []Group{{ID: 2, Replicas: three, Reserved: true, Count: 1}, {ID: 3, Replicas: three}}, "map[3:2]"},
		{"unsuitable", listed(4, 0), []Group{{ID: 2, Replicas: three, Closed: true}, {ID: 3, Replicas: Replicas{3, 2}},
			{ID: 4, Replicas: Replicas{1, 3}}, {ID: 5, Replicas: Replicas{5, 5}}}, "map[]"},
	} {
		got := make(map[uint64]int)
		for _, m := range Spread(append(c.targets, Group{ID: 1, Node: "source", Replicas: three, Queues: c.queues}), 4, nil) {
			got[m.To]++
		}
		if fmt.Sprint(got) != c.want {
			t.Errorf("%s: %v, want %s", c.name, got, c.want)
		}
	}
}

func TestSpreadTakesSmallQueuesFirstAndUnknownOnesLast(t *testing.T) {
	groups := []Group{
		{ID: 1, Node: "a", Queues: []Queue{{ID: 1}, {ID: 2}, {ID: 3}}},
		{ID: 2, Node: "a", Queues: []Queue{{ID: 4}, {ID: 5}, {ID: 6, Fixed: true}}},
		{ID: 3, Node: "b"},
	}
	var got []queue.ID
	for _, m := range Spread(groups, 4, map[queue.ID]uint64{1: 100, 2: 50 << 30, 4: 0, 6: 0}) {
		got = append(got, m.Queue)
	}
	if fmt.Sprint(got) != "[4 1 2]" {
		t.Errorf("the queues %v move, want [4 1 2]", got)
	}
}

func TestOnlyMovesForLoadSeparateAQueue(t *testing.T) {
	busy := Group{ID: 1, Node: "a", Low: 0.9, High: 0.9, Queues: []Queue{{ID: 1, Load: 0.45}, {ID: 2, Load: 0.45}}}
	for _, node := range []string{"a", "b"} {
		if m, ok := Next([]Group{busy, {ID: 2, Node: node}}); !ok || !(topology.QueueMove{Reason: m.Reason}).Separated() {
			t.Errorf("the move %+v does not count as a separation", m)
		}
	}
	for _, reason := range []string{PackReason, SpreadReason} {
		if (topology.QueueMove{Reason: reason}).Separated() {
			t.Errorf("%q counts as a separation", reason)
		}
	}
}
