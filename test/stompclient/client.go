// Package stompclient is a small STOMP client for tests, fault campaigns and
// benchmarks. It shares no code with Warren's codec.
//
// One goroutine may write while another one reads.
package stompclient

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"time"
)

// Frame is a frame from the server.
type Frame struct {
	Command string
	Headers []string // "name:value" as received, with escape sequences
	Body    []byte
}

var unescaper = strings.NewReplacer(`\n`, "\n", `\r`, "\r", `\c`, ":", `\\`, `\`)

// Header returns the unescaped first value of the named header, or "" if the header is absent.
func (f Frame) Header(name string) string {
	for _, h := range f.Headers {
		if n, value, _ := strings.Cut(h, ":"); n == name {
			if strings.Contains(value, `\`) {
				return unescaper.Replace(value)
			}
			return value
		}
	}
	return ""
}

// Error describes the frame. Frame implements error so that Expect can return an unexpected frame.
func (f Frame) Error() string {
	return fmt.Sprintf("unexpected STOMP frame %s %q %.200q", f.Command, f.Headers, f.Body)
}

// Client is one connection. Set deadlines on Conn.
type Client struct {
	Conn net.Conn
	r    *bufio.Reader
	w    *bufio.Writer
}

// New returns a client that uses conn. It does not send CONNECT.
func New(conn net.Conn) *Client {
	return &Client{Conn: conn, r: bufio.NewReaderSize(conn, 32<<10), w: bufio.NewWriterSize(conn, 32<<10)}
}

// Dial connects over TCP and logs in with STOMP 1.2. Without a login header
// the server's default user applies.
func Dial(addr string, timeout time.Duration, headers ...string) (*Client, error) {
	conn, err := net.DialTimeout("tcp", addr, timeout)
	if err != nil {
		return nil, err
	}
	c := New(conn)
	if err = conn.SetDeadline(time.Now().Add(timeout)); err == nil {
		_, err = c.Connect(headers...)
	}
	if err = errors.Join(err, conn.SetDeadline(time.Time{})); err != nil {
		conn.Close()
		return nil, err
	}
	return c, nil
}

// Connect logs in and returns the CONNECTED frame. It uses STOMP 1.2 unless headers includes accept-version.
func (c *Client) Connect(headers ...string) (Frame, error) {
	if err := c.Send("CONNECT", nil, append(headers[:len(headers):len(headers)], "accept-version:1.2")...); err != nil {
		return Frame{}, err
	}
	return c.Expect("CONNECTED")
}

// Write buffers a frame. Flush sends it and reports any write error. Headers are written as given, in the form "name:value".
// A content-length header is added if there is a body.
func (c *Client) Write(command string, body []byte, headers ...string) {
	c.w.WriteString(command)
	for _, h := range headers {
		c.w.WriteByte('\n')
		c.w.WriteString(h)
	}
	if len(body) > 0 {
		c.w.WriteString("\ncontent-length:" + strconv.Itoa(len(body)))
	}
	c.w.WriteString("\n\n")
	c.w.Write(body)
	c.w.WriteByte(0)
}

// Flush sends the buffered frames.
func (c *Client) Flush() error { return c.w.Flush() }

// Send is Write followed by Flush.
func (c *Client) Send(command string, body []byte, headers ...string) error {
	c.Write(command, body, headers...)
	return c.Flush()
}

// Buffered reports whether the read buffer holds data from the next frame. To batch acknowledgements, a consumer can delay Flush until
// Buffered returns false.
func (c *Client) Buffered() bool {
	b, _ := c.r.Peek(c.r.Buffered()) // cannot fail
	for _, c := range b {
		if c != '\n' {
			return true
		}
	}
	return false
}

// Read returns the next frame and skips heartbeats.
func (c *Client) Read() (f Frame, err error) {
	for {
		line, err := c.r.ReadString('\n')
		if err != nil {
			return f, err
		}
		line = line[:len(line)-1]
		if f.Command == "" {
			f.Command = line
		} else if line != "" {
			f.Headers = append(f.Headers, line)
		} else {
			break
		}
	}
	if length := f.Header("content-length"); length != "" {
		n, err := strconv.ParseUint(length, 10, 30)
		if err != nil {
			return f, fmt.Errorf("content-length of %s: %w", f.Command, err)
		}
		f.Body = make([]byte, n)
		if _, err := io.ReadFull(c.r, f.Body); err != nil {
			return f, err
		}
	}
	end, err := c.r.ReadByte()
	if err == nil && end != 0 {
		err = fmt.Errorf("%s has a body that its content-length does not cover", f.Command)
	}
	return f, err
}

// Expect reads the next frame. If the frame's command does not match, Expect returns the frame as the error.
func (c *Client) Expect(command string) (Frame, error) {
	f, err := c.Read()
	if err == nil && f.Command != command {
		err = f
	}
	return f, err
}

// Close closes the connection without DISCONNECT.
func (c *Client) Close() error { return c.Conn.Close() }
