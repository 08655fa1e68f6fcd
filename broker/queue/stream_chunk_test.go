package queue

import "testing"

func TestAnIdleStreamBufferKeepsOnlyAShortListOfChunks(t *testing.T) {
	for chunks, want := range map[int]int{maxKeptChunks: maxKeptChunks, maxKeptChunks + 1: 0} {
		b := StreamBuffer{Chunks: make([]StreamChunk, chunks)}
		b.Reuse(nil)
		if len(b.Chunks) != 0 || cap(b.Chunks) != want {
			t.Errorf("after %d chunks, the list has length %d and capacity %d, want 0 and %d", chunks, len(b.Chunks), cap(b.Chunks), want)
		}
	}
}
