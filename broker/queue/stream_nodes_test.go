package queue

import (
	"slices"
	"testing"
)

func TestAStreamRefusesTheNamedPublishersOfAFencedNode(t *testing.T) {
	g := newLevel4Stream(t)
	g.publishEntries(named("p", 1))
	var session Session
	for incarnation, p := range g.state.sessions {
		session = Session{Incarnation: incarnation, Epoch: p.epoch}
	}
	for i, step := range []struct {
		record  PublishingNode
		refused []uint32
	}{
		{PublishingNode{Node: "b", Session: Session{Incarnation: 99}, Version: 1}, []uint32{0}},
		{PublishingNode{Node: "a", Session: session, Version: 1}, nil},
		{PublishingNode{Node: "a", Session: session, Version: 2, Fenced: true}, []uint32{0}},
		{PublishingNode{Node: "a", Session: session, Version: 1}, []uint32{0}}, // a delayed admission
		{PublishingNode{Node: "a", Session: session, Version: 3}, nil},
		{PublishingNode{Node: "a", Session: session, Version: 2, Fenced: true}, nil}, // a delayed fence
	} {
		g.do(SetPublishingNode{1, step.record})
		if a := g.publishEntries(named("p", uint64(i+2)), StreamEntry{}); !slices.Equal(a.Refused, step.refused) {
			t.Errorf("after %+v, the stream refused %v, want %v", step.record, a.Refused, step.refused)
		}
	}
	q, restored := g.state.Queue(1), newQueue(1)
	r := reader{b: q.appendStream(nil)}
	restored.restoreStream(&r)
	if r.bad || !slices.Equal(restored.PublishingNodes(), q.PublishingNodes()) {
		t.Errorf("a snapshot has %+v, want %+v", restored.PublishingNodes(), q.PublishingNodes())
	}
}
