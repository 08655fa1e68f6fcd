package stomp

import (
	"context"
	"io"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/cluster/peer/memconn"
	"github.com/warrenmq/warren/test/stompclient"
)

// rig is a server on an in-memory broker and network, in virtual time.
type rig struct {
	*coretest.Broker
	t *testing.T

	// These may be changed until the first client connects.
	cfg     Config
	coreCfg core.Config
	accept  func(*listener.Conn) // lets a test make a connection look like TLS or WebSocket

	network *memconn.Network
	broker  *core.Broker
	stop    func() // returns when all connections have ended
}

func run(t *testing.T, test func(*testing.T, *rig)) {
	synctest.Test(t, func(t *testing.T) {
		b := coretest.New(t)
		test(t, &rig{Broker: b, t: t, cfg: DefaultConfig(), coreCfg: b.Config(), accept: func(*listener.Conn) {}})
	})
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func (r *rig) start() {
	r.network, r.broker = memconn.New(), coretest.Run(r.t, r.coreCfg)
	server := must(New(r.broker, r.cfg))
	listeners := must(listener.NewServer(listener.Config{Logger: r.coreCfg.Logger}))
	endpoint := listener.Endpoint{Listener: must(r.network.Listen("server:1"))}
	ctx, cancel := context.WithCancel(context.Background())
	var serving sync.WaitGroup
	serving.Go(func() {
		if err := listeners.Serve(ctx, func(ctx context.Context, c *listener.Conn) {
			r.accept(c)
			server.Serve(ctx, c)
		}, endpoint); err != nil {
			r.t.Error(err)
		}
	})
	r.stop = func() {
		cancel()
		serving.Wait()
	}
	r.t.Cleanup(r.stop)
}

// client reads frames in the background, so that a test can assert that none has arrived.
type client struct {
	*stompclient.Client
	t      *testing.T
	frames chan stompclient.Frame // closed with the connection
}

// dialRaw returns a client that does not read.
func (r *rig) dialRaw() *stompclient.Client {
	if r.network == nil {
		r.start()
	}
	c := stompclient.New(must(r.network.Dialer("client")(r.t.Context(), "server:1")))
	r.t.Cleanup(func() { c.Close() })
	return c
}

func (r *rig) dial() *client {
	c := &client{Client: r.dialRaw(), t: r.t, frames: make(chan stompclient.Frame, 1000)}
	go func() {
		defer close(c.frames)
		for f, err := c.Read(); err == nil; f, err = c.Read() {
			c.frames <- f
		}
	}()
	return c
}

func (r *rig) connect(headers ...string) *client {
	r.t.Helper()
	c := r.dial()
	c.send(strings.Join(append([]string{"CONNECT", "accept-version:1.2"}, headers...), "|"))
	c.expect("CONNECTED")
	return c
}

// ready returns the number of ready messages in a queue.
func (r *rig) ready(queue string) uint64 {
	synctest.Wait()
	n, _, err := r.Counts(r.t.Context(), r.Queue("/", queue).ID)
	return must(n, err)
}

// send sends frames and waits until the server is idle. Each frame has the form "COMMAND|header|header||body".
func (c *client) send(frames ...string) {
	c.t.Helper()
	for _, f := range frames {
		head, body, _ := strings.Cut(f, "||")
		if _, err := io.WriteString(c.Conn, strings.ReplaceAll(head, "|", "\n")+"\n\n"+body+"\x00"); err != nil {
			c.t.Logf("write: %v", err) // the server may have closed the connection
		}
	}
	synctest.Wait()
}

// expect returns the next frame. The frame must have the pattern's command and headers, and its body must contain the pattern's body.
func (c *client) expect(pattern string) stompclient.Frame {
	c.t.Helper()
	f, ok := <-c.frames
	if !ok {
		c.t.Fatalf("the connection is closed, want %s", pattern)
	}
	head, body, _ := strings.Cut(pattern, "||")
	parts := strings.Split(head, "|")
	ok = f.Command == parts[0] && strings.Contains(string(f.Body), body)
	for _, h := range parts[1:] {
		name, value, _ := strings.Cut(h, ":")
		ok = ok && f.Header(name) == value
	}
	if !ok {
		c.t.Fatalf("%v, want %s", f, pattern)
	}
	return f
}

// expectLast is like c.expect, but the frame must be the last one on the connection.
func (c *client) expectLast(pattern string) {
	c.t.Helper()
	c.expect(pattern)
	if f, open := <-c.frames; open {
		c.t.Fatalf("%v after %s", f, pattern)
	}
}

func (c *client) expectNothing() {
	c.t.Helper()
	synctest.Wait()
	select {
	case f, open := <-c.frames:
		c.t.Fatalf("want an open, silent connection; open: %t, %v", open, f)
	default:
	}
}
