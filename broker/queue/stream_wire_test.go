package queue

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"hash/crc32"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

func wireTestMessage(e StreamEntry, body string) Message {
	return Message{TTL: NoTTL, Properties: []byte{0, 0}, Body: []byte(body), Extensions: e.AppendTo(nil)}
}

func wireTestChunk(messages ...Message) StreamChunk {
	c := StreamChunk{First: 7, At: 9}
	for _, m := range messages {
		c.Data, c.Count = appendMessage(c.Data, messageFlags(&m), &m), c.Count+uint32(m.Ordinals())
	}
	return c
}

// checkWireForm compares a chunk's wire form with the stream protocol's encoding of its messages, and converts it back.
func checkWireForm(t *testing.T, c, wire *StreamChunk) {
	t.Helper()
	var want []byte
	var filters, got []string
	var cursor StreamCursor
	entries, subBatch := 0, false
	for cursor.Reset(c); cursor.Advance(); entries++ {
		e := cursor.Entry
		be := binary.BigEndian
		if e.Records > 0 {
			want = be.AppendUint32(be.AppendUint16(append(want, 0x80|e.Codec<<4), e.Records), e.Uncompressed)
		}
		want = append(be.AppendUint32(want, uint32(len(cursor.Body()))), cursor.Body()...)
		filters, subBatch = append(filters, string(e.Filter)), subBatch || e.Records > 0
	}
	if !bytes.Equal(wire.Data, want) || int(wire.Entries) != entries || wire.CRC != crc32.ChecksumIEEE(want) ||
		wire.HasSubBatch() != subBatch {
		t.Fatalf("the wire form is %+v, want %d entries: % x", wire, entries, want)
	}
	matched := wire.AnyFilterValue(func(value []byte) bool {
		got = append(got, string(value))
		return false
	})
	if matched || !slices.Equal(slices.Compact(got), slices.Compact(filters)) {
		t.Fatalf("the filter values are %q, want %q", got, filters)
	}
	back, err := wire.ToMessages(make([]byte, wire.MessageBytes()))
	if err != nil || !bytes.Equal(back.Data, c.Data) || back.First != c.First || back.Count != c.Count ||
		back.At != c.At || back.Entries != 0 {
		t.Fatalf("converted back to %+v, %v; want %+v", back, err, c)
	}
}

func randomWireMessages(r *rand.Rand) (messages []Message) {
	var e StreamEntry
	for range 1 + r.IntN(30) {
		if len(e.Publisher) > 0 {
			e.Previous, e.HasPrevious, e.ID = e.ID, true, e.ID+1
		}
		e.Records, e.Codec, e.Uncompressed = 0, 0, 0
		switch r.IntN(12) {
		case 0:
			e = sampleStreamEntries()[r.IntN(3)]
		case 1:
			e.Filter, e.HasFilter = []byte{byte('a' + r.IntN(3))}, true
		case 2:
			e.Publisher, e.ID, e.Generation = []byte("publisher"), r.Uint64()>>r.IntN(64), r.Uint64N(2)
		case 3:
			e.Records, e.Codec, e.Uncompressed = uint16(1+r.IntN(3)), uint8(r.IntN(5)), r.Uint32()
		}
		m := wireTestMessage(e, string(bytes.Repeat([]byte{byte(r.Uint32())}, r.IntN(1<<r.IntN(16)))))
		switch r.IntN(12) {
		case 0:
			m.Extensions = e.AppendTo(Extensions(nil).Append(extensionOwner, []byte("12345678"))).Append(99, []byte("after"))
		case 1:
			m.TTL, m.HasPriority, m.Hops, m.Blind, m.Exchange, m.RoutingKey = time.Hour, true, 2, []string{"a", "bc"}, "x", "key"
		case 2:
			m.Properties = []byte{1, 2}
		}
		messages = append(messages, m)
	}
	return messages
}

func TestWireFormIsLossless(t *testing.T) {
	for seed := range uint64(300) {
		c := wireTestChunk(randomWireMessages(rand.New(rand.NewPCG(seed, 0)))...)
		wire, ok := c.ToWire(nil, nil)
		if !ok {
			t.Fatalf("seed %d: no wire form", seed)
		}
		checkWireForm(t, &c, &wire)
	}
}

func TestWireFormKeepsIDsThatGrowOrWrap(t *testing.T) {
	for _, id := range []uint64{0, 1<<14 - 150, 1<<63 - 150, math.MaxUint64 - 150} {
		var messages []Message
		for i := range uint64(300) {
			e := StreamEntry{Publisher: []byte("p"), ID: id + i, Generation: id}
			if i > 0 {
				e.Previous, e.HasPrevious = e.ID-1, true
			}
			messages = append(messages, wireTestMessage(e, "a"))
		}
		c := wireTestChunk(messages...)
		wire, _ := c.ToWire(nil, nil)
		checkWireForm(t, &c, &wire)
	}
}

func TestRepeatedEnvelopesTakeNoSpace(t *testing.T) {
	var anonymous, named []Message
	for id := range uint64(1000) {
		e := StreamEntry{Filter: []byte("f"), HasFilter: true, Publisher: []byte("p"), ID: id + 5, Previous: id + 4, HasPrevious: true}
		anonymous, named = append(anonymous, wireTestMessage(StreamEntry{}, "a")), append(named, wireTestMessage(e, "a"))
	}
	for want, messages := range map[string][]Message{"c0bb01": anonymous, "d2b402030266050601700504": named} {
		c := wireTestChunk(messages...)
		if wire, _ := c.ToWire(nil, nil); hex.EncodeToString(wire.Envelopes) != want {
			t.Errorf("the envelopes are %x, want %s", wire.Envelopes, want)
		}
	}
}

func TestChunksWithoutAWireForm(t *testing.T) {
	entry := wireTestMessage(StreamEntry{}, "a")
	one, miscounted := wireTestChunk(entry), wireTestChunk(entry, entry)
	miscounted.Count--
	for name, c := range map[string]StreamChunk{
		"empty":            {},
		"another protocol": wireTestChunk(entry, Message{Body: []byte("b")}),
		"unknown codec":    wireTestChunk(wireTestMessage(StreamEntry{Records: 1, Codec: 8}, "a")),
		"too many entries": {Count: 1 << 16, Data: bytes.Repeat(one.Data, 1<<16)},
		"wrong count":      miscounted,
	} {
		if wire, ok := c.ToWire(nil, nil); ok {
			t.Errorf("%s: converted to %d entries", name, wire.Entries)
		}
	}
	wire, _ := one.ToWire(nil, nil)
	var cursor StreamCursor
	if cursor.Reset(&wire); cursor.Advance() || cursor.Err() != errWireForm {
		t.Errorf("a cursor on the wire form ended with %v", cursor.Err())
	}
}

func FuzzWireChunk(f *testing.F) {
	for seed := range uint64(8) {
		c := wireTestChunk(randomWireMessages(rand.New(rand.NewPCG(seed, 0)))...)
		wire, _ := c.ToWire(nil, nil)
		f.Add(c.Data, []byte(nil), c.Count, uint16(0))
		f.Add(wire.Data, wire.Envelopes, wire.Count, wire.Entries)
	}
	f.Fuzz(func(t *testing.T, data, envelopes []byte, count uint32, entries uint16) {
		c := StreamChunk{Count: count, Data: data, Envelopes: envelopes, Entries: entries}
		c.AnyFilterValue(func([]byte) bool { return false })
		if c.MessageBytes() > 1<<20 {
			return
		}
		c, err := c.ToMessages(make([]byte, c.MessageBytes()))
		if wire, ok := c.ToWire(nil, nil); ok && err == nil {
			checkWireForm(t, &c, &wire)
		}
	})
}
