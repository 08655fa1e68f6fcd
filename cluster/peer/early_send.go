package peer

import (
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// hashicorp/raft stores new entries on the leader first and replicates them afterward, so a commit takes two
// disk syncs in a row. An early send overlaps the two (Raft thesis, section 10.2.1): the entries go to the
// followers just before the leader stores them.
//
// Raft does not know about it. A follower's response stays unread until Raft asks to replicate the same
// entries, which it does only after the leader has synced them. So an entry commits no earlier than its
// leader and enough followers have it on disk.
//
// A follower may thus hold an entry that the leader never stores. That is safe, because a leader that fails
// to store an entry, or crashes, does not lead in that term again. No other entry gets the same index and term.

// earlySendBytes limits an early send to one gRPC message, which an idle stream accepts without blocking.
const earlySendBytes = chunkBytes / 2

// pipelines are a transport's open pipelines.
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

// SendEarly replicates entries just before the leader stores them. It sends only to followers that have acknowledged all
// earlier entries, and does nothing unless this node is the leader. It must be called from Raft's main loop, where the term
// cannot change, and it does not wait for the network.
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
		// Yield so that gRPC's writer goroutines can write to their sockets before the disk sync blocks this thread. Each
		// writer also yields once before it flushes a small message.
		runtime.Gosched()
		runtime.Gosched()
	}
}

// maySendEarly rejects membership changes, because they would take effect on a follower before the leader has stored them.
func maySendEarly(entries []*raft.Log) bool {
	size := 0
	for _, e := range entries {
		size += headBytes + len(e.Data) + len(e.Extensions)
		if e.Type != raft.LogCommand || size > earlySendBytes {
			return false
		}
	}
	return len(entries) > 0
}

// sendEarly sends entries to the follower and reports whether it did. It skips a busy pipeline, because that follower's disk
// sync already overlaps with the leader's.
func (p *pipeline) sendEarly(term, commitIndex uint64, entries []*raft.Log) bool {
	if !p.sending.TryLock() {
		return false
	}
	defer p.sending.Unlock()
	if p.unanswered.Load() > 0 || p.position.leaderTerm != term || p.position.index+1 != entries[0].Index {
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
	p.early = &appendPart{request: r, sent: sent}
	return true
}

// claimEarly makes a pending early send the first part of f, Raft's own request. It reports whether the early send had exactly f's entries.
// If not, f is still sent in full, and the follower ignores the entries that it already has.
func (p *pipeline) claimEarly(f *appendFuture) (complete bool, err error) {
	part, r := p.early, f.request
	if part == nil {
		return false, nil
	}
	p.early = nil
	early := part.request
	complete = r.Term == early.Term && r.PrevLogEntry == early.PrevLogEntry && len(r.Entries) == len(early.Entries)
	part.future, part.last = f, complete
	return complete, p.awaitResponse(part)
}
