package mqtt

import (
	"bytes"
	"context"
	"sync"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/queue"
)

// batch holds the packets waiting for a meta group commit. It is committed before the next socket read, so packets that
// arrive together share a commit. Once a message is in the batch, later messages are added too, to keep order.
type batch struct {
	messages []staged
	update   mqttstate.Update
}

type staged struct {
	incoming
	refused bool // whether a failure has already been reported
}

var batches = sync.Pool{New: func() any { return new(batch) }}

func (b *batch) hasMessages() bool { return b != nil && len(b.messages) > 0 }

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
	b := c.openBatch()
	b.messages = append(b.messages, staged{incoming: *in})
	return nil
}

// commit stores the batch's retained messages, records its QoS 2 packet IDs, and then publishes, in that order. Storing precedes
// publishing, or a client that subscribed in between would get the message neither live nor retained. Storing also precedes recording: a
// resent message whose packet ID is recorded is not stored again, so a failure between the two steps would lose the retained message.
func (c *conn) commit(ctx context.Context) error {
	b := c.batch
	if b == nil {
		return nil
	}
	c.batch = nil
	c.client.Flush()
	if err := c.storeRetained(ctx, b.messages); err != nil {
		return err
	}
	if err := c.commitPacketIDs(ctx, b); err != nil {
		return err
	}
	if err := c.publishStaged(ctx, b.messages); err != nil {
		return err
	}
	clear(b.messages)
	*b = batch{messages: b.messages[:0]} // do not reuse the slices of b.update, because the Store may retain them
	batches.Put(b)
	return nil
}

// storeRetained stores each message that has the retain flag. A message that exceeds a limit is reported as failed.
func (c *conn) storeRetained(ctx context.Context, messages []staged) error {
	type outcome struct {
		m   *staged
		err error
	}
	var outcomes chan outcome
	pending := 0
	for i := range messages {
		m := &messages[i]
		if !m.Retain || m.resent {
			continue
		}
		pending++
		if outcomes == nil {
			outcomes = make(chan outcome, len(messages))
		}
		retain, done := mqttstate.Retain{VHost: c.key.VHost, Message: m.State(c.server.node.Clock.Now())}, outcomes
		retain.Message.Payload, retain.Message.Properties = bytes.Clone(m.Payload), bytes.Clone(m.Properties)
		if c.session.durable {
			retain.Generation = c.session.generation
		}
		c.server.cluster.Store.Submit(retain, func(_ mqttstate.Result, err error) { done <- outcome{m, err} })
	}
	for range pending {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case o := <-outcomes:
			if o.err == nil {
				continue
			}
			if reasonOf(o.err) != packet.QuotaExceeded {
				return o.err
			}
			// A limit prevents retaining the message. Refuse it at QoS 1 or 2. QoS 0 cannot report a failure, so it is published anyway.
			c.deny("retained message", o.err)
			if o.m.QoS > 0 {
				o.m.refused = true
				c.acks.Confirmed([]uint64{o.m.tag}, o.err)
			}
		}
	}
	return nil
}

// commitPacketIDs saves the progress of inbound and outbound QoS 2 handshakes in the session record, and then sends PUBREL and PUBCOMP.
func (c *conn) commitPacketIDs(ctx context.Context, b *batch) error {
	u := &b.update
	for i := range b.messages {
		if m := &b.messages[i]; m.QoS == 2 && c.session.durable && !m.resent && !m.refused {
			u.Receive = append(u.Receive, mqttstate.Inbound{PacketID: m.id, Number: m.number})
		}
	}
	if len(u.Receive)+len(u.Forget)+len(u.Release) == 0 {
		return nil
	}
	if err := c.update(ctx, *u); err != nil {
		return err
	}
	c.box.released(u.Release)
	for _, id := range u.Forget {
		if err := c.acks.release(id); err != nil {
			return err
		}
	}
	return nil
}

func (c *conn) publishStaged(ctx context.Context, messages []staged) error {
	if len(messages) == 0 {
		return nil
	}
	floor := c.acks.unstage()
	for i := range messages {
		m := &messages[i]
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
