// Package inprocess connects shovels and federation links to their own node, through an in-memory pipe to the AMQP 0-9-1 front end. The
// usual permissions, limits, quotas, alarms and flow control therefore apply.
//
// An in-process connection can log in without a password. It is recognized by the Go type of its peer address. A network client cannot have
// an address of that type. A connection that the HTTP API has authenticated is recognized in the same way (see Listener.Attach).
package inprocess

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/amqpclient"
)

// Listener is a net.Listener for the front end, and an amqpclient.LocalDialer for its clients.
type Listener struct {
	node     string
	accepted chan net.Conn
	closed   chan struct{}
	close    func()
	count    atomic.Uint64
}

// NewListener returns a listener for the given node. Connection names include the node name to be unique cluster-wide.
func NewListener(node string) *Listener {
	l := &Listener{node: node, accepted: make(chan net.Conn), closed: make(chan struct{})}
	l.close = sync.OnceFunc(func() { close(l.closed) })
	return l
}

// DialLocal opens an in-memory connection to this node, and waits until the front end accepts it.
func (l *Listener) DialLocal(ctx context.Context, r amqpclient.LocalRequest) (net.Conn, error) {
	client, server := net.Pipe()
	if err := l.offer(ctx, &conn{server, l.Addr(), &peer{r, l.count.Add(1)}}); err != nil {
		return nil, err
	}
	return client, nil
}

// offer waits until the front end accepts c.
func (l *Listener) offer(ctx context.Context, c *conn) error {
	select {
	case l.accepted <- c:
		return nil
	case <-l.closed:
		return errors.New("the node is stopping")
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Accept returns the next connection.
func (l *Listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.accepted:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close makes Accept and DialLocal fail. It does not close connections.
func (l *Listener) Close() error {
	l.close()
	return nil
}

// Addr returns the node's name.
func (l *Listener) Addr() net.Addr { return nodeAddr(l.node) }

const network = "in-process"

type nodeAddr string

func (nodeAddr) Network() string  { return network }
func (a nodeAddr) String() string { return string(a) }

// peer is the address of a client. It becomes the first half of the connection's name.
type peer struct {
	amqpclient.LocalRequest
	number uint64
}

func (*peer) Network() string  { return network }
func (p *peer) String() string { return fmt.Sprintf("%s [%s %d]", p.Name, network, p.number) }

// conn is the server's end of a pipe.
type conn struct {
	net.Conn
	local, remote net.Addr
}

func (c *conn) LocalAddr() net.Addr  { return c.local }
func (c *conn) RemoteAddr() net.Addr { return c.remote }
