package peer

import (
	"testing"

	"google.golang.org/grpc/mem"

	"github.com/warrenmq/warren/cluster/log"
)

// largestEntry is the size of the largest possible entry: the largest body (wire.BodySizeMax), two 64 MiB property frames
// (before and after dead-lettering), and 64 MiB for the rest of the batch.
const largestEntry = 512<<20 + 3*64<<20

func TestLargestMessageFitsWithinEverySizeLimit(t *testing.T) {
	for name, limit := range map[string]int{
		"log record": log.MaxEntryBytes, "gRPC message": maxMessageBytes, "append request": maxRequestBytes, "snapshot body": maxBodyBytes,
	} {
		if limit < max(largestEntry, log.MaxEntryBytes) {
			t.Errorf("a %s may have %d bytes, a message %d, a stored entry %d", name, limit, largestEntry, log.MaxEntryBytes)
		}
	}
}

// The chunks share one buffer and the request is never completed, so the test needs little memory.
func TestAppendRequestSizeLimit(t *testing.T) {
	var a appendAssembler
	defer a.reset()
	chunk := &appendChunk{data: mem.BufferSlice{mem.SliceBuffer(make([]byte, chunkBytes))}, more: true}
	for size := chunkBytes; size <= maxRequestBytes+chunkBytes; size += chunkBytes {
		if _, err := a.add(chunk); err != nil {
			if size <= log.MaxEntryBytes {
				t.Errorf("refused at %d bytes: %v", size, err)
			}
			return
		}
	}
	t.Error("no limit is enforced")
}
