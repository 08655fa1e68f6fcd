// Package client is a small client of RabbitMQ's stream protocol, for Warren's own tools. It works with RabbitMQ and Warren.
//
// A connection has at most one publisher or one subscription, and does not reconnect. It has no read loop: its user calls Receive, so that
// chunks are neither copied nor queued.
package client

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"time"

	"github.com/warrenmq/warren/internal/stream/frame"
)

const (
	// maxControlFrame limits the frames that a connection without a subscription receives.
	maxControlFrame = 16 << 20
	// maxChunkFrame limits the frames of a subscription. RabbitMQ sends each chunk whole, even if it exceeds the negotiated frame size.
	maxChunkFrame = 1 << 30

	readBufferBytes = 64 << 10
	closeWait       = time.Second
)

// ErrClosed means that the broker has confirmed the client's request to close the connection.
var ErrClosed = errors.New("the connection is closed")

// Error is the broker's refusal of a request.
type Error struct {
	Request frame.Key
	Code    frame.Code
}

func (e *Error) Error() string { return fmt.Sprintf("the broker refused %v: %v", e.Request, e.Code) }

func refusal(request frame.Key, code frame.Code) error {
	if code == frame.OK {
		return nil
	}
	return &Error{request, code}
}

// Conn is an open connection. Shutdown and Abort may be called from any goroutine. The other methods read from the connection,
// so only one of them may run at a time.
type Conn struct {
	socket, stream net.Conn // stream is the socket, or a TLS connection on it
	timeout        time.Duration
	clusterName    string
	advertised     string // the address of the connected node, in the form that Metadata uses
	frameMax       int    // limit for the frames that the broker receives; 0 if there is none

	writing sync.Mutex
	abort   sync.Once
	aborted chan struct{}

	input       *bufio.Reader
	payload     []byte
	limit       int
	silenceMax  time.Duration
	correlation uint32
}

// ClusterName returns the name that the broker reported.
func (c *Conn) ClusterName() string { return c.clusterName }

// deadlineReader fails if the broker stays silent. A frame may take longer, as long as its bytes keep arriving.
type deadlineReader struct{ c *Conn }

func (r deadlineReader) Read(p []byte) (int, error) {
	if err := r.c.stream.SetReadDeadline(time.Now().Add(r.c.silenceMax)); err != nil {
		return 0, err
	}
	return r.c.stream.Read(p)
}

// Receive returns the next command other than a heartbeat. Its byte slices are valid until the next call. A chunk's CRC is verified. The
// connection cannot be used after an error.
func (c *Conn) Receive() (frame.Command, error) {
	_, command, err := c.receive()
	return command, err
}

func (c *Conn) receive() (id uint32, command frame.Command, err error) {
	for {
		c.payload, err = frame.Read(c.input, c.payload, c.limit)
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
			return 0, nil, fmt.Errorf("no data or heartbeat from the broker for %v", c.silenceMax)
		case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
			return 0, nil, fmt.Errorf("connection lost (%w); check the broker's log", io.ErrUnexpectedEOF)
		case err != nil:
			return 0, nil, err
		}
		id, command, err = frame.Parse(c.payload)
		switch m := command.(type) {
		case *frame.Heartbeat:
			continue
		case *frame.Close:
			return 0, nil, errors.Join(fmt.Errorf("the broker closed the connection: %v: %q", m.Code, m.Reason),
				c.write(frame.Append(nil, id, &frame.Response{To: frame.KeyClose, Code: frame.OK})))
		case *frame.MetadataUpdate:
			return 0, nil, fmt.Errorf("stream %q was deleted or became unavailable (%v)", m.Stream, m.Code)
		case *frame.CreditResponse:
			return 0, nil, &Error{frame.KeyCredit, m.Code}
		case *frame.Response:
			if m.To == frame.KeyClose {
				return 0, nil, ErrClosed
			}
		}
		return id, command, err
	}
}

// call sends a request and waits for its response. If that takes too long or ctx ends, it aborts the connection.
func call[R frame.Command](ctx context.Context, c *Conn, request frame.Command) (response R, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, c.timeout, fmt.Errorf("no response to %v within %v", request.Key(), c.timeout))
	defer cancel()
	stop := context.AfterFunc(ctx, c.Abort)
	c.correlation++
	var id uint32
	var command frame.Command
	if err = c.write(frame.Append(nil, c.correlation, request)); err == nil {
		id, command, err = c.receive()
	}
	if !stop() {
		return response, context.Cause(ctx)
	}
	if err != nil {
		return response, err
	}
	response, ok := command.(R)
	if !ok || id != c.correlation || command.Key() != request.Key()|frame.ResponseBit {
		return response, fmt.Errorf("protocol error: %v instead of the response to %v", command.Key(), request.Key())
	}
	return response, nil
}

// request is call for a response that has only a code.
func (c *Conn) request(ctx context.Context, request frame.Command) error {
	r, err := call[*frame.Response](ctx, c, request)
	if err != nil {
		return err
	}
	return refusal(request.Key(), r.Code)
}

// write writes complete frames. It blocks while the broker does not read.
func (c *Conn) write(frames []byte) error {
	c.writing.Lock()
	defer c.writing.Unlock()
	if _, err := c.stream.Write(frames); err != nil {
		return fmt.Errorf("connection lost: %w", err)
	}
	return nil
}

func (c *Conn) sendHeartbeats(interval time.Duration) {
	ticks := time.Tick(interval)
	heartbeat := frame.Append(nil, 0, &frame.Heartbeat{})
	for {
		select {
		case <-c.aborted:
			return
		case <-ticks:
			if c.write(heartbeat) != nil {
				return // the next read reports the cause
			}
		}
	}
}

// Shutdown asks the broker to close the connection. Receive returns ErrClosed once the broker has processed all earlier frames.
func (c *Conn) Shutdown() error {
	return c.write(frame.Append(nil, 0, &frame.Close{Code: frame.OK, Reason: "OK"}))
}

// Close ends the connection within a second, and discards whatever the broker still sends.
func (c *Conn) Close() {
	defer c.Abort()
	defer time.AfterFunc(closeWait, c.Abort).Stop()
	for err := c.Shutdown(); err == nil; {
		_, err = c.Receive()
	}
}

// Abort closes the socket, which unblocks all reads and writes. It may be called repeatedly.
func (c *Conn) Abort() {
	c.abort.Do(func() {
		close(c.aborted)
		_ = c.socket.Close() // nothing depends on the result, because the connection is no longer used
	})
}
