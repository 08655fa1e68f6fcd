package queue

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/internal/testtier"
)

// checkImage checks that an unpacked chunk's cached encoding and its summary match the runs.
func checkImage(t rapid.TB, c *chunk) {
	t.Helper()
	if c.image == nil {
		return
	}
	want := (&chunk{runs: c.runs, extras: c.extras}).encoded()
	// These two may be set for per-message data that the encoding omits.
	want.extras, want.counted = want.extras || c.image.extras, want.counted || c.image.counted
	if !reflect.DeepEqual(c.image, want) {
		t.Fatalf("the cached encoding is\n%+v, want\n%+v", c.image, want)
	}
}

// withoutPacking runs f with limits at which no chunk is packed or joined.
func withoutPacking(f func()) {
	before := [...]int{chunkRuns, tailRuns}
	chunkRuns, tailRuns = 1<<30, 1<<30
	defer func() { chunkRuns, tailRuns = before[0], before[1] }()
	f()
}

// smallEntries generates log entries with a few messages each, and commands for arbitrary parts of the queues.
type smallEntries struct {
	*rand.Rand
	builder Builder
	seq     uint64
}

var smallEntriesQueues = []Settings{
	{Name: "limited", MaxLengthBytes: Limit{true, 1 << 40}, DeadLetters: true},
	{Name: "priorities", MaxPriority: 5, DefaultPriority: 2, Quorum: true, DeadLetters: true, DeliveryLimit: Limit{true, 2}},
	{Name: "full", MaxLength: Limit{true, 150}, MaxLengthBytes: Limit{true, 9000}, Overflow: RejectPublishDLX, DeadLetters: true},
}

func (g *smallEntries) queue() ID { return ID(1 + g.IntN(len(smallEntriesQueues))) }

func (g *smallEntries) publish() []byte {
	traits, to := g.IntN(16), []ID{g.queue()}
	for range []int{1, 1, 1, 1, 1, 2, 3, 5, 20, 70}[g.IntN(10)] {
		m := Message{Body: make([]byte, g.IntN(3)*g.IntN(40)), TTL: NoTTL}
		for i, set := range []messageTrait{randomPriority, randomTTL, randomOwner, randomDue} {
			if traits>>i&1 != 0 && g.IntN(3) > 0 {
				set(g.Rand, &m)
			}
		}
		g.builder.Add(to, &m)
	}
	g.seq++
	return g.builder.Seal(Session{1, 1}, g.seq)
}

func (g *smallEntries) ranges(last uint64) (rs []Range) {
	for range 1 + g.IntN(4) {
		first := g.Uint64N(last + 2)
		rs = append(rs, Range{First: first, Last: first + g.Uint64N(3)*g.Uint64N(8)})
	}
	return rs
}

func (g *smallEntries) next(s *State) []byte {
	id := g.queue()
	q := s.Queue(id)
	switch g.IntN(12) {
	case 0, 1:
		return EncodeCommands(Settle{Queue: id, Kind: Ack, Ranges: g.ranges(q.next), Bytes: UnknownBytes})
	case 2:
		return EncodeCommands(Settle{Queue: id, Kind: Reject, Ranges: g.ranges(q.next), Bytes: UnknownBytes})
	case 3:
		return EncodeCommands(Requeue{Queue: id, Failed: g.IntN(2) == 0, Ranges: g.ranges(q.next)})
	case 4:
		return EncodeCommands(DeadLettered{Queue: id, Ranges: g.ranges(q.died)}, CancelScheduled{Queue: id, Ranges: g.ranges(q.LastScheduled())})
	}
	return g.publish()
}

// readsOf returns the results of reads at random positions. The seed chooses the positions.
func readsOf(s *State, seed uint64) (results []any) {
	rng := rand.New(rand.NewPCG(seed, seed))
	q := s.Queue(ID(1 + rng.IntN(len(smallEntriesQueues))))
	for range 4 {
		seq := rng.Uint64N(q.next + 1)
		it, found := q.Lookup(seq)
		messages, size := q.RunAt(seq)
		next, _ := q.After(rng.Uint64N(q.next))
		results = append(results, it, found, messages, size, next)
	}
	first := rng.Uint64N(s.index + 1)
	s.LiveEntries(first, first+rng.Uint64N(200), func(index uint64, ordinals []uint32) bool {
		results = append(results, index, slices.Clone(ordinals))
		return true
	})
	oldest, _ := q.oldest()
	return append(results, oldest, q.MessagesAfter(first), q.DeadLetters(rng.Uint64N(q.died+1), 5), q.kinds.runs(), s.Usage())
}

// A replica that packs its chunks gives the same results and snapshots as one that never does.
func TestPackingChangesNoResult(t *testing.T) {
	for name, limits := range map[string]func(*testing.T){
		"default limits": func(*testing.T) {},
		"small chunks":   func(t *testing.T) { useSmallChunks(t, 6, 1) },
	} {
		t.Run(name, func(t *testing.T) {
			limits(t)
			g := smallEntries{Rand: newRand(t)}
			s, reference := NewState(), NewState()
			setup := []Command{Level{level.Known}}
			for i, settings := range smallEntriesQueues {
				setup = append(setup, Configure{ID(i + 1), settings})
			}
			s.Apply(Entry{Commands: setup})
			reference.Apply(Entry{Commands: setup})
			entries := uint64(testtier.Size(3000, 15_000))
			for index := uint64(1); index <= entries; index++ {
				e := decoded(t, index, time.Unix(1_700_000_000, int64(index)*1e7+g.Int64N(1e8)), g.next(s))
				var want []Result
				withoutPacking(func() { want, _ = reference.Apply(e) })
				got, _ := s.Apply(e)
				seed := g.Uint64()
				if a, b := readsOf(s, seed), readsOf(reference, seed); !reflect.DeepEqual(got, want) || !reflect.DeepEqual(a, b) {
					t.Fatalf("entry %d: results %+v and reads\n%+v\nwant %+v and\n%+v", index, got, a, want, b)
				}
				if index%100 == 0 {
					checkPackedState(t, s, reference)
				}
				if index%1100 == 0 {
					s = restored(t, s)
				}
			}
		})
	}
}

func checkPackedState(t *testing.T, s, reference *State) {
	t.Helper()
	if !bytes.Equal(s.AppendSnapshot(nil), reference.AppendSnapshot(nil)) {
		t.Fatalf("after entry %d, the snapshots differ", s.index)
	}
	for id := range s.Queues() {
		checkShape(t, s.Queue(id))
	}
}

// Reads pack chunks, and only a leader reads. They must leave the last run as it is, because the rest of its entry may be merged with it.
func TestTheLastChunkIsNotPacked(t *testing.T) {
	useSmallChunks(t, 4, 0)
	s := (&backlogKind{traits: []messageTrait{randomTTL}}).fill(t, 1, 40)
	q := s.Queue(1)
	q.list.settle(Range{First: q.chunks[len(q.chunks)-2].head().first, Last: 40}, new(removed))
	q.list.settle(Range{First: q.chunks[len(q.chunks)-1].head().first, Last: 40}, new(removed))
	if !slices.Contains(s.opened.chunks, q.spare) {
		t.Fatal("the spare chunk is not in the ring of unpacked chunks")
	}
	q.push(run{index: 100, first: q.next, count: 1, live: 1}, nil)
	for seq := range uint64(20) {
		q.After(seq)
	}
	if q.chunks[len(q.chunks)-1].packed != nil {
		t.Error("the last chunk is packed")
	}
}

// consumeInTurn returns a function that reads one message from each queue. It settles the message that it read lag calls earlier.
func consumeInTurn(s *State, queues int, lag uint64) func() {
	read, rs := uint64(0), make([]Range, 1)
	return func() {
		for id := ID(1); id <= ID(queues); id++ {
			s.Queue(id).After(read)
			if read >= lag {
				rs[0] = Range{First: read + 1 - lag, Last: read + 1 - lag}
				s.Apply(Entry{Commands: []Command{Settle{Queue: id, Kind: Ack, Ranges: rs, Bytes: UnknownBytes}}})
			}
		}
		read++
	}
}

var byteLimited = backlogKind{settings: Settings{MaxLengthBytes: Limit{Set: true, N: 1 << 40}}}

// Unpacking a chunk allocates, so the allocations show whether the queues evict each other's chunks.
func TestBacklogsThatAreConsumedInTurnStayUnpacked(t *testing.T) {
	for _, lag := range []uint64{0, 100} {
		allocations := func(queues int) float64 {
			round := consumeInTurn(byteLimited.fill(t, queues, 400), queues, lag)
			for range 150 {
				round()
			}
			return testing.AllocsPerRun(200, round) / float64(queues)
		}
		if few, many := allocations(4), allocations(100); many > few+1 {
			t.Errorf("with %d unsettled, a message takes %.1f allocations among 100 queues, and %.1f among 4", lag, many, few)
		}
	}
}

func TestUnpackedChunksOfAGroupAreLimited(t *testing.T) {
	useSmallChunks(t, 4, 0)
	const queues = 20
	s := byteLimited.fill(t, queues, 40)
	round := consumeInTurn(s, queues, 0)
	for range 20 {
		round()
	}
	if size := len(s.opened.chunks); size != maxGroupOpenChunks {
		t.Errorf("the ring holds %d chunks, want %d", size, maxGroupOpenChunks)
	}
}

// BenchmarkBacklogsInTurn reads and settles one message at a time from queues with a byte limit.
func BenchmarkBacklogsInTurn(b *testing.B) {
	const depth = 1000
	for _, queues := range []int{10, 100, 1000} {
		b.Run(fmt.Sprint(queues, " queues"), func(b *testing.B) {
			var round func()
			for i := 0; b.Loop(); i++ {
				if i%depth == 0 {
					b.StopTimer()
					round = consumeInTurn(byteLimited.fill(b, queues, depth), queues, 0)
					b.StartTimer()
				}
				round()
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*queues), "ns/message")
		})
	}
}
