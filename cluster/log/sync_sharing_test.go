package log

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestTheWriterYieldsOnlyForOtherGroupsAndNotForLong(t *testing.T) {
	a, b := &request{group: &Group{id: 1}}, &request{group: &Group{id: 2}}
	for _, c := range []struct {
		name      string
		batch     []*request
		yieldTime time.Duration
		want      int
	}{
		{"one group is active", []*request{a, a}, 0, 0},
		{"groups take turns", []*request{b}, 0, sharingYields},
		{"the batch has several groups", []*request{a, b}, 0, sharingYields},
		{"the node is busy", []*request{b}, time.Millisecond, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				sharing, yields := syncSharing{last: a.group, syncTime: time.Millisecond}, 0
				yielded := sharing.await(c.batch, func() {
					yields++
					time.Sleep(c.yieldTime)
				})
				if yields != c.want || yielded != (c.want > 0) {
					t.Errorf("%d yields, reported as %t; want %d", yields, yielded, c.want)
				}
			})
		})
	}
}

func TestASecondTakeKeepsTheLimitOfABatch(t *testing.T) {
	half := &request{bytes: writeMax / 2}
	l := &Log{queue: []*request{half, half, half}, wake: make(chan struct{}, 1)}
	if batch := l.take([]*request{half}); len(batch) != 2 || len(l.queue) != 2 {
		t.Errorf("the batch has %d requests and %d wait, want 2 and 2", len(batch), len(l.queue))
	}
}
