package queue

import (
	"bytes"
	"testing"
	"time"
)

// useSmallChunks shrinks chunks for the duration of the test, so that short queues are packed too.
func useSmallChunks(t testing.TB, runs, unpacked int) {
	before := [...]int{chunkRuns, newChunks, tailRuns, groupOpenChunks, maxGroupOpenChunks}
	t.Cleanup(func() {
		chunkRuns, newChunks, tailRuns, groupOpenChunks, maxGroupOpenChunks = before[0], before[1], before[2], before[3], before[4]
	})
	chunkRuns, newChunks, tailRuns, groupOpenChunks, maxGroupOpenChunks = runs, unpacked, 1, 2, 3
}

// Messages published one at a time, with distinct timestamps, take only a few bytes each.
func TestUnbatchedMessagesUseLittleMemory(t *testing.T) {
	const n = 500_000
	before := heap()
	s := NewState()
	p := Publish{Session: Session{1, 1}, Sections: []Section{{Queues: one, Count: 1, Bytes: 1000}}}
	for i := range int64(n) {
		p.Seq++
		s.Apply(Entry{Index: 3 * p.Seq, AppendedAt: time.Unix(1_700_000_000, i*1_234_567), Commands: []Command{p}})
	}
	if each := float64(heap()-before) / n; each > 16 {
		t.Errorf("%.1f bytes for each message", each)
	}
	q := s.Queue(1)
	if q.Messages() != n || q.Bytes() != 1000*n {
		t.Errorf("%d messages of %d bytes", q.Messages(), q.Bytes())
	}
	for _, seq := range []uint64{1, 2, 64, 65, n / 2, n - 1, n, 3} {
		it, ok := q.Lookup(seq)
		if !ok || it.Ref != (Ref{Index: 3 * seq, Ordinal: 0}) || !it.At.Equal(time.Unix(1_700_000_000, int64(seq-1)*1_234_567)) {
			t.Errorf("message %d is %+v, %v", seq, it, ok)
		}
	}
}

// Range queries return the same results whichever chunks are packed.
func TestRangeQueriesWorkOnPackedChunks(t *testing.T) {
	useSmallChunks(t, 4, 1)
	q := backlog(t, 100, 1).Queue(1)
	for first := uint64(0); first < 103; first += 3 {
		for last := first; last < 110; last += 5 {
			if n, want := q.live(Range{First: first, Last: last}), min(last, 100)+1-min(max(first, 1), min(last, 100)+1); n != want {
				t.Fatalf("%d messages from %d to %d, want %d", n, first, last, want)
			}
		}
		if seq := q.Since(time.Unix(int64(first), -1)); seq != min(first, 100)+1 {
			t.Fatalf("the first message since second %d is %d", first, seq)
		}
	}
}

// A snapshot is the same whichever chunks are packed.
func TestSnapshotsOfPackedChunks(t *testing.T) {
	s := backlog(t, 5000, 1)
	whole := s.AppendSnapshot(nil)
	again := restored(t, s)
	for seq := uint64(1); seq <= 5000; seq += 700 {
		s.Queue(1).Lookup(seq)
	}
	for n := range again.queues[1].chunks {
		again.queues[1].at(n)
	}
	if !bytes.Equal(s.AppendSnapshot(nil), whole) || !bytes.Equal(again.AppendSnapshot(nil), whole) {
		t.Error("they differ")
	}
}

// Two consumers requeue alternate messages that were published alone or in small batches.
func TestRequeuedRunsShareTheirCounts(t *testing.T) {
	for _, s := range []*State{backlog(t, 60, 1), backlog(t, 60, 4)} {
		q := s.Queue(1)
		for _, first := range []uint64{1, 2} {
			for seq := first; seq < q.NextSeq(); seq += 2 {
				q.requeue(Range{First: seq, Last: seq}, true)
			}
		}
		q.requeue(Range{First: 7, Last: 7}, true)
		distinct := map[*extra]bool{}
		for _, x := range q.at(0).extras {
			distinct[x] = true
		}
		if len(distinct) != 2 {
			t.Errorf("the runs have %d extras, want 2", len(distinct))
		}
		for it, ok := q.After(0); ok; it, ok = q.After(it.Seq) {
			if (it.Returned == 1) == (it.Seq == 7) {
				t.Errorf("message %d was requeued %d times", it.Seq, it.Returned)
			}
		}
	}
}
