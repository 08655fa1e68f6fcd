package queue

import (
	"bytes"
	"math/rand/v2"
	"testing"
	"time"
)

func newStream(t *testing.T, s Settings) *group {
	g := newGroup(t)
	s.Name, s.Stream = "s", true
	g.do(Configure{1, s})
	return g
}

// A stream ignores the TTLs and priorities of its messages.
func TestStreamIgnoresTTLAndPriority(t *testing.T) {
	g := newGroup(t)
	add := func(body string) {
		g.b.Add(q1, &Message{Body: []byte(body), TTL: time.Millisecond, Priority: 7})
		g.seal()
	}
	add("before it is configured")
	g.do(Configure{1, Settings{Name: "s", Stream: true, MaxLengthBytes: Limit{true, 0}, Overflow: RejectPublish}})
	add("and since")
	q := g.state.Queue(1)
	if runs := q.chunks[0]; runs.extra(0) == nil || runs.extra(1) != nil {
		t.Error("unused message attributes were stored")
	}
	g.expect("all are there", g.live(1), "before it is configured", "and since")
	for it, ok := q.After(0); ok; it, ok = q.After(it.Seq) {
		if it.Priority != 0 || !it.Deadline.IsZero() {
			t.Errorf("%+v has a priority or a deadline", it)
		}
	}
	if q.Timed() {
		t.Error("a stream is timed")
	}
	again, err := RestoreState(g.state.AppendSnapshot(nil))
	if err != nil || again.Hash() != g.state.Hash() || !bytes.Equal(again.AppendSnapshot(nil), g.state.AppendSnapshot(nil)) {
		t.Errorf("the restored state differs: %v", err)
	}
}

func TestStreamHeadReturnsOldestCompleteSegment(t *testing.T) {
	g := newStream(t, Settings{})
	q := g.state.Queue(1)
	if _, ok := q.Head(0); ok || q.First() != 1 {
		t.Error("an empty stream has a head")
	}
	g.publish(q1, "aaaa", "bbbb") // messages 1 and 2
	g.publish(q1, "cccc")         // message 3
	at := g.now
	g.publish(q1, "dddd") // message 4
	for _, c := range []struct {
		bytes uint64
		last  uint64
		size  uint64
		ok    bool
	}{
		{0, 2, 8, true}, {8, 2, 8, true}, {9, 3, 12, true}, {12, 3, 12, true},
		{13, 0, 0, false}, {16, 0, 0, false}, {1 << 60, 0, 0, false}, // the last segment is not complete
	} {
		if h, ok := q.Head(c.bytes); ok != c.ok || (ok && (h.Last != c.last || h.Bytes != c.size)) {
			t.Errorf("the head of %d bytes: %+v, %v, want the first %d", c.bytes, h, ok, c.last)
		}
	}
	if h, _ := q.Head(9); !h.Newest.Equal(at) {
		t.Errorf("its newest is of %v, want %v", h.Newest, at)
	}
	g.do(Purge{1, 3, nil})
	if q.First() != 4 || q.NextSeq() != 5 || q.Bytes() != 4 {
		t.Errorf("after removing the head: first %d, next %d, %d bytes", q.First(), q.NextSeq(), q.Bytes())
	}
	g.do(Purge{1, 4, nil})
	if q.First() != 5 || len(q.List(nil, 0, 9)) != 0 {
		t.Errorf("an empty stream begins with %d, want 5", q.First())
	}
}

// A segment also ends after headRuns entries, however small they are.
func TestStreamSegmentEntryLimit(t *testing.T) {
	g := newStream(t, Settings{})
	q := g.state.Queue(1)
	for range headRuns {
		q.push(run{index: q.next, first: q.next, count: 1, live: 1}, nil)
		q.next++
	}
	if h, ok := q.Head(1 << 30); ok {
		t.Errorf("%+v is complete, and nothing is behind it", h)
	}
	for range chunkRuns {
		q.push(run{index: q.next, first: q.next, count: 1, live: 1}, nil)
		q.next++
	}
	if h, ok := q.Head(1 << 30); !ok || h.Last != headRuns {
		t.Errorf("%+v, %v", h, ok)
	}
}

// Since must not skip messages when a new leader's clock is behind.
func TestSeekByTimestampSkipsNoMessagesIfTheClockGoesBackward(t *testing.T) {
	g := newStream(t, Settings{})
	begin := g.now
	for _, late := range []time.Duration{10, 20, 15, 30} {
		g.now = begin.Add(late*time.Second - time.Second)
		g.publish(q1, "m")
	}
	q := g.state.Queue(1)
	for second, want := range map[time.Duration]uint64{0: 1, 10: 1, 11: 2, 20: 2, 21: 4, 30: 4, 31: 5} {
		if got := q.Since(begin.Add(second * time.Second)); got != want {
			t.Errorf("since %d s: %d, want %d", second, got, want)
		}
	}
}

// A replica restored from a snapshot has the same state as a replica that applied every entry.
func TestStreamReplicasAgree(t *testing.T) {
	rng := rand.New(rand.NewPCG(7, 8))
	for range 200 {
		g := newGroup(t)
		other := NewState()
		for range 60 {
			switch n := rng.IntN(10); {
			case n == 0:
				g.do(Configure{1, Settings{Name: "s", Stream: true, MaxLengthBytes: Limit{rng.IntN(2) == 0, rng.Int64N(9)}}})
			case n == 1 && g.state.Queue(1) != nil:
				g.do(Purge{1, rng.Uint64N(g.state.Queue(1).NextSeq()), nil})
			default:
				for range rng.IntN(4) {
					g.b.Add(q1, &Message{Body: make([]byte, rng.IntN(9)), TTL: time.Duration(rng.IntN(3)) - 1, Priority: uint8(rng.IntN(2))})
				}
				g.seal()
			}
			other.Apply(decoded(t, g.index, g.now, g.log[g.index]))
			if rng.IntN(4) == 0 {
				var err error
				if other, err = RestoreState(other.AppendSnapshot(nil)); err != nil {
					t.Fatal(err)
				}
			}
			if other.Hash() != g.state.Hash() {
				t.Fatal("replicas differ")
			}
		}
	}
}

func TestBackwardClockJumpDoesNotMakeAStreamSegmentLookOlder(t *testing.T) {
	g := newStream(t, Settings{})
	g.publish(q1, "aaaa")
	newest := g.now
	g.now = g.now.Add(-48 * time.Hour)
	g.publish(q1, "bbbb")
	g.publish(q1, "cccc")
	if h, ok := g.state.Queue(1).Head(8); !ok || h.Last != 2 || !h.Newest.Equal(newest) {
		t.Errorf("Head = %+v, %v; want the time %v", h, ok, newest)
	}
}

func TestUnusedOffsetsAreNotRemovedMessages(t *testing.T) {
	g := newLevel4Stream(t)
	g.entry(copyStep(t, 0, 110, StreamCopy{}, 100, 101, 102, 109))
	expect := func(name string, from, to, want uint64) {
		t.Helper()
		if got := g.state.RemovedBetween(1, from, to); got != want {
			t.Errorf("%s: %d messages were removed, want %d", name, got, want)
		}
	}
	expect("before the first offset", 1, 101, 0)
	g.do(Purge{Queue: 1, Through: 102})
	expect("from the start", 1, 103, 2)
	expect("from a removed message", 102, 103, 1)
	expect("in a gap", 104, 110, 0)
}

// A backup can have a stored offset that retention had passed. The restored stream's ledger does not count those removals.
func TestMessagesRemovedBeforeABackupCountAsRemoved(t *testing.T) {
	g := newLevel4Stream(t)
	b, err := NewRestoreBuilder(Restore{Queue: 1, Backup: 7, Next: 104})
	if err != nil {
		t.Fatal(err)
	}
	for seq := uint64(101); seq <= 103; seq++ {
		if err := b.Add(&Message{Body: []byte("body"), TTL: NoTTL}, RestoreSpan{Seq: seq, At: 1}); err != nil {
			t.Fatal(err)
		}
		g.entry(b.Seal(seq == 103))
	}
	if got := g.state.RemovedBetween(1, 1, 101); got != 0 {
		t.Errorf("a consumer that subscribed before the restore has missed %d messages, want 0", got)
	}
	for _, first := range []uint64{101, 103} {
		g.do(Purge{Queue: 1, Through: first - 1})
		if got := g.state.RemovedBetween(1, 41, first); got != first-41 {
			t.Errorf("%d messages were removed from 41 to %d, want %d", got, first, first-41)
		}
	}
}
