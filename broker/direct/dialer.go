// Package direct lets code in this process publish and get messages as a client that is already authenticated. It is
// a thin layer over package core, so its requests are checked, counted and rejected like requests from the network.
package direct

import (
	"context"
	"fmt"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/internal/dryrun"
	"github.com/warrenmq/warren/internal/inflight"
)

// Dialer opens clients of a broker.
type Dialer struct{ broker *core.Broker }

// Door is the former name of Dialer.
//
// Deprecated: Use Dialer.
type Door = Dialer

// New returns a Dialer for a broker.
func New(broker *core.Broker) *Dialer { return &Dialer{broker} }

// Open connects to a virtual host as the given identity. The "from" argument names the request's origin in logs.
// Canceling ctx cancels the client's operations.
func (d *Dialer) Open(ctx context.Context, id *auth.Identity, from, vhost string) (*Client, error) {
	c := &Client{outcome: make(chan error, 1), memory: inflight.HolderOf(ctx)} // for callers of the deprecated Holder.Context
	c.dryRun = dryrun.Active(ctx)
	c.client = d.broker.NewClient(conn{c}, core.Info{
		Name: fmt.Sprintf("%s (direct)", from), Protocol: "Direct 0-9-1", ProtocolLabel: "amqp091", Internal: true, Peer: address(from), Local: address("direct"),
	})
	c.client.SetIdentity(id)
	c.ctx, c.cancel = context.WithCancelCause(ctx)
	err := c.client.Open(c.ctx, vhost)
	if err == nil {
		c.ctx = c.client.Start(c.ctx)
		c.session, err = c.client.NewSession(c.ctx, core.SessionOptions{Channel: 1, Confirms: conn{c}})
	}
	if err != nil {
		defer c.cancel(nil)
		c.client.Close()
		return nil, c.explain(err)
	}
	return c, nil
}

// address is a net.Addr that is only a name.
type address string

func (address) Network() string  { return "direct" }
func (a address) String() string { return string(a) }

// conn adapts a Client to core.Conn. It has no socket and no consumers, so most methods do nothing.
type conn struct{ c *Client }

func (conn) Blocked(string)                    {}
func (conn) Flush()                            {}
func (conn) Attend(context.Context, bool)      {}
func (conn) Interrupt()                        {}
func (conn) Status() core.Status               { return core.Status{} }
func (c conn) Disconnect(reason *core.Error)   { c.c.cancel(reason) }
func (c conn) Confirmed(_ []uint64, err error) { c.c.outcome <- err }
