package queue

import (
	"bytes"
	"math"
	"math/rand/v2"
	"reflect"
	"runtime"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/warrenmq/warren/internal/testtier"
)

// scheduledState returns a state with n scheduled messages in queue 1, one per log entry. Message i has ID i, number i+1, and a random due
// time.
func scheduledState(t testing.TB, n int) *State {
	s, random := NewState(), rand.New(rand.NewPCG(1, 2))
	var b Builder
	for i := range n {
		b.Add([]ID{1}, &Message{TTL: NoTTL, Body: []byte("body"), Extensions: Extensions(nil).WithDue(1+random.Int64N(3_600_000), strconv.Itoa(i))})
		commands, err := Decode(b.Seal(Session{1, 1}, uint64(i+1)))
		if err != nil {
			t.Fatal(err)
		}
		s.Apply(Entry{Index: uint64(i + 1), AppendedAt: time.Unix(0, 0), Commands: commands})
	}
	return s
}

func scheduleSeeds() [][]byte {
	var b Builder
	b.Add([]ID{1}, &Message{TTL: NoTTL, Extensions: Extensions(nil).WithDue(MaxDue, "id")})
	copies := Copies{Queue: 1, Numbers: []uint64{1}}
	return [][]byte{
		b.Seal(Session{2, 1}, 1),
		EncodeMixed(carriedBodies("body"), Release{copies}, Redelay{copies}),
		EncodeCommands(Release{copies}, Reschedule{Queue: 1, Due: 5, Ranges: []Range{{First: 1, Last: 2}}},
			CancelScheduled{Queue: 1, Ranges: []Range{{First: 2, Last: 9}}}),
	}
}

func TestMemoryOfScheduledMessages(t *testing.T) {
	n := testtier.Size(100_000, 1_000_000)
	heap := func() float64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return float64(m.HeapAlloc)
	}
	before := heap()
	s := scheduledState(t, n)
	q := s.Queue(1)
	for _, most := range []float64{36, 56} { // limits in bytes per message, before and after removing half of the messages
		each := (heap() - before) / float64(q.Scheduled())
		t.Logf("%d scheduled messages take %.1f bytes each", q.Scheduled(), each)
		if each > most {
			t.Errorf("that is more than %.0f bytes", most)
		}
		for _, it := range q.EarliestScheduled(ScheduleKey{}, 1_800_000, n) {
			q.schedule.remove(Range{First: it.Number, Last: it.Number})
		}
	}
}

func BenchmarkEarliestOfAMillion(b *testing.B) {
	q := scheduledState(b, 1_000_000).Queue(1)
	for b.Loop() {
		q.EarliestScheduled(ScheduleKey{}, math.MaxInt64, 2048)
	}
}

func TestSnapshotExcludesLaterChangesToScheduledMessages(t *testing.T) {
	s := scheduledState(t, 1000)
	want := s.AppendSnapshot(nil)
	frozen := s.StartSnapshot()
	defer frozen.End()
	publish, err := Decode(scheduleSeeds()[0])
	if err != nil {
		t.Fatal(err)
	}
	s.Apply(Entry{Index: 1001, AppendedAt: time.Unix(0, 0), Commands: append(publish,
		CancelScheduled{Queue: 1, Ranges: []Range{{First: 3, Last: 400}}},
		Reschedule{Queue: 1, Due: 7, Ranges: []Range{{First: 500, Last: 2000}}})})
	for frozen.Encode(1) {
	}
	if got := bytes.Join(slices.Collect(frozen.Parts), nil); !bytes.Equal(got, want) || frozen.Size() != len(want) {
		t.Error("the snapshot contains later changes")
	}
	if got := s.Queue(1).Scheduled(); got != 603 {
		t.Errorf("%d scheduled messages, want 603", got)
	}
}

func TestScheduledMessagesAreSearchedIncrementally(t *testing.T) {
	q := scheduledState(t, 1000).Queue(1)
	var numbers []uint64
	steps := 0
	for rest := (Range{First: 1, Last: math.MaxUint64}); rest.First <= rest.Last; steps++ {
		var found []ScheduledItem
		found, rest = q.FindScheduled("600", rest, 300, 10)
		for _, it := range found {
			numbers = append(numbers, it.Number)
		}
	}
	if !slices.Equal(numbers, []uint64{601}) || steps != 4 {
		t.Errorf("found %v in %d steps", numbers, steps)
	}
}

func TestScheduledMessagesInLostLogEntriesAreCanceled(t *testing.T) {
	got := scheduledState(t, 5).Settling(map[uint64][]uint32{2: nil, 3: {1}, 4: {0}})
	if want := []Command{CancelScheduled{Queue: 1, Ranges: []Range{{First: 2, Last: 2}, {First: 4, Last: 4}}}}; !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestRemovingTheDueTimeKeepsOtherExtensions(t *testing.T) {
	others := Extensions(nil).Append(ExtensionMQTT, []byte("topic"))
	if got := others.WithDue(5, "id").WithoutDue(); !bytes.Equal(got, others) {
		t.Errorf("got % x, want % x", got, others)
	}
}
