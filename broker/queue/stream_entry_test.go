package queue

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"reflect"
	"slices"
	"testing"

	"github.com/warrenmq/warren/broker/level"
)

func sampleStreamEntries() []StreamEntry {
	return []StreamEntry{
		{},
		{HasFilter: true, Filter: []byte{}},
		{HasFilter: true, Filter: bytes.Repeat([]byte("f"), 300), Publisher: []byte("p"), ID: math.MaxUint64, HasPrevious: true},
		{Records: math.MaxUint16, Codec: 4, Uncompressed: math.MaxUint32, HasPosition: true, Position: math.MaxUint16 - 1},
		{Publisher: []byte("p"), HasPrevious: true, Generation: math.MaxUint64, Records: 1},
		{Records: 1, HasPosition: true},
	}
}

func TestStreamEntryRoundTrip(t *testing.T) {
	for _, want := range sampleStreamEntries() {
		var got StreamEntry
		e := want.AppendTo(Extensions(nil).Append(ExtensionMQTT, []byte("x")))
		if !e.StreamEntry(&got) || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}

func TestStreamEntryRejectsMalformedValues(t *testing.T) {
	for name, value := range map[string][]byte{
		"empty":                      {},
		"unknown flag":               {64},
		"generation, no publisher":   {32, 1},
		"trailing byte":              {0, 0},
		"truncated filter":           {1, 2, 'a'},
		"empty publisher":            {2, 0, 1},
		"previous without publisher": {4, 1},
		"no records":                 {8, 0, 0, 0},
		"too many records":           {8, 0x80, 0x80, 4, 0, 0},
		"position beyond the end":    {24, 2, 0, 0, 2},
		"position without records":   {16, 0},
	} {
		got := StreamEntry{ID: 1}
		if Extensions(nil).Append(ExtensionStreamEntry, value).StreamEntry(&got) || !reflect.DeepEqual(got, StreamEntry{}) {
			t.Errorf("%s: accepted, or left %+v", name, got)
		}
	}
}

func FuzzStreamEntry(f *testing.F) {
	for _, e := range sampleStreamEntries() {
		value, _ := e.AppendTo(nil).Get(ExtensionStreamEntry)
		f.Add(value)
	}
	f.Fuzz(func(t *testing.T, value []byte) {
		var entry StreamEntry
		e := Extensions(nil).Append(ExtensionStreamEntry, value)
		if e.StreamEntry(&entry) && !bytes.Equal(entry.AppendTo(nil), e) {
			t.Fatalf("% x was encoded again as % x", e, entry.AppendTo(nil))
		}
	})
}

func TestStreamCursorNumbersEntries(t *testing.T) {
	chunk, err := ReadChunk(subBatchSample(new(Builder)), 0, 10, 8, 1000)
	if err != nil {
		t.Fatal(err)
	}
	var c StreamCursor
	var seqs []uint64
	var bodies []string
	for c.Reset(&chunk); c.Advance(); {
		seqs, bodies = append(seqs, c.Seq), append(bodies, string(c.Message(&Message{}).Body))
		if c.IsEntry == (string(c.Body()) == "other") {
			t.Errorf("%q: IsEntry is %v", c.Body(), c.IsEntry)
		}
	}
	if c.Err() != nil || !slices.Equal(seqs, []uint64{10, 11, 14, 16, 17}) || !slices.Equal(bodies, []string{"a", "bbb", "cc", "d", "other"}) {
		t.Errorf("%v, %q, %v", seqs, bodies, c.Err())
	}
	for name, bad := range map[string]StreamChunk{
		"count too low":  {Count: 7, Data: chunk.Data},
		"count too high": {Count: 9, Data: chunk.Data},
		"truncated":      {Count: 8, Data: chunk.Data[:len(chunk.Data)-1]},
	} {
		for c.Reset(&bad); c.Advance(); {
		}
		if c.Err() == nil {
			t.Errorf("%s: no error", name)
		}
	}
}

func FuzzStreamCursor(f *testing.F) {
	chunk, _ := ReadChunk(subBatchSample(new(Builder)), 0, 1, 8, 1000)
	f.Add(chunk.Data, chunk.Count)
	f.Fuzz(func(t *testing.T, data []byte, count uint32) {
		var c StreamCursor
		next := uint64(1)
		for c.Reset(&StreamChunk{First: 1, Count: count, Data: data}); c.Advance(); next += uint64(max(c.Entry.Records, 1)) {
			if c.Seq != next {
				t.Fatalf("entry %d follows the entries before %d", c.Seq, next)
			}
		}
		if c.Err() == nil && next != 1+uint64(count) {
			t.Fatalf("the cursor ended at %d in a chunk of %d", next, count)
		}
	})
}

func encodedEntry(e StreamEntry, bodyBytes int) []byte {
	m := Message{Properties: []byte{0, 0}, Body: make([]byte, bodyBytes), TTL: NoTTL, Extensions: e.AppendTo(nil)}
	return appendMessage(nil, messageFlags(&m), &m)
}

func TestPlainEntriesAreSingleMessagesWithSmallBodies(t *testing.T) {
	named := StreamEntry{Publisher: []byte("p"), ID: 300, Filter: []byte("f"), HasFilter: true}
	for _, c := range []struct {
		entry     StreamEntry
		bodyBytes int
		want      bool
	}{{named, 0, true}, {named, 128, true}, {StreamEntry{}, 1<<14 - 1, true}, {StreamEntry{}, 1 << 14, false}, {StreamEntry{Records: 2}, 8, false}} {
		if _, got := findPlainEntry(encodedEntry(c.entry, c.bodyBytes)); got != c.want {
			t.Errorf("%+v with %d bytes: got %t, want %t", c.entry, c.bodyBytes, got, c.want)
		}
	}
}

func FuzzPlainEntryDecodesLikeAnyMessage(f *testing.F) {
	for _, size := range []int{0, 127, 128} {
		b := encodedEntry(StreamEntry{Publisher: []byte("p"), ID: 7}, size)
		f.Add(b)
		f.Add(b[:len(b)-1])
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		e, ok := findPlainEntry(b)
		if !ok {
			return
		}
		var got, want rawMessage
		e.decode(b, &got)
		parsed := want.parse(b)
		value, _ := want.Extensions.Get(ExtensionStreamEntry)
		same := reflect.DeepEqual(got.toMessage(), want.toMessage()) && got.end == want.end && bytes.Equal(e.value(b), value)
		if !parsed || !same || want.Ordinals() != 1 {
			t.Fatalf("%x: got %+v, want %+v (%t)", b, got, want, parsed)
		}
	})
}

func entryMessage(body string, e StreamEntry) *Message {
	return &Message{Properties: []byte{0, 0}, Body: []byte(body), TTL: NoTTL, Extensions: e.AppendTo(nil)}
}

// subBatchSample returns a batch in which queue 1 has the ordinals 0 ("a"), 1 to 3 ("bbb"), 4 and 5 ("cc") and 6 ("d"), and queue 2 has 7.
func subBatchSample(b *Builder) []byte {
	b.Add([]ID{1}, entryMessage("a", StreamEntry{}))
	b.Add([]ID{2}, &Message{Body: []byte("other"), TTL: NoTTL})
	b.Add([]ID{1}, entryMessage("bbb", StreamEntry{Records: 3, Codec: 1, Uncompressed: 90}))
	b.Add([]ID{1}, entryMessage("cc", StreamEntry{Records: 2}))
	b.Add([]ID{1}, entryMessage("d", StreamEntry{}))
	return b.Seal(Session{1, 1}, 1)
}

func verifiedPublish(t *testing.T, batch []byte) Publish {
	t.Helper()
	if err := Verify(batch); err != nil {
		t.Fatal(err)
	}
	commands, err := Decode(batch)
	if err != nil {
		t.Fatal(err)
	}
	return commands[0].(Publish)
}

func wantRecord(t *testing.T, batch []byte, ordinal uint32, body string, position uint16) {
	t.Helper()
	m, err := ReadMessage(batch, ordinal)
	var e StreamEntry
	if err != nil || !m.Extensions.StreamEntry(&e) || string(m.Body) != body || e.Position != position || e.HasPosition != (len(body) > 1) {
		t.Errorf("ordinal %d: %q, %+v, %v; want %q at position %d", ordinal, m.Body, e, err, body, position)
	}
}

func TestSubBatchHasOneOrdinalPerRecord(t *testing.T) {
	var b Builder
	batch := subBatchSample(&b)
	c := verifiedPublish(t, batch)
	if s := c.Sections[0]; s.Count != 7 || s.Bytes != 7 || !s.SubBatches || s.Sequenced || c.Sections[1].SubBatches || c.Level() != level.Fourth {
		t.Errorf("sections %+v at level %d", c.Sections, c.Level())
	}
	for ordinal, position := range []uint16{0, 0, 1, 2, 0, 1, 0} {
		wantRecord(t, batch, uint32(ordinal), []string{"a", "bbb", "bbb", "bbb", "cc", "cc", "d"}[ordinal], position)
	}
	for ordinal, want := range []int{0, 2, 2, 2, 3, 3, 4, 1} {
		if got := b.Arrival(uint32(ordinal)); got != want {
			t.Errorf("Arrival(%d) = %d, want %d", ordinal, got, want)
		}
	}
}

func TestBuilderCountsTheOffsetsOfASubBatch(t *testing.T) {
	var b Builder
	to, m := []ID{1}, entryMessage("x", StreamEntry{Records: 65535})
	bound := b.Bytes() + MaxAddedBytes(to, m)
	b.Add(to, m)
	size := b.Bytes()
	if batch := b.Seal(Session{1, 1}, 1); len(batch) != size || size > bound {
		t.Errorf("the batch has %d bytes; Bytes returned %d, and the bound was %d", len(batch), size, bound)
	}
}

func TestNamedPublisherNeedsLevelFour(t *testing.T) {
	var b Builder
	b.Add([]ID{1}, &Message{TTL: NoTTL, Stamp: &Stamp{}})
	b.Add([]ID{2}, entryMessage("a", StreamEntry{Publisher: []byte("p"), ID: 4}))
	batch := b.Seal(Session{1, 1}, 1)
	if c := verifiedPublish(t, batch); c.Sections[0].Sequenced || !c.Sections[1].Sequenced || c.Level() != level.Fourth {
		t.Errorf("sections %+v at level %d", c.Sections, c.Level())
	}
	batch[len(batch)-5] &^= hasSequences
	if err := Verify(batch); !errors.Is(err, ErrMalformed) {
		t.Errorf("Verify without the section flag: %v", err)
	}
}

func TestSealMakesSectionsContiguous(t *testing.T) {
	var b Builder
	for range 2 { // the second batch reuses the buffer
		for i := range 30 {
			b.Add([]ID{ID(1 + i%3)}, &Message{Body: bytes.Repeat([]byte{byte(i)}, i+1), TTL: NoTTL})
		}
		batch := b.Seal(Session{1, 1}, 1)
		verifiedPublish(t, batch)
		p, _ := openPublish(batch)
		end := publishHead
		for ordinal := range uint32(30) {
			m, err := p.message(ordinal)
			if err != nil || p.offset(ordinal) != end || int(m.Body[0]) != b.Arrival(ordinal) {
				t.Fatalf("ordinal %d is at %d, want %d; body %v, error %v", ordinal, p.offset(ordinal), end, m.Body, err)
			}
			end = m.end
		}
	}
}

func TestCompactionKeepsASubBatchOnceWithItsPositions(t *testing.T) {
	batch := CompactBatch(subBatchSample(new(Builder)), []uint32{2, 3, 5})
	batch = CompactBatch(batch, []uint32{3, 5})
	wantRecord(t, batch, 3, "bbb", 2)
	wantRecord(t, batch, 5, "cc", 1)
	removed, err := CompactedOrdinals(batch, []uint32{0, 3, 5, 6})
	if err != nil || !slices.Equal(removed, []uint32{0, 6}) || bytes.Count(batch, []byte("bbb")) != 1 {
		t.Errorf("removed %v, %v; batch %q", removed, err, batch)
	}
}

func TestCopyingDoesNotMultiplyASubBatch(t *testing.T) {
	batch := subBatchSample(new(Builder))
	var b Builder
	var asked []uint32
	err := b.AddFrom(batch, func(ordinal uint32, _ *Message) bool {
		asked = append(asked, ordinal)
		return true
	})
	if err != nil || !slices.Equal(asked, []uint32{0, 1, 4, 6, 7}) || !bytes.Equal(b.Seal(Session{1, 1}, 1), batch) {
		t.Errorf("AddFrom asked for %v and returned %v, or the copy differs", asked, err)
	}
	encoded, _ := EncodedMessage(batch, 1)
	if err := b.AddEncoded([]ID{1}, encoded); !errors.Is(err, errSubBatchCopy) {
		t.Errorf("AddEncoded: %v", err)
	}
	for _, ordinal := range []uint32{1, 2} {
		m, _ := ReadMessage(batch, ordinal)
		if m.Validate() == nil {
			t.Errorf("the record at ordinal %d can be published again", ordinal)
		}
		m.ClearPosition()
		if err := m.Validate(); err != nil || m.Ordinals() != 3 {
			t.Errorf("after ClearPosition: %d ordinals, %v", m.Ordinals(), err)
		}
	}
}

func TestValidateRejectsUnstorableStreamEntries(t *testing.T) {
	stamped := entryMessage("a", StreamEntry{Records: 2})
	stamped.Stamp = &Stamp{}
	for name, err := range map[string]error{
		"several queues": entryMessage("a", StreamEntry{Records: 2}).ValidateFor([]ID{1, 2}),
		"stamp":          stamped.Validate(),
		"long publisher": entryMessage("a", StreamEntry{Publisher: make([]byte, MaxStreamName+1)}).Validate(),
		"empty value":    (&Message{Extensions: Extensions(nil).Append(ExtensionStreamEntry, nil)}).Validate(),
	} {
		if err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}

func TestVerifyRejectsWrongOrdinalsOfASubBatch(t *testing.T) {
	for _, change := range [][2]uint32{{1, 0}, {3, 4}, {4, 3}, {6, 5}} {
		batch := subBatchSample(new(Builder))
		p, _ := openPublish(batch)
		binary.LittleEndian.PutUint32(p.offsets[4*change[0]:], uint32(p.offset(change[1])))
		if err := Verify(batch); !errors.Is(err, ErrMalformed) {
			t.Errorf("ordinal %d with the offset of %d: %v", change[0], change[1], err)
		}
	}
}

func TestReadChunkReturnsWholeEntries(t *testing.T) {
	batch := subBatchSample(new(Builder))
	for _, c := range []struct {
		ordinal, count uint32
		maxBytes       int
		first, next    uint64
	}{
		{0, 7, 1000, 100, 107},
		{0, 7, 0, 100, 101},
		{3, 4, 1000, 101, 107},
		{2, 5, 0, 101, 104},
		{0, 2, 1000, 100, 104},
		{4, 2, 1000, 104, 106},
	} {
		chunk, err := ReadChunk(batch, c.ordinal, 100+uint64(c.ordinal), c.count, c.maxBytes)
		var cursor StreamCursor
		for cursor.Reset(&chunk); cursor.Advance(); {
		}
		if err != nil || cursor.Err() != nil || chunk.First != c.first || chunk.Next() != c.next {
			t.Errorf("%+v: chunk from %d to %d, errors %v and %v", c, chunk.First, chunk.Next(), err, cursor.Err())
		}
	}
}
