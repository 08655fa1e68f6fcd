package ctl

import (
	"context"
	"errors"
	"net"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/cmd/ctl/internal/relay"
	"github.com/warrenmq/warren/internal/errcode"
)

// openChannel connects to the node over AMQP, through the control socket or the HTTP API. The caller must close the channel's connection.
func openChannel(c *call) (*amqpclient.Channel, error) {
	socket, err := c.node.Tunnel(c.ctx, c.vhost)
	if isNotFound(err) {
		if hasCode(err, errcode.VHostNotFound) {
			return nil, noVHost(c.vhost)
		}
		return nil, &failure{code: exitUnavailable, text: noRoute}
	}
	if err != nil {
		return nil, err
	}
	uri, err := amqpclient.ParseURI("amqp://node") // only a placeholder, because the socket is already connected
	if err != nil {
		return nil, errors.Join(err, socket.Close())
	}
	conn, err := amqpclient.Dial(c.ctx, uri.WithVHost(c.vhost), amqpclient.Config{
		Name:   "warrenctl " + c.command.name(), // the broker recognizes consume by this name; see core.Info.isMover
		Dialer: amqpclient.DialFunc(func(context.Context, string, string) (net.Conn, error) { return socket, nil }),
	})
	if err != nil {
		return nil, relayFailure(c, err)
	}
	ch, err := conn.Channel(c.ctx)
	if err != nil {
		conn.Abort()
		return nil, relayFailure(c, err)
	}
	return ch, nil
}

// checkConnection is the dry run of a command that consumes over AMQP. The text names the checks that need a real consumer.
func checkConnection(c *call, unchecked string) error {
	ch, err := openChannel(c)
	if err != nil {
		return err
	}
	c.node.Unchecked(unchecked)
	return ch.Conn().Close()
}

// relayFailure maps an error of an AMQP command to an exit code and a message.
func relayFailure(c *call, err error) *failure {
	if closed, ok := errors.AsType[*amqpclient.Error](err); ok {
		reason := errcode.Received("", closed.Text)
		switch closed.Code {
		case wire.AccessRefused, wire.NotAllowed:
			return &failure{code: exitNoPerm, text: closed.Text, reason: reason}
		case wire.NotFound:
			return &failure{code: exitData, text: closed.Text, reason: reason}
		}
		return &failure{code: exitUnavailable, text: closed.Text, reason: reason}
	}
	_, badInput := errors.AsType[relay.InputError](err)
	_, badOutput := errors.AsType[relay.OutputError](err)
	switch {
	case badInput:
		return &failure{code: exitData, text: "Invalid input: " + err.Error()}
	case badOutput:
		return &failure{code: exitIO, text: "Cannot write the output: " + err.Error()}
	case errors.Is(c.ctx.Err(), context.Canceled):
		return &failure{code: exitInterrupted, text: "Interrupted.", bare: true}
	case c.ctx.Err() != nil:
		return c.failureOf(c.ctx.Err())
	}
	return &failure{code: exitUnavailable, text: err.Error()}
}
