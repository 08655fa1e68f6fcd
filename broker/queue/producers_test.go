package queue

import (
	"encoding/binary"
	"slices"
	"testing"
	"time"
)

// stamper publishes stamped messages to a state.
type stamper struct {
	t     *testing.T
	state *State
	now   time.Time
	seq   uint64
}

func newStamper(t *testing.T, commands ...Command) *stamper {
	s := &stamper{t: t, state: NewState(), now: time.Unix(1_700_000_000, 0)}
	s.apply(commands...)
	return s
}

func (s *stamper) apply(commands ...Command) { s.state.Apply(Entry{Commands: commands}) }

func (s *stamper) publish(to []ID, stamps ...*Stamp) Result {
	var b Builder
	for _, stamp := range stamps {
		b.Add(to, &Message{Body: []byte("x"), TTL: NoTTL, Stamp: stamp})
	}
	s.seq++
	answers, _ := s.state.Apply(decoded(s.t, s.seq, s.now, b.Seal(Session{1, 1}, s.seq)))
	return answers[0]
}

// expect publishes a message to queue 1 and checks whether it was dropped.
func (s *stamper) expect(duplicate bool, stamp *Stamp) {
	s.t.Helper()
	if a := s.publish(one, stamp); (a.Count == 1) != duplicate || a.Refused != nil {
		s.t.Errorf("stamp %+v: %+v, want duplicate = %v", stamp, a, duplicate)
	}
}

func stampOf(producer, number, floor uint64) *Stamp {
	s := &Stamp{Number: number, Floor: floor}
	binary.BigEndian.PutUint64(s.Producer[:], producer)
	return s
}

func TestEveryQueueTypeDeduplicatesByProducerSequenceNumber(t *testing.T) {
	for name, settings := range map[string]Settings{
		"unconfigured": {}, "classic": {Name: "q"}, "quorum": {Name: "q", Quorum: true}, "stream": {Name: "q", Stream: true},
		"priority": {Name: "q", MaxPriority: 5}, "delayed": {Name: "q", Delays: "x"}, "history": {Name: "q", Ageless: true},
	} {
		s := newStamper(t, Configure{1, settings})
		s.publish(one, stampOf(1, 9, 0), stampOf(1, 9, 0), nil, stampOf(1, 3, 0), stampOf(2, 9, 0))
		s.state = restored(t, s.state)
		a := s.publish(one, stampOf(1, 3, 0), stampOf(1, 5, 5), stampOf(1, 4, 0), stampOf(1, 9, 0), nil)
		var got []Ref
		for _, it := range s.state.Queue(1).List(nil, 0, 100) {
			got = append(got, it.Ref)
		}
		if want := []Ref{
			{Index: 1, Ordinal: 0}, {Index: 1, Ordinal: 2}, {Index: 1, Ordinal: 3}, {Index: 1, Ordinal: 4},
			{Index: 2, Ordinal: 1}, {Index: 2, Ordinal: 4},
		}; !slices.Equal(got, want) || a.Count != 3 || a.Refused != nil {
			t.Errorf("%s: stored %v, want %v; result %+v", name, got, want, a)
		}
	}
}

func TestARetryReachesExactlyTheQueuesThatLackTheMessage(t *testing.T) {
	full := Settings{Name: "q", Overflow: RejectPublish, MaxLength: Limit{true, 0}}
	s := newStamper(t, Configure{2, full}, Configure{3, Settings{Name: "q"}}, Seal{Queue: 3})
	to := []ID{1, 2, 3}
	if a := s.publish(to, stampOf(1, 1, 1)); len(a.Refused) != 1 || len(a.Sealed) != 1 {
		t.Fatalf("first attempt: %+v", a)
	}
	full.MaxLength.N = 1
	s.apply(Configure{2, full}, Unseal{3})
	for _, duplicates := range []uint64{1, 3} { // the first retry is stored by queue 2 and fills it; the second must count as a duplicate, not as an overflow
		if a := s.publish(to, stampOf(1, 1, 1)); a.Refused != nil || a.Count != duplicates {
			t.Errorf("retry: %+v, want %d duplicates", a, duplicates)
		}
	}
	for _, id := range to {
		if n := s.state.Queue(id).Messages(); n != 1 {
			t.Errorf("queue %d has %d messages, want 1", id, n)
		}
	}
}

func TestDuplicateIsDetectedEvenAfterTheOriginalIsRemoved(t *testing.T) {
	s := newStamper(t)
	s.expect(false, stampOf(1, 1, 0))
	s.apply(Purge{Queue: 1, Through: 10})
	s.expect(true, stampOf(1, 1, 0))
}

func TestStateHashIncludesProducerSequenceNumbers(t *testing.T) {
	a, b := newStamper(t), newStamper(t)
	a.publish(one, stampOf(1, 1, 0))
	b.publish(one, stampOf(1, 2, 0))
	if a.state.Hash() == b.state.Hash() {
		t.Error("states with different stamps have the same digest")
	}
}

func TestAnIdleProducerIsForgotten(t *testing.T) {
	s := newStamper(t)
	s.expect(false, stampOf(1, 1, 0))
	for range 2 { // each duplicate restarts the producer's idle time
		s.now = s.now.Add(ProducerIdleLimit - 1)
		s.expect(true, stampOf(1, 1, 0))
	}
	s.now = s.now.Add(ProducerIdleLimit)
	s.publish(one, nil)
	if s.state.Queue(1).producers != nil {
		t.Error("an unstamped publish leaves the idle producer")
	}
	s.expect(false, stampOf(1, 1, 0))
}

func TestTheLeastRecentlyUsedProducerIsEvicted(t *testing.T) {
	s := newStamper(t)
	stamps := make([]*Stamp, MaxProducersPerQueue)
	for i := range stamps {
		stamps[i] = stampOf(uint64(i), 1, 0)
	}
	s.publish(one, stamps...)
	s.expect(true, stamps[0])
	s.state = restored(t, s.state)
	s.expect(false, stampOf(MaxProducersPerQueue, 1, 0))
	s.expect(true, stamps[0])
	s.expect(true, stamps[2])
	s.expect(false, stamps[1])
}

func TestOldestSequenceNumbersAreEvictedAtThePerProducerLimit(t *testing.T) {
	s := newStamper(t)
	stamps := make([]*Stamp, MaxStampsPerProducer+1)
	for i := range stamps {
		stamps[i] = stampOf(1, uint64(i+1), 0)
	}
	s.publish(one, stamps...)
	s.expect(true, stamps[1])
	s.expect(false, stamps[0])
	s.expect(false, stampOf(1, 0, 0)) // number 0 is below the evicted number but was never stored, so it must not be dropped as a duplicate
	s.expect(false, stampOf(1, 1<<20, 1<<20))
	if table := s.state.Queue(1).producers; table.numbers != 1 || cap(table.order.Front().Value.(*producer).numbers) > 100 {
		t.Errorf("%d numbers or their memory are kept after the floor has risen", table.numbers)
	}
}

func TestQueueRemembersABoundedNumberOfProducerSequenceNumbers(t *testing.T) {
	table, numbers := newProducers(), make([]uint64, MaxStampsPerProducer)
	const full = MaxStampsPerQueue / MaxStampsPerProducer
	for i := range uint64(full) {
		table.add(&producer{id: stampOf(i, 0, 0).Producer, numbers: numbers})
	}
	s := stampOf(full, 1, 0)
	table.observe(s, 0)
	table.record(s)
	if table.numbers != MaxStampsPerQueue-MaxStampsPerProducer+1 || table.byID[ProducerID{}] != nil {
		t.Errorf("%d numbers of %d producers are kept", table.numbers, len(table.byID))
	}
}
