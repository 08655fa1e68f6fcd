package streamclient

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"slices"
)

// maxFrameBytes limits the allocation for a received frame.
const maxFrameBytes = 64 << 20

// Client is one connection. One goroutine may receive while others call Send.
type Client struct {
	net.Conn
	in          *bufio.Reader
	correlation uint32
	pending     []*Frame // frames that arrived while Expect waited for another key
}

// New returns a client that has not sent anything yet.
func New(conn net.Conn) *Client { return &Client{Conn: conn, in: bufio.NewReader(conn)} }

// Send sends version 1 of a command.
func (c *Client) Send(key Key, fields ...any) error { return c.SendVersion(key, 1, fields...) }

// SendVersion sends the given version of a command.
func (c *Client) SendVersion(key Key, version uint16, fields ...any) error {
	_, err := c.Write(Encode([]byte(Encode(key, version, Encode(fields...)))))
	return err
}

// Receive returns the next frame that has not been returned yet.
func (c *Client) Receive() (*Frame, error) {
	if len(c.pending) == 0 {
		return c.read()
	}
	f := c.pending[0]
	c.pending = c.pending[1:]
	return f, nil
}

func (c *Client) read() (*Frame, error) {
	var size uint32
	if err := binary.Read(c.in, binary.BigEndian, &size); err != nil {
		return nil, err
	}
	if size > maxFrameBytes {
		return nil, fmt.Errorf("received a frame of %d bytes; the limit is %d", size, maxFrameBytes)
	}
	f := &Frame{Rest: make([]byte, size)}
	if _, err := io.ReadFull(c.in, f.Rest); err != nil {
		return nil, err
	}
	f.Key, f.Version = Key(f.Uint16()), f.Uint16()
	return f, f.Err
}

// Expect returns the next frame that has one of the keys. It keeps the other frames for later calls.
func (c *Client) Expect(keys ...Key) (*Frame, error) {
	for i := 0; ; i++ {
		if i == len(c.pending) {
			f, err := c.read()
			if err != nil {
				return nil, fmt.Errorf("waiting for %v: %w", keys, err)
			}
			c.pending = append(c.pending, f)
		}
		f := c.pending[i]
		if slices.Contains(keys, f.Key) {
			c.pending = slices.Delete(c.pending, i, i+1)
			return f, nil
		}
	}
}

// Call sends a request and returns its response, with the correlation ID consumed.
func (c *Client) Call(key Key, fields ...any) (*Frame, error) {
	c.correlation++
	if err := c.Send(key, c.correlation, Encode(fields...)); err != nil {
		return nil, err
	}
	f, err := c.Expect(key | Response)
	if err != nil {
		return nil, err
	}
	got := f.Uint32()
	if got != c.correlation {
		return nil, fmt.Errorf("%s has correlation ID %d, want %d", f.Key, got, c.correlation)
	}
	return f, nil
}

// Do is Call for a request that must succeed. It also consumes the response code.
func (c *Client) Do(key Key, fields ...any) (*Frame, error) {
	f, err := c.Call(key, fields...)
	if err != nil {
		return nil, err
	}
	code := f.Uint16()
	if code != OK {
		return nil, fmt.Errorf("%s failed with code %d", key, code)
	}
	return f, nil
}

// Plain returns the data of the SASL mechanism PLAIN.
func Plain(user, password string) []byte { return []byte("\x00" + user + "\x00" + password) }

// Login performs the handshake for the virtual host "/", with frames of up to 1 MiB and without heartbeats. The client's
// properties alternate keys and values.
func (c *Client) Login(user, password string, properties ...string) error {
	if _, err := c.Do(PeerProperties, Map(properties)); err != nil {
		return err
	}
	if _, err := c.Do(SaslHandshake); err != nil {
		return err
	}
	if _, err := c.Do(SaslAuthenticate, "PLAIN", Plain(user, password)); err != nil {
		return err
	}
	if _, err := c.Expect(Tune); err != nil {
		return err
	}
	if err := c.Send(Tune, uint32(1<<20), uint32(0)); err != nil {
		return err
	}
	_, err := c.Do(Open, "/")
	return err
}
