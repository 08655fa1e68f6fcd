package queue

import (
	"slices"
	"testing"
	"time"
)

// A new recovery epoch never reuses a sequence number, whether the queue survived or not. Existing messages are
// unchanged.
func TestRecoveryEpochDoesNotReuseSequenceNumbers(t *testing.T) {
	s := NewState()
	publish := func(index, seq uint64, to ID, messages int) {
		t.Helper()
		var b Builder
		for range messages {
			b.Add([]ID{to}, &Message{Body: []byte("m"), TTL: NoTTL})
		}
		answers, _ := s.Apply(decoded(t, index, time.Unix(1, 0), b.Seal(Session{1, 1}, seq)))
		if answers[0].Status != Applied {
			t.Fatalf("batch %d: %+v", seq, answers)
		}
	}
	publish(1, 1, 7, 3)
	for life := uint64(1); life <= 2; life++ {
		s.Apply(decoded(t, 2*life, time.Unix(2, 0), EncodeCommands(Renew{7, life}, Renew{8, life})))
		publish(2*life+1, life+1, 7, 1)
	}
	var numbers []uint64
	for _, it := range s.Queue(7).List(nil, 0, 10) {
		numbers = append(numbers, it.Seq)
	}
	if want := []uint64{1, 2, 3, 1<<epochShift + 4, 2<<epochShift + 5}; !slices.Equal(numbers, want) {
		t.Errorf("messages %v, want %v", numbers, want)
	}
	if q := s.Queue(7); q.Published() != 5 || q.Messages() != 5 {
		t.Errorf("%d messages, %d published, want 5", q.Messages(), q.Published())
	}
	if q := s.Queue(8); q == nil || q.NextSeq() != 2<<epochShift+1 || q.Published() != 0 {
		t.Errorf("the queue that was lost is %+v", q)
	}
	again, err := RestoreState(s.AppendSnapshot(nil))
	if err != nil || again.Hash() != s.Hash() {
		t.Errorf("the restored snapshot differs: %v", err)
	}
}

// Only messages from the lost entries are removed, including those that have since been dead-lettered.
func TestMessagesInLostLogEntriesAreRemovedFromTheirQueues(t *testing.T) {
	s := NewState()
	s.Apply(decoded(t, 1, time.Unix(1, 0), EncodeCommands(Configure{7, Settings{Name: "q", DeadLetters: true}})))
	for index := uint64(2); index <= 5; index++ {
		var b Builder
		for range 3 {
			b.Add([]ID{7, 8}, &Message{Body: []byte("m"), TTL: NoTTL})
		}
		s.Apply(decoded(t, index, time.Unix(1, 0), b.Seal(Session{1, 1}, index-1)))
	}
	s.Apply(decoded(t, 6, time.Unix(2, 0), EncodeCommands(Settle{7, Reject, []Range{{First: 2, Last: 2}, {First: 5, Last: 5}}, 2})))
	s.Apply(decoded(t, 7, time.Unix(3, 0), EncodeCommands(s.Settling(map[uint64][]uint32{3: nil, 5: nil})...)))
	var left []uint64
	s.LiveEntries(1, 9, func(index uint64, _ []uint32) bool {
		left = append(left, index)
		return true
	})
	if q := s.Queue(7); !slices.Equal(left, []uint64{2, 4}) || q.Messages() != 5 || q.PendingDeadLetters() != 1 || s.Queue(8).Messages() != 6 {
		t.Errorf("entries %v are left; %d messages, %d dead letters, and %d messages", left, q.Messages(), q.PendingDeadLetters(), s.Queue(8).Messages())
	}
}
