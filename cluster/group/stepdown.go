package group

import (
	"context"

	"github.com/hashicorp/raft"
)

// A disk stall blocks Raft's main loop, so the transport gives up leadership on Raft's behalf. Raft does not report this change, so the
// group has to stop its engine itself. A running engine would see its consumers leave for the new leader, and would wrongly delete their
// auto-delete queues as unused.

// maxAppendEntries is Raft's batch size, and also the capacity of its queue of proposals.
const maxAppendEntries = 64

// leadership is one term in which this node leads the group.
type leadership struct {
	term  uint64
	ended <-chan struct{}
	end   context.CancelFunc
}

// stepDown is called after the transport has given up leadership in the given term.
func (g *Group) stepDown(term uint64) {
	g.steppedDownIn.Store(term)
	if l := g.leadership.Load(); l != nil && l.term == term {
		l.end()
	}
}

// steppedDown reports whether the transport has given up the leadership of Raft's current term.
func (g *Group) steppedDown() bool {
	term := g.steppedDownIn.Load()
	return term != 0 && term == g.raft.CurrentTerm()
}

// submit passes a batch to Raft, blocking while Raft's queue is full. If the transport steps down during that wait, submit returns so that
// the caller can switch to the new leader. The caller holds g.proposing.
func (g *Group) submit(batch []byte) raft.ApplyFuture {
	if len(g.proposals) < maxAppendEntries/2 { // fast path: Raft's proposal queue has room, even allowing for barriers, so ApplyLog will not block
		return g.raft.ApplyLog(raft.Log{Data: batch}, proposeTimeout)
	}
	var ended <-chan struct{}
	if l := g.leadership.Load(); l != nil && l.term == g.raft.CurrentTerm() {
		ended = l.ended
	}
	f := &pendingFuture{submitted: make(chan struct{})}
	go func() {
		defer close(f.submitted)
		f.ApplyFuture = g.raft.ApplyLog(raft.Log{Data: batch}, proposeTimeout)
	}()
	select {
	case <-f.submitted:
	case <-ended:
		if !g.steppedDown() { // unless a disk stall ended the leadership, keep waiting, so that proposals reach Raft in order
			<-f.submitted
		}
	}
	return f
}

// pendingFuture is the future of a proposal that Raft may not have accepted yet.
type pendingFuture struct {
	raft.ApplyFuture
	submitted chan struct{}
}

// Error waits for the outcome. As with any future, it must be called before the other methods.
func (f *pendingFuture) Error() error {
	<-f.submitted
	return f.ApplyFuture.Error()
}
