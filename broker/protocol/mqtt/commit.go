package mqtt

import (
	"context"
	"slices"
	"sync"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt/internal/digest"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/budget"
)

// A commit costs about the same whatever its size. A connection therefore keeps reading while one batch is being committed,
// and the packets that arrive meanwhile share the next commit.

const (
	// readAheadBytes limits a batch's memory between socket reads. At the limit, the connection stops reading until its commits finish.
	readAheadBytes = 1 << 20
	// stagedBytes estimates a batched message's memory overhead. stepBytes estimates the memory used by a PUBREC or PUBREL.
	stagedBytes = 512
	stepBytes   = 64
)

// commit applies all packets that have been read, and waits for their commits.
func (c *conn) commit(ctx context.Context) error {
	if err := c.startCommit(ctx); err != nil {
		return err
	}
	return c.finishCommit(ctx)
}

// commitInBackground starts the next commit unless one is in progress. It blocks only if the connection is stopping or there is no memory
// to keep the pending packets across the next read.
func (c *conn) commitInBackground(ctx context.Context) error {
	if c.committing == nil || len(c.committing.outcome) > 0 {
		if err := c.startCommit(ctx); err != nil {
			return err
		}
	}
	kept := c.keep(c.committing) && c.keep(c.batch)
	if !kept || c.stopReason() != nil {
		return c.commit(ctx)
	}
	return nil
}

// startCommit finishes the commit in progress and submits the open batch's QoS 2 steps.
//
// A retained message is stored before it is published. A new subscriber therefore receives the live message, the retained copy, or both.
// The message is also stored before its packet ID is recorded, so a resend need not store it again.
func (c *conn) startCommit(ctx context.Context) error {
	if err := c.finishCommit(ctx); err != nil || c.batch == nil {
		return err
	}
	b := c.batch
	c.batch, c.committing = nil, b
	b.nextNumber = c.acks.peekNumber()
	c.client.Flush()
	c.server.unrouted.begin(c.key.VHost, b.messages)
	err := c.storeRetained(ctx, b.messages)
	if err == nil {
		err = c.submitSteps(ctx, b)
	}
	if err != nil {
		c.discardBatches()
		return err
	}
	if b.outcome == nil {
		return c.finishCommit(ctx)
	}
	return nil
}

// submitSteps submits the batch's inbound and outbound QoS 2 steps, if any.
func (c *conn) submitSteps(ctx context.Context, b *batch) error {
	u := &b.update
	for i := range b.messages {
		if m := &b.messages[i]; m.QoS == 2 && c.session.durable && !m.resent && !m.refused {
			u.Receive = append(u.Receive, mqttstate.Inbound{PacketID: m.id, Number: m.number})
			b.digests.Received = append(b.digests.Received, m.sum)
		}
	}
	if len(u.Receive)+len(u.Forget)+len(u.Release) == 0 {
		return nil
	}
	if err := c.flows.moveIfPossible(ctx); err != nil {
		return err
	}
	outcome := make(chan error, 1)
	pending, completed := context.WithCancel(ctx)
	b.outcome, b.pending = outcome, pending
	c.flows.submitWithDigests(*u, b.digests, func(err error) {
		outcome <- err
		completed()
		c.in.Interrupt()
	})
	return nil
}

// finishCommit waits for the commit in progress. It then sends PUBREL and PUBCOMP, and publishes the batch's messages.
func (c *conn) finishCommit(ctx context.Context) error {
	b := c.committing
	if b == nil {
		return nil
	}
	err := c.acknowledgeSteps(ctx, b)
	if err == nil {
		err = c.publishStaged(ctx, b)
	}
	if err != nil {
		c.discardBatches() // later messages must not overtake the failed messages
		return err
	}
	c.committing = nil
	b.abandonUnrouted()
	b.releaseMemory()
	clear(b.messages)
	*b = batch{messages: b.messages[:0]} // the Store may keep the update's slices
	batches.Put(b)
	return nil
}

func (c *conn) acknowledgeSteps(ctx context.Context, b *batch) error {
	if b.outcome == nil {
		return nil
	}
	if err := awaitAll(ctx, b.outcome, 1); err != nil {
		return err
	}
	c.box.released(b.update.Release)
	for _, id := range b.update.Forget {
		if err := c.acks.release(id); err != nil {
			return err
		}
	}
	return nil
}

// keep copies a batch's new messages out of the read buffer. It returns false if the batch or the node's memory budget has no
// room for them. b may be nil.
func (c *conn) keep(b *batch) bool {
	if b == nil {
		return true
	}
	added, size := b.messages[b.kept:], 0
	for i := range added {
		size += len(added[i].Payload) + len(added[i].Properties) + len(added[i].Topic)
	}
	cost := size + stagedBytes*len(added)
	if b.keptBytes+cost+stepBytes*(len(b.update.Forget)+len(b.update.Release)) > readAheadBytes {
		return false
	}
	if len(added) == 0 {
		return true
	}
	if b.memory == nil {
		b.memory = c.server.node.Memory.Account(budget.Receiving, c.key.VHost)
	}
	acquired := b.memory.TryAcquire(int64(cost))
	if !acquired {
		return false
	}
	copies := make([]byte, 0, size)
	clone := func(data []byte) []byte {
		copies = append(copies, data...)
		return slices.Clip(copies[len(copies)-len(data):])
	}
	for i := range added {
		added[i].Payload, added[i].Properties = clone(added[i].Payload), clone(added[i].Properties)
	}
	b.kept, b.keptBytes = len(b.messages), b.keptBytes+cost
	return true
}

// discardBatches drops the pending packets of a connection that is about to close.
func (c *conn) discardBatches() {
	c.batch.releaseMemory()
	c.committing.abandonUnrouted()
	c.committing.releaseMemory()
	c.batch, c.committing = nil, nil
}

func (b *batch) releaseMemory() {
	if b != nil && b.memory != nil {
		b.memory.Close()
	}
}

// batch holds packets that are committed together. Once a message is in a batch, later messages are also batched so that
// they cannot overtake it.
type batch struct {
	messages []staged
	update   mqttstate.Update
	digests  digest.Steps

	kept      int // the number of messages that were copied out of the read buffer
	keptBytes int
	memory    *budget.Account // holds keptBytes

	// Set when the commit starts.
	nextNumber uint64          // first publish number of the next batch
	outcome    chan error      // nil if the batch has no QoS 2 steps
	pending    context.Context // canceled when the outcome has arrived
}

type staged struct {
	incoming
	refused bool // whether a failure has already been reported
}

var batches = sync.Pool{New: func() any { return new(batch) }}

func (b *batch) hasMessages() bool { return b != nil && len(b.messages) > 0 }

// hasPubrel reports whether the batch has a PUBREL for the packet ID.
func (b *batch) hasPubrel(id uint16) bool { return b != nil && slices.Contains(b.update.Forget, id) }

func (c *conn) openBatch() *batch {
	if c.batch == nil {
		c.batch = batches.Get().(*batch)
	}
	return c.batch
}

// stage adds a message to conn.batch. The message is published after the batch's meta group commit.
func (c *conn) stage(ctx context.Context, in *incoming) error {
	if in.Retain { // a retained message is stored before it is routed, so check now that the client may publish it
		if err := c.route(ctx, in, (*core.Session).Check); err != nil {
			return c.reject(in, err)
		}
		if _, scheduled := c.publisher.publication.Message.Extensions.Get(queue.ExtensionSchedule); scheduled {
			return packet.Errorf(packet.ImplementationSpecificError,
				"a retained message cannot have x-deliver-at, because new subscribers would receive it before it is due")
		}
	}
	if in.Retain && len(in.Payload) > 0 { // A deletion frees space, so it does not wait.
		if err := c.core.AwaitStorage(ctx, mqttstate.RetainedQueue); err != nil {
			return err
		}
	}
	b := c.openBatch()
	b.messages = append(b.messages, staged{incoming: *in})
	return nil
}

func (c *conn) publishStaged(ctx context.Context, b *batch) error {
	if len(b.messages) == 0 {
		return nil
	}
	floor := c.acks.unstage(b.nextNumber)
	for i := range b.messages {
		m := &b.messages[i]
		var stamp *queue.Stamp
		if m.QoS == 2 && c.session.durable {
			stamp = &c.publisher.stamp
			*stamp = queue.Stamp{Producer: c.session.producer, Number: m.number, Floor: min(floor, m.number)}
			if mqttstate.IsRestored(m.number) {
				*stamp = queue.Stamp{Producer: mqttstate.RestoredStamp(c.session.producer, m.number).Producer, Number: m.number}
			}
		}
		if m.refused {
			continue
		}
		if err := c.publish(ctx, &m.incoming, stamp); err != nil {
			return err
		}
	}
	return nil
}
