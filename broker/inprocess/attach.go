package inprocess

import (
	"context"
	"fmt"
	"net"

	"github.com/warrenmq/warren/broker/auth"
)

// Attach passes a connection that the HTTP API has authenticated to the front end. The client gets the identity id, whatever credentials it
// sends in the AMQP handshake. Attach takes ownership of socket if it succeeds.
func (l *Listener) Attach(ctx context.Context, socket net.Conn, from string, id *auth.Identity) error {
	return l.offer(ctx, &conn{socket, l.Addr(), &attachedPeer{from, l.count.Add(1), id}})
}

// attachedPeer is the address of a connection that was passed to Attach.
type attachedPeer struct {
	from     string
	number   uint64
	identity *auth.Identity
}

func (*attachedPeer) Network() string  { return "http" }
func (p *attachedPeer) String() string { return fmt.Sprintf("%s [tunnel %d]", p.from, p.number) }
