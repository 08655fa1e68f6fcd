package queue

import (
	"errors"
	"slices"
	"testing"
	"time"
)

func carriedBodies(bodies ...string) []byte {
	var b Builder
	for _, body := range bodies {
		b.Add([]ID{1}, &Message{TTL: NoTTL, Body: []byte(body)})
	}
	return b.SealCarried()
}

func TestMessagesOfAMixedBatchAreReadAndCompacted(t *testing.T) {
	batch := EncodeMixed(carriedBodies("first", "second", "third"), Unseal{Queue: 1})
	if n, err := MessageCount(batch); n != 3 || err != nil {
		t.Fatalf("%d messages, %v", n, err)
	}
	thin := Thin(batch, []uint32{1})
	for _, b := range [][]byte{batch, thin} {
		if m, err := ReadMessage(b, 1); err != nil || string(m.Body) != "second" {
			t.Errorf("read %q, %v", m.Body, err)
		}
	}
	if gone, err := Thinned(thin, []uint32{0, 1, 2}); err != nil || !slices.Equal(gone, []uint32{0, 2}) {
		t.Errorf("compaction removed %v, %v", gone, err)
	}
	encoded, err := EncodedMessage(batch, 2)
	if m, decodeErr := DecodeMessage(encoded); err != nil || decodeErr != nil || string(m.Body) != "third" {
		t.Errorf("read %q without its batch: %v, %v", m.Body, err, decodeErr)
	}
}

func TestMalformedMixedBatches(t *testing.T) {
	unused := EncodeMixed(carriedBodies("body"), Unseal{Queue: 1})
	cases := [][]byte{unused, EncodeMixed(unused, Unseal{Queue: 1})}
	for n := range unused {
		cases = append(cases, unused[:n])
	}
	for _, batch := range cases {
		if _, err := Decode(batch); !errors.Is(err, ErrMalformed) {
			t.Errorf("% x: %v", batch, err)
		}
	}
}

func TestMessagesBypassTheLengthLimitWhenBatchedWithCommands(t *testing.T) {
	s := NewState()
	settings := Settings{MaxLength: Limit{Set: true, N: 1}, Overflow: RejectPublish}
	s.Apply(Entry{Index: 1, AppendedAt: time.Unix(1, 0), Commands: []Command{Configure{Queue: 1, Settings: settings}}})
	carried, err := openCarried(carriedBodies("a", "b", "c"))
	if err != nil {
		t.Fatal(err)
	}
	s.publishCarried(moment{index: 2}, carried)
	if got := s.Totals().Messages; got != 3 {
		t.Errorf("the queue has %d messages, want 3", got)
	}
}
