package core

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/core/unacked"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/errcode"
	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xmaps"
)

// Committer commits transactions atomically. It requires cluster level 3.
type Committer interface {
	// Commit returns nil once all messages and settlements are applied. By then, the settled deliveries are removed from their
	// subscriptions. The possible errors are *leader.TxAbortedError, leader.ErrTxUnknown and leader.ErrTxUnfinished. Commit stops waiting
	// when the publish timeout expires or the node stops. It must not modify the ranges of the settlements.
	Commit(ctx context.Context, messages []queue.Routed, settlements []Settlement) error
}

// Settlement applies one outcome to a set of deliveries from one subscription.
type Settlement struct {
	Subscription Subscription
	Outcome      leader.Outcome
	Ranges       []queue.Range
}

// Settle adds the outcome of a delivery to the transaction. Pass a nil sub if the broker has already requeued the message after an ack
// timeout. An atomic commit of the transaction will then fail.
func (tx *Transaction) Settle(sub Subscription, seq uint64, outcome leader.Outcome) {
	if n := len(tx.settlements); n == 0 || tx.settlements[n-1].Subscription != sub || tx.settlements[n-1].Outcome != outcome {
		tx.settlements = append(tx.settlements, Settlement{Subscription: sub, Outcome: outcome})
	}
	last := &tx.settlements[len(tx.settlements)-1]
	last.Ranges = unacked.AppendSeq(last.Ranges, seq)
}

// TagOutcome is the outcome of a Consumer's delivery.
type TagOutcome struct {
	Tag     uint64
	Outcome leader.Outcome
}

// SettleTags adds settlements of k's deliveries to the transaction. If cumulative is set, each tag also covers all earlier deliveries, as
// in Consumer.SettleThrough. SettleTags leaves the deliveries unacknowledged in k.
func (tx *Transaction) SettleTags(k *Consumer, outcomes []TagOutcome, cumulative bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	var taken []unacked.Entry[Consumer]
	for _, o := range outcomes {
		settle := func(e unacked.Entry[Consumer]) {
			taken = append(taken, e)
			tx.Settle(k.sub, e.Seq, o.Outcome)
		}
		if cumulative {
			k.unacked.TakeThrough(o.Tag, settle)
		} else if e, ok := k.unacked.Take(o.Tag); ok {
			settle(e)
		}
	}
	k.unacked.Restore(taken)
}

// commitsAtomically reports whether the cluster supports atomic transactions.
func (c *Client) commitsAtomically() (yes bool) {
	if c.cfg.Committer != nil {
		c.cfg.Definitions.View(func(t *topology.Topology) { yes = t.Level() >= level.Third })
	}
	return yes
}

// commitAtomically commits all of the messages and settlements, or none. If ctx ends first, the commit continues, and the returned channel
// is closed when the commit finishes. In all other cases the channel is nil.
func (s *Session) commitAtomically(ctx context.Context, messages []Publication, settlements []Settlement, optional optionalTargets,
	hooks CommitHooks) (<-chan struct{}, error) {
	c := s.c
	c.Flush() // send earlier buffered settlements, which are not part of the transaction
	if slices.ContainsFunc(settlements, func(t Settlement) bool { return t.Subscription == nil }) {
		return nil, txAborted("a message in it was requeued because its acknowledgement timed out", nil)
	}
	routed, ordered := s.routedMessages(messages, hooks)
	if len(routed)+len(settlements) == 0 {
		return nil, nil
	}
	c.watchFlow()
	c.flow.commit.Begin(new(time.Now()))
	defer c.flow.commit.End()
	if ordered {
		if err := s.awaitEarlierPublishes(ctx); err != nil {
			return nil, txAborted("timed out waiting for messages that were published before it", err)
		}
	}
	if err := c.awaitSettledJobs(ctx, messages); err != nil {
		return nil, err
	}
	var result error
	done := make(chan struct{})
	go func() {
		// Finish the commit even if the client disconnects. Otherwise the queue groups would hold the prepared transaction until a timeout.
		result = optional.commit(context.WithoutCancel(ctx), c, routed, settlements)
		close(done)
		c.Wake()
	}()
	if len(routed) > 0 && hooks.Waiting != nil {
		hooks.Waiting()
	}
	if !wait.On(ctx, done) {
		return done, ctx.Err()
	}
	return nil, c.commitError(result)
}

// routedMessages adds a transaction's messages to the statistics and returns those that were routed to a queue. Unroutable mandatory
// messages go back to the client. ordered is true if earlier publishes to the same queues may still be in flight. The commit must then wait
// for those publishes, or it could overtake them.
func (s *Session) routedMessages(messages []Publication, hooks CommitHooks) (routed []queue.Routed, ordered bool) {
	routed = make([]queue.Routed, 0, len(messages))
	pending := s.publishes.pending()
	for i := range messages {
		p := &messages[i]
		s.countPublish(p, false)
		s.tracePublish(p)
		if p.Returned() && hooks.Return != nil {
			hooks.Return(&p.Message)
		}
		if len(p.Route.Delayed) > 0 {
			delayed := queue.Routed{Queues: p.Route.Delayed, Message: p.Message}
			delayed.Message.TTL = p.Route.Delay
			routed = append(routed, delayed)
		}
		if len(p.Route.Queues) > 0 {
			routed = append(routed, queue.Routed{Queues: p.Route.Queues, Message: p.Message})
			ordered = ordered || (pending && slices.ContainsFunc(p.Route.Queues, s.targets.mayHave))
			s.addTargets(p.Route.Queues)
		}
	}
	return routed, ordered
}

func (s *Session) awaitEarlierPublishes(ctx context.Context) error {
	if timeout := s.c.cfg.PublishTimeout; timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	return s.publishes.await(ctx)
}

func txAborted(why string, cause error) error {
	e := &Error{Kind: PreconditionFailed, Text: "transaction aborted, nothing was committed: " + why, Cause: cause, TxAborted: true, commitFailed: true}
	return errcode.TransactionAborted.Wrap(e)
}

// commitError translates a result of Committer.Commit for the client.
func (c *Client) commitError(err error) error {
	abort, aborted := errors.AsType[*leader.TxAbortedError](err)
	switch {
	case err == nil:
		return nil
	case aborted:
		return c.abortError(abort.TxRefusal, err)
	case errors.Is(err, leader.ErrTxUnfinished):
		return &Error{Kind: PreconditionFailed, Cause: err, commitFailed: true, Text: leader.ErrTxUnfinished.Error() +
			": a queue has no leader; do not repeat the transaction"}
	}
	return &Error{Kind: PreconditionFailed, Cause: err, commitFailed: true, Text: leader.ErrTxUnknown.Error() +
		": a queue's leader did not respond; either all of it or none of it is committed"}
}

func (c *Client) abortError(f queue.TxRefusal, cause error) error {
	name, about := "a queue", errcode.Resource{}
	c.cfg.Definitions.View(func(t *topology.Topology) {
		if q := t.QueueByID(f.Queue); q != nil && f.Reason != queue.TxTimedOut && f.Reason != queue.TxTooLarge {
			about = errcode.Queue(q.VHost, q.Name)
			name = about.String()
		}
	})
	return errcode.About(txAborted(explainAbort(f, name), cause), about)
}

func explainAbort(f queue.TxRefusal, name string) string {
	switch f.Reason {
	case queue.TxQueueFull:
		return name + " is full"
	case queue.TxQueueDeleting:
		return name + " is being deleted"
	case queue.TxQueueDeleted:
		return "it publishes to or acknowledges a message from a queue that was deleted"
	case queue.TxRedelivered:
		return "a message from " + name + " was requeued or redelivered before the commit"
	case queue.TxLocked:
		return "another transaction is acknowledging the same message from " + name
	case queue.TxTooLarge:
		return fmt.Sprintf("it is larger than the maximum of %d bytes; commit more often", leader.MaxTxBytes)
	}
	return "timed out waiting for a queue's leader"
}

// optionalTargets maps a target queue to true if the transaction can commit without that queue.
//
// A commit normally aborts if a target queue was deleted. Exclusive and auto-delete queues are optional, because they disappear with their
// subscribers, and a departing subscriber must not make a publisher fail. However, they are not optional if they are the only targets of a
// mandatory message, which would otherwise be dropped silently.
type optionalTargets map[queue.ID]bool

// add records, for each target queue of a routed message, whether the transaction can commit without that queue.
func (o *optionalTargets) add(t *topology.Topology, p *Publication) {
	lasting := func(id queue.ID) bool {
		q := t.QueueByID(id)
		return q == nil || (!q.Exclusive && !q.AutoDelete)
	}
	required := p.Mandatory && !slices.ContainsFunc(p.Route.Queues, lasting)
	for _, id := range p.Route.Queues {
		if _, known := (*o)[id]; (known && !required) || lasting(id) {
			continue
		}
		xmaps.Put(o, id, !required)
	}
}

// commit runs an atomic commit. If an optional queue was deleted, it retries without that queue. Any goroutine may call it.
func (o optionalTargets) commit(ctx context.Context, c *Client, messages []queue.Routed, settlements []Settlement) error {
	if id := o.requiredButAnnounced(c); id != 0 {
		return &leader.TxAbortedError{TxRefusal: queue.TxRefusal{Reason: queue.TxQueueDeleted, Queue: id}}
	}
	var dropped uint64
	for {
		err := c.commit(ctx, messages, settlements)
		if err == nil && dropped > 0 {
			c.cfg.Stats.Unsent[stats.UnsentSubscriberGone].Add(dropped)
		}
		abort, ok := errors.AsType[*leader.TxAbortedError](err)
		if !ok || abort.Reason != queue.TxQueueDeleted || !o[abort.Queue] {
			return err
		}
		delete(o, abort.Queue)
		var remaining []queue.Routed
		for _, m := range messages {
			if i := slices.Index(m.Queues, abort.Queue); i >= 0 {
				m.Queues = slices.Concat(m.Queues[:i], m.Queues[i+1:])
				dropped++
			}
			if len(m.Queues) > 0 {
				remaining = append(remaining, m)
			}
		}
		messages = remaining
	}
}

// requiredButAnnounced returns a required queue whose deletion has been announced, or 0. That queue may still accept messages.
func (o optionalTargets) requiredButAnnounced(c *Client) (found queue.ID) {
	if len(o) == 0 {
		return 0
	}
	c.cfg.Definitions.View(func(t *topology.Topology) {
		for id, optional := range o {
			if !optional && t.DeletionAnnounced(id) {
				found = id
			}
		}
	})
	return found
}

// anyOtherDeleted reports whether any non-optional target queue of the messages has been deleted since they were routed.
func (o optionalTargets) anyOtherDeleted(c *Client, messages []Publication) (found bool) {
	c.cfg.Definitions.View(func(t *topology.Topology) {
		deleted := func(id queue.ID) bool { return !o[id] && (t.QueueByID(id) == nil || t.DeletionAnnounced(id)) }
		for i := range messages {
			to := &messages[i].Route
			found = found || slices.ContainsFunc(to.Queues, deleted) || slices.ContainsFunc(to.Delayed, deleted)
		}
	})
	return found
}
