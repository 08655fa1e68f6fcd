// Package direct lets code in this process act as an AMQP client that is already authenticated. Its requests are
// checked, counted and rejected by the same code as requests from the network.
//
// A Door is a listener of package connection whose clients connect through in-memory pipes.
package direct

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/connection"
)

// mechanism is how clients of a Door log in: they say nothing, for they are known.
const mechanism = "DIRECT"

// Door is where clients of this process come in.
type Door struct {
	listener *connection.Listener
	coming   pipes
	clients  atomic.Uint64 // that came so far
}

// New makes a door to what cfg names; who its clients are is not asked of cfg.Authenticator.
func New(cfg connection.Config) (*Door, error) {
	d := &Door{coming: pipes{conns: make(chan net.Conn), closed: make(chan struct{})}}
	cfg.Authenticator, cfg.TLS, cfg.TLSListen = known{}, nil, nil
	cfg.Proxy = connection.ProxyProtocol{} // no proxy stands in a pipe
	cfg.Unsampled = true
	var err error
	d.listener, err = connection.NewListener(&d.coming, cfg)
	return d, err
}

// Run serves until ctx ends.
func (d *Door) Run(ctx context.Context) error { return d.listener.Run(ctx) }

// enter makes a pipe whose other end is served as id's, who came from an address.
func (d *Door) enter(ctx context.Context, id *auth.Identity, from string) (net.Conn, error) {
	here, there := net.Pipe()
	origin := &origin{id: id, name: fmt.Sprintf("%s (direct %d)", from, d.clients.Add(1))}
	select {
	case d.coming.conns <- end{there, origin}:
		return here, nil
	case <-d.coming.closed:
		return nil, errors.Join(net.ErrClosed, here.Close())
	case <-ctx.Done():
		return nil, errors.Join(ctx.Err(), here.Close())
	}
}

// origin is the address of a client whose identity is known.
type origin struct {
	id   *auth.Identity
	name string
}

func (*origin) Network() string  { return "direct" }
func (o *origin) String() string { return o.name }

// end is the broker's end of a pipe.
type end struct {
	net.Conn
	from *origin
}

func (e end) RemoteAddr() net.Addr { return e.from }

// pipes is a net.Listener.
type pipes struct {
	conns  chan net.Conn
	closed chan struct{}
	ended  atomic.Bool
}

func (p *pipes) Accept() (net.Conn, error) {
	select {
	case c := <-p.conns:
		return c, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

func (p *pipes) Close() error {
	if !p.ended.Swap(true) {
		close(p.closed)
	}
	return nil
}

func (p *pipes) Addr() net.Addr { return &origin{name: "direct"} }

// known is connection.Authenticator for clients whose address says who they are.
type known struct{}

func (known) Offer(auth.Attempt) []string { return []string{mechanism} }

func (known) Login(_ context.Context, a auth.Attempt) (*auth.Identity, error) {
	o, ok := a.Peer.(*origin)
	if !ok || o.id == nil {
		return nil, &auth.Error{Kind: auth.ErrRefused, Text: "Login was refused"}
	}
	return o.id, nil
}
