package mqtt

import (
	"context"
	"slices"
	"sync"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/budget"
)

// batch holds packets that are committed together (see commit.go). Once a message is in a batch, later messages are also batched so that
// they cannot overtake it.
type batch struct {
	messages []staged
	update   mqttstate.Update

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
