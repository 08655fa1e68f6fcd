package core

import (
	"context"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/wait"
)

// BackgroundCommit is an atomic commit that does not block the client's goroutine.
type BackgroundCommit struct {
	s      *Session
	others []*Session // see StartSharedCommit
	bytes  uint64     // reserved with Client.Reserve
	cancel context.CancelFunc
	done   chan struct{}
	err    error // set before done is closed
}

// StartCommit begins an atomic commit and empties the transaction. It calls notify on another goroutine when the result is known. The front
// end must call Finish once. The session must not publish or start another commit before Finish.
func (tx *Transaction) StartCommit(ctx context.Context, notify func()) *BackgroundCommit {
	return tx.StartSharedCommit(ctx, nil, notify)
}

// StartSharedCommit is StartCommit for a transaction in which other open sessions of the same client have published or settled. The commit
// does not overtake their earlier publishes either. The statistics count all messages for the session that began the transaction.
func (tx *Transaction) StartSharedCommit(ctx context.Context, others []*Session, notify func()) *BackgroundCommit {
	s, c, messages, settlements, optional := tx.s, tx.s.c, tx.messages, tx.settlements, tx.optional
	// Finish the commit even if the client disconnects. Otherwise the queue groups would hold the prepared transaction until a timeout.
	ctx = context.WithoutCancel(ctx)
	waiting, cancel := context.WithCancel(ctx)
	b := &BackgroundCommit{s: s, others: others, bytes: tx.bytes, cancel: cancel, done: make(chan struct{})}
	*tx = Transaction{s: s}
	c.Flush() // send earlier buffered settlements, which are not part of the transaction
	var routed []queue.Routed
	var earlier []<-chan struct{}
	switch {
	case !c.commitsAtomically():
		b.err = txAborted("the cluster does not support atomic commits yet", nil)
	case slices.ContainsFunc(settlements, func(t Settlement) bool { return t.Subscription == nil }):
		b.err = txAborted("a message in it was requeued because its acknowledgement timed out", nil)
	default:
		var ordered bool
		routed, ordered = s.routedMessages(messages, CommitHooks{})
		if ordered {
			earlier = append(earlier, s.publishes.watch())
		}
		for _, other := range others {
			if other.mayBeOvertakenBy(routed) {
				earlier = append(earlier, other.publishes.watch())
			}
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
			b.err = c.awaitSettledJobs(waiting, messages)
		}
		if b.err == nil {
			b.err = c.commitError(optional.commit(ctx, c, routed, settlements))
		}
	}()
	return b
}

// mayBeOvertakenBy reports whether the session may have publishes in flight to a queue of the given messages.
func (s *Session) mayBeOvertakenBy(messages []queue.Routed) bool {
	return s.publishes.pending() && slices.ContainsFunc(messages, func(m queue.Routed) bool { return slices.ContainsFunc(m.Queues, s.targets.mayHave) })
}

// awaitOutcomes waits until all channels are closed, which means that the publishes sent before a commit are complete. If the wait times
// out or ctx ends, the returned error aborts the commit.
func (c *Client) awaitOutcomes(ctx context.Context, earlier []<-chan struct{}) error {
	if len(earlier) == 0 {
		return nil
	}
	var timeout <-chan time.Time
	if c.cfg.PublishTimeout > 0 {
		timeout = time.After(c.cfg.PublishTimeout)
	}
	for _, reached := range earlier {
		select {
		case <-reached:
			continue
		case <-timeout:
		case <-ctx.Done():
		}
		return txAborted("timed out waiting for messages that were published before it", ctx.Err())
	}
	return nil
}

// Done is closed when the result is known.
func (b *BackgroundCommit) Done() <-chan struct{} { return b.done }

// Finish returns the same result as Transaction.Commit would. The settle callback acts as CommitHooks.Settle. Finish
// does not block: if Done is not closed yet, it reports that the result is unknown.
func (b *BackgroundCommit) Finish(settle func()) error {
	s := b.s
	b.cancel()
	s.c.unreserveAfter(b.done, b.bytes)
	if !wait.Closed(b.done) {
		return s.c.commitError(context.Canceled)
	}
	if b.err == nil {
		s.c.Flush() // flush unrelated settlements first: while s.committed is set, they would be treated as already applied
		b.setCommitted(true)
		s.settleCommitted(CommitHooks{Settle: settle})
		b.setCommitted(false)
	}
	return b.err
}

func (b *BackgroundCommit) setCommitted(committed bool) {
	b.s.committed = committed
	for _, other := range b.others {
		other.committed = committed
	}
}
