package meta

import (
	"sync"

	"github.com/hashicorp/raft"
)

// calls tracks the requests to Raft that are in flight. When hashicorp/raft shuts down, it never completes requests that are
// committed but not applied. So Raft is shut down only after all requests have completed. The wait is bounded: the leader
// either commits the requests or, lacking a majority, steps down when its lease ends.
type calls struct {
	mu    sync.Mutex
	ended bool
	open  sync.WaitGroup
}

// do sends a request and waits for its result. Once c.end has been called, it returns raft.ErrRaftShutdown.
func (c *calls) do(request func() raft.Future) error {
	c.mu.Lock()
	if c.ended {
		c.mu.Unlock()
		return raft.ErrRaftShutdown
	}
	c.open.Add(1)
	c.mu.Unlock()
	defer c.open.Done()
	return request().Error()
}

// end refuses further requests and waits for those in flight.
func (c *calls) end() {
	c.mu.Lock()
	c.ended = true
	c.mu.Unlock()
	c.open.Wait()
}
