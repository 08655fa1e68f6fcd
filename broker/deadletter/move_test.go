package deadletter

import (
	"testing"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
)

func movedAt(t *testing.T, at uint64, m queue.Message) queue.Message {
	t.Helper()
	p := &fakePublisher{}
	routed(t, &fakeRoutes{byDefault: []queue.ID{2}}, p, letters, leader.Dead{Message: m, To: &leader.Destination{Queue: "q2"}}, 0,
		func(cfg *Config) { cfg.Level = func() uint64 { return at } })
	return p.got[0].m
}

func TestCycleDetectionIgnoresXDeathBeforeLastMove(t *testing.T) {
	for _, at := range []uint64{level.Third, level.Fourth} {
		l := &Letter{Message: expired.Message}
		expireIn := func(name string) {
			var err error
			if l, err = Write(&queue.Settings{Name: name}, queue.Expired, died, &l.Message); err != nil {
				t.Fatal(err)
			}
		}
		expireIn("first")
		expireIn("work")
		for move := range 3 {
			l.Message = movedAt(t, at, l.Message)
			expireIn("wait")
			if l.Cycles("work") || !l.Cycles("wait") {
				t.Errorf("level %d, move %d: cycle to work %v, to wait %v", at, move, l.Cycles("work"), l.Cycles("wait"))
			}
			expireIn("work")
			expireIn("work")
			if !l.Cycles("wait") || l.Cycles("first") {
				t.Errorf("level %d, move %d: cycle to wait %v, to first %v", at, move, l.Cycles("wait"), l.Cycles("first"))
			}
		}
		if (at == level.Fourth && len(l.Deaths) != 3) || (at < level.Fourth && len(l.Message.Extensions) > 0) {
			t.Errorf("level %d: %d deaths, extensions %x", at, len(l.Deaths), l.Message.Extensions)
		}
	}
}

// When a full queue dead-letters a scheduled message, the pending dead letter keeps its due time. A move must clear that time.
func TestAMovedMessageIsNotScheduledAgain(t *testing.T) {
	m := expired.Message
	m.Extensions = m.Extensions.WithDue(queue.MaxDue, "id")
	if e := movedAt(t, level.Fourth, m).Extensions; len(e) > 0 {
		t.Errorf("the extensions are %x", e)
	}
}
