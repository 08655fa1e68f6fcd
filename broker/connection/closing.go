package connection

import (
	"context"
	"maps"
	"slices"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
)

// A client that has received close-ok expects everything it sent to have taken effect, as with RabbitMQ:
// a script may publish without confirms, close, and read the message over another connection. So close-ok
// waits for the channel's publishes and settlements, for CallTimeout at most. What takes longer, because
// a queue has no leader or no room, is not dropped: this node keeps trying to commit it.

// settledQueuesMax is how many queues a channel remembers its latest settlement for.
const settledQueuesMax = 64

// noteSettlement records that h has the channel's latest settlement at its queue. A queue commits
// settlements in order, so waiting for that one covers the earlier ones.
func (ch *channel) noteSettlement(h *holder) {
	if i := ch.settledAt(h.id); i >= 0 {
		ch.lastSettled[i] = h
		return
	}
	if len(ch.lastSettled) == settledQueuesMax {
		ch.lastSettled = slices.Delete(ch.lastSettled, 0, 1)
	}
	ch.lastSettled = append(ch.lastSettled, h)
}

// settledAt returns the index of queue q in lastSettled, or -1.
func (ch *channel) settledAt(q queue.ID) int {
	return slices.IndexFunc(ch.lastSettled, func(h *holder) bool { return h.id == q })
}

// awaitSettled waits until the settlements of subs are committed.
func awaitSettled(ctx context.Context, subs []Subscription) error {
	for _, sub := range subs {
		if err := sub.Settled(ctx); err != nil {
			return err
		}
	}
	return nil
}

// awaitEffects waits for the publishes and settlements of a channel that is shut down.
func (ch *channel) awaitEffects(ctx context.Context) error {
	for _, h := range ch.lastSettled {
		if err := h.sub.Settled(ctx); err != nil {
			return err
		}
	}
	return ch.awaitPublishes(ctx)
}

// awaitClosed waits for the effects of channels, including the requeues of the subscriptions that they
// released, until bounded ends. It returns an error only if the broker is closing the connection, which
// ends ctx: close-ok must not be sent then.
func (c *conn) awaitClosed(ctx, bounded context.Context, released []Subscription, channels ...*channel) error {
	err := awaitSettled(bounded, released)
	for i := 0; i < len(channels) && err == nil; i++ {
		err = channels[i].awaitEffects(bounded)
	}
	if err != nil && ctx.Err() == nil {
		c.l.slowCloses.Log(c.logger, "closing before publishes or acknowledgements are committed; they are still being retried", "error", err)
	}
	return ctx.Err()
}

// close runs the client's channel.close. The wait for close-ok has its own goroutine, so that the
// connection's other channels continue.
func (ch *channel) close(ctx context.Context) {
	c := ch.c
	bounded, cancel := ch.call(ctx)
	released := ch.release(bounded)
	c.forget(ch)
	if len(released) == 0 && len(ch.lastSettled) == 0 && !ch.behind() {
		cancel()
		ch.send(&wire.ChannelCloseOk{})
		return
	}
	c.closeOks.start(ch.id, int(c.channelMax), func() {
		defer cancel()
		if c.awaitClosed(ctx, bounded, released, ch) == nil {
			ch.send(&wire.ChannelCloseOk{})
		}
	})
}

// fail closes the channel from this side. The reader waits here, so the wait for earlier publishes is short.
func (ch *channel) fail(ctx context.Context, e *wire.Error) {
	_, m := e.Close(ch.id)
	ch.closing = true
	asked, cancel := ch.call(ctx)
	defer cancel()
	released := ch.release(asked)
	bounded, cancel := context.WithTimeout(asked, catchUpMax)
	defer cancel()
	if ch.c.awaitClosed(ctx, bounded, released, ch) == nil {
		ch.send(m)
	}
}

// release shuts the channel down, and waits until its queues know that its consumers are gone.
func (ch *channel) release(ctx context.Context) (released []Subscription) {
	ch.leaveQueues(ctx)
	released = ch.shutDown()
	ch.c.awaitReleased(ctx, released)
	return released
}

// close runs the client's connection.close. It deletes the auto-delete queues that only this
// connection consumes from, and its exclusive queues, which the client may declare again at once.
func (c *conn) close(ctx context.Context) {
	bounded, cancel := context.WithTimeout(ctx, c.cfg.CallTimeout)
	defer cancel()
	channels := slices.Collect(maps.Values(c.channels))
	for _, ch := range channels {
		ch.leaveQueues(bounded)
	}
	released := c.endChannels()
	c.awaitReleased(bounded, released)
	c.closeOks.awaitAll()
	err := c.awaitClosed(ctx, bounded, released, channels...)
	c.dropOwned()
	if err != nil {
		c.forceClose()
		return
	}
	c.out.end(wire.AppendMethodFrame(nil, 0, &wire.ConnectionCloseOk{}))
}

// awaitReleased comes before a client hears that its consumers are gone, as in RabbitMQ:
// what is published after that must not go to them, where it would be flagged as
// redelivered or, without acknowledgements, lost.
func (c *conn) awaitReleased(ctx context.Context, released []Subscription) {
	for _, sub := range released {
		if err := sub.Released(ctx); err != nil {
			c.logger.Warn("queue leader did not confirm the removal of consumers", "error", err)
			return
		}
	}
}

// pendingCloseOks are the goroutines that wait to send channel.close-ok, oldest first. Only the reader uses it.
type pendingCloseOks []pendingCloseOk

type pendingCloseOk struct {
	channel uint16
	done    chan struct{}
}

func (p pendingCloseOk) finished() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// start runs f for a channel. With limit goroutines running, it first waits for the oldest.
func (p *pendingCloseOks) start(channel uint16, limit int, f func()) {
	if len(*p) >= limit {
		<-(*p)[0].done
	}
	done := make(chan struct{})
	*p = append(slices.DeleteFunc(*p, pendingCloseOk.finished), pendingCloseOk{channel, done})
	go func() {
		defer close(done)
		f()
	}()
}

// await waits until the number of a channel is free.
func (p pendingCloseOks) await(channel uint16) {
	for _, pending := range p {
		if pending.channel == channel {
			<-pending.done
		}
	}
}

// awaitAll waits for all goroutines.
func (p *pendingCloseOks) awaitAll() {
	for _, pending := range *p {
		<-pending.done
	}
}
