package dlx

import (
	"testing"

	"github.com/warrenmq/warren/broker/queue"
)

// A long backlog takes little memory, even if messages for other targets leave gaps between its message numbers.
func TestBacklogUsesLittleMemory(t *testing.T) {
	const n = 1 << 18
	for step, most := range map[uint64]float64{1: 0.01, 2: 0.26, 15: 2, 100: 3} {
		var l backlog
		for i := range uint64(n) {
			l.add(i*step, []queue.ID{1, 2})
		}
		if each := float64(l.bytes) / n; each > most {
			t.Errorf("step %d: %.2f bytes per message", step, each)
		}
	}
}
