package queue

import (
	"testing"
	"time"
)

func TestBackwardClockJumpDoesNotMakeAStreamSegmentLookOlder(t *testing.T) {
	g := newStream(t, Settings{})
	g.publish(q1, "aaaa")
	newest := g.now
	g.now = g.now.Add(-48 * time.Hour)
	g.publish(q1, "bbbb")
	g.publish(q1, "cccc")
	if h, ok := g.state.Queue(1).Head(8); !ok || h.Last != 2 || !h.Newest.Equal(newest) {
		t.Errorf("Head = %+v, %v; want the time %v", h, ok, newest)
	}
}
