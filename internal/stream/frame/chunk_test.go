package frame

import (
	"fmt"
	"testing"
)

const (
	five           = "\x00\x00\x00\x00\x00\x00\x00\x05"
	trackedOffset  = "\x01\x01c" + five
	trackedInDelta = "\x00\x01p" + five + trackedOffset
)

func TestTracking(t *testing.T) {
	entry := func(data string) []byte { return (&Entry{Data: []byte(data)}).AppendTo(nil) }
	for _, chunk := range []Deliver{
		{Type: ChunkMessages, Data: entry("message"), Trailer: []byte(trackedInDelta)},
		{Type: ChunkTrackingDelta, Data: entry(trackedInDelta)},
		{Type: ChunkTrackingSnapshot, Data: entry("\x00\x01pchunk ID" + five + trackedOffset)},
	} {
		got := ""
		err := chunk.Tracking(func(kind TrackingKind, name string, value uint64) { got += fmt.Sprintf("%d %s %d;", kind, name, value) })
		if err != nil || got != "0 p 5;1 c 5;" {
			t.Errorf("chunk of type %d: %q, %v", chunk.Type, got, err)
		}
	}
}

func FuzzTracking(f *testing.F) {
	f.Add(uint8(ChunkTrackingDelta), []byte(trackedInDelta))
	f.Add(uint8(ChunkTrackingSnapshot), []byte(trackedInDelta))
	f.Fuzz(func(t *testing.T, chunkType uint8, data []byte) {
		chunk, size := Deliver{Type: chunkType, Data: (&Entry{Data: data}).AppendTo(nil), Trailer: data}, 0
		err := chunk.Tracking(func(_ TrackingKind, name string, _ uint64) { size += 10 + len(name) })
		if size > len(data) || (err == nil && chunkType != ChunkTrackingSnapshot && size != len(data)) {
			t.Errorf("decoded %d of %d bytes: %v", size, len(data), err)
		}
	})
}
