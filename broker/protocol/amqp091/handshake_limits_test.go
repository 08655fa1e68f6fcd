package amqp091_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/tlsfiles/tlstest"
	"github.com/warrenmq/warren/broker/wire"
)

// from is a connection with a fake remote address.
type from struct {
	net.Conn
	peer net.Addr
}

func (f from) RemoteAddr() net.Addr { return f.peer }

// dialFrom opens a connection that appears to come from the given client address.
func (l *pipeListener) dialFrom(ip string, port int) net.Conn {
	here, there := net.Pipe()
	select {
	case l.conns <- from{there, &net.TCPAddr{IP: net.ParseIP(ip), Port: port}}:
	case <-l.closed:
		there.Close()
	}
	return here
}

// After opening a vhost, a client cannot be evicted from its handshake slot, even if it is slow to read open-ok.
func TestClientIsNotEvictedAfterOpeningAVHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ln := newPipeListener()
		cfg := amqptest.NewConfig(coretest.New(t))
		cfg.MaxHandshakes = 1
		_, stop := amqptest.Run(t, ln, cfg)
		defer stop()
		slow, next := amqptest.NewClient(t, ln.dial()), amqptest.NewClient(t, ln.dial())
		slow.Login(amqptest.DefaultStartOk())
		slow.Send(0, &wire.ConnectionTuneOk{ChannelMax: slow.Tune.ChannelMax, FrameMax: slow.Tune.FrameMax})
		slow.Send(0, &wire.ConnectionOpen{VirtualHost: "/"})
		next.Login(amqptest.DefaultStartOk())
		amqptest.Expect[*wire.ConnectionOpenOk](slow, 0)
	})
}

// Clients that never log in lose their handshake slots to new clients. A client from another address is served immediately.
func TestA8StalledHandshakesDoNotLockOutClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := amqptest.NewConfig(coretest.New(t))
		cfg.MaxHandshakes = 10
		ln, l, stop := servePipes(t, cfg)
		defer stop()
		ctx, cancel := context.WithCancel(t.Context())
		var attack sync.WaitGroup
		for i := range 10 {
			attack.Go(func() { // reconnect as soon as evicted
				for ctx.Err() == nil {
					nc := ln.dialFrom("192.0.2.66", 1000+i)
					nc.Read(make([]byte, 1))
					nc.Close()
				}
			})
		}
		synctest.Wait()
		begin := time.Now()
		for port := range 5 {
			c := amqptest.NewClient(t, ln.dialFrom("127.0.0.1", port+1))
			c.Login(amqptest.DefaultStartOk())
			c.OpenVHost("/")
		}
		if passed := time.Since(begin); passed > 20*time.Second || l.Open() != 5 {
			t.Errorf("%d clients in %v", l.Open(), passed)
		}
		cancel()
		stop()
		attack.Wait()
	})
}

// Unauthenticated connections are limited per address. The limit also counts connections kept open after a wrong password.
func TestUnauthenticatedClientsAreLimitedPerAddress(t *testing.T) {
	for name, proxy := range map[string]bool{"itself": false, "behind a proxy": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cfg := amqptest.NewConfig(coretest.New(t))
				cfg.MaxHandshakesPerAddress, cfg.Proxy.On, cfg.Stats = 2, proxy, new(stats.Node)
				ln, _, stop := servePipes(t, cfg)
				defer stop()
				port := 0
				client := func(ip string) *amqptest.Client {
					synctest.Wait() // let earlier connections finish
					port++
					if !proxy {
						return amqptest.NewClient(t, ln.dialFrom(ip, port))
					}
					c := amqptest.NewClient(t, ln.dialFrom("10.0.0.1", port))
					c.Write(fmt.Appendf(nil, "PROXY TCP4 %s 10.0.0.9 %d 5672\r\n", ip, port))
					return c
				}
				enter := func(c *amqptest.Client) {
					c.Login(amqptest.DefaultStartOk())
					c.OpenVHost("/")
				}
				idle, guesser := client("192.0.2.1"), client("192.0.2.1")
				guess(guesser)
				client("192.0.2.1").ExpectEOF()
				enter(client("192.0.2.2"))
				enter(idle)
				enter(client("192.0.2.1"))
				if n := cfg.Stats.Crowded.Load(); n != 1 {
					t.Errorf("%d connections are counted as refused, want 1", n)
				}
			})
		})
	}
}

// guess sends a wrong password and keeps the connection open.
func guess(c *amqptest.Client) {
	c.Write([]byte(wire.ProtocolHeader))
	amqptest.Expect[*wire.ConnectionStart](c, 0)
	wrong := amqptest.DefaultStartOk()
	wrong.Response = []byte("\x00guest\x00wrong")
	c.Send(0, wrong)
	amqptest.Expect[*wire.ConnectionClose](c, 0)
}

// Concurrent password guesses from one address do not delay clients from other addresses.
func TestPasswordGuessingDoesNotDelayOtherAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := amqptest.NewConfig(coretest.New(t))
		cfg.MaxHandshakes = 8
		ln, _, stop := servePipes(t, cfg)
		defer stop()
		begin := time.Now()
		for port := range 10 {
			guess(amqptest.NewClient(t, ln.dialFrom("192.0.2.66", port+1)))
		}
		amqptest.NewClient(t, ln.dialFrom("192.0.2.66", 11)).ExpectEOF()
		c := amqptest.NewClient(t, ln.dialFrom("192.0.2.1", 1))
		c.Login(amqptest.DefaultStartOk())
		c.OpenVHost("/")
		if passed := time.Since(begin); passed != 0 {
			t.Errorf("a client waited %v", passed)
		}
	})
}

// In a connection burst, clients wait for handshake slots. All of them connect, even if they share one address.
func TestConnectionBurstIsAdmitted(t *testing.T) {
	_, address := start(t, func(c *amqptest.Config) { c.MaxHandshakes = 4 })
	var storm sync.WaitGroup
	for range 64 {
		storm.Go(func() { amqptest.Open(t, address).Channel(1) })
	}
	storm.Wait()
}

// Login uses the client address from the PROXY header. A proxy must send that header, before any TLS handshake
// (compatibility row B23).
func TestB23ProxyProtocol(t *testing.T) {
	ca := tlstest.NewCA(t)
	secure := amqptest.Listen(t)
	_, address := start(t, func(c *amqptest.Config) {
		c.Proxy, c.LoginPenalty = listener.ProxyProtocol{On: true}, time.Millisecond
		c.TLSListen, c.TLS = secure, &tls.Config{Certificates: []tls.Certificate{ca.Sign(t, "server")}}
		c.Authenticator = auth.New(auth.Config{
			User: func(name string) (auth.User, bool) {
				return auth.User{Name: name, PasswordHash: auth.HashPassword("guest", [4]byte{})}, true
			},
			Permission:    func(string, string) (auth.Permission, bool) { return auth.Permission{}, true },
			VHost:         func(string) bool { return true },
			LoopbackUsers: auth.DefaultLoopbackUsers(),
		})
	})
	const version2 = "\r\n\r\n\x00\r\nQUIT\n\x21\x11\x00\x0c" // TCP over IPv4, followed by 12 bytes
	for door, over := range map[string]*tls.Config{address: nil, secure.Addr().String(): {RootCAs: ca.Roots(), ServerName: "localhost"}} {
		behind := func(header string) *amqptest.Client {
			c := amqptest.Dial(t, door)
			c.Write([]byte(header))
			if over != nil {
				c = amqptest.NewClient(t, tls.Client(c.Conn, over))
			}
			return c
		}
		for _, here := range []string{"PROXY TCP4 127.0.0.1 10.0.0.9 1234 5672\r\n", version2 + "\x7f\x00\x00\x01\x0a\x00\x00\x09\x04\xd2\x16\x28"} {
			c := behind(here)
			c.Login(amqptest.DefaultStartOk())
			c.OpenVHost("/")
		}
		for _, remote := range []string{"PROXY TCP4 192.0.2.1 10.0.0.9 1234 5672\r\n", "PROXY UNKNOWN\r\n", version2 + "\xc0\x00\x02\x01\x0a\x00\x00\x09\x04\xd2\x16\x28"} {
			c := behind(remote)
			c.Write([]byte(wire.ProtocolHeader))
			amqptest.Expect[*wire.ConnectionStart](c, 0)
			c.Send(0, amqptest.DefaultStartOk())
			c.ExpectClose(403, "ACCESS_REFUSED - Login was refused using authentication mechanism PLAIN. For details see the broker logfile.")
		}
	}
	direct := amqptest.Dial(t, address)
	direct.Write([]byte(wire.ProtocolHeader + "more than enough"))
	direct.ExpectEOF()

	_, address = start(t, func(c *amqptest.Config) {
		c.Proxy = listener.ProxyProtocol{On: true, Sources: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}}
	})
	amqptest.Open(t, address) // this address is not a configured proxy, so no PROXY header is needed
}

// Clients do not lose their handshake slots to new connections when the node itself is slow to authenticate them.
func TestConnectionBurstIsAdmittedOnASlowNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := amqptest.NewConfig(coretest.New(t))
		cfg.MaxHandshakes = 4
		cfg.Authenticator = slowly{cfg.Authenticator}
		ln, l, stop := servePipes(t, cfg)
		defer stop()
		var storm sync.WaitGroup
		for port := range 20 {
			storm.Go(func() {
				c := amqptest.NewClient(t, ln.dialFrom("192.0.2.1", port+1))
				time.Sleep(2 * time.Second) // the clients are slow too
				c.Login(amqptest.DefaultStartOk())
				time.Sleep(2 * time.Second)
				c.OpenVHost("/")
			})
		}
		storm.Wait()
		if n := l.Open(); n != 20 {
			t.Errorf("%d of 20 clients are let in", n)
		}
	})
}

type slowly struct{ core.Authenticator }

func (s slowly) Login(ctx context.Context, a auth.Attempt) (*auth.Identity, error) {
	time.Sleep(2 * time.Second)
	return s.Authenticator.Login(ctx, a)
}

// A slow client keeps its handshake slot as long as other slots keep becoming free.
func TestSlowClientKeepsItsSlotWhileOthersLogIn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := amqptest.NewConfig(coretest.New(t))
		cfg.MaxHandshakes = 4
		ln, _, stop := servePipes(t, cfg)
		defer stop()
		enter := func(port int, pause time.Duration) {
			c := amqptest.NewClient(t, ln.dialFrom("192.0.2.1", port))
			time.Sleep(pause)
			c.Login(amqptest.DefaultStartOk())
			time.Sleep(pause)
			c.OpenVHost("/")
		}
		var storm sync.WaitGroup
		storm.Go(func() { enter(1, 4*time.Second) })
		synctest.Wait()
		for port := range 100 {
			storm.Go(func() { enter(port+2, time.Second/8) })
		}
		storm.Wait()
	})
}

// slowAdmission takes 2 s to admit a client to its virtual host.
type slowAdmission struct{ core.Admission }

func (slowAdmission) Admit(context.Context, core.Info) (func(), error) {
	time.Sleep(2 * time.Second)
	return func() {}, nil
}

func TestHandshakeTimeoutCountsOnlyTheClientsTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := amqptest.NewConfig(coretest.New(t))
		cfg.HandshakeTimeout, cfg.Authenticator, cfg.Admission = time.Second, slowly{cfg.Authenticator}, slowAdmission{}
		ln, _, stop := servePipes(t, cfg)
		defer stop()
		prompt := amqptest.NewClient(t, ln.dial())
		prompt.Login(amqptest.DefaultStartOk())
		prompt.OpenVHost("/")

		stalled, began := amqptest.NewClient(t, ln.dial()), time.Now()
		time.Sleep(time.Second / 2)
		stalled.Login(amqptest.DefaultStartOk())
		stalled.ExpectEOF()
		if passed := time.Since(began); passed != 3*time.Second {
			t.Errorf("dropped after %v, want 1s plus the 2s that authentication took", passed)
		}
	})
}
