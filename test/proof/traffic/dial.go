package traffic

import (
	"context"
	"fmt"
	"net"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

const (
	// heartbeat is the shortest interval that AMQP allows. A client disconnects after three silent intervals.
	heartbeat = time.Second
	// handshakeLimit is the AMQP handshake timeout. A paused node's kernel still accepts connections, so a dial timeout is not enough.
	handshakeLimit = 3 * time.Second
	// retryEvery is the interval between connection attempts while no node responds.
	retryEvery = 20 * time.Millisecond
)

// Conn is a connection that can be dropped without the closing handshake.
type Conn struct {
	*amqp.Connection
	raw net.Conn
}

// Dial connects as guest with the shortest heartbeat.
func Dial(ctx context.Context, addr string) (*Conn, error) { return DialPatient(ctx, addr, heartbeat) }

// DialPatient connects as guest with the given heartbeat interval. Use it under heavy load, when the default of 1 second is too short.
func DialPatient(ctx context.Context, addr string, heartbeat time.Duration) (*Conn, error) {
	c := &Conn{}
	conn, err := amqp.DialConfig("amqp://guest:guest@"+addr+"/", amqp.Config{
		Heartbeat: heartbeat,
		Dial: func(network, addr string) (net.Conn, error) {
			d := net.Dialer{Timeout: handshakeLimit}
			raw, err := d.DialContext(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			c.raw = raw
			return raw, raw.SetDeadline(time.Now().Add(handshakeLimit)) // the library clears this deadline after the handshake
		},
	})
	if err != nil {
		if c.raw != nil {
			c.raw.Close()
		}
		return nil, fmt.Errorf("connect to %s: %w", addr, err)
	}
	c.Connection = conn
	return c, nil
}

// Drop closes the socket.
func (c *Conn) Drop() { c.raw.Close() }

// ring cycles through a client's addresses.
type ring struct {
	addrs []string
	at    int
}

func (r *ring) current() string { return r.addrs[r.at] }
func (r *ring) next()           { r.at = (r.at + 1) % len(r.addrs) }

func (r *ring) use(addr string) {
	for i, a := range r.addrs {
		if a == addr {
			r.at = i
		}
	}
}

// connect tries each node in turn until a connection succeeds.
func (r *ring) connect(ctx context.Context) (*Conn, error) {
	for {
		c, err := Dial(ctx, r.current())
		if err == nil {
			return c, nil
		}
		r.next()
		select {
		case <-ctx.Done():
			return nil, fmt.Errorf("%w; last: %w", ctx.Err(), err)
		case <-time.After(retryEvery):
		}
	}
}
