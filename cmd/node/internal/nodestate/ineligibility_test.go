package nodestate

import "testing"

func TestNodeStaysIneligibleForLeadershipUntilEveryCauseIsCleared(t *testing.T) {
	var yields bool
	r := NewIneligibility(func(yes bool) { yields = yes })
	for i, step := range []struct {
		reason Reason
		holds  bool
		want   bool
	}{
		{DiskAlarm, false, false},
		{DiskAlarm, true, true},
		{Maintenance, true, true},
		{Maintenance, false, true}, // the node is revived during a disk alarm
		{Maintenance, true, true},
		{DiskAlarm, false, true}, // the alarm clears while the node is drained
		{Maintenance, false, false},
		{ShuttingDown, true, true},
		{DiskAlarm, false, true},
	} {
		r.Set(step.reason, step.holds)
		if yields != step.want || r.Is(step.reason) != step.holds {
			t.Errorf("step %d: yields %v, want %v", i, yields, step.want)
		}
	}
}
