package peer

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	pb "github.com/warrenmq/warren/proto"
)

var (
	errNotFollowing = errors.New("the peer has not started its replica of the group, or does not follow this node in this Raft term")
	errStaleTerm    = errors.New("the peer is in a newer term")
)

// isHeartbeat reports whether r is a heartbeat, as hashicorp/raft defines it. A heartbeat needs no disk access.
func isHeartbeat(r *raft.AppendEntriesRequest) bool {
	return r.Term != 0 && r.PrevLogEntry == 0 && r.PrevLogTerm == 0 && len(r.Entries) == 0 && r.LeaderCommitIndex == 0
}

// beat sends a heartbeat over the link to a peer and waits for the response.
func (t *Transport) beat(id raft.ServerID, r *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	c, err := t.all.cfg.Conns.conn(string(id))
	if err != nil {
		return err
	}
	type outcome struct {
		answer *pb.RaftBeatAnswer
		err    error
	}
	heard := make(chan outcome, 1)
	b := &beat{done: func(a *pb.RaftBeatAnswer, err error) { heard <- outcome{a, err} }}
	b.wire.Group, b.wire.Term, b.wire.RecoveryStamp = t.group, r.Term, t.recoveryStamp.Load()
	if err := c.link.add(b); err != nil {
		return err
	}
	timeout := time.NewTimer(t.all.cfg.CallTimeout)
	defer timeout.Stop()
	select {
	case o := <-heard:
		switch {
		case o.err != nil:
			return o.err
		case !o.answer.Known:
			return fmt.Errorf("%w: group %d, %s", errNotFollowing, t.group, id)
		case o.answer.Term > r.Term: // this leader is stale; return an error, because Raft would count a rejection as contact and keep leading
			return fmt.Errorf("%w: group %d, %s", errStaleTerm, t.group, id)
		}
		resp.RPCHeader, resp.Term, resp.LastLog, resp.Success = header(string(id)), o.answer.Term, o.answer.LastLog, o.answer.Success
		if resp.Success && resp.Term == r.Term {
			t.acknowledged(r.Term, id, b.sent, resp.LastLog)
			if local := t.raft.Load(); local != nil {
				t.beatAhead.request(local, t.consumer, b.sent)
			}
		}
		return nil
	case <-timeout.C:
		return fmt.Errorf("%w: heartbeat for group %d to node %s", errNoResponse, t.group, id)
	case <-t.ctx.Done():
		c.link.withdraw(b) // a heartbeat from a closed replica would only delay the election of a new leader
		return ErrTransportClosed
	}
}

// serveBeat responds to a heartbeat without waiting for Raft's main loop, which may be blocked on the disk. Waiting would delay the
// heartbeats of all other groups on the link. serveBeat can therefore acknowledge only a heartbeat that changes no Raft state, that is,
// when this node is already a follower in the heartbeat's term. The leader resends unacknowledged heartbeats.
//
// serveBeat also forwards the heartbeat to the main loop, which makes any state change. It avoids hashicorp/raft's own heartbeat handler,
// which changes the term and state concurrently with the main loop. The loop could then store a proposal under another leader's term.
// Checking the term before calling that handler would not help, because the loop can start an election right after the check.
func (t *Transport) serveBeat(leader string, b *pb.RaftBeat) *pb.RaftBeatAnswer {
	r := t.raft.Load()
	if r == nil || t.checkRecoveryEpoch(b.Term) != nil || t.isOtherRecovery(b.RecoveryStamp) {
		return &pb.RaftBeatAnswer{}
	}
	if term := r.CurrentTerm(); b.Term < term {
		return &pb.RaftBeatAnswer{Known: true, Term: term, LastLog: r.LastIndex()}
	}
	if t.checkUsable(leader) != nil {
		return &pb.RaftBeatAnswer{}
	}
	t.follows(leader)
	t.noteLeader(leader, b.Term)
	acknowledged := t.voteDelay.extendIf(t.all.cfg.Lease, func() bool {
		return r.State() == raft.Follower && r.CurrentTerm() == b.Term
	})
	t.forwardBeat(leader, b.Term)
	if !acknowledged {
		return &pb.RaftBeatAnswer{}
	}
	return &pb.RaftBeatAnswer{Known: true, Success: true, Term: b.Term, LastLog: r.LastIndex()}
}

// forwardBeat passes a heartbeat to Raft's main loop without blocking. While the loop is busy, one heartbeat is queued and further
// heartbeats are dropped.
func (t *Transport) forwardBeat(leader string, term uint64) {
	if !t.beatWaiting.CompareAndSwap(false, true) {
		return
	}
	rpc := raft.RPC{
		Command:  &raft.AppendEntriesRequest{RPCHeader: header(leader), Term: term},
		RespChan: make(chan raft.RPCResponse, 1), // never read
	}
	select {
	case t.consumer <- rpc:
		t.beatWaiting.Store(false)
		return
	default:
	}
	go func() {
		defer t.beatWaiting.Store(false)
		select {
		case t.consumer <- rpc:
		case <-t.ctx.Done():
		}
	}()
}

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
