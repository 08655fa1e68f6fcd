package peer

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// beatAhead eliminates most timer wake-ups on an idle leader.
//
// After each heartbeat, hashicorp/raft sleeps for a random 100 to 200 ms, separately for every follower of every group. Each
// of those timers wakes the process, only to queue a heartbeat for the link's next batch. VerifyLeader makes Raft skip the
// sleep, so the next heartbeats are queued while the process is still awake. The batch is sent at the same time either way.
// If the VerifyLeader call is skipped, Raft's timers still fire.
type beatAhead struct {
	mu   sync.Mutex
	last time.Time // send time of the heartbeat that triggered the latest VerifyLeader call
}

// request makes Raft queue the next heartbeats to all followers, at most once per batch. sent is the send time of the
// heartbeat just acknowledged. request never blocks on Raft's main loop, which reads the consumer channel.
func (b *beatAhead) request(r *raft.Raft, consumer chan<- raft.RPC, sent time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if sent.Sub(b.last) >= beatInterval/2 && mainLoopIdle(consumer) {
		b.last = sent
		r.VerifyLeader() // the result is not needed, and may never arrive if Raft shuts down
	}
}

// mainLoopIdle reports whether Raft's main loop is idle, by trying a non-blocking send of a term-0 request that Raft ignores.
// An idle loop has no VerifyLeader calls queued. Without this check, those calls would pile up during a disk stall and
// eventually block the heartbeats.
func mainLoopIdle(consumer chan<- raft.RPC) bool {
	select {
	case consumer <- raft.RPC{Command: &raft.AppendEntriesRequest{RPCHeader: header("")}, RespChan: make(chan raft.RPCResponse, 1)}:
		return true
	default:
		return false
	}
}
