package queue

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/level"
)

func TestLostMessagesOfAPreparedTransactionAreCountedOnce(t *testing.T) {
	for as, removing := range map[Counter]func(*State, map[uint64][]uint32) []Command{
		DiscardedCorrupt: (*State).SettlingCorrupt, DiscardedInRecovery: (*State).Settling,
	} {
		s, lost := preparedState(t), map[uint64][]uint32{3: nil}
		if c := removing(s, lost)[0].(Tx); c.Step != TxAbort {
			t.Errorf("step %d is proposed below level 4", c.Step)
		}
		s.Apply(decoded(t, 4, time.Unix(1, 0), EncodeCommands(Level{Level: level.Fourth})))
		batch := EncodeCommands(removing(s, lost)...)
		s.Apply(decoded(t, 5, time.Unix(1, 0), batch))
		s.Apply(decoded(t, 6, time.Unix(1, 0), batch))
		s, err := RestoreState(s.AppendSnapshot(nil))
		if err != nil {
			t.Fatal(err)
		}
		if c := s.Queue(1).counts; c[as] != 2 || c[CountStored] != 3 || s.PreparedCount() != 0 {
			t.Errorf("%s: %d of %d stored messages, want 2 of 3; %d parts remain", as.Reason(), c[as], c[CountStored], s.PreparedCount())
		}
	}
}
