//go:build !race

// These tests cannot run with the race detector, which makes sync.Pool drop buffers at random.

package peer

import (
	"runtime"
	"testing"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"
)

// wantAllocations fails the test if an average call of f exceeds the given limit on allocated objects or bytes.
func wantAllocations(t *testing.T, what string, objects, bytes int, f func()) {
	t.Helper()
	const runs = 100
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	gotObjects := int(testing.AllocsPerRun(runs, f))
	runtime.ReadMemStats(&after)
	gotBytes := int(after.TotalAlloc-before.TotalAlloc) / (runs + 1)
	t.Logf("%s: %d objects, %d bytes", what, gotObjects, gotBytes)
	if gotObjects > objects || gotBytes > bytes {
		t.Errorf("%s allocates %d objects and %d bytes, want at most %d and %d", what, gotObjects, gotBytes, objects, bytes)
	}
}

func TestReplicationAllocatesEachPayloadOnce(t *testing.T) {
	const entries, size = 4, 128 << 10
	r := &raft.AppendEntriesRequest{Term: 2, PrevLogEntry: 7, PrevLogTerm: 2, LeaderCommitIndex: 7}
	for i := range uint64(entries) {
		r.Entries = append(r.Entries, &raft.Log{Index: 8 + i, Term: 2, Data: make([]byte, size)})
	}
	wantAllocations(t, "encoding", 24, 4<<10, func() { encodeAppend(r)[0].MarshalFrame() })

	data := received(encodeAppend(r)[0].MarshalFrame().Materialize())
	wantAllocations(t, "decoding", 28, entries*size+16<<10, func() {
		var chunk appendChunk
		var assembler appendAssembler
		if err := chunk.UnmarshalFrame(data); err != nil {
			t.Fatal(err)
		}
		if got, err := assembler.add(&chunk); err != nil || len(got.Entries) != entries {
			t.Fatalf("decoding failed: %v", err)
		}
	})
}

func TestForwardingAllocatesEachPayloadOnce(t *testing.T) {
	const size = 200_000
	messages := payloadMessages(size)
	publish, deliveries := messages[0], messages[2]
	wantAllocations(t, "encoding a publish", 6, 4<<10, func() {
		if _, err := Codec().Marshal(publish); err != nil {
			t.Fatal(err)
		}
	})
	for what, m := range map[string]proto.Message{"decoding a publish": publish, "decoding deliveries": deliveries} {
		wire, err := proto.Marshal(m)
		if err != nil {
			t.Fatal(err)
		}
		data := received(wire)
		wantAllocations(t, what, 4, size+16<<10, func() {
			if err := Codec().Unmarshal(data, m); err != nil {
				t.Fatal(err)
			}
		})
	}
}

func TestBufferPoolReusesBuffers(t *testing.T) {
	var pool bufferPool
	for _, size := range []int{0, 1, 1025, 16 << 10, 16<<10 + 1, 1 << maxPooledShift} {
		wantAllocations(t, "a pooled buffer", 0, size/4+4<<10, func() {
			b := pool.Get(size)
			if len(*b) != size {
				t.Fatalf("Get(%d) returned %d bytes", size, len(*b))
			}
			pool.Put(b)
		})
	}
	huge := pool.Get(1<<maxPooledShift + 1)
	pool.Put(huge)
	if pool.Get(1<<maxPooledShift) == huge {
		t.Error("a buffer above the size limit was pooled")
	}
}
