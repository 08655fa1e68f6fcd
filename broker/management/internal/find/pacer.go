package find

import (
	"context"
	"time"

	"github.com/warrenmq/warren/internal/wait"
)

const (
	// restFactor is how many times longer a scan rests than it works while its node delivers messages.
	restFactor = 5
	// minRest is the shortest rest. Shorter rests are added up, because each one costs a timer and a wake-up.
	minRest = 2 * time.Millisecond
	// idleAfter is how long a node must deliver nothing before a scan runs at full speed again.
	idleAfter = 100 * time.Millisecond
)

// pacer leaves the CPU and the disk to consumers. While the node delivers messages, a scan works for a sixth of the time.
type pacer struct {
	deliveries func() uint64 // a counter that changes when the node delivers

	seen      uint64        // the counter's value at the last step
	busyUntil time.Time     // when the node counts as idle again
	resumed   time.Time     // when the current step began
	owed      time.Duration // rest that is still to be taken
}

func newPacer(deliveries func() uint64) *pacer {
	return &pacer{deliveries: deliveries, seen: deliveries(), resumed: time.Now()}
}

// rest is called after each step of a scan. It returns early if ctx ends.
func (p *pacer) rest(ctx context.Context) {
	now := time.Now()
	if count := p.deliveries(); count != p.seen {
		p.seen, p.busyUntil = count, now.Add(idleAfter)
	}
	if now.Before(p.busyUntil) {
		p.owed += restFactor * now.Sub(p.resumed)
	}
	if p.owed >= minRest {
		wait.Sleep(ctx, p.owed)
		p.owed = 0
	}
	p.resumed = time.Now()
}
