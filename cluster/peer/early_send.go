package peer

import (
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// hashicorp/raft stores new entries on the leader before replicating them, so a commit takes two disk syncs in a row. An early send makes
// the syncs overlap (Raft thesis, section 10.2.1). It sends the entries to the followers just before the leader stores them.
//
// Raft is unaware of the early send. The transport holds back the follower's response until Raft asks to replicate the same entries. By
// that time the leader has synced them. So an entry still commits only after the leader and enough followers have it on disk.
//
// If the leader crashes or its write fails, a follower may hold an entry that the leader never stored. That is safe, because the leader
// never leads in that term again. So no other entry gets the same index and term.

// earlySendBytes limits SendEarly to one gRPC message. An idle stream accepts that much at once, so Raft's main loop does not block.
const earlySendBytes = chunkBytes / 2

// streamQuota is the number of bytes that gRPC queues for a stream before the next send blocks.
const streamQuota = 64 << 10

// pipelines is the set of a transport's open replication streams to followers.
type pipelines struct {
	mu   sync.Mutex
	open []*pipeline // replaced, never modified
}

func (ps *pipelines) add(p *pipeline) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.open = append(slices.Clone(ps.open), p)
}

func (ps *pipelines) remove(p *pipeline) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.open = slices.DeleteFunc(slices.Clone(ps.open), func(q *pipeline) bool { return q == p })
}

func (ps *pipelines) list() []*pipeline {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	return ps.open
}

// SendEarly replicates entries just before the leader stores them. It skips followers that are behind, and does nothing
// unless this node is the leader. It does not wait for the network. Call it only from Raft's main loop, so that the term cannot change
// during the call.
func (t *Transport) SendEarly(entries []*raft.Log) {
	r := t.raft.Load()
	if r == nil || r.State() != raft.Leader || !maySendEarly(entries) {
		return
	}
	term, sent := r.CurrentTerm(), false
	if t.stepDown.term.Load() == term {
		return
	}
	for _, p := range t.pipelines.list() {
		sent = p.sendEarly(term, r.CommitIndex(), entries) || sent
	}
	if sent {
		// Yield so that gRPC's writer goroutines can write to their sockets before the disk sync blocks this thread. One yield is not
		// enough, because each writer itself yields once before it flushes a small message.
		runtime.Gosched()
		runtime.Gosched()
	}
}

// maySendEarly reports whether entries may be sent to followers before the leader has stored them. A membership change may not, because it
// takes effect as soon as a follower stores it.
func maySendEarly(entries []*raft.Log) bool {
	return len(entries) > 0 && maxEncodedSize(entries) <= earlySendBytes &&
		!slices.ContainsFunc(entries, func(e *raft.Log) bool { return e.Type != raft.LogCommand })
}

// maxEncodedSize returns an upper bound for the size of a request with these entries.
func maxEncodedSize(entries []*raft.Log) int {
	size := headBytes
	for _, e := range entries {
		size += headBytes + dataSize(e) + len(e.Extensions)
	}
	return size
}

// hasRoom reports whether at most one small request is in flight. The next send then cannot block, even if the follower has stopped
// reading. A follower that is further behind catches up sooner with Raft's larger requests. The caller holds p.sending.
func (p *pipeline) hasRoom() bool {
	n := p.unanswered.Load()
	return n == 0 || (n == 1 && p.latestBytes < streamQuota/2)
}

// sendEarly tries to send entries that the leader has not stored yet, and reports whether it did.
func (p *pipeline) sendEarly(term, commitIndex uint64, entries []*raft.Log) bool {
	if !p.sending.TryLock() {
		return false
	}
	defer p.sending.Unlock()
	if !p.hasRoom() || p.position.leaderTerm != term || p.position.index+1 != entries[0].Index {
		return false
	}
	r := &raft.AppendEntriesRequest{
		Term: term, LeaderCommitIndex: commitIndex,
		PrevLogEntry: p.position.index, PrevLogTerm: p.position.term, Entries: entries,
	}
	sent := time.Now()
	if p.transmit(r) != nil {
		p.cancel() // close the stream, so that Raft's next request fails and reports an error
		return false
	}
	p.early = append(p.early, &appendPart{request: r, sent: sent})
	return true
}

// claimEarly makes requests that SendEarly has already sent count as the first parts of Raft's request f. It returns true if they have
// exactly the entries of f, so that nothing more must be sent. Otherwise the caller sends all of f, and the follower ignores the duplicates.
func (p *pipeline) claimEarly(f *appendFuture) (complete bool, err error) {
	r := f.request
	sameStart := len(p.early) > 0 && r.Term == p.early[0].request.Term && r.PrevLogEntry == p.early[0].request.PrevLogEntry
	for claimed := 0; len(p.early) > 0 && !complete && err == nil; {
		part := p.early[0]
		p.early = slices.Delete(p.early, 0, 1)
		claimed += len(part.request.Entries)
		complete = sameStart && claimed == len(r.Entries)
		part.future, part.last = f, complete
		err = p.awaitResponse(part)
	}
	return complete, err
}
