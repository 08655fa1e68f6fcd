package peer

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// beatAhead eliminates most timer wake-ups on an idle leader.
//
// After each heartbeat, hashicorp/raft sleeps for a random 100 to 200 ms, with one timer per follower per group. Each timer would wake the
// process just to queue a heartbeat for the link's next batch. beatAhead makes Raft queue those heartbeats early, by calling VerifyLeader
// when a heartbeat response has woken the process anyway. The batch is still sent at its usual time. If beatAhead skips a call, Raft falls
// back on its timers.
type beatAhead struct {
	mu   sync.Mutex
	last time.Time // send time of the heartbeat that triggered the latest VerifyLeader call
}

// request asks Raft to prepare its next heartbeat to each follower, at most once per batch of heartbeats. Its arguments include the RPC
// channel of Raft's main loop and the send time of the last acknowledged heartbeat. It never waits for the main loop.
func (b *beatAhead) request(r *raft.Raft, consumer chan<- raft.RPC, sent time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if sent.Sub(b.last) >= beatInterval/2 && mainLoopIdle(consumer) {
		b.last = sent
		r.VerifyLeader() // the result is not needed, and may never arrive if Raft shuts down
	}
}

// mainLoopIdle reports whether Raft's main loop is idle, by trying a non-blocking send of a request that Raft ignores (term 0). beatAhead
// calls VerifyLeader only if the loop is idle, because the calls would pile up during a disk stall and eventually block the heartbeats.
func mainLoopIdle(consumer chan<- raft.RPC) bool {
	select {
	case consumer <- raft.RPC{Command: &raft.AppendEntriesRequest{RPCHeader: header("")}, RespChan: make(chan raft.RPCResponse, 1)}:
		return true
	default:
		return false
	}
}
