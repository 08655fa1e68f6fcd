package operator

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/cluster/meta"
)

func TestAGroupIsNewOnlyBrieflyAndIfCreatedOnDemand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := NewGroups{DefaultSize: 3}
		groups := []meta.GroupInfo{{ID: 1, Size: 3, Preferred: "a"}, {ID: 2, Size: 3, Preferred: "a"}}
		expect := func(when string, want ...uint64) {
			t.Helper()
			n.Note(groups)
			if got := slices.DeleteFunc([]uint64{1, 2, 3, 4, 5}, func(id uint64) bool { return !n.has(id) }); !slices.Equal(got, want) {
				t.Errorf("%s: the new groups are %v, want %v", when, got, want)
			}
		}
		expect("in a new cluster")
		groups[0].Term = 1
		expect("after its first election")
		groups = append(groups, meta.GroupInfo{ID: 3, Size: 1, Preferred: "b"}, meta.GroupInfo{ID: 4, Size: 3, Preferred: "a"})
		groups = append(groups, meta.GroupInfo{ID: 5, Size: 3, Preferred: "c"})
		expect("after two moves and a join", 3, 4)
		groups[2].Term = 1
		expect("after another election", 4)
		time.Sleep(firstElectionTime)
		expect("when an election is overdue")
	})
}
