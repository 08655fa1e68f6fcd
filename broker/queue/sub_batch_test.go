package queue

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"
	"testing"

	"github.com/warrenmq/warren/broker/level"
)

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
	batch := Thin(subBatchSample(new(Builder)), []uint32{2, 3, 5})
	batch = Thin(batch, []uint32{3, 5})
	wantRecord(t, batch, 3, "bbb", 2)
	wantRecord(t, batch, 5, "cc", 1)
	removed, err := Thinned(batch, []uint32{0, 3, 5, 6})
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
