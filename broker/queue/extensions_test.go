package queue

import (
	"bytes"
	"errors"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/level"
)

func TestExtensionsGet(t *testing.T) {
	long := bytes.Repeat([]byte("x"), 300)
	e := Extensions(nil).Append(9, long).Append(ExtensionMQTT, []byte("a/b")).Append(3, nil)
	for tag, want := range map[ExtensionTag][]byte{9: long, ExtensionMQTT: []byte("a/b"), 3: {}, 4: nil, 0: nil} {
		if got, ok := e.Get(tag); ok != (want != nil) || !bytes.Equal(got, want) {
			t.Errorf("Get(%d) = %q, %v; want %q", tag, got, ok, want)
		}
	}
	if n := testing.AllocsPerRun(10, func() { e.Get(3) }); n > 0 {
		t.Errorf("Get allocates %v times", n)
	}
}

func FuzzExtensions(f *testing.F) {
	f.Add([]byte(Extensions(nil).Append(ExtensionMQTT, []byte("a/b")).Append(9, nil)), uint8(9))
	f.Add([]byte{2, 0xff}, uint8(2))
	f.Fuzz(func(t *testing.T, in []byte, tag uint8) {
		m := Message{Extensions: in, TTL: NoTTL}
		m.Extensions.Get(ExtensionTag(tag))
		if m.Validate() != nil {
			return
		}
		var b Builder
		b.Add(one, &m)
		if got, err := ReadMessage(b.Seal(Session{1, 1}, 1), 0); err != nil || !equalMessages(&got, &m) {
			t.Fatalf("%+v came back as %+v, %v", m, got, err)
		}
	})
}

func TestValidateRejectsUndecodableMessages(t *testing.T) {
	for name, m := range map[string]Message{
		"floor above number": {Stamp: &Stamp{Number: 1, Floor: 2}},
		"truncated value":    {Extensions: Extensions{2, 5, 'x'}},
		"missing length":     {Extensions: Extensions{2}},
		"tag 0":              {Extensions: Extensions{0, 0}},
		"tag of the stamp":   {Extensions: Extensions(nil).Append(extensionStamp, nil)},
	} {
		if m.Validate() == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}

func TestDecodedMessageKeepsExtensionsButOmitsTheProducerSequenceNumber(t *testing.T) {
	batch := extendedBatch()
	want := Extensions(nil).Append(ExtensionMQTT, []byte("a/b")).Append(200, nil)
	for ordinal, want := range []Extensions{want, nil, want} {
		check := func(how string, m Message, err error) {
			t.Helper()
			if err != nil || m.Stamp != nil || !bytes.Equal(m.Extensions, want) || (m.Extensions == nil) != (want == nil) {
				t.Errorf("message %d %s: %+v, %v; want extensions %q and no stamp", ordinal, how, m, err, want)
			}
		}
		o := uint32(ordinal)
		m, err := ReadMessage(batch, o)
		check("in its batch", m, err)
		m, err = ReadMessage(CompactBatch(batch, []uint32{o}), o)
		check("after compaction", m, err)
		encoded, _ := EncodedMessage(batch, o)
		m, err = DecodeMessage(encoded)
		check("without its batch", m, err)
	}
}

// The edge uses AddFrom to rebuild unsent batches, so AddFrom must preserve every field of a message.
func TestCopyingABatchKeepsExtensionsAndProducerSequenceNumbers(t *testing.T) {
	var b Builder
	if err := b.AddFrom(extendedBatch(), func(uint32, *Message) bool { return true }); err != nil {
		t.Fatal(err)
	}
	if got := b.Seal(Session{77, 1}, 1); !bytes.Equal(got, extendedBatch()) {
		t.Errorf("copy:\n% x\noriginal:\n% x", got, extendedBatch())
	}
}

func TestVerifyChecksTheExtensionFlagsOfASection(t *testing.T) {
	for _, flags := range []byte{hasStamps, hasExtensions, hasStamps | hasExtensions} {
		batch := extendedBatch()
		batch[len(batch)-5] ^= flags
		if err := Verify(batch); !errors.Is(err, ErrMalformed) {
			t.Errorf("section without flags %d: Verify = %v", flags, err)
		}
	}
}

// A message with extensions raises the state to level 2. The state may still be at level 1 if its log is transient, or if the group lost
// the entry that raised its level.
func TestFirstMessageWithExtensionsUpgradesTheStateToLevel2(t *testing.T) {
	var b Builder
	s := NewState()
	for i, extensions := range []Extensions{nil, Extensions(nil).Append(ExtensionMQTT, nil)} {
		b.Add(one, &Message{TTL: NoTTL, Extensions: extensions})
		n := uint64(i + 1)
		s.Apply(decoded(t, n, time.Time{}, b.Seal(Session{1, 1}, n)))
		if got, want := restored(t, s).Level(), level.First+uint64(i); got != want {
			t.Errorf("extensions %q: level %d, want %d", extensions, got, want)
		}
	}
	snapshot := extendedState(t).AppendSnapshot(nil)
	snapshot[1] = level.First
	if _, err := RestoreState(snapshot); !errors.Is(err, ErrMalformed) {
		t.Errorf("producers in a snapshot of level 1: %v", err)
	}
}

func TestEncodingAndDecodingExtensionsDoesNotAllocatePerMessage(t *testing.T) {
	m := Message{TTL: NoTTL, Extensions: Extensions(nil).Append(ExtensionMQTT, []byte("a/b")), Stamp: &Stamp{Number: 1}}
	var b Builder
	var reader MessageReader
	n := testing.AllocsPerRun(10, func() {
		for range 1000 {
			b.Add(one, &m)
		}
		batch := b.Seal(Session{1, 1}, 1)
		for i := range uint32(1000) {
			if _, err := reader.Read(batch, i); err != nil {
				t.Fatal(err)
			}
		}
	})
	if n > 2 {
		t.Errorf("%v allocations for 1,000 messages, want at most 2", n)
	}
}

// Older releases exempt a message from deduplication only if it has the hop count flag and no DuplicateCheck.
func TestDeduplicationExemptionIsEncodedAsAHopCountOfZero(t *testing.T) {
	m := Message{TTL: NoTTL, DuplicateCheck: NeverDuplicate()}
	var raw rawMessage
	if !raw.parse(appendMessage(nil, messageFlags(&m), &m)) || raw.flags != hasHops || raw.Hops != 0 || raw.check != nil {
		t.Fatalf("stored as %+v", raw)
	}
	if raw.asPublished().DuplicateCheck != NeverDuplicate() {
		t.Error("a copy into another batch loses the exemption")
	}
}
