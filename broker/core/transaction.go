package core

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/wait"
)

// Transaction buffers routed messages and settlements until a commit. At cluster level 3 and above, a commit is atomic. At lower levels, a
// commit works as in RabbitMQ: it publishes the messages independently and then applies the settlements.
type Transaction struct {
	s           *Session
	messages    []Publication
	settlements []Settlement
	optional    optionalTargets
	bytes       uint64 // reserved with Client.Reserve
}

// txMessageBytes is the memory overhead of a buffered message.
const txMessageBytes = 512

// Begin returns an empty transaction. The transaction can be reused after a commit or a rollback.
func (s *Session) Begin() *Transaction { return &Transaction{s: s} }

// Len returns the number of buffered messages.
func (tx *Transaction) Len() int { return len(tx.messages) }

// Add buffers a copy of a routed message. It fails if the client has buffered too much.
func (tx *Transaction) Add(p *Publication) error {
	m, to := &p.Message, &p.Route
	size := txMessageBytes + uint64(m.PayloadSize()+len(m.Exchange)+len(m.RoutingKey)+8*(len(to.Queues)+len(to.Delayed)))
	if err := tx.s.c.Reserve(size); err != nil {
		return err
	}
	tx.bytes += size
	kept := *p
	kept.View, kept.AliasKeys = message.View{}, nil
	kept.Message.Exchange, kept.Message.RoutingKey = strings.Clone(m.Exchange), strings.Clone(m.RoutingKey)
	kept.Message.Properties, kept.Message.Body = bytes.Clone(m.Properties), bytes.Clone(m.Body)
	kept.Message.Extensions = bytes.Clone(m.Extensions)
	if m.Stamp != nil {
		kept.Message.Stamp = new(*m.Stamp)
	}
	kept.Route.Queues, kept.Route.Delayed = slices.Clone(to.Queues), slices.Clone(to.Delayed)
	tx.messages = append(tx.messages, kept)
	tx.s.c.cfg.Definitions.View(func(t *topology.Topology) { tx.optional.add(t, p) })
	return nil
}

// Rollback discards the buffered messages and settlements.
func (tx *Transaction) Rollback() {
	tx.s.c.Unreserve(tx.bytes)
	*tx = Transaction{s: tx.s}
}

// CommitHooks let a front end take part in a commit. Each may be nil.
type CommitHooks struct {
	// Return gives an unroutable mandatory message back to the client.
	Return func(*queue.Message)
	// Waiting is called after all messages are sent, just before the commit waits for their outcomes. It is skipped if no message was
	// routed to a queue. It may block until Client.Wake, which the commit calls once all outcomes are known.
	Waiting func()
	// Settle is called after a successful commit, and must settle the transaction's deliveries as it would outside a transaction. If the
	// commit was atomic, the queues have already applied the settlements, so settling only updates credit and counters.
	Settle func()
}

// Commit returns when the transaction's messages and settlements are applied. The transaction is empty afterward.
func (tx *Transaction) Commit(ctx context.Context, hooks CommitHooks) error {
	s, messages, settlements, optional := tx.s, tx.messages, tx.settlements, tx.optional
	reserved := tx.bytes
	var running <-chan struct{}
	defer func() { s.c.unreserveAfter(running, reserved) }() // the messages stay in memory until the commit ends
	*tx = Transaction{s: s}
	if s.c.commitsAtomically() {
		var err error
		running, err = s.commitAtomically(ctx, messages, settlements, optional, hooks)
		if err != nil {
			return err
		}
		s.committed = true
		s.settleCommitted(hooks)
		s.committed = false
		return nil
	}
	if optional.anyOtherDeleted(s.c, messages) {
		return s.c.abortError(queue.TxRefusal{Reason: queue.TxQueueDeleted}, nil)
	}
	if err := s.publishAll(ctx, messages, hooks); err != nil {
		return err
	}
	s.settleCommitted(hooks)
	return s.awaitSettled(ctx, settlements)
}

func (s *Session) settleCommitted(hooks CommitHooks) {
	if hooks.Settle != nil {
		hooks.Settle()
	}
	s.c.Flush()
}

// awaitSettled waits until the settlements of a non-atomic commit are applied.
func (s *Session) awaitSettled(ctx context.Context, settlements []Settlement) error {
	ctx, cancel := s.c.CallContext(ctx)
	defer cancel()
	for _, t := range settlements {
		if t.Subscription == nil {
			continue
		}
		if err := t.Subscription.Settled(ctx); err != nil {
			return partialCommit(err)
		}
	}
	return nil
}

// publishAll publishes the messages of a non-atomic commit and waits for their outcomes.
func (s *Session) publishAll(ctx context.Context, messages []Publication, hooks CommitHooks) error {
	if len(messages) == 0 {
		return nil
	}
	c := s.c
	c.watchFlow()
	outcomes := &commitOutcomes{client: c, done: make(chan struct{})}
	outcomes.left.Store(int64(len(messages)))
	routed := false
	for i := range messages {
		p := &messages[i]
		routed = routed || len(p.Route.Queues)+len(p.Route.Delayed) > 0
		s.countPublish(p, false)
		s.tracePublish(p)
		if p.Returned() && hooks.Return != nil {
			hooks.Return(&p.Message)
		}
		if err := s.send(ctx, p, confirm.Receipt{Confirms: outcomes, Tag: uint64(i) + 1, MayFail: true}); err != nil {
			return err
		}
	}
	c.flow.commit.Begin(new(time.Now()))
	defer c.flow.commit.End()
	if routed && hooks.Waiting != nil {
		hooks.Waiting()
	}
	if !wait.On(ctx, outcomes.done) {
		return ctx.Err()
	}
	if failed := outcomes.failed.Load(); failed != nil {
		return partialCommit(*failed)
	}
	return nil
}

// partialCommit returns the error for a failed commit that may have partly taken effect.
func partialCommit(cause error) error {
	return &Error{Kind: PreconditionFailed, Text: "partial tx completion", Cause: fmt.Errorf("commit: %w", cause), commitFailed: true}
}

// commitOutcomes collects the outcomes of a transaction's messages.
type commitOutcomes struct {
	client *Client
	left   atomic.Int64
	failed atomic.Pointer[error]
	done   chan struct{}
}

func (o *commitOutcomes) Confirmed(tags []uint64, err error) {
	if err != nil {
		failed := err // copy err: taking its address would move it to the heap on every call, even a successful one
		o.failed.Store(&failed)
	}
	if o.left.Add(-int64(len(tags))) == 0 {
		o.client.Wake()
		close(o.done)
	}
}
