package peer

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// beatAhead saves an idle leader most of its wake-ups.
//
// After each heartbeat, hashicorp/raft sleeps for a random 100 to 200 ms, separately for every follower of every
// group. Each of those timers wakes the process, only to queue a heartbeat for the link's next departure.
// VerifyLeader makes Raft skip the sleep, so the next heartbeats are queued while the process is still awake.
// They depart at the same time either way. If a request is skipped, Raft's timers apply.
type beatAhead struct {
	mu   sync.Mutex
	last time.Time // when the heartbeat that caused the latest request was sent
}

// request asks Raft for the next heartbeats to all followers, once per departure. sent is the departure of a
// heartbeat that was just acknowledged. It does not wait for Raft's main loop, which receives from consumer.
func (b *beatAhead) request(r *raft.Raft, consumer chan<- raft.RPC, sent time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if sent.Sub(b.last) >= beatInterval/2 && mainLoopIdle(consumer) {
		b.last = sent
		r.VerifyLeader() // the result is not needed, and may never arrive if Raft shuts down
	}
}

// mainLoopIdle reports whether Raft's main loop is waiting for work, by offering it a request of term 0, which it
// ignores. An idle loop has no VerifyLeader calls queued. Without this check they would pile up behind a stalled
// disk, and then block the heartbeats.
func mainLoopIdle(consumer chan<- raft.RPC) bool {
	select {
	case consumer <- raft.RPC{Command: &raft.AppendEntriesRequest{RPCHeader: header("")}, RespChan: make(chan raft.RPCResponse, 1)}:
		return true
	default:
		return false
	}
}
