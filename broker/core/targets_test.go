package core

import (
	"testing"

	"github.com/warrenmq/warren/broker/queue"
)

func TestPublishersAreCountedUntilTheirSessionEnds(t *testing.T) {
	b := new(Broker)
	first, second := &Session{c: &Client{b: b}}, &Session{c: &Client{b: b}}
	internal := &Session{c: &Client{b: b, Info: Info{Internal: true}}}
	for _, s := range []*Session{first, first, internal} {
		s.addTargets([]queue.ID{1, 2})
	}
	second.addTargets([]queue.ID{2})
	if b.Publishers(1) != 1 || b.Publishers(2) != 2 || len(b.PublishersTo([]queue.ID{2, 3, 2})) != 2 || !internal.targets.mayHave(1) {
		t.Errorf("the counts are %v", b.publishers.counts)
	}
	for _, s := range []*Session{first, internal} {
		b.publishers.remove(s)
	}
	if len(b.publishers.counts) != 1 || b.Publishers(2) != 1 {
		t.Errorf("with one publisher left, the counts are %v", b.publishers.counts)
	}
}

// A transaction waits for the session's earlier publishes to the same queue, however many other queues it has published to since.
func TestAFullSetOfTargetsForgetsNoOrder(t *testing.T) {
	s := &Session{c: &Client{b: new(Broker)}}
	for id := range queue.ID(maxTargets + 1) {
		s.addTargets([]queue.ID{id + 1})
	}
	if !s.targets.mayHave(1) || len(s.targets.queues) != 1 || len(s.c.b.publishers.counts) != 1 {
		t.Errorf("the set has %d queues, and includes the first: %v", len(s.targets.queues), s.targets.mayHave(1))
	}
}
