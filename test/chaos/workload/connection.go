package workload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/internal/wait"
)

const (
	// heartbeat is long enough that connections survive the longest node pause.
	heartbeat = time.Minute
	// handshakeLimit is the timeout for connection setup. A dial to a paused node succeeds in the kernel, but the handshake then hangs.
	handshakeLimit = 3 * time.Second
	// requestLimit is the client's timeout for one request. It is longer than Warren's 5 s timeout for metadata writes.
	requestLimit = 8 * time.Second
	retryDelay   = 100 * time.Millisecond
)

// session is a connection with one channel.
type session struct {
	*amqp.Channel
	conn   *amqp.Connection
	socket net.Conn
}

// socket is a connection that closes automatically when its context ends.
type socket struct {
	net.Conn
	detach func() bool
}

func (s socket) Close() error {
	s.detach()
	return s.Conn.Close()
}

// dialSocket opens a socket and sets its deadline to requestLimit from now. The socket closes when ctx ends.
func (c *Clients) dialSocket(ctx context.Context, node int, port string) (net.Conn, error) {
	dialing, cancel := context.WithTimeout(ctx, handshakeLimit)
	defer cancel()
	addr := c.hosts[node-1]
	if _, _, err := net.SplitHostPort(addr); err != nil {
		addr = net.JoinHostPort(addr, port)
	}
	conn, err := c.Dial(dialing, "tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errNotSent, err)
	}
	if err := conn.SetDeadline(time.Now().Add(requestLimit)); err != nil {
		conn.Close()
		return nil, err
	}
	return socket{conn, context.AfterFunc(ctx, func() { conn.Close() })}, nil
}

// dial opens a session whose socket is closed when ctx ends.
func (c *Clients) dial(ctx context.Context, node int) (*session, error) {
	return c.dialVHost(ctx, node, "")
}

// dialVHost is like dial, but uses vhost as both the virtual host and the user name. An empty vhost selects virtual host "/" and user
// guest.
func (c *Clients) dialVHost(ctx context.Context, node int, vhost string) (*session, error) {
	return c.open(ctx, node, vhost, heartbeat)
}

func (c *Clients) open(ctx context.Context, node int, vhost string, heartbeat time.Duration) (*session, error) {
	socket, err := c.dialSocket(ctx, node, amqpPort)
	if err != nil {
		return nil, err
	}
	s := &session{socket: socket}
	defer time.AfterFunc(handshakeLimit, func() { socket.Close() }).Stop()
	if err := socket.SetDeadline(time.Time{}); err != nil {
		s.drop()
		return nil, err
	}
	s.conn, err = amqp.Open(socket, amqp.Config{
		SASL: []amqp.Authentication{&amqp.PlainAuth{Username: cmp.Or(vhost, "guest"), Password: "guest"}}, Vhost: cmp.Or(vhost, "/"), Locale: "en_US", Heartbeat: heartbeat,
	})
	if err == nil {
		s.Channel, err = s.conn.Channel()
	}
	if err != nil {
		s.drop()
		return nil, err
	}
	return s, nil
}

// drop closes the socket. It skips the AMQP close handshake, because a faulty node would not respond.
func (s *session) drop() { s.socket.Close() }

// do calls synchronous AMQP methods. It drops the session if the calls take longer than requestLimit.
func (s *session) do(methods func(*amqp.Channel) error) error {
	defer time.AfterFunc(requestLimit, s.drop).Stop()
	return methods(s.Channel)
}

// close attempts the AMQP close handshake with a timeout, and then drops the socket.
func (s *session) close() {
	defer s.drop()
	s.conn.CloseDeadline(time.Now().Add(time.Second)) // the socket is dropped either way
}

// request runs synchronous methods on a new connection.
func (c *Clients) request(ctx context.Context, node int, methods func(*amqp.Channel) error) error {
	return c.requestVHost(ctx, node, "", methods)
}

func (c *Clients) requestVHost(ctx context.Context, node int, vhost string, methods func(*amqp.Channel) error) error {
	s, err := c.dialVHost(ctx, node, vhost)
	if err != nil {
		return err
	}
	defer s.close()
	return s.do(methods)
}

// reconnecting repeatedly opens a session and passes it to the callback, until ctx ends.
func (c *Clients) reconnecting(ctx context.Context, node int, use func(*session)) {
	c.reconnectingVHost(ctx, node, "", use)
}

func (c *Clients) reconnectingVHost(ctx context.Context, node int, vhost string, use func(*session)) {
	for ok := true; ok; ok = sleep(ctx, retryDelay) {
		if s, err := c.dialVHost(ctx, node, vhost); err == nil {
			use(s)
			s.drop()
		}
	}
}

// sleep waits for d. It returns false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool { return wait.Sleep(ctx, d) == nil }

// pace waits before the next operation. It returns false if the client must stop.
func (c *Clients) pace(ctx context.Context, d time.Duration) bool {
	return sleep(ctx, d) && !c.isDraining()
}

func (c *Clients) isDraining() bool { return isClosed(c.stopping) }

func isClosed(ch <-chan struct{}) bool {
	select {
	case <-ch:
		return true
	default:
		return false
	}
}

func brokerError(err error) *amqp.Error {
	if e, ok := errors.AsType[*amqp.Error](err); ok && e.Server {
		return e
	}
	return &amqp.Error{}
}
