package amqp091

import (
	"context"

	"github.com/warrenmq/warren/broker/wire"
)

// frame handles one frame on an open connection, and reports whether the client has closed the connection.
func (c *conn) frame(ctx context.Context, f wire.Frame) (closed bool, err error) {
	switch {
	case f.Type == wire.FrameHeartbeat:
		return false, nil
	case f.Channel != 0:
		ch := c.channels[f.Channel]
		if ch == nil {
			c.closeOks.await(f.Channel)
			return false, c.openChannel(ctx, f)
		}
		return false, ch.frame(ctx, f)
	case f.Type != wire.FrameMethod:
		return false, f.Unexpected()
	}
	m, err := wire.ParseMethod(f.Payload)
	if err != nil {
		return false, err
	}
	c.Flush()
	switch m := m.(type) {
	case *wire.ConnectionClose:
		c.close(ctx)
		return true, nil
	case *wire.ConnectionUpdateSecret:
		return false, causedBy(m, c.updateSecret(ctx, m.NewSecret))
	}
	return false, causedBy(m, protocolError(wire.ChannelError, "unexpected method in connection state running"))
}

func (c *conn) updateSecret(ctx context.Context, secret string) error {
	if err := c.client.Renew(ctx, secret); err != nil {
		return err
	}
	c.send(0, &wire.ConnectionUpdateSecretOk{})
	c.checkConsumers(ctx)
	return nil
}

func (c *conn) send(channel uint16, m wire.Method) {
	c.out.send(wire.AppendMethodFrame(nil, channel, m))
}

// openChannel handles the first frame on a channel. The frame must be channel.open.
func (c *conn) openChannel(ctx context.Context, f wire.Frame) error {
	if f.Type != wire.FrameMethod {
		return protocolError(wire.UnexpectedFrame, "expected method frame, got non method frame instead")
	}
	m, err := wire.ParseMethod(f.Payload)
	if err != nil {
		return err
	}
	switch m.(type) {
	case *wire.ChannelOpen:
	case *wire.ChannelCloseOk:
		return nil // ignore a late close-ok, which arrives if both sides closed the channel simultaneously
	default:
		return causedBy(m, protocolError(wire.ChannelError, "expected 'channel.open'"))
	}
	if limit := c.client.Info.ChannelMax; len(c.channels) >= int(limit) { // as in RabbitMQ, channel_max limits the number of open channels, not the highest channel ID
		return protocolError(wire.NotAllowed, "number of channels opened (%d) has reached the negotiated channel_max (%d)", len(c.channels), limit)
	}
	ch, err := newChannel(ctx, c, f.Channel)
	if err != nil {
		return err
	}
	c.channels[f.Channel] = ch
	c.send(f.Channel, &wire.ChannelOpenOk{})
	return nil
}

// removeChannel frees the channel's number.
func (c *conn) removeChannel(ch *channel) {
	delete(c.channels, ch.id)
	ch.session.Close()
}
