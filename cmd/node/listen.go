package node

import (
	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/listener/httpserver"
	"github.com/warrenmq/warren/broker/tlsfiles"
)

// Sockets are the socket options of client connections.
type Sockets listener.SocketOptions

// listen opens comma-separated addresses for clients.
func (n *Node) listen(addrs string) (*listener.Suspendable, error) {
	return listener.Listen(addrs, listener.SocketOptions(n.cfg.Sockets).Wrap(n.cfg.World.Listen))
}

// listenTLS opens the addresses for AMQP over TLS.
func (n *Node) listenTLS() (*listener.Suspendable, error) {
	files := n.cfg.TLS
	files.Logger = n.logger
	var err error
	if n.clientTLS, err = files.Config(); err != nil {
		return nil, err
	}
	return n.listen(n.cfg.TLSListen)
}

// listenHTTP opens the listeners of an HTTP service, and closes them when the node stops.
func (n *Node) listenHTTP(plain, secure string, files tlsfiles.Files) (httpserver.Service, error) {
	files.Logger = n.logger
	s, err := httpserver.Listen(n.cfg.World.Listen, plain, secure, files)
	n.closers = append(n.closers, &s)
	return s, err
}
