package queue

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"
	"time"
)

// backlogKind describes a backlog whose memory is measured.
type backlogKind struct {
	name     string
	settings Settings
	traits   []messageTrait
	batch    int                       // messages per log entry; 0 means 1
	then     func(ID, Range) []Command // applied to each queue after the publishes, with the range of all messages
	limit    float64                   // bytes per message in the state; a leader also indexes the TTLs and priorities
}

// A messageTrait sets one attribute of a message to a random value.
type messageTrait func(*rand.Rand, *Message)

func randomPriority(rng *rand.Rand, m *Message) {
	m.Priority, m.HasPriority = uint8(rng.IntN(10)), true
}

func randomTTL(rng *rand.Rand, m *Message) {
	m.TTL = time.Hour + time.Duration(rng.IntN(3_600_000))*time.Millisecond
}

func randomOwner(rng *rand.Rand, m *Message) {
	m.Extensions = m.Extensions.AppendOwner(Owner(1 + rng.IntN(5)))
}

func randomDue(rng *rand.Rand, m *Message) {
	m.Extensions = m.Extensions.WithDue(1_800_000_000_000+rng.Int64N(3_600_000), "")
}

// allButEvery returns the numbers of r, without every nth.
func allButEvery(n uint64, r Range) (rs []Range) {
	for seq := r.First; seq <= r.Last; seq += n {
		rs = append(rs, Range{First: seq, Last: min(seq+n-2, r.Last)})
	}
	return rs
}

func backlogKinds() []backlogKind {
	byteLimit := Limit{Set: true, N: 1 << 40}
	all := []messageTrait{randomPriority, randomTTL}
	return []backlogKind{
		{name: "plain", limit: 52},
		{name: "byte limit", settings: Settings{MaxLengthBytes: byteLimit}, limit: 32},
		{name: "priorities", settings: Settings{MaxPriority: 9}, traits: []messageTrait{randomPriority}, limit: 32},
		{name: "one expiration", traits: []messageTrait{func(_ *rand.Rand, m *Message) { m.TTL = time.Hour }}, limit: 34},
		{name: "expirations", traits: []messageTrait{randomTTL}, limit: 36},
		{name: "priorities and expirations", settings: Settings{MaxPriority: 9}, traits: all, limit: 38},
		{name: "byte limit, priorities and expirations", settings: Settings{MaxPriority: 9, MaxLengthBytes: byteLimit}, traits: all, limit: 42},
		{name: "the same in batches of 3", settings: Settings{MaxPriority: 9, MaxLengthBytes: byteLimit}, traits: all, batch: 3, limit: 28},
		{name: "the same in batches of 16", settings: Settings{MaxPriority: 9, MaxLengthBytes: byteLimit}, traits: all, batch: 16, limit: 38},
		{name: "storage quota", traits: []messageTrait{randomOwner}, limit: 38},
		{name: "scheduled", traits: []messageTrait{randomDue}, limit: 40},
		{name: "scheduled with a storage quota", traits: []messageTrait{randomDue, randomOwner}, limit: 68},
		{name: "requeued", settings: Settings{Quorum: true}, limit: 66, then: func(id ID, r Range) []Command {
			return []Command{Requeue{Queue: id, Failed: true, Ranges: allButEvery(2, r)}, Requeue{Queue: id, Ranges: allButEvery(3, r)}}
		}},
		{name: "pending dead letters", settings: Settings{DeadLetters: true, MaxLengthBytes: byteLimit}, limit: 40, then: func(id ID, r Range) []Command {
			return []Command{Settle{Queue: id, Kind: Reject, Ranges: []Range{r}, Bytes: UnknownBytes}}
		}},
		{name: "priorities, four in five consumed", settings: Settings{MaxPriority: 9}, traits: []messageTrait{randomPriority}, limit: 60,
			then: func(id ID, r Range) []Command {
				return []Command{Settle{Queue: id, Kind: Ack, Ranges: allButEvery(5, r), Bytes: UnknownBytes}}
			}},
	}
}

// fill publishes depth messages of varying size to each queue. The queues take turns, so every log entry has messages for only one.
func (k *backlogKind) fill(t testing.TB, queues, depth int) *State {
	s, rng := NewState(), rand.New(rand.NewPCG(1, 1))
	index, now := uint64(0), time.Unix(1_700_000_000, 0)
	apply := func(cs ...Command) {
		index, now = index+1, now.Add(time.Duration(rng.IntN(1_000_000)))
		results, _ := s.Apply(Entry{Index: index, AppendedAt: now, Commands: cs})
		if results[0].Status != Applied {
			t.Fatalf("entry %d has the status %v", index, results[0].Status)
		}
	}
	for id := range ID(queues) {
		settings := k.settings
		settings.Name = fmt.Sprint("q", id)
		apply(Configure{id + 1, settings})
	}
	var builder Builder
	body, batch := make([]byte, 300), max(k.batch, 1)
	for n := range queues * depth / batch {
		for range batch {
			m := Message{Body: body[:1+rng.IntN(len(body))], TTL: NoTTL}
			for _, set := range k.traits {
				set(rng, &m)
			}
			builder.Add([]ID{ID(n%queues + 1)}, &m)
		}
		cs, err := Decode(builder.Seal(Session{1, 1}, uint64(n+1)))
		if err != nil {
			t.Fatal(err)
		}
		apply(cs...)
	}
	for id := ID(1); k.then != nil && id <= ID(queues); id++ {
		apply(k.then(id, Range{First: 1, Last: uint64(depth)})...)
	}
	return s
}

// readEverything reads the state as a leader and a compaction do. It returns the number of messages.
func readEverything(s *State) (messages int) {
	for id := range s.Queues() {
		q := s.Queue(id)
		for it, ok := q.After(0); ok; it, ok = q.After(it.Seq) {
			q.Lookup(it.Seq)
		}
		q.DeadLetters(0, 1<<30)
	}
	s.LiveEntries(0, highest, func(_ uint64, ordinals []uint32) bool {
		messages += len(ordinals)
		return true
	})
	return messages
}

// Each kind of backlog stays small while it grows, after it was read, and in a replica that was restored from a snapshot. The figures
// include the fixed cost of the queues.
func TestEveryKindOfBacklogUsesLittleMemory(t *testing.T) {
	const queues, depth = 60, 720
	for _, k := range backlogKinds() {
		t.Run(k.name, func(t *testing.T) {
			before := heap()
			s := k.fill(t, queues, depth)
			filled := heap() - before
			messages := float64(readEverything(s))
			read := heap() - before
			snapshot := s.AppendSnapshot(nil)
			before = heap()
			again, err := RestoreState(snapshot)
			if err != nil {
				t.Fatal(err)
			}
			afterRestore := heap() - before
			if !bytes.Equal(again.AppendSnapshot(nil), snapshot) {
				t.Error("the restored state has a different snapshot")
			}
			runtime.KeepAlive(s)
			t.Logf("bytes per message: %.0f filled, %.0f read, %.0f restored", float64(filled)/messages, float64(read)/messages, float64(afterRestore)/messages)
			if most := float64(max(filled, read, afterRestore)) / messages; most > k.limit {
				t.Errorf("a message takes up to %.0f bytes, want at most %.0f", most, k.limit)
			}
		})
	}
}

// BenchmarkSingleArrivals measures messages that were published alone, with a byte limit, priorities and TTLs.
func BenchmarkSingleArrivals(b *testing.B) {
	const n = 100_000
	k := backlogKind{settings: Settings{MaxPriority: 9, MaxLengthBytes: Limit{Set: true, N: 1 << 40}}, traits: []messageTrait{randomPriority, randomTTL}}
	b.Run("publish", func(b *testing.B) { k.fill(b, 100, (b.N+99)/100) })
	for _, c := range []struct {
		name string
		step uint64
	}{{"look up and settle in order", 1}, {"look up and settle across the queue", 7919}} {
		b.Run(c.name, func(b *testing.B) {
			var s *State
			rs := make([]Range, 1)
			cs := []Command{Settle{Queue: 1, Kind: Ack, Ranges: rs, Bytes: UnknownBytes}}
			for i := uint64(0); b.Loop(); i++ {
				if i%n == 0 {
					b.StopTimer()
					s = k.fill(b, 1, n)
					b.StartTimer()
				}
				seq := i*c.step%n + 1
				s.Queue(1).Lookup(seq)
				rs[0] = Range{First: seq, Last: seq}
				s.Apply(Entry{Commands: cs})
			}
		})
	}
}
