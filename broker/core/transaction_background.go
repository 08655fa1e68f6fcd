package core

import (
	"context"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

// BackgroundCommit is an atomic commit that does not block the client's goroutine.
type BackgroundCommit struct {
	s      *Session
	bytes  uint64 // reserved with Client.Reserve
	cancel context.CancelFunc
	done   chan struct{}
	err    error // set before done is closed
}

// StartCommit begins an atomic commit and empties the transaction. It calls notify on another goroutine when the result is known. The front
// end must call Finish once. The session must not publish or start another commit before Finish.
func (tx *Transaction) StartCommit(ctx context.Context, notify func()) *BackgroundCommit {
	s, c, messages, settlements, optional := tx.s, tx.s.c, tx.messages, tx.settlements, tx.optional
	// Finish the commit even if the client disconnects. Otherwise the queue groups would hold the prepared transaction until a timeout.
	ctx = context.WithoutCancel(ctx)
	waiting, cancel := context.WithCancel(ctx)
	b := &BackgroundCommit{s: s, bytes: tx.bytes, cancel: cancel, done: make(chan struct{})}
	*tx = Transaction{s: s}
	c.Flush() // send earlier buffered settlements, which are not part of the transaction
	var routed []queue.Routed
	var earlier <-chan struct{}
	switch {
	case !c.commitsAtomically():
		b.err = txAborted("the cluster does not support atomic commits yet", nil)
	case slices.ContainsFunc(settlements, func(t Settlement) bool { return t.Subscription == nil }):
		b.err = txAborted("a message in it was requeued because its acknowledgement timed out", nil)
	default:
		var ordered bool
		if routed, ordered = s.routedMessages(messages, CommitHooks{}); ordered {
			earlier = s.publishes.watch()
		}
	}
	c.watchFlow()
	go func() {
		defer notify()
		defer close(b.done)
		if b.err != nil || len(routed)+len(settlements) == 0 {
			return
		}
		c.flow.commit.Mark(new(time.Now()))
		defer c.flow.commit.End()
		if b.err = c.awaitOutcomes(waiting, earlier); b.err == nil {
			b.err = c.commitError(optional.commit(ctx, c, routed, settlements))
		}
	}()
	return b
}

// awaitOutcomes waits until reached is closed, which means that the publishes sent before a commit are complete. A nil channel means that
// there is nothing to wait for. If the wait times out or ctx ends, the returned error aborts the commit.
func (c *Client) awaitOutcomes(ctx context.Context, reached <-chan struct{}) error {
	if reached == nil {
		return nil
	}
	var timeout <-chan time.Time
	if c.cfg.PublishTimeout > 0 {
		timeout = time.After(c.cfg.PublishTimeout)
	}
	select {
	case <-reached:
		return nil
	case <-timeout:
	case <-ctx.Done():
	}
	return txAborted("timed out waiting for messages that were published before it", ctx.Err())
}

// Done is closed when the result is known.
func (b *BackgroundCommit) Done() <-chan struct{} { return b.done }

// Finish returns the same result as Transaction.Commit would. The settle callback acts as CommitHooks.Settle. Finish
// does not block: if Done is not closed yet, it reports that the result is unknown.
func (b *BackgroundCommit) Finish(settle func()) error {
	s := b.s
	b.cancel()
	s.c.unreserveAfter(b.done, b.bytes)
	select {
	case <-b.done:
	default:
		return s.c.commitError(context.Canceled)
	}
	if b.err == nil {
		s.c.Flush() // flush unrelated settlements first: while s.committed is set, they would be treated as already applied
		s.committed = true
		s.settleCommitted(CommitHooks{Settle: settle})
		s.committed = false
	}
	return b.err
}
