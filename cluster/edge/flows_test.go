package edge

import (
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/queue"
)

func TestFlowBatchesCountTheBytesOfLongReplayNotes(t *testing.T) {
	const changes = 200
	for _, tc := range []struct {
		noteBytes int
		want      []int
	}{{100, []int{changes}}, {64 << 10, []int{64, 64, 64, 8}}} {
		f, target := NewFlows(nil), Target{Group: 1}
		note := queue.Flow{FlowKey: queue.FlowKey{Kind: queue.FlowReplay}, Data: strings.Repeat("x", tc.noteBytes)}
		f.queued[target] = slices.Repeat([]flowRequest{{change: queue.FlowChange{Add: []queue.Flow{note}}}}, changes)
		var got []int
		for batch := f.take(target); len(batch) > 0; batch = f.take(target) {
			got = append(got, len(batch))
		}
		if !slices.Equal(got, tc.want) {
			t.Errorf("notes of %d bytes: got batches of %v changes, want %v", tc.noteBytes, got, tc.want)
		}
	}
}
