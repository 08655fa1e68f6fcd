package queue

import (
	"reflect"
	"runtime"
	"testing"
)

// A Builder allocates memory for each body only once, as part of the final batch.
func TestBuilderAllocatesEachBodyOnce(t *testing.T) {
	for _, c := range []struct{ size, perBatch int }{{1 << 10, 256}, {64 << 10, 1}, {64 << 10, 4}, {600 << 10, 1}, {2 << 20, 1}} {
		m := Message{RoutingKey: "orders", Body: make([]byte, c.size), TTL: NoTTL}
		var builder Builder
		build := func(batches int) {
			for range batches {
				for range c.perBatch {
					builder.Add(one, &m)
				}
				builder.Seal(Session{1, 1}, 1)
			}
		}
		const batches = 10
		build(2) // warm up, so that the builder sizes its next buffer correctly
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		build(batches)
		runtime.ReadMemStats(&after)
		got := int(after.TotalAlloc-before.TotalAlloc) / (batches * c.perBatch)
		t.Logf("%d bodies of %d bytes per batch: %d bytes for each", c.perBatch, c.size, got)
		if limit := c.size + c.size/5; got > limit {
			t.Errorf("more than %d bytes", limit)
		}
	}
}

func TestJoinedBatchEqualsItsParts(t *testing.T) {
	var b Builder
	b.Add([]ID{1}, &Message{Body: []byte("body"), TTL: NoTTL})
	control, publish := EncodeCommands(Settle{Queue: 1, Kind: Ack, Ranges: []Range{{First: 1, Last: 2}}}), b.Seal(Session{1, 1}, 7)
	var want []Command
	for _, part := range [][]byte{control, publish} {
		commands, err := Decode(part)
		if err != nil {
			t.Fatal(err)
		}
		want = append(want, commands...)
	}
	joined := JoinPublish(control, publish)
	if got, err := Decode(joined); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("Decode = %+v, %v; want %+v", got, err, want)
	}
	for _, stored := range [][]byte{joined, CompactBatch(joined, []uint32{0})} {
		if m, err := ReadMessage(stored, 0); err != nil || string(m.Body) != "body" {
			t.Errorf("ReadMessage = %q, %v", m.Body, err)
		}
	}
	for _, other := range [][]byte{nil, control, joined, carriedBodies("a")} {
		if JoinPublish(control, other) != nil {
			t.Errorf("joined % x, which is not the publish batch of a session", other)
		}
	}
}
