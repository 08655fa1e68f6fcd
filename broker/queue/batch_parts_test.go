package queue

import (
	"bytes"
	"reflect"
	"testing"
)

// exactRanges returns no byte more than it is asked for.
type exactRanges []byte

func (b exactRanges) Size() int { return len(b) }

func (b exactRanges) ReadRange(from, to int) ([]byte, int, error) { return b[from:to:to], 0, nil }

func partialSamples() [][]byte {
	var b Builder
	for i := range 6 {
		b.Add([]ID{ID(1 + i%2)}, &Message{
			Exchange: "e", RoutingKey: "key", Properties: []byte{0, 0}, Body: make([]byte, i*5000), TTL: 1 << 40, Blind: []string{"a", "bb"},
			Priority: 3, Hops: 1, Stamp: &Stamp{Number: 9},
		})
	}
	b.interleaved = false // arrival order, as earlier releases wrote it
	interleaved := b.Seal(Session{1, 1}, 1)
	sample := subBatchSample(&b)
	return [][]byte{sample, interleaved, CompactBatch(interleaved, []uint32{1, 4}), CompactBatch(sample, []uint32{2, 6}), JoinPublish(EncodeCommands(Level{Level: 4}), sample)}
}

// FuzzPartialBatch checks that reading parts of a batch gives the same results as reading the whole batch.
func FuzzPartialBatch(f *testing.F) {
	for _, batch := range partialSamples() {
		for ordinal := range uint32(9) {
			f.Add(batch, ordinal)
		}
	}
	f.Fuzz(func(t *testing.T, batch []byte, ordinal uint32) {
		src := exactRanges(batch)
		got, err := new(MessageReader).ReadPart(src, ordinal)
		encoded, errEncoded := EncodedPart(src, ordinal)
		chunk, _, errChunk := ReadChunkPart(src, ordinal, 1<<20, 3, 1<<20)
		if _, errOpen := openPublish(batch); errOpen != nil {
			return // parts are not validated as strictly, but must not cause a panic
		}
		want, errWant := ReadMessage(batch, ordinal)
		if (err == nil) != (errWant == nil) || !reflect.DeepEqual(got, want) {
			t.Fatalf("ReadPart returned %+v, %v; want %+v, %v", got, err, want, errWant)
		}
		if want, _ := EncodedMessage(batch, ordinal); !bytes.Equal(encoded, want) {
			t.Fatalf("EncodedPart returned %d bytes, %v; want %d", len(encoded), errEncoded, len(want))
		}
		whole, errWhole := ReadChunk(batch, ordinal, 1<<20, 3, 1<<20)
		if errWhole == nil && (errChunk != nil || chunk.First != whole.First || !bytes.HasPrefix(whole.Data, chunk.Data) || chunk.Count == 0) {
			t.Fatalf("ReadChunkPart returned %+v, %v; want a prefix of %+v", chunk, errChunk, whole)
		}
	})
}
