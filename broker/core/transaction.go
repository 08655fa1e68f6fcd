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
)

// Transaction buffers routed messages until a commit. As in RabbitMQ, a commit is not atomic across queues or
// failures. The front end applies the transaction's acknowledgements after the commit has succeeded.
type Transaction struct {
	s        *Session
	messages []Publication
	bytes    uint64 // reserved
}

// txMessageBytes is what a buffered message costs in addition to its contents.
const txMessageBytes = 512

// Begin returns an empty transaction. It can be used again after a commit or a rollback.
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
		stamp := *m.Stamp
		kept.Message.Stamp = &stamp
	}
	kept.Route.Queues, kept.Route.Delayed = slices.Clone(to.Queues), slices.Clone(to.Delayed)
	tx.messages = append(tx.messages, kept)
	return nil
}

// Rollback discards the buffered messages.
func (tx *Transaction) Rollback() {
	tx.s.c.Unreserve(tx.bytes)
	tx.messages, tx.bytes = nil, 0
}

// CommitHooks let a front end take part in a commit. Each may be nil.
type CommitHooks struct {
	// Return gives an unroutable mandatory message back to the client.
	Return func(*queue.Message)
	// Waiting is called when all messages are sent, if any went to a queue. It may block until the client is woken,
	// which happens when all outcomes are known.
	Waiting func()
}

// Commit publishes the buffered messages and waits until all are committed. The transaction is empty afterward.
func (tx *Transaction) Commit(ctx context.Context, hooks CommitHooks) error {
	s, c, messages := tx.s, tx.s.c, tx.messages
	if tx.Rollback(); len(messages) == 0 {
		return nil
	}
	c.watchFlow()
	outcomes := &commitOutcomes{client: c, done: make(chan struct{})}
	outcomes.left.Store(int64(len(messages)))
	routed := false
	for i := range messages {
		p := &messages[i]
		routed = routed || len(p.Route.Queues)+len(p.Route.Delayed) > 0
		s.countPublish(p, false)
		if p.Returned() && hooks.Return != nil {
			hooks.Return(&p.Message)
		}
		if err := s.send(ctx, p, confirm.Receipt{Confirms: outcomes, Tag: uint64(i) + 1, MayFail: true}); err != nil {
			return err
		}
	}
	began := time.Now()
	c.flow.commit.Begin(&began)
	defer c.flow.commit.End()
	if routed && hooks.Waiting != nil {
		hooks.Waiting()
	}
	select {
	case <-outcomes.done:
	case <-ctx.Done():
		return ctx.Err()
	}
	if failed := outcomes.failed.Load(); failed != nil {
		return PartialCommit(*failed)
	}
	return nil
}

// PartialCommit is the error for a commit that failed after a part of it may have taken effect.
func PartialCommit(cause error) error {
	return &Error{Kind: PreconditionFailed, Text: "partial tx completion", Cause: fmt.Errorf("commit: %w", cause)}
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
		failed := err // only this copy moves to the heap
		o.failed.Store(&failed)
	}
	if o.left.Add(-int64(len(tags))) == 0 {
		o.client.Wake()
		close(o.done)
	}
}
