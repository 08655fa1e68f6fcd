package node

import (
	"context"
	"net"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/inprocess"
	"github.com/warrenmq/warren/broker/listener"
)

// serveInProcess serves the connections of URIs without a host. They have handshake slots of their own, so network
// clients cannot delay them.
func (n *Node) serveInProcess(p *parts, amqp listener.Handler) error {
	server, err := listener.NewServer(n.listenerConfig())
	if err != nil {
		return err
	}
	n.frontEnds.inProcess = inprocess.NewListener(n.cfg.Name)
	p.start("in-process AMQP", func(ctx context.Context) error {
		return server.Serve(ctx, amqp, listener.Endpoint{Listener: n.frontEnds.inProcess})
	})
	return nil
}

// linkDialing returns how shovels and federation links connect. It may be called after serveInProcess.
func (n *Node) linkDialing() amqpclient.Config {
	return amqpclient.Config{
		Dialer: amqpclient.DialFunc(func(ctx context.Context, _, address string) (net.Conn, error) { return n.cfg.World.Dial(ctx, address) }),
		Local:  n.frontEnds.inProcess,
	}
}
