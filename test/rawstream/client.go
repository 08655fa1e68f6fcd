// Package rawstream is a minimal synchronous client of the stream protocol, for tests that need a client in a known state.
package rawstream

import (
	"encoding/binary"
	"io"
	"net"
	"testing"
	"time"
)

const (
	response      = 0x8000
	correlationID = "\x00\x00\x00\x01"
	codeOK        = 1
)

var be = binary.BigEndian

// Client is logged in as guest to the virtual host "/". Any error fails its test.
type Client struct {
	t    testing.TB
	conn net.Conn
}

func u16(n int) string     { return string(be.AppendUint16(nil, uint16(n))) }
func u32(n int) string     { return string(be.AppendUint32(nil, uint32(n))) }
func u64(n uint64) string  { return string(be.AppendUint64(nil, n)) }
func text(s string) string { return u16(len(s)) + s }

// table encodes alternating keys and values.
func table(pairs []string) string {
	encoded := u32(len(pairs) / 2)
	for _, s := range pairs {
		encoded += text(s)
	}
	return encoded
}

// Dial opens a connection with the given client-provided name. The connection closes when the test ends.
func Dial(t testing.TB, address, name string) *Client {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	c := &Client{t, conn}
	c.check(err)
	t.Cleanup(func() { conn.Close() })
	c.check(conn.SetDeadline(time.Now().Add(5 * time.Minute)))
	c.call(17, table([]string{"connection_name", name}))
	c.call(18, "")
	c.call(19, text("PLAIN")+u32(12)+"\x00guest\x00guest")
	tune := c.await(20)
	c.send(20, string(tune[:4])+u32(0)) // no heartbeats
	c.call(21, text("/"))
	return c
}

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

func (c *Client) send(key int, content string) {
	c.t.Helper()
	_, err := io.WriteString(c.conn, u32(4+len(content))+u16(key)+u16(1)+content)
	c.check(err)
}

// await skips frames up to one with the given key, and returns what follows its version.
func (c *Client) await(key int) []byte {
	c.t.Helper()
	for {
		var size uint32
		c.check(binary.Read(c.conn, be, &size))
		frame := make([]byte, size)
		_, err := io.ReadFull(c.conn, frame)
		c.check(err)
		if int(be.Uint16(frame)) == key {
			return frame[4:]
		}
	}
}

func (c *Client) call(key int, content string) {
	c.t.Helper()
	c.send(key, correlationID+content)
	if code := be.Uint16(c.await(response | key)[4:]); code != codeOK {
		c.t.Fatalf("request %d failed with code %d", key, code)
	}
}

// DeclarePublisher declares the connection's only publisher, with the ID 0.
func (c *Client) DeclarePublisher(stream, reference string) {
	c.t.Helper()
	c.call(1, "\x00"+text(reference)+text(stream))
}

// Publish publishes a small message, and waits for its confirm.
func (c *Client) Publish(id uint64) {
	c.t.Helper()
	const message = "\x00\x53\x75\xa0\x01m" // an AMQP 1.0 data section
	c.send(2, "\x00"+u32(1)+u64(id)+u32(len(message))+message)
	c.await(3)
}

// Subscribe subscribes at the first message. The properties alternate keys and values.
func (c *Client) Subscribe(id byte, stream string, credit int, properties ...string) {
	c.t.Helper()
	c.call(7, string([]byte{id})+text(stream)+u16(1)+u16(credit)+table(properties))
}

// AcceptActivation waits until a single active consumer is activated, and keeps its start.
func (c *Client) AcceptActivation() {
	c.t.Helper()
	c.send(response|26, string(c.await(26)[:4])+u16(codeOK)+u16(0))
}

// StoreOffset stores an offset, and waits until it can be read.
func (c *Client) StoreOffset(stream, reference string, offset uint64) {
	c.t.Helper()
	c.send(10, text(reference)+text(stream)+u64(offset))
	c.call(11, text(reference)+text(stream))
}

// AwaitEnd waits until the server has closed the connection.
func (c *Client) AwaitEnd() {
	c.t.Helper()
	_, err := io.Copy(io.Discard, c.conn)
	c.check(err)
}
