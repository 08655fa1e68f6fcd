package amqp091

import (
	"context"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/protocol/socket"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/wait"
)

// After close-ok, a client expects all its operations to have taken effect, as in RabbitMQ. For example, a script may publish without
// confirms, close the channel, and read the message on another connection. The broker therefore delays close-ok by up to CallTimeout while
// the channel's publishes and settlements commit. If a leaderless or full queue takes longer, close-ok is sent anyway, and this node keeps
// trying to commit them. If the broker closes the connection during the wait, ctx is canceled and close-ok is not sent.

// close handles the client's channel.close. A separate goroutine waits until close-ok can be sent, so that the connection's
// other channels are not blocked.
func (ch *channel) close(ctx context.Context) {
	c := ch.c
	bounded, cancel := c.client.CallContext(ctx)
	released := ch.release(bounded)
	c.removeChannel(ch)
	if len(released) == 0 && !ch.session.HasEffectsPending() {
		cancel()
		ch.send(&wire.ChannelCloseOk{})
		return
	}
	c.closeOks.start(ch.id, int(c.client.Info.ChannelMax), func() {
		defer cancel()
		c.client.AwaitClosed(bounded, released, ch.session)
		if ctx.Err() == nil {
			ch.send(&wire.ChannelCloseOk{})
		}
	})
}

// fail closes the channel with error e. It waits only briefly for earlier publishes to commit, because it blocks the reader goroutine.
func (ch *channel) fail(ctx context.Context, e *wire.Error) {
	_, m := e.Close(ch.id)
	ch.closing = true
	ch.blameless = ch.blameless || core.Kind(e.Code).Blameless()
	bounded, cancel := ch.c.client.CallContext(ctx)
	defer cancel()
	released := ch.release(bounded)
	bounded, cancel = context.WithTimeout(bounded, core.CatchUpTimeout)
	defer cancel()
	ch.c.client.AwaitClosed(bounded, released, ch.session)
	if ctx.Err() == nil {
		ch.send(m)
	}
}

// release shuts the channel down, and waits until the queues have removed the channel's consumers.
func (ch *channel) release(ctx context.Context) (released []core.Subscription) {
	ch.deleteUnusedQueues(ctx)
	released = ch.shutDown()
	ch.c.client.AwaitReleased(ctx, released)
	return released
}

// close handles the client's connection.close. Before it sends close-ok, it deletes the connection's exclusive queues and any auto-delete
// queues with no other consumers, because the client may reconnect and redeclare them immediately.
func (c *conn) close(ctx context.Context) {
	bounded, cancel := c.client.CallContext(ctx)
	defer cancel()
	var sessions []*core.Session
	for _, ch := range c.channels {
		ch.deleteUnusedQueues(bounded)
		sessions = append(sessions, ch.session)
	}
	released := c.endChannels()
	c.client.AwaitReleased(bounded, released)
	c.closeOks.awaitAll()
	c.client.AwaitClosed(bounded, released, sessions...)
	interrupted := ctx.Err() != nil
	c.client.DeleteExclusiveQueues()
	if interrupted {
		c.closeForShutdown()
		return
	}
	// amqp091-go reports an error if the socket is closed before it has processed close-ok. The wait is as long as RabbitMQ's.
	timeout := socket.ClientCloseTimeout
	if heartbeat := c.client.Info.Heartbeat; heartbeat > 0 {
		timeout = min(timeout, heartbeat)
	}
	c.socket.LetClientCloseFirst(timeout)
	c.out.end(wire.AppendMethodFrame(nil, 0, &wire.ConnectionCloseOk{}))
}

// pendingCloseOks lists the goroutines waiting to send channel.close-ok, oldest first. Only the reader goroutine uses the list.
type pendingCloseOks []pendingCloseOk

type pendingCloseOk struct {
	channel uint16
	done    chan struct{}
}

func (p pendingCloseOk) finished() bool {
	return wait.Closed(p.done)
}

// start runs f in a new goroutine. If the goroutine limit is reached, it first waits for the oldest one to finish.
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

// await waits for the given channel's pending close to finish, after which its number can be reused.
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

// moverConfirmTimeout limits the wait for earlier confirms before an error is sent. It is longer than a leader election.
const moverConfirmTimeout = 30 * time.Second

// confirmBeforeError sends the outstanding confirms before an error closes a channel or connection. It does so only for shovels, federation
// links and migrations. After an error, these clients republish every unconfirmed message, which would duplicate the messages that were
// stored but not yet confirmed.
func (c *conn) confirmBeforeError(ctx context.Context) {
	if !c.client.IsMover() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, moverConfirmTimeout)
	defer cancel()
	c.client.Flush()
	for _, ch := range c.channels {
		if ch.mode.confirms && !ch.closing && ch.session.AwaitEffects(ctx) != nil {
			return // give up; the client treats its remaining publishes as unconfirmed
		}
	}
}
