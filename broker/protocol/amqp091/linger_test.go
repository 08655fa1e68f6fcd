package amqp091_test

import (
	"crypto/tls"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/broker/tlsfiles/tlstest"
	"github.com/warrenmq/warren/broker/wire"
)

// halfCloser adds TCP-style half-close to the server's end of a pipe. A failed write to the closed pipe simulates a TCP reset.
type halfCloser struct{ net.Conn }

func (halfCloser) CloseWrite() error { return nil }

func (l *pipeListener) dialSocket(t *testing.T) *amqptest.Client {
	here, there := net.Pipe()
	l.conns <- halfCloser{there}
	return amqptest.NewClient(t, here)
}

func withSockets(t *testing.T, f func(t *testing.T, ln *pipeListener, l *core.Broker, stop func())) {
	synctest.Test(t, func(t *testing.T) {
		ln, l, stop := servePipes(t, amqptest.NewConfig(coretest.New(t)))
		defer stop()
		f(t, ln, l, stop)
	})
}

// readsMore reports whether the server still reads the given number of bytes.
func readsMore(c *amqptest.Client, bytes int) bool {
	synctest.Wait()
	c.Conn.SetWriteDeadline(time.Now().Add(time.Millisecond))
	chunk := make([]byte, min(bytes, 1<<20))
	for ; bytes > 0; bytes -= len(chunk) {
		if _, err := c.Conn.Write(chunk); err != nil {
			return false
		}
	}
	return true
}

func logIn(c *amqptest.Client) {
	c.Login(amqptest.DefaultStartOk())
	c.OpenVHost("/")
}

func acceptClose(c *amqptest.Client) {
	amqptest.Expect[*wire.ConnectionClose](c, 0)
	c.Send(0, &wire.ConnectionCloseOk{})
}

func closeNormally(c *amqptest.Client, _ *core.Broker) {
	logIn(c)
	c.Send(0, &wire.ConnectionClose{ReplyCode: 200})
	amqptest.Expect[*wire.ConnectionCloseOk](c, 0)
}

func speakHTTP(c *amqptest.Client, _ *core.Broker) {
	c.Write([]byte("GET / HTTP/1.1\r\n"))
	io.ReadFull(c.Conn, make([]byte, len(wire.ProtocolHeader)))
}

func TestClosedConnectionDiscardsInputUpToATimeAndByteLimit(t *testing.T) {
	tests := []struct {
		name  string
		end   func(c *amqptest.Client, l *core.Broker)
		time  time.Duration
		bytes int // 0: not checked, to save time
	}{
		{"closed by the client", closeNormally, 40 * time.Second, 256 << 20}, // the wait for the client's close comes first
		{"connection error", func(c *amqptest.Client, _ *core.Broker) {
			logIn(c)
			c.Send(5, &wire.TxSelect{})
			acceptClose(c)
		}, 10 * time.Second, 0},
		{"forced close", func(c *amqptest.Client, l *core.Broker) {
			logIn(c)
			synctest.Wait()
			l.Close(l.Connections("")[0].Name, "maintenance")
			acceptClose(c)
		}, 10 * time.Second, 0},
		{"wrong protocol header", speakHTTP, time.Second, 1 << 20},
		{"unknown virtual host", func(c *amqptest.Client, _ *core.Broker) {
			c.Login(amqptest.DefaultStartOk())
			c.Send(0, &wire.ConnectionTuneOk{ChannelMax: 1, FrameMax: 4096}, &wire.ConnectionOpen{VirtualHost: "missing"})
			acceptClose(c)
		}, time.Second, 1 << 20},
		{"refused login", func(c *amqptest.Client, _ *core.Broker) {
			c.Write([]byte(wire.ProtocolHeader))
			amqptest.Expect[*wire.ConnectionStart](c, 0)
			login := amqptest.DefaultStartOk()
			login.Response = []byte("\x00guest\x00wrong")
			c.Send(0, login)
			acceptClose(c)
			time.Sleep(3 * time.Second) // wait out the delay after a failed login
		}, time.Second, 1 << 20},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			withSockets(t, func(t *testing.T, ln *pipeListener, l *core.Broker, _ func()) {
				c := ln.dialSocket(t)
				test.end(c, l)
				time.Sleep(test.time - time.Millisecond)
				if !readsMore(c, 100_000) || l.Open() != 0 {
					t.Errorf("the socket is closed before %v, or it counts as one of %d connections", test.time, l.Open())
				}
				time.Sleep(time.Millisecond)
				if readsMore(c, 1) {
					t.Errorf("the socket is open after %v", test.time)
				}
				if test.bytes == 0 {
					return
				}
				c = ln.dialSocket(t)
				test.end(c, l)
				if !readsMore(c, test.bytes) || readsMore(c, 1) {
					t.Errorf("the limit is not %d bytes", test.bytes)
				}
			})
		})
	}
}

func TestLingeringSocketsAreLimitedAndDoNotDelayShutdown(t *testing.T) {
	withSockets(t, func(t *testing.T, ln *pipeListener, l *core.Broker, stop func()) {
		lingering := 0
		for range 100 {
			c := ln.dialSocket(t)
			speakHTTP(c, l)
			if readsMore(c, 1) {
				lingering++
			}
		}
		if lingering != 64 {
			t.Errorf("%d unauthenticated sockets linger, want 64", lingering)
		}
		c := ln.dialSocket(t)
		closeNormally(c, l)
		if !readsMore(c, 1) {
			t.Error("unauthenticated clients use up the slots of authenticated ones")
		}
		expectDuration(t, 200*time.Millisecond, stop)
	})
}

// The server keeps reading after connection.close, because a client may flush all its buffered output before it reads close-ok.
func TestServerDiscardsInputWhileWaitingForTheClientToReadCloseOk(t *testing.T) {
	withSockets(t, func(t *testing.T, ln *pipeListener, _ *core.Broker, _ func()) {
		c := ln.dialSocket(t)
		logIn(c)
		c.Send(0, &wire.ConnectionClose{ReplyCode: 200})
		if !readsMore(c, 1<<20) {
			t.Error("the server does not read")
		}
		amqptest.Expect[*wire.ConnectionCloseOk](c, 0)
	})
}

func TestWritingAfterCloseOkDoesNotCauseATCPReset(t *testing.T) {
	ca := tlstest.NewCA(t)
	l, _, address, plain := serveTLS(t, ca, tlsfiles.NoClientCerts)
	for name, address := range map[string]string{"TLS": address, "TCP": plain} {
		c := amqptest.Dial(t, address)
		if name == "TLS" {
			c = amqptest.NewClient(t, tls.Client(c.Conn, &tls.Config{RootCAs: ca.Roots(), ServerName: "localhost"}))
		}
		closeNormally(c, l)
		for range 64 {
			if _, err := io.WriteString(c.Conn, strings.Repeat("x", 64<<10)); err != nil {
				t.Fatalf("%s: write after close-ok: %v", name, err)
			}
		}
		if err := c.Conn.(interface{ CloseWrite() error }).CloseWrite(); err != nil {
			t.Fatal(err)
		}
		if _, err := c.Frame(); err != io.EOF {
			t.Errorf("%s: read after the client's close: %v, want EOF", name, err)
		}
	}
}
