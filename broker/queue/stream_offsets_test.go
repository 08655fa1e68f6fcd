package queue

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestAFullOffsetTableRefusesOnlyNewNames(t *testing.T) {
	g := newLevel4Stream(t)
	var all []NamedValue
	for i := range MaxStoredOffsets - 1 {
		all = append(all, NamedValue{Name: fmt.Sprint(i), Value: 5})
	}
	g.do(StoreOffsets{1, all})
	a := g.do(StoreOffsets{1, []NamedValue{{Name: "", Value: 1}, {Name: strings.Repeat("x", MaxStreamName+1), Value: 1},
		{Name: "last", Value: 1}, {Name: "more", Value: 1}, {Name: "0", Value: 2}}})[0]
	if offset, _ := g.state.Queue(1).Offset("0"); a.Count != 2 || !slices.Equal(a.Refused, []uint32{0, 1, 3}) || offset != 2 {
		t.Errorf("answer %+v, offset %d", a, offset)
	}
	if a := g.do(DeleteOffset{1, "0"}, StoreOffsets{1, []NamedValue{{Name: "more", Value: 1}}}); a[0].Count != 1 || a[1].Count != 1 {
		t.Errorf("after a deletion: %+v", a)
	}
}

func TestOffsetsNeedAnExistingStream(t *testing.T) {
	g := newLevel4Stream(t)
	g.do(Forget{1}, Configure{2, Settings{Name: "q"}})
	for id := ID(1); id <= 3; id++ {
		if a := g.do(StoreOffsets{id, []NamedValue{{Name: "c", Value: 1}}})[0]; a.Status != NoQueue || g.state.QueueCount() != 1 {
			t.Errorf("queue %d: %v, and the group has %d queues", id, a.Status, g.state.QueueCount())
		}
	}
}
