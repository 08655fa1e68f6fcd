package queue

import (
	"math/rand/v2"
	"testing"

	"github.com/warrenmq/warren/broker/level"
)

func streamAtLevel(t *testing.T, n uint64) *group {
	g := newStream(t, Settings{VHost: "/"})
	g.do(Level{n})
	return g
}

// wholeBytes returns the size with which a stream records m from level 5.
func wholeBytes(m *Message) uint64 {
	if m.Extensions.hasStreamEntry() {
		return uint64(len(m.Body))
	}
	return uint64(len(appendMessage(nil, messageFlags(m), m)))
}

// Streams and queues share random batches. The last ones are so large that their sections stay interleaved.
func TestStreamRecordsWholeMessagesAndQueueRecordsBodies(t *testing.T) {
	for seed := range uint64(100) {
		rng, g := rand.New(rand.NewPCG(seed, 0)), streamAtLevel(t, level.Fifth)
		g.do(Configure{2, Settings{VHost: "other", Name: "q"}})
		var whole, bodies, owned uint64
		if seed >= 96 {
			bodies = maxReorderedBytes
			g.b.Add([]ID{2}, &Message{Body: make([]byte, bodies), TTL: NoTTL})
		}
		kinds := [][]int{{0}, {0, 1}, {2, 3}, {0, 1, 2, 3}}[seed%4]
		for range 1 + rng.IntN(30) {
			m := Message{RoutingKey: "key", Properties: make([]byte, rng.IntN(300)), Body: make([]byte, 3+rng.IntN(200)), TTL: NoTTL}
			to := [][]ID{{1}, {2}, {1, 2}}[rng.IntN(3)]
			switch kinds[rng.IntN(len(kinds))] {
			case 1:
				m.Extensions, to = Extensions(nil).AppendOwner(7), q1
				owned += wholeBytes(&m)
			case 2:
				m = Message{Properties: []byte{0, 0}, Body: m.Body, TTL: NoTTL, Extensions: new(StreamEntry).AppendTo(nil)}
			case 3:
				m.Extensions, to = (&StreamEntry{Records: 3}).AppendTo(nil), q1
			}
			g.b.Add(to, &m)
			if to[0] == 1 {
				whole += wholeBytes(&m)
			}
			if to[len(to)-1] == 2 {
				bodies += uint64(len(m.Body))
			}
		}
		g.seal()
		for _, s := range []*State{g.state, restored(t, g.state)} {
			if u := s.Usage(); u.VHosts["/"] != whole || u.VHosts["other"] != bodies || u.Owners[7] != owned {
				t.Fatalf("seed %d: usage %+v, want %d bytes in the stream, %d of them owned, and %d in the queue", seed, u, whole, owned, bodies)
			}
		}
		g.do(Purge{1, 1000, nil})
		if u := g.state.Usage(); g.state.Totals().Bytes != bodies || len(u.Owners) > 0 {
			t.Fatalf("seed %d: usage %+v after retention has removed everything", seed, u)
		}
	}
}

func TestRaisingTheLevelKeepsRecordedSizes(t *testing.T) {
	g := streamAtLevel(t, level.Fourth)
	m := Message{Properties: make([]byte, 1000), Body: []byte("body"), TTL: NoTTL}
	add := func() {
		g.b.Add(q1, &m)
		g.seal()
	}
	add()
	g.do(CloseSegment{1, 1})
	g.do(CommitSegment{Queue: 1, Number: 1})
	add()
	g.do(Level{level.Fifth})
	q := g.state.Queue(1)
	if _, complete := q.Head(100); q.Bytes() != 8 || complete {
		t.Fatalf("a segment and a run from level 4 have %d bytes, want their bodies' 8", q.Bytes())
	}
	add()
	add()
	g.do(CloseSegment{1, 3})
	g.do(CommitSegment{Queue: 1, Number: 2})
	if h, _ := q.Head(100); h.Last != 3 || h.Bytes != 8+wholeBytes(&m) || q.Bytes() != 8+2*wholeBytes(&m) {
		t.Errorf("the stream has %d bytes and the head %+v, with new messages of %d bytes", q.Bytes(), h, wholeBytes(&m))
	}
}

// The source of a backup may have counted only bodies. A larger size would make retention remove messages that the backup has.
func TestRestoredMessagesCountWithTheirBodies(t *testing.T) {
	for _, body := range []string{"body", ""} {
		for _, next := range []uint64{0, 11} { // renumbered, and with their offsets
			g := streamAtLevel(t, level.Fifth)
			m := Message{Properties: make([]byte, 1000), Body: []byte(body), TTL: NoTTL}
			b, err := NewRestoreBuilder(Restore{Queue: 1, Backup: 7, Next: next})
			if err != nil {
				t.Fatal(err)
			}
			for seq := uint64(1); seq <= 10; seq++ {
				if err := b.Add(&m, RestoreSpan{Seq: seq, At: 1}); err != nil {
					t.Fatal(err)
				}
				g.entry(b.Seal(seq == 10))
			}
			q, bodies := g.state.Queue(1), uint64(10*len(body))
			if _, complete := q.Head(100); complete || q.Messages() != 10 || q.Bytes() != bodies {
				t.Fatalf("%d messages of %d bytes, want 10 of %d; a part can be removed: %v", q.Messages(), q.Bytes(), bodies, complete)
			}
			g.b.Add(q1, &m)
			g.seal()
			for _, s := range []*State{g.state, restored(t, g.state)} {
				if got, want := s.Usage().VHosts["/"], bodies+wholeBytes(&m); got != want {
					t.Errorf("usage of %d bytes after a publish, want %d", got, want)
				}
			}
		}
	}
}

func TestCopiedMessagesCountWhole(t *testing.T) {
	g := streamAtLevel(t, level.Fifth)
	m := Message{Properties: make([]byte, 1000), Body: []byte("body"), TTL: NoTTL}
	b, err := NewCopyBuilder(1, 7, 0, 2)
	if err != nil {
		t.Fatal(err)
	}
	if err := b.Add(&m, RestoreSpan{Seq: 1, At: 1}); err != nil {
		t.Fatal(err)
	}
	batch, err := b.SealCopy(StreamCopy{})
	if err != nil {
		t.Fatal(err)
	}
	g.entry(batch)
	if got := g.state.Queue(1).Bytes(); got != wholeBytes(&m) {
		t.Errorf("the copy has %d bytes, want %d", got, wholeBytes(&m))
	}
}

func TestMessagesWithoutBodiesFillASegment(t *testing.T) {
	for name, e := range map[string]Extensions{"AMQP": nil, "stream protocol": new(StreamEntry).AppendTo(nil)} {
		g := streamAtLevel(t, level.Fifth)
		for range 11 {
			g.b.Add(q1, &Message{TTL: NoTTL, Extensions: e})
			g.seal()
		}
		q := g.state.Queue(1)
		_, complete := q.Head(10)
		_, due := q.NextBoundary(SegmentLimits{Bytes: 10, MinBytes: 1000, Runs: 1000}, g.now)
		if !complete || !due {
			t.Errorf("%s: retention has a part to remove: %v; a segment is due: %v", name, complete, due)
		}
	}
}

func TestDuplicatesAddNothingToAStreamsSize(t *testing.T) {
	g := streamAtLevel(t, level.Fifth)
	var want uint64
	for i, id := range []uint64{1, 1, 2} {
		entry := Message{Body: []byte("entry"), TTL: NoTTL, Extensions: (&StreamEntry{Publisher: []byte("p"), ID: id}).AppendTo(nil)}
		other := Message{Properties: make([]byte, 10<<i), TTL: NoTTL}
		g.b.Add(q1, &entry)
		g.b.Add(q1, &other)
		want += wholeBytes(&other)
	}
	g.seal()
	if q := g.state.Queue(1); q.Messages() != 5 || q.Bytes() != want+10 {
		t.Errorf("%d messages of %d bytes, want 5 of %d", q.Messages(), q.Bytes(), want+10)
	}
}
