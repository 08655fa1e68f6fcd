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

// afterAllTopics sorts after every topic, because UTF-8 never contains this byte.
const afterAllTopics = "\xff"

// replayRetained starts to send retained messages to new subscriptions. The caller has paused the outbox, and sends SUBACK next.
func (c *conn) replayRetained(ctx context.Context, subs []*subscription) error {
	var searches []*search
	for _, sub := range subs {
		s := &search{replayNote: replayNote{kind: noteSearch, filter: sub.filter, options: sub.options, subscriptionID: sub.id}}
		reliable := c.session.durable && sub.options.QoS() > 0
		s.journaled = reliable && c.server.flowsInGroups()
		if reliable && !s.journaled {
			complete, err := c.enqueueRetained(ctx, s)
			if err != nil {
				return err
			}
			if complete {
				continue
			}
		}
		searches = append(searches, s)
	}
	if len(searches) == 0 {
		return nil
	}
	r, err := c.box.addSearches(searches)
	if err != nil {
		return err
	}
	r.awaitFirstPage(ctx)
	return r.journal.commit(ctx)
}

// enqueueRetained is used below cluster level 4, where a replay cannot store its progress. It copies the QoS 1 and 2 messages
// of a search into the session's queue, so that their delivery survives a disconnect. If other messages remain, it returns false
// and leaves them to the search.
//
// It stops at a resource alarm. Waiting would block the connection, and keep the subscriber from draining its queue.
func (c *conn) enqueueRetained(ctx context.Context, s *search) (complete bool, _ error) {
	q := mqttstate.RetainedQuery{Filter: s.filter, MaxMessages: pageMessages, MaxBytes: mqttstate.MaxMessageBytes}
	complete = true
	for s.enqueuedBelow != afterAllTopics && !c.queueHasAlarm() {
		page, err := c.readRetained(ctx, q)
		if err != nil {
			return false, err
		}
		copies := c.newCopier(len(page.Messages))
		for _, stored := range page.Messages {
			m, wanted := s.message(stored, c.key.ClientID)
			if !wanted || m.QoS == 0 {
				complete = false
				continue
			}
			m.Direct.Queue = c.box.queue.subscriber.Queue.ID
			if err := copies.send(ctx, &m, nil); err != nil {
				return false, err
			}
		}
		if err := copies.wait(ctx); err != nil {
			return false, err
		}
		q.From, q.MaxBytes = page.Next, max(q.MaxBytes, page.NeedBytes)
		s.enqueuedBelow = cmp.Or(page.Next, afterAllTopics)
	}
	s.options = s.options&packet.NoLocal | 1 // cap the rest at QoS 1: an unrecorded QoS 2 exchange could not resume after a reconnect
	return complete && s.enqueuedBelow == afterAllTopics, nil
}

// readRetained reads a page in the connection's virtual host.
func (c *conn) readRetained(ctx context.Context, q mqttstate.RetainedQuery) (mqttstate.RetainedPage, error) {
	if err := ctx.Err(); err != nil { // a local read may ignore ctx, and one SUBSCRIBE can cause thousands of reads
		return mqttstate.RetainedPage{}, err
	}
	ctx, cancel := c.client.CallContext(ctx)
	defer cancel()
	q.VHost = c.key.VHost
	return c.server.cluster.Retained.ReadRetained(ctx, q)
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

// Confirmed implements confirm.Listener.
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
