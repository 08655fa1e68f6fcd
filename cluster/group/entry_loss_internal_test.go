package group

import (
	"testing"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
)

func TestAnOperatorsLossIsRecordedWhetherOrNotTheGroupIsFrozen(t *testing.T) {
	for _, frozen := range []bool{false, true} {
		var b queue.Builder
		b.Add([]queue.ID{1}, &queue.Message{TTL: queue.NoTTL})
		publish, err := queue.Decode(b.Seal(queue.Session{Incarnation: 1, Epoch: 1}, 1))
		if err != nil {
			t.Fatal(err)
		}
		s := queue.NewState()
		s.Apply(queue.Entry{Index: 1, Commands: []queue.Command{queue.Level{Level: level.Sixth}, queue.Configure{Queue: 1, Settings: queue.Settings{Name: "q"}}}})
		s.Apply(queue.Entry{Index: 2, Commands: publish})
		s.Apply(queue.Entry{Index: 3, Commands: []queue.Command{queue.Freeze{Epoch: 1, Frozen: frozen}}})
		s.Apply(queue.Entry{Index: 4, Commands: operatorRemovals(s, 2, 1)})
		if n := s.Queue(1).Messages(); n != 0 || s.LostQueues() != 1 {
			t.Errorf("frozen: %t: %d messages are left, and %d queues have losses", frozen, n, s.LostQueues())
		}
	}
}
