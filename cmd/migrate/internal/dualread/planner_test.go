package dualread

import (
	"slices"
	"testing"
)

func TestMessageOrderIsRestoredAfterAnInterruptedQueueScan(t *testing.T) {
	for interruptedAt := range 6 {
		var queue []entry
		for i, requeues := range []int64{2, 2, 1, 1, 1, 0, 0} {
			if i < interruptedAt {
				requeues++
			}
			queue = append(queue, entry{via: amqp091, fingerprint: uint32(i), requeues: requeues})
		}
		queue = slices.Concat(queue[interruptedAt:5], queue[:interruptedAt], queue[5:])
		var next uint32
		for _, step := range undoRotation(slices.Clone(queue)) {
			switch {
			case step.via == postponed:
				queue = append(queue, queue[0])
			case step.fingerprint == next && queue[0].fingerprint == next:
				next++
			default:
				t.Fatalf("interrupted at %d: planned %d and read %d, want %d", interruptedAt, step.fingerprint, queue[0].fingerprint, next)
			}
			queue = queue[1:]
		}
		if len(queue) > 0 {
			t.Errorf("interrupted at %d: %d messages remain", interruptedAt, len(queue))
		}
	}
}
