package amqp091

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/broker/typed"
)

// The consumer timeout works as in RabbitMQ 4.3 and applies to all queue types. If a delivery is not acknowledged in time, the broker
// requeues it and cancels the consumer. If the client does not support basic.cancel, the broker closes the channel. It also does so if the
// client ignores the cancel (timeout_recovery.go), or if the action is "close" (timeout_action.go).
// Each connection has a single timer for its earliest deadline.

// clock returns core.Client.AckTime in milliseconds, starting at 1.
func (c *conn) clock() int64 { return c.client.AckTime().Milliseconds() + 1 }

// deadline returns when a delivery times out, on the same clock as conn.clock. The caller must hold the outbox lock.
func deadline(d *delivery) int64 {
	delivered, timeout := time.Duration(d.At-1)*time.Millisecond, time.Duration(d.Owner.timeout)*time.Millisecond
	return d.Owner.extension.Deadline(delivered, timeout).Milliseconds() + 1
}

// minAckTimer is the minimum interval between checks for overdue deliveries, in milliseconds.
const minAckTimer = 100

// setAckTimer ensures that the timer fires by the given time. The caller must hold the outbox lock.
func (c *conn) setAckTimer(now, due int64) {
	if c.ackDue != 0 && c.ackDue <= due {
		return
	}
	c.ackDue = due
	in := time.Duration(max(due-now, minAckTimer)) * time.Millisecond
	if c.ackTimer == nil {
		c.ackTimer = time.AfterFunc(in, c.client.Wake)
		return
	}
	c.ackTimer.Reset(in)
}

func (c *conn) stopTimer() {
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	if c.ackTimer != nil {
		c.ackTimer.Stop()
	}
}

// SettingsChanged applies changed consumer timeouts. As in RabbitMQ, they also apply to the deliveries that are already unacknowledged.
func (c *conn) SettingsChanged() {
	for _, ch := range c.channels {
		ch.out.mu.Lock()
		subscriptions := slices.Collect(maps.Keys(ch.subscriptions))
		ch.out.mu.Unlock()
		for _, s := range subscriptions {
			s.refreshTimeout()
		}
	}
}

func (s *subscription) refreshTimeout() {
	timeout, exists := s.ch.session.QueueTimeout(s.queue)
	if k := s.consumer; k != nil {
		k.RefreshSettings()
		timeout = k.CurrentTimeout()
	}
	if !exists || timeout.Milliseconds() == s.timeout {
		return
	}
	now := s.ch.c.clock()
	s.ch.out.mu.Lock()
	defer s.ch.out.mu.Unlock()
	s.timeout = timeout.Milliseconds()
	s.ch.c.setAckTimer(now, now)
}

// expire requeues overdue deliveries and sets the timer for the next deadline.
func (c *conn) expire(ctx context.Context) {
	now := c.clock()
	c.out.mu.Lock()
	due := c.ackDue
	c.ackDue = 0
	if due > now {
		c.setAckTimer(now, due) // The timer may have fired too early, because it keeps running while the clock is paused.
	}
	c.out.mu.Unlock()
	if due == 0 || due > now {
		return
	}
	for _, ch := range c.channels {
		if ch.closing {
			continue
		}
		if err := ch.expire(ctx, now); err != nil {
			ch.blameless = true
			c.fail(ctx, ch.id, err)
		}
	}
	c.timedOut.closeIgnored(ctx, c, now)
}

func (ch *channel) expire(ctx context.Context, now int64) error {
	overdue, slow, err := ch.takeOverdue(now)
	if err != nil {
		for _, d := range overdue {
			ch.session.CountAckTimeout(d.Owner.queue)
		}
		return err
	}
	if i := slices.IndexFunc(slow, (*consumer).closesAtTimeout); i >= 0 {
		for _, k := range slow {
			ch.session.Logger().Warn("channel closed: delivery acknowledgement timed out", "consumer", k.Tag, "queue", k.Queue.Name, "timeout", k.timeout)
			k.CountAckTimeout()
		}
		return ch.timeoutError(slow[i].timeout)
	}
	for _, k := range slow { // stop the slow consumers first, or they would receive the requeued messages again
		ch.session.Logger().Warn("consumer cancelled: delivery acknowledgement timed out", "consumer", k.Tag, "queue", k.Queue.Name, "timeout", k.timeout)
		k.CountAckTimeout()
		ch.stop(ctx, k, true)
		ch.c.timedOut.add(k)
		if k.HasGroups() {
			overdue = append(overdue, ch.takeRemaining(k)...)
		}
	}
	ch.out.mu.Lock()
	for _, d := range overdue {
		ch.gather(d, leader.Interrupt)
	}
	ch.out.mu.Unlock()
	ch.c.Flush()
	if len(slow) > 0 {
		ch.grant()
	}
	return nil
}

// takeRemaining marks a stopped consumer's remaining deliveries as timed out and returns them. On a queue with message groups, they must be
// requeued together with the overdue delivery, or the client could acknowledge a group's messages out of order. If an open transaction has
// settled one of these deliveries, the transaction will fail to commit.
func (ch *channel) takeRemaining(k *consumer) (taken []delivery) {
	ch.out.mu.Lock()
	defer ch.out.mu.Unlock()
	take := func(d *delivery) {
		if d.Owner == &k.subscription {
			taken = append(taken, *d)
			d.Owner = &ch.timedOut
			ch.timedOutCount++
		}
	}
	for d := range ch.unacked.All() {
		take(d)
	}
	if ch.tx != nil {
		for i := range ch.tx.settlements {
			take(&ch.tx.settlements[i].delivery)
		}
	}
	return taken
}

// takeOverdue returns the deliveries whose acknowledgement is overdue, and their consumers. It returns an error if the channel must close
// instead, for example because ch.failure is set or because an overdue basic.get has no consumer to cancel. If a timeout is the
// cause, overdue holds only that delivery.
func (ch *channel) takeOverdue(now int64) (overdue []delivery, slow []*consumer, err error) {
	ch.out.mu.Lock()
	defer ch.out.mu.Unlock()
	if ch.failure != nil {
		return nil, nil, ch.failure
	}
	next := int64(math.MaxInt64)
	for d := range ch.unacked.All() {
		timeout, k := d.Owner.timeout, d.Owner.consumer
		if timeout == 0 {
			continue
		}
		if due := deadline(d); due > now {
			next = min(next, due)
			continue
		}
		if k == nil || !ch.c.cancelNotify || (k.ended && !k.timedOut) || ch.timedOutCount >= core.MaxUnacked {
			return []delivery{*d}, nil, ch.timeoutError(timeout)
		}
		if !k.timedOut {
			k.timedOut = true
			slow = append(slow, k)
		}
		overdue = append(overdue, *d)
		d.Owner = &ch.timedOut
		ch.timedOutCount++
	}
	if next != math.MaxInt64 {
		ch.c.setAckTimer(now, next)
	}
	return overdue, slow, nil
}

// timeoutError returns RabbitMQ's error for a consumer timeout. Its cause keeps conn.fail from counting it, because it names no queue.
func (ch *channel) timeoutError(timeout int64) error {
	return &wire.Error{Code: wire.PreconditionFailed, Cause: core.ErrAckTimeout, Text: fmt.Sprintf(
		"delivery acknowledgement on channel %d timed out. Timeout value used: %d ms. "+
			"This timeout value can be configured, see consumers doc guide to learn more", ch.id, timeout)}
}

// A publish to core.ExtendTimeout extends the consumer timeout. Its body is a delivery tag of the same channel. It is not a message: it
// needs no write permission, and takes effect at once even in a transaction.

// extend extends the timeout of the subscription that holds the delivery named in body.
func (ch *channel) extend(body []byte) error {
	tag, err := typed.IntegerIn(body, 1, math.MaxInt64)
	if err != nil {
		return protocolError(wire.PreconditionFailed, "cannot extend the consumer timeout: the body must be a delivery tag in decimal digits")
	}
	s := ch.ownerOf(uint64(tag))
	switch s {
	case nil:
		return protocolError(wire.PreconditionFailed, "cannot extend the consumer timeout: unknown delivery tag %d", tag)
	case &ch.timedOut:
		return protocolError(wire.PreconditionFailed, "cannot extend the consumer timeout: delivery %d has timed out and was requeued", tag)
	}
	extension, err := ch.session.NewExtension(s.queue, time.Duration(s.timeout)*time.Millisecond)
	if err != nil {
		return err
	}
	ch.out.mu.Lock()
	defer ch.out.mu.Unlock()
	s.extension = extension
	return nil
}

// ownerOf returns the subscription of a delivery that is unacknowledged or settled only in the open transaction, or nil.
func (ch *channel) ownerOf(tag uint64) *subscription {
	ch.out.mu.Lock()
	defer ch.out.mu.Unlock()
	if s := ch.unacked.Owner(tag); s != nil || ch.tx == nil {
		return s
	}
	for _, s := range ch.tx.settlements {
		if s.delivery.Tag == tag {
			return s.delivery.Owner
		}
	}
	return nil
}

// respondToExtension reports an extension's result in the mildest way that the client can see. A failure is returned if the publish is
// mandatory, and nacked in confirm mode. Otherwise it closes the channel.
func (ch *channel) respondToExtension(body []byte, failure error) error {
	m := &ch.content.publish
	if failure != nil && !m.Mandatory && !ch.mode.confirms {
		ch.blameless = true
		return failure
	}
	if failure != nil && m.Mandatory {
		e := exception(failure)
		text := strings.ToValidUTF8(e.Text[:min(len(e.Text), math.MaxUint8)], "") // the text must fit a short string
		frames := wire.AppendMethodFrame(nil, ch.id, &wire.BasicReturn{ReplyCode: e.Code, ReplyText: text, RoutingKey: m.RoutingKey})
		ch.sendFrames(wire.AppendContent(frames, ch.id, ch.c.client.Info.FrameMax, wire.ClassBasic, ch.content.header.Properties, body))
		failure = nil // a returned publish is confirmed
	}
	if ch.mode.confirms {
		ch.Confirmed([]uint64{ch.nextConfirmTag()}, failure)
	}
	return nil
}
