package group

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/warrenmq/warren/broker/queue"
)

// wholeChunks reads queue 1 from a sequence number on, checks the messages, and returns the first sequence numbers of the chunks.
func (b backlog) wholeChunks(t *testing.T, from uint64, maxBytes int) (firsts []uint64) {
	t.Helper()
	var cursor queue.StreamCursor
	for {
		into := queue.StreamBuffer{Whole: true}
		must(t, b.group.ReadStream(1, from, &into, maxBytes))
		if len(into.Chunks) == 0 {
			return firsts
		}
		for _, chunk := range into.Chunks {
			for cursor.Reset(&chunk); cursor.Advance(); {
				if !bytes.Equal(cursor.Body(), backlogBody(1, cursor.Seq, b.size)) {
					t.Fatalf("message %d is wrong", cursor.Seq)
				}
			}
			must(t, cursor.Err())
			firsts, from = append(firsts, chunk.First), chunk.Next()
		}
	}
}

func TestAWholeReadReturnsOneChunkPerRun(t *testing.T) {
	for name, c := range map[string]struct {
		queues, each, size, perBatch int
		want                         []uint64
	}{
		"small messages":         {2, 30, 104, 20, []uint64{1, 11, 21}},
		"partial reads":          {8, 9, 20 << 10, 24, []uint64{1, 4, 7}},
		"scattered in the entry": {16, 4, 160 << 10, 32, []uint64{1, 3}},
		"above the limit":        {1, 8, 300 << 10, 8, []uint64{1, 4, 7}},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				w := newWorld(t)
				b := fillBacklog(t, w, true, c.queues, c.each, c.size, c.perBatch)
				for from := uint64(1); from <= uint64(c.each); from++ {
					after, _ := slices.BinarySearch(c.want, from+1)
					b.log.EmptyCaches()
					if got := b.wholeChunks(t, from, 1<<(from%2*20)); !slices.Equal(got, c.want[after-1:]) {
						t.Fatalf("from %d, the chunks start at %v, want %v", from, got, c.want[after-1:])
					}
				}
			})
		})
	}
}

func TestAChunkInPiecesIsAssembledInReservedMemory(t *testing.T) {
	for name, c := range map[string]struct{ queues, each, size, perBatch int }{
		"partial reads":          {8, 9, 20 << 10, 24},
		"scattered in the entry": {16, 4, 160 << 10, 32},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				b := fillBacklog(t, newWorld(t), true, c.queues, c.each, c.size, c.perBatch)
				space, reserved, refusal := make([]byte, maxChunkBytes), 0, error(nil)
				into := queue.StreamBuffer{Whole: true, Reserve: func(bytes int) error {
					reserved += bytes
					return refusal
				}}
				into.Reuse(space)
				must(t, b.group.ReadStream(1, 1, &into, 1))
				if data := into.Chunks[0].Data; &data[0] != &space[0] || reserved != len(data) {
					t.Errorf("a chunk of %d bytes is not in the buffer's memory, of which %d bytes are reserved", len(data), reserved)
				}

				b.log.EmptyCaches()
				into.Reuse(nil)
				refusal = errors.New("no memory")
				if err := b.group.ReadStream(1, 1, &into, 1); err != refusal || len(into.Chunks) > 0 || into.Allocated() > 0 {
					t.Errorf("a refused read returned %v, %d chunks and %d bytes", err, len(into.Chunks), into.Allocated())
				}
			})
		})
	}
}
