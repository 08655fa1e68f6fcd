package stream

import (
	"math"
	"sync"

	"github.com/warrenmq/warren/internal/wait"
)

// credit counts the chunks that a subscription may still send. It is safe for concurrent use.
//
// A subscription that asks for an offset past the end starts at the end, so it gets chunks that lie before that offset. The Go client
// returns no credit for such a chunk, and would stall. Other clients do return it. The chunk is therefore free, and credit that is returned
// for it is not counted.
type credit struct {
	added chan struct{}

	mu      sync.Mutex
	chunks  int
	initial int
	free    int // free chunks for which the client may still return credit
}

func (c *credit) init(chunks int) {
	c.added, c.chunks, c.initial = make(chan struct{}, 1), chunks, chunks
}

func (c *credit) add(chunks int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	surplus := min(c.free, max(c.chunks+chunks-max(c.initial, 1), 0))
	c.free -= surplus
	c.chunks = min(max(c.chunks+chunks-surplus, 0), math.MaxInt32)
	wait.Signal(c.added)
}

// take reports whether a chunk may be sent, and charges for it unless it is free.
func (c *credit) take(free bool) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.chunks == 0:
		return false
	case free:
		c.free++
	default:
		c.chunks--
	}
	return true
}

// available reports whether there is credit. The channel is signaled when credit is added.
func (c *credit) available() (bool, <-chan struct{}) { return c.count() > 0, c.added }

func (c *credit) count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.chunks
}
