package mqtt

import (
	"cmp"
	"context"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt/convert"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/queue"
)

// maxPendingRetained limits the number of unsent retained messages per client.
const maxPendingRetained = 1 << 20

// retainedMessage is a retained message for a new subscription.
type retainedMessage struct {
	*mqttstate.Retained
	qos            uint8
	subscriptionID uint32
}

func (r retainedMessage) message() convert.Message {
	m := convert.FromState(&r.Message, true, r.Stored)
	m.QoS, m.Direct.SubscriptionID = r.qos, r.subscriptionID
	return m
}

// appendRetained appends the retained messages that match a subscription.
func (c *conn) appendRetained(ctx context.Context, list []retainedMessage, s *subscription) ([]retainedMessage, error) {
	store := c.server.cluster.Store
	ctx, cancel := c.client.CallContext(ctx)
	defer cancel()
	if err := cmp.Or(ctx.Err(), store.Sync(ctx)); err != nil { // check ctx for each filter, since one SUBSCRIBE can trigger thousands of these searches
		return list, err
	}
	limit := maxPendingRetained - c.box.pendingRetained()
	for r := range mqttstate.MatchRetained(store, c.key.VHost, s.filter, c.server.node.Clock.Now()) {
		if len(list) >= limit {
			return list, packet.Errorf(packet.QuotaExceeded, "more than %d retained messages wait for this client; subscribe to fewer topics", maxPendingRetained)
		}
		if r.ClientID != c.key.ClientID || !s.options.Has(packet.NoLocal) {
			list = append(list, retainedMessage{r, min(r.QoS, s.options.QoS()), s.id})
		}
	}
	return list, nil
}

// enqueueRetained puts retained messages with QoS 1 or 2 into a durable session's queue, so that they survive a disconnect. It returns the
// other messages, which the caller sends from memory. During a resource alarm it enqueues nothing, because enqueuing would block the
// connection until the alarm clears, and a blocked subscriber cannot drain its queue.
func (c *conn) enqueueRetained(ctx context.Context, list []retainedMessage) (others []retainedMessage, err error) {
	if !c.session.durable || len(list) == 0 {
		return list, nil
	}
	copies := c.newCopier(len(list))
	for _, r := range list {
		if r.qos == 0 || c.queueHasAlarm() {
			r.qos = min(r.qos, 1) // downgrade QoS 2: a message sent from memory is gone after a reconnect, so its handshake could not resume
			others = append(others, r)
			continue
		}
		m := r.message()
		m.Direct.Queue = c.box.queue.subscriber.Queue.ID
		if err := copies.send(ctx, &m, nil); err != nil {
			return nil, err
		}
	}
	return others, copies.wait(ctx)
}

func (c *conn) queueHasAlarm() (blocked bool) {
	if alarms := c.server.node.Alarms; alarms != nil {
		_, _, blocked = alarms.Blocked([]queue.ID{c.box.queue.subscriber.Queue.ID})
	}
	return blocked
}

// copier publishes messages straight into the queues of sessions, without routing. See convert.Direct.
type copier struct {
	server   *Server
	encoder  convert.Encoder
	sent     int
	outcomes chan error
}

// newCopier returns a copier for at most n messages.
func (c *conn) newCopier(n int) *copier {
	return &copier{server: c.server, encoder: convert.Encoder{Converter: c.server.converter}, outcomes: make(chan error, n)}
}

func (p *copier) send(ctx context.Context, m *convert.Message, stamp *queue.Stamp) error {
	stored, err := p.encoder.Encode(m, p.server.node.Clock.Now())
	if err != nil {
		return err
	}
	stored.Stamp = stamp
	p.sent++
	return p.server.node.Publisher.Publish(ctx, []queue.ID{m.Direct.Queue}, stored, confirm.Receipt{Confirms: p, MayFail: true})
}

// Confirmed implements confirm.Hearer.
func (p *copier) Confirmed(tags []uint64, err error) {
	for range tags {
		p.outcomes <- err
	}
}

// wait returns when all messages are committed, or one has failed.
func (p *copier) wait(ctx context.Context) error { return awaitAll(ctx, p.outcomes, p.sent) }

// awaitAll receives n outcomes, and returns at the first error.
func awaitAll(ctx context.Context, outcomes <-chan error, n int) error {
	for range n {
		select {
		case err := <-outcomes:
			if err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}
