package queue

import (
	"testing"

	"github.com/warrenmq/warren/broker/level"
)

func TestASegmentKeepsTheFormatOfTheLevelThatClosedIt(t *testing.T) {
	g := archivedStream(t)
	expect := func(chunked bool) {
		t.Helper()
		for _, s := range []*State{g.state, restored(t, g.state)} {
			if pending := s.PendingSegments(); len(pending) != 1 || pending[0].Chunked != chunked {
				t.Fatalf("the pending segments are %+v, want one with Chunked = %v", pending, chunked)
			}
		}
	}
	g.do(Level{level.Fifth})
	g.do(CloseSegment{1, 7})
	expect(false)
	g.do(CommitSegment{Queue: 1, Number: 3}, CloseSegment{1, 8})
	expect(true)
	g.do(CommitSegment{Queue: 1, Number: 4})
	got, _ := restored(t, g.state).Segment(4)
	if want, ok := g.state.Segment(4); !ok || got != want {
		t.Errorf("a snapshot turns %+v into %+v", want, got)
	}
}
