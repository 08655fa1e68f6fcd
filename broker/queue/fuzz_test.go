package queue

import (
	"bytes"
	"errors"
	"math"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/level"
)

func seedBatches() [][]byte {
	var b Builder
	b.Add([]ID{1}, &Message{Exchange: "amq.topic", RoutingKey: "a.b", Properties: []byte{0x10, 0, 2}, Body: []byte("hello"), TTL: time.Second})
	b.Add([]ID{2, 1}, &Message{RoutingKey: "q", Priority: 9, TTL: NoTTL})
	b.Add([]ID{1}, &Message{Body: bytes.Repeat([]byte("x"), 300), TTL: NoTTL})
	publish := b.Seal(Session{0x0123456789abcdef, 7}, 42)
	return [][]byte{
		publish,
		b.Seal(Session{1, 1}, 1),
		EncodeCommands(),
		EncodeCommands(
			Configure{1, Settings{VHost: "/", Name: "q"}},
			Configure{1, everySetting()},
			Configure{1, Settings{VHost: "/", Name: "q", unknown: "\xc8\x01\x00\x00\x00z"}},
			Settle{1, Ack, []Range{{First: 1, Last: 100}, {First: 102, Last: 102}, {First: 5, Last: 4}, {First: 0, Last: math.MaxUint64}}, 1000},
			Requeue{1, true, []Range{{First: 101, Last: 101}}}, Seal{1, true, []Range{{First: 7, Last: 9}}}, Unseal{1},
			Purge{1, 200, []Range{{First: 101, Last: 101}}}, Mark{1, 4096, 7}, Forget{1},
			Settle{1, Expire, []Range{{First: 1, Last: 9}}, UnknownBytes}, DeadLettered{1, []Range{{First: 1, Last: 2}, {First: 9, Last: 9}}},
			Held{1, 7, 700}, Level{level.First}),
		EncodeCommands(Renew{1, 2}),
		EncodeCommands(Modify{Queue: 1, Seq: 1, Annotations: annotations("x-a", "b"), NotBefore: 2, Uncounted: true}),
		extendedBatch(),
		restoreSeed(),
		EncodeCommands(deduplicationSeed(4, 1, 2)),
	}
}

// extendedBatch returns a batch with every combination of extensions and stamps, plus one duplicate message.
func extendedBatch() []byte {
	extensions := Extensions(nil).Append(ExtensionMQTT, []byte("a/b")).Append(200, nil)
	var b Builder
	b.Add([]ID{1}, &Message{Body: []byte("extensions"), TTL: NoTTL, Extensions: extensions})
	b.Add([]ID{2, 4}, &Message{Body: []byte("stamp"), TTL: NoTTL, Stamp: &Stamp{Producer: ProducerID{1}, Number: 300, Floor: 7}})
	for range 2 {
		b.Add([]ID{2, 4}, &Message{Blind: []string{"k"}, TTL: 5, Extensions: extensions, Stamp: &Stamp{Producer: ProducerID{15: 2}}})
	}
	return b.Seal(Session{77, 1}, 1)
}

// extendedState has deduplication tables.
func extendedState(t testing.TB) *State {
	s := NewState()
	s.Apply(decoded(t, 1, time.Unix(1, 2), extendedBatch()))
	return s
}

// everySetting returns Settings in which every field is nonzero.
func everySetting() Settings {
	return Settings{
		VHost: "/", Name: "q", Quorum: true,
		MessageTTL: Limit{true, 60_000}, Expires: Limit{true, 3_600_000},
		MaxLength: Limit{true, 0}, MaxLengthBytes: Limit{true, 1 << 40}, Overflow: RejectPublishDLX,
		DeadLetters: true, DeadLetterExchange: "dlx", HasDeadLetterKey: true, DeadLetterKey: "dead", DeadLettersWait: true,
		MaxPriority: 10, DeliveryLimit: Limit{true, 20}, SingleActive: true, ConsumerTimeout: Limit{true, 1_800_000},
		Delays: "later", Stream: true, MaxAge: Limit{true, 604_800_000}, SegmentBytes: Limit{true, 500_000_000}, unknown: "\xc8\x01\x00\x00\x00z",
	}
}

// asQueue clears the stream settings, so that the settings for ordinary queues take effect.
func asQueue(s Settings) Settings {
	s.Stream, s.MaxAge, s.SegmentBytes = false, Limit{}, Limit{}
	return s
}

// fuzzSettings varies the settings by queue, so that a fuzzed batch can reach every path of Apply.
func fuzzSettings(id ID) Settings {
	s := everySetting()
	switch id % 4 {
	case 0:
		return Settings{Name: "plain"}
	case 1:
		s.MaxLength.N, s.Quorum, s.DeliveryLimit.N = 3, false, 1
	case 2:
		s.MaxLength.Set, s.MaxLengthBytes.N = false, 40
	default:
		s.Overflow, s.Deduplication = DropHead, modelWindow
	}
	return s
}

// FuzzDecode checks that any accepted batch re-encodes to the same bytes and can be applied.
func FuzzDecode(f *testing.F) {
	f.Add(ledgerSeed())
	for _, b := range streamSeeds() {
		f.Add(b)
	}
	for _, b := range deduplicatingBatches() {
		f.Add(b)
	}
	for _, b := range append(scheduleSeeds(), presettleSeeds()...) {
		f.Add(b)
	}
	for _, b := range seedBatches() {
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, in []byte) {
		cs, err := Decode(in)
		if err != nil {
			if !errors.Is(err, ErrMalformed) && !errors.Is(err, ErrVersion) && !errors.Is(err, level.ErrUnknown) {
				t.Fatalf("unexpected error: %v", err)
			}
			return
		}
		if in[1] == kindControl && !bytes.Equal(EncodeCommands(cs...), in) {
			t.Fatalf("% x\ncame back as\n% x", in, EncodeCommands(cs...))
		}
		if in[1] == kindPublish && Verify(in) == nil {
			rebuild(t, in, cs[0].(Publish))
		}
		s := NewState()
		for id := range ID(8) {
			s.Apply(Entry{Commands: []Command{Configure{Queue: id + 1, Settings: fuzzSettings(id)}}})
		}
		var b Builder
		b.Add([]ID{1, 2, 3}, &Message{TTL: NoTTL})
		b.Add([]ID{1, 2, 3}, &Message{TTL: 5, Priority: 3, Body: []byte("body")})
		s.Apply(decoded(t, 1, time.Time{}, b.Seal(Session{1, 1}, 1)))
		s.Apply(Entry{Index: 2, Commands: cs})
		restored(t, s)
		s = archivedStream(t).state
		s.Apply(Entry{Index: 100, Commands: cs})
		restored(t, s)
	})
}

// rebuild re-encodes the messages of a batch and checks that they are unchanged.
func rebuild(t *testing.T, in []byte, p Publish) {
	var b Builder
	for _, s := range p.Sections {
		for o := s.First; o < s.First+s.Count; o++ {
			m, err := ReadMessage(in, o)
			if err != nil {
				t.Fatalf("message %d of a verified batch: %v", o, err)
			}
			b.Add(s.Queues, &m)
		}
	}
	out := b.Seal(p.Session, p.Seq)
	if err := Verify(out); err != nil {
		t.Fatalf("built again: %v", err)
	}
	n, _ := MessageCount(in)
	for arrival := range uint32(n) {
		got, err := ReadMessage(out, arrival)
		want, err2 := ReadMessage(in, uint32(b.Arrival(arrival)))
		if err != nil || err2 != nil || !equalMessages(&got, &want) {
			t.Fatalf("message %d: %+v, %v; want %+v, %v", arrival, got, err, want, err2)
		}
	}
}

func FuzzReadMessage(f *testing.F) {
	for _, b := range seedBatches() {
		for o := range uint32(4) {
			f.Add(b, o)
		}
	}
	f.Fuzz(func(t *testing.T, in []byte, ordinal uint32) {
		m, err := ReadMessage(in, ordinal)
		if err != nil {
			return
		}
		if n, err := MessageCount(in); err != nil || int(ordinal) >= n {
			t.Fatalf("message %d of %d, %v", ordinal, n, err)
		}
		encoded, err := EncodedMessage(in, ordinal)
		if alone, decodeErr := DecodeMessage(encoded); err != nil || decodeErr != nil || !equalMessages(&alone, &m) {
			t.Fatalf("%+v is %+v without its batch: %v, %v", m, alone, err, decodeErr)
		}
		var b Builder
		b.Add([]ID{1}, &m)
		got, err := ReadMessage(b.Seal(Session{1, 1}, 1), 0)
		if err != nil || !equalMessages(&got, &m) {
			t.Fatalf("%+v came back as %+v, %v", m, got, err)
		}
	})
}

// FuzzRestore checks that any accepted snapshot is canonical and yields a consistent state.
func FuzzRestore(f *testing.F) {
	f.Add(ledgerGroup(f).state.AppendSnapshot(nil))
	f.Add(presettledState(f).AppendSnapshot(nil))
	f.Add(NewState().AppendSnapshot(nil))
	f.Add(seedState(f).AppendSnapshot(nil))
	f.Add(archivedStream(f).state.AppendSnapshot(nil))
	f.Add(offloadedStream(f).state.AppendSnapshot(nil))
	f.Add(extendedState(f).AppendSnapshot(nil))
	f.Add(deduplicatingState(f).AppendSnapshot(nil))
	f.Add(restoredState(f).AppendSnapshot(nil))
	f.Add(scheduledState(f, 3).AppendSnapshot(nil))
	f.Fuzz(func(t *testing.T, in []byte) {
		s, err := RestoreState(in)
		if err != nil {
			if !errors.Is(err, ErrMalformed) && !errors.Is(err, ErrVersion) && !errors.Is(err, level.ErrUnknown) {
				t.Fatalf("unexpected error: %v", err)
			}
			return
		}
		if out := s.AppendSnapshot(nil); !bytes.Equal(out, in) {
			t.Fatalf("% x\ncame back as\n% x", in, out)
		}
		for id := range s.Queues() {
			q := s.Queue(id)
			checkShape(t, q)
			for after, n := uint64(0), 0; n < 10_000; n += 100 {
				page := q.DeadLetters(after, 100)
				if len(page) == 0 {
					break
				}
				after = page[len(page)-1].Number
			}
			n, seq := uint64(0), uint64(0)
			for n < 10_000 {
				item, ok := q.After(seq)
				if !ok {
					break
				}
				n, seq = n+1, item.Seq
			}
			if n < 10_000 && n != q.Messages() {
				t.Fatalf("queue %d: %d messages found, %d counted", id, n, q.Messages())
			}
			s.Apply(Entry{Index: math.MaxUint64, Commands: []Command{
				Requeue{id, true, []Range{{First: 2, Last: 300}}}, Settle{id, Ack, []Range{{First: 3, Last: 5}, {First: 9, Last: 9}}, 5},
				Settle{id, Reject, []Range{{First: 5, Last: 30}}, UnknownBytes},
				DeadLettered{id, []Range{{First: 2, Last: 3}, {First: 7, Last: 80}}}, Purge{id, math.MaxUint64, []Range{{First: 10, Last: 20}}},
			}})
		}
		restored(t, s)
	})
}

func seedState(t testing.TB) *State { return seedGroup(t).state }

func seedGroup(t testing.TB) *group {
	g := newGroup(t)
	s := g.state
	apply := func(index uint64, at time.Time, batch []byte) {
		g.log[index] = batch
		s.Apply(decoded(t, index, at, batch))
	}
	for _, b := range [][]byte{
		EncodeCommands(Configure{1, Settings{VHost: "/", Name: "q"}}, Configure{2, Settings{VHost: "/", Name: "r"}}, Configure{9, Settings{}}),
		seedBatches()[0],
	} {
		apply(1, time.Unix(1, 2), b)
	}
	var b Builder
	for range 150 {
		b.Add([]ID{2}, &Message{Body: []byte("body"), TTL: NoTTL})
	}
	apply(3, time.Unix(3, 4), b.Seal(Session{5, 1}, 1))
	s.Apply(Entry{Index: 4, Commands: []Command{
		Settle{2, Ack, []Range{{First: 1, Last: 2}, {First: 7, Last: 7}, {First: 90, Last: 120}}, 160},
		Requeue{2, false, []Range{{First: 80, Last: 100}}}, Mark{2, 4096, 0}, Seal{9, false, nil},
		Configure{3, asQueue(everySetting())}, Configure{3, withoutLimit(asQueue(everySetting()))}, Held{3, 2, 20},
	}})
	for i := range 20 {
		b.Add([]ID{3}, &Message{Body: make([]byte, i%3), TTL: time.Duration(i%4) - 1, Priority: uint8(i % 5)})
	}
	apply(5, time.Unix(5, 6), b.Seal(Session{5, 1}, 2))
	s.Apply(Entry{Index: 6, AppendedAt: time.Unix(7, 8), Commands: []Command{
		Requeue{3, true, []Range{{First: 3, Last: 4}, {First: 12, Last: 12}}}, Requeue{3, false, []Range{{First: 4, Last: 6}}},
		Settle{3, Reject, []Range{{First: 4, Last: 4}, {First: 8, Last: 9}}, 3},
		Settle{3, Expire, []Range{{First: 10, Last: 10}, {First: 1, Last: 1}}, 3}, Settle{3, Ack, []Range{{First: 14, Last: 14}}, 2},
		Configure{3, asQueue(everySetting())},
	}})
	b.Add([]ID{3, 9}, &Message{TTL: NoTTL})
	apply(7, time.Unix(7, 10), b.Seal(Session{5, 1}, 3))
	return g
}

func withoutLimit(s Settings) Settings {
	s.MaxLength = Limit{}
	return s
}
