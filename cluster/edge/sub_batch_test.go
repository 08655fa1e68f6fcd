package edge

import (
	"errors"
	"slices"
	"testing"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/queue"
)

func subBatchOf(records uint16) *queue.Message {
	entry := queue.StreamEntry{Records: records}
	return &queue.Message{Body: []byte("records"), TTL: queue.NoTTL, Extensions: entry.AppendTo(nil)}
}

func TestSubBatchHasOneReceipt(t *testing.T) {
	var b queue.Builder
	for _, records := range []uint16{3, 2, 0, 4} {
		b.Add([]queue.ID{1}, subBatchOf(records))
	}
	f := &flight{receipts: []confirm.Receipt{{Tag: 1}, {Tag: 2, MayFail: true}, {Tag: 3}, {Tag: 4}}, batch: b.Seal(queue.Session{Epoch: 1}, 1)}
	f.arrival = arrivals(&b, 10)
	if got := f.refused([]uint32{3, 4, 6, 7, 8, 9}); !slices.Equal(got, []int{1, 3}) {
		t.Errorf("refused receipts %v, want 1 and 3", got)
	}
	failed, _ := f.removeFailable(nil)
	if len(failed) != 1 || failed[0].Tag != 2 || len(f.receipts) != 3 || !slices.Equal(f.arrival, []int{0, 0, 0, 1, 2, 2, 2, 2}) {
		t.Errorf("failed %v, kept %v with the ordinals %v", failed, f.receipts, f.arrival)
	}
}

func TestSubBatchNeedsOneReplicatedQueue(t *testing.T) {
	e := New(Config{Locate: func(queue.ID) (Target, bool) { return Target{Home: "a"}, true }})
	if err := e.Publish(t.Context(), []queue.ID{1}, subBatchOf(2), confirm.Receipt{}); !errors.Is(err, errTransientSubBatch) {
		t.Errorf("publish to a transient queue: %v", err)
	}
	if err := e.Publish(t.Context(), []queue.ID{1, 2}, subBatchOf(2), confirm.Receipt{}); err == nil || errors.Is(err, errTransientSubBatch) {
		t.Errorf("publish to two queues: %v", err)
	}
}
