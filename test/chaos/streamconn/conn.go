// Package streamconn gives the streams workload a publisher and a subscription with timeouts, on top of the frames of package streamclient.
// It starts no goroutine, and never retries or reconnects.
package streamconn

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"time"

	sc "github.com/warrenmq/warren/test/streamclient"
)

const maxFrameBytes = 16 << 20

// ErrMalformed means that the server violated the protocol.
var ErrMalformed = errors.New("malformed frame")

// Conn is a connection with at most one publisher and one subscription. It is not safe for concurrent use.
type Conn struct {
	client  *sc.Client
	timeout time.Duration
}

// Open logs in as guest. The timeout applies to the login, to each later write and to each request.
func Open(socket net.Conn, timeout time.Duration) (*Conn, error) {
	c := &Conn{client: sc.New(&wholeFrames{Conn: socket}), timeout: timeout}
	if err := socket.SetDeadline(time.Now().Add(timeout)); err != nil {
		return nil, err
	}
	return c, c.client.Login("guest", "guest")
}

func (c *Conn) send(key sc.Key, version uint16, fields ...any) error {
	if err := c.client.SetWriteDeadline(time.Now().Add(c.timeout)); err != nil {
		return err
	}
	return c.client.SendVersion(key, version, fields...)
}

// call sends a request, and returns the code and the other fields of its response.
func (c *Conn) call(key sc.Key, fields ...any) (code uint16, f *sc.Frame, err error) {
	if err := c.client.SetDeadline(time.Now().Add(c.timeout)); err != nil {
		return 0, nil, err
	}
	if f, err = c.client.Call(key, fields...); err != nil {
		return 0, nil, err
	}
	if code = f.Uint16(); code != sc.OK {
		err = fmt.Errorf("%s failed with code %d", key, code)
	}
	return code, f, err
}

// Next returns the next Confirmed, Failed, Chunk or ConsumerUpdate. It returns nil at the deadline, which may be zero for none. It returns
// an error if the server closes the connection or removes its publisher or subscription.
func (c *Conn) Next(deadline time.Time) (event any, err error) {
	if err := c.client.SetReadDeadline(deadline); err != nil {
		return nil, err
	}
	for event == nil && err == nil {
		var f *sc.Frame
		if f, err = c.client.Receive(); err == nil {
			event, err = parse(f)
		}
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return nil, nil
	}
	return event, err
}

// parse returns nil for a frame that needs no reaction.
func parse(f *sc.Frame) (event any, err error) {
	switch f.Key {
	case sc.PublishConfirm:
		event = Confirmed(publishingIDs(f, 0))
	case sc.PublishError:
		event = Failed(publishingIDs(f, 2))
	case sc.Deliver:
		event, err = unpack(f)
	case sc.ConsumerUpdate:
		event = ConsumerUpdate{correlation: f.Uint32(), Active: f.Take(2)[1] == 1}
	case sc.Heartbeat, sc.Credit | sc.Response: // an inactive consumer's credit counts despite the response
	case sc.MetadataUpdate, sc.Close:
		return nil, fmt.Errorf("the server sent %s", f.Key)
	default:
		err = errors.New("unexpected command")
	}
	if err = errors.Join(err, f.Err); err != nil {
		return nil, fmt.Errorf("%w: %s: %v", ErrMalformed, f.Key, err)
	}
	return event, nil
}

// wholeFrames holds back a frame until it has arrived completely, so that a read can time out only between frames.
type wholeFrames struct {
	net.Conn
	input []byte
	ready int // number of bytes at the start of input that belong to a complete frame
}

func (w *wholeFrames) Read(p []byte) (int, error) {
	for w.ready == 0 {
		size := 4
		if len(w.input) >= 4 {
			size += int(binary.BigEndian.Uint32(w.input))
		}
		if size > maxFrameBytes {
			return 0, fmt.Errorf("%w: size %d", ErrMalformed, size)
		}
		if len(w.input) >= size {
			w.ready = size
			break
		}
		w.input = slices.Grow(w.input, max(size-len(w.input), 512))
		n, err := w.Conn.Read(w.input[len(w.input):cap(w.input)])
		w.input = w.input[:len(w.input)+n]
		if err != nil {
			return 0, err
		}
	}
	n := copy(p, w.input[:w.ready])
	w.input, w.ready = w.input[n:], w.ready-n
	return n, nil
}
