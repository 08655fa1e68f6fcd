package frame

import (
	"strings"
	"testing"
)

func TestALargeFrameIsReservedWhileTheBufferIsSmall(t *testing.T) {
	const frames = 3
	body := strings.Repeat("x", 200_000)
	r := NewReader(strings.NewReader(strings.Repeat("SEND\ncontent-length:200000\n\n"+body+"\x00\n", frames)), 1<<20)
	reserved := 0
	r.Reserve = func(capacity int) error {
		if capacity > reserved && cap(r.buf) > 16<<10 {
			t.Errorf("the reader holds %d bytes while it waits for %d", cap(r.buf), capacity)
		}
		reserved = capacity
		return nil
	}
	for range frames {
		f, err := r.Next()
		if err != nil || string(f.Body) != body || reserved < len(body) {
			t.Fatalf("error %v, %d bytes reserved; want a complete and reserved frame", err, reserved)
		}
	}
}
