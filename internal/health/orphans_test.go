package health

import "testing"

func TestALeaderlessGroupMayHideTheQueueOfAnOrphanedCopy(t *testing.T) {
	led, leaderless := Cluster{Groups: []Group{{ID: 1, Leader: "a"}}}, Cluster{Groups: []Group{{ID: 1, Leader: "a"}, {ID: 2}}}
	if led.MayHideQueue(&Orphan{Copy: true}) || leaderless.MayHideQueue(&Orphan{}) || !leaderless.MayHideQueue(&Orphan{Copy: true}) {
		t.Error("only a copy must wait, and only while a group has no leader")
	}
}
