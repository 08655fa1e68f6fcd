package meta

import (
	"sync"

	"github.com/hashicorp/raft"
)

// calls tracks in-flight Raft requests, so that shutdown can wait for them before stopping Raft. If Raft stopped first, a request that is
// committed but not yet applied would hang forever. The wait is bounded: a leader with a majority commits the requests, and a leader
// without one steps down when its lease ends, which fails them.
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

// end rejects new requests and waits for the in-flight requests to complete.
func (c *calls) end() {
	c.mu.Lock()
	c.ended = true
	c.mu.Unlock()
	c.open.Wait()
}
