//go:build !race

// Allocation counts are unreliable under the race detector, which makes sync.Pool drop buffers at random.

package edge

import (
	"slices"
	"testing"

	"github.com/warrenmq/warren/internal/lineage"
)

func TestForwardedDeliveriesAllocatePerBatch(t *testing.T) {
	ev := deliveriesOfSizes(slices.Repeat([]int{1024}, 200)...)
	if n := testing.AllocsPerRun(100, func() { frameDeliveries(1, lineage.Point{}, ev).MarshalFrame().Free() }); n > 1 {
		t.Errorf("encoding 200 deliveries allocates %v objects, want at most 1", n)
	}
	wire := generatedEvent(1, ev).GetDeliveries()
	decode := func() {
		if _, err := decodeDeliveries(wire); err != nil {
			t.Fatal(err)
		}
	}
	if n := testing.AllocsPerRun(100, decode); n > 3 {
		t.Errorf("decoding 200 deliveries allocates %v objects, want at most 3: the list and two names", n)
	}
}

func TestLargeForwardedBodyIsNotCopied(t *testing.T) {
	ev := deliveriesOfSizes(64 << 10)
	frame := frameDeliveries(1, lineage.Point{}, ev)
	if last := frame[len(frame)-1].ReadOnlyData(); &last[0] != &ev.List[0].Message.Body[0] {
		t.Error("the frame holds a copy of the body")
	}
}
