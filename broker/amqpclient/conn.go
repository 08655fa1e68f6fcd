package amqpclient

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/wait"
)

// closeTimeout limits the connection.close handshake, whichever side starts it.
const closeTimeout = 3 * time.Second

// Conn is an open connection. Its methods are safe for concurrent use.
type Conn struct {
	// Constant after the handshake.
	socket         net.Conn // raw socket, kept for closing: Close on a TLS connection can block
	stream         net.Conn // the socket, or TLS on top of it
	properties     wire.Table
	frameMax       uint32
	channelMax     uint16
	heartbeat      time.Duration
	messageSizeMax int

	uncheckedProperties bool

	// Used only by the reader.
	frames *wire.Reader

	out        *outbox
	memory     *inboxMemory
	backlog    atomic.Int64  // bytes of deliveries that have arrived but that no consumer has taken yet
	readerWake chan struct{} // signaled when the backlog shrinks or c.closing is set
	closing    atomic.Bool
	running    sync.WaitGroup
	done       chan struct{}
	writerDone chan struct{}

	mu             sync.Mutex
	err            error
	channels       map[uint16]*Channel // includes closing channels that still wait for channel.close-ok
	lastChannel    uint16
	blocked        bool
	blockedReason  string
	blockedChanged chan struct{}
}

func newConn(socket, stream net.Conn, messageSizeMax int) *Conn {
	c := &Conn{
		socket: socket, stream: stream, messageSizeMax: messageSizeMax, out: newOutbox(), readerWake: make(chan struct{}, 1),
		done: make(chan struct{}), writerDone: make(chan struct{}),
		channels: make(map[uint16]*Channel), blockedChanged: make(chan struct{}),
	}
	c.frames = wire.NewReader(source{c}, defaultFrameMax)
	return c
}

// ServerProperties returns the table from connection.start. The caller must not change it.
func (c *Conn) ServerProperties() wire.Table { return c.properties }

// ClusterName returns the name that the server reported for its cluster, or "".
func (c *Conn) ClusterName() string {
	name, _ := c.properties["cluster_name"].(string)
	return name
}

// Blocked reports whether the server has blocked publishing. The returned channel is closed when this state changes.
func (c *Conn) Blocked() (blocked bool, changed <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.blocked, c.blockedChanged
}

// BlockedReason returns the server's reason for blocking publishing, or "".
func (c *Conn) BlockedReason() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.blockedReason
}

func (c *Conn) setBlocked(blocked bool, reason string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.blockedReason = reason
	if c.blocked != blocked {
		close(c.blockedChanged)
		c.blocked, c.blockedChanged = blocked, make(chan struct{})
	}
}

// Channel opens a channel.
func (c *Conn) Channel(ctx context.Context) (*Channel, error) {
	ch, err := c.addChannel()
	if err != nil {
		return nil, err
	}
	// Send channel.open even if ctx has already ended. In that case the error path below sends channel.close, and the server would close
	// the whole connection if the channel had never been opened.
	ch.calling <- struct{}{}
	if _, err := ch.roundTrip(ctx, &wire.ChannelOpen{}); err != nil {
		ch.startClose(err)
		return nil, fmt.Errorf("channel.open: %w", err)
	}
	return ch, nil
}

// addChannel assigns channel numbers in rotation, so that a late frame for a closed channel does not reach a new channel.
func (c *Conn) addChannel() (*Channel, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err != nil {
		return nil, c.err
	}
	for range c.channelMax {
		c.lastChannel = c.lastChannel%c.channelMax + 1
		if c.channels[c.lastChannel] == nil {
			ch := newChannel(c, c.lastChannel)
			c.channels[ch.id] = ch
			return ch, nil
		}
	}
	return nil, fmt.Errorf("all %d channels of the connection are in use; raise channel_max", c.channelMax)
}

// StartFlush starts to write the buffered frames, and does not wait.
func (c *Conn) StartFlush() { wait.Signal(c.out.wake) }

// Flush waits until all previously buffered frames are written to the socket.
func (c *Conn) Flush(ctx context.Context) error {
	target := c.out.position()
	c.StartFlush()
	for {
		written, progress := c.out.progress()
		if written >= target {
			return nil
		}
		select {
		case <-progress:
		case <-c.done:
			return c.Err()
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// Done is closed when the connection has ended.
func (c *Conn) Done() <-chan struct{} { return c.done }

// Err returns the error that ended the connection, or nil while the connection is open.
func (c *Conn) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

// errCloseConfirmed ends the connection when the server confirms the client's connection.close.
var errCloseConfirmed = fmt.Errorf("connection %w", ErrClosed)

// Close writes the buffered frames and closes the connection within closeTimeout. A nil result means that the server
// has read all frames. Deliveries that arrive in the meantime are dropped.
func (c *Conn) Close() error {
	c.closing.Store(true)
	c.memory.close()
	wait.Signal(c.readerWake)
	c.out.end(&wire.ConnectionClose{ReplyCode: wire.ReplySuccess, ReplyText: "OK"})
	timeout := time.AfterFunc(closeTimeout, func() { c.fail(fmt.Errorf("no reply to connection.close within %v", closeTimeout)) })
	defer timeout.Stop()
	c.running.Wait()
	if err := c.Err(); !errors.Is(err, errCloseConfirmed) {
		return err
	}
	return nil
}

// Abort closes the socket at once. Buffered frames are lost.
func (c *Conn) Abort() {
	c.fail(ErrClosed)
	c.running.Wait()
}

// fail ends the connection and closes its socket.
func (c *Conn) fail(err error) {
	c.end(err)
	c.socket.Close()
}

// end marks the connection and its channels as ended, but leaves the socket open. Only the first call's error is kept.
func (c *Conn) end(err error) {
	c.mu.Lock()
	if c.err != nil {
		c.mu.Unlock()
		return
	}
	c.err = err
	channels := slices.Collect(maps.Values(c.channels))
	c.mu.Unlock()
	for _, ch := range channels {
		ch.end(err)
	}
	c.memory.close()
	close(c.done)
}
