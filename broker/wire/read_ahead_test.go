package wire

import (
	"bytes"
	"testing"
)

func TestWithoutReadAheadTheBufferCanShrinkAfterEveryFrame(t *testing.T) {
	sizes := []int{3000, 3000, 3000, 70_000, 1, 20_000, 3000, 9000}
	var input []byte
	for i, size := range sizes {
		input = AppendFrame(input, FrameBody, 1, bytes.Repeat([]byte{byte(i)}, size))
	}
	r := NewReader(bytes.NewReader(input), 1<<20)
	r.ResizeReadAhead = func(int) bool { return false }
	for i, size := range sizes {
		f, err := r.ReadFrame()
		r.Shrink()
		if err != nil || !bytes.Equal(f.Payload, bytes.Repeat([]byte{byte(i)}, size)) || len(r.buf) != readBufferMin {
			t.Fatalf("frame %d: %d bytes, a buffer of %d bytes, error %v", i, len(f.Payload), len(r.buf), err)
		}
	}
}
