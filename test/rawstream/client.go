// Package rawstream puts a stream protocol connection into a known state, for tests of listings and metrics.
package rawstream

import (
	"io"
	"net"
	"testing"
	"time"

	sc "github.com/warrenmq/warren/test/streamclient"
)

// Client is logged in as guest to the virtual host "/". Any error fails its test.
type Client struct {
	t    testing.TB
	conn *sc.Client
}

// Dial opens a connection with the given client-provided name. The connection closes when the test ends.
func Dial(t testing.TB, address, name string) *Client {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	c := &Client{t, sc.New(conn)}
	c.check(err)
	t.Cleanup(func() { conn.Close() })
	c.check(conn.SetDeadline(time.Now().Add(5 * time.Minute)))
	c.check(c.conn.Login("guest", "guest", "connection_name", name))
	return c
}

// Close closes the connection.
func (c *Client) Close() { c.check(c.conn.Close()) }

// Name returns the connection's name in listings.
func (c *Client) Name() string {
	return c.conn.LocalAddr().String() + " -> " + c.conn.RemoteAddr().String()
}

func (c *Client) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *Client) do(key sc.Key, fields ...any) {
	c.t.Helper()
	_, err := c.conn.Do(key, fields...)
	c.check(err)
}

// DeclarePublisher declares the connection's only publisher, with the ID 0.
func (c *Client) DeclarePublisher(stream, reference string) {
	c.t.Helper()
	c.do(sc.DeclarePublisher, uint8(0), reference, stream)
}

// Publish publishes a small message, and waits for its confirm.
func (c *Client) Publish(id uint64) {
	c.t.Helper()
	const message = "\x00\x53\x75\xa0\x01m" // an AMQP 1.0 data section
	c.check(c.conn.Send(sc.Publish, uint8(0), uint32(1), id, []byte(message)))
	_, err := c.conn.Expect(sc.PublishConfirm)
	c.check(err)
}

// Subscribe subscribes at the first message. The properties alternate keys and values.
func (c *Client) Subscribe(id byte, stream string, credit uint16, properties ...string) {
	c.t.Helper()
	c.do(sc.Subscribe, id, stream, sc.First, credit, sc.Map(properties))
}

// AcceptActivation waits until a single active consumer is activated, and keeps its start.
func (c *Client) AcceptActivation() {
	c.t.Helper()
	update, err := c.conn.Expect(sc.ConsumerUpdate)
	c.check(err)
	c.check(c.conn.Send(sc.ConsumerUpdate|sc.Response, update.Uint32(), sc.OK, sc.AsSubscribed))
}

// StoreOffset stores an offset, and waits until it can be read.
func (c *Client) StoreOffset(stream, reference string, offset uint64) {
	c.t.Helper()
	c.check(c.conn.Send(sc.StoreOffset, reference, stream, offset))
	c.do(sc.QueryOffset, reference, stream)
}

// AwaitEnd waits until the server has closed the connection.
func (c *Client) AwaitEnd() {
	c.t.Helper()
	_, err := io.Copy(io.Discard, c.conn)
	c.check(err)
}
