package node

import "testing"

func TestReasonsToYieldDoNotUndoEachOther(t *testing.T) {
	var r ineligibility
	var yields bool
	for i, step := range []struct {
		one   reason
		holds bool
		want  bool
	}{
		{diskAlarm, false, false},
		{diskAlarm, true, true},
		{maintenance, true, true},
		{maintenance, false, true}, // revived during a disk alarm
		{maintenance, true, true},
		{diskAlarm, false, true}, // the alarm clears while the node is drained
		{maintenance, false, false},
		{shuttingDown, true, true},
		{diskAlarm, false, true},
	} {
		r.set(step.one, step.holds, func(yes bool) { yields = yes })
		if yields != step.want || r.is(step.one) != step.holds {
			t.Errorf("step %d: yields %v, want %v", i, yields, step.want)
		}
	}
}
