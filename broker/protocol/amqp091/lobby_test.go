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

// from is a socket that somebody else has at the other end.
type from struct {
	net.Conn
	peer net.Addr
}

func (f from) RemoteAddr() net.Addr { return f.peer }

// dialFrom is dial from an address.
func (l *pipeListener) dialFrom(ip string, port int) net.Conn {
	here, there := net.Pipe()
	select {
	case l.conns <- from{there, &net.TCPAddr{IP: net.ParseIP(ip), Port: port}}:
	case <-l.closed:
		there.Close()
	}
	return here
}

// Who is to hear that he is connected is not turned away any more, however long he takes to hear it.
func TestWhoHasOpenedAVHostHasLeftTheLobby(t *testing.T) {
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

// Clients that never log in take places, and lose them to those who want to: one that
// comes from elsewhere is served at once however many there are.
func TestA8HalfOpenHandshakesKeepNobodyOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := amqptest.NewConfig(coretest.New(t))
		cfg.MaxHandshakes = 10
		ln := newPipeListener()
		l, stop := amqptest.Run(t, ln, cfg)
		defer stop()
		ctx, cancel := context.WithCancel(t.Context())
		var attack sync.WaitGroup
		for i := range 10 {
			attack.Go(func() { // each comes back as soon as it is thrown out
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

// An address may have so many clients that are not logged in, those that are kept for a wrong password among them.
func TestAnAddressHasSoManyClientsThatAreNotLoggedIn(t *testing.T) {
	for name, proxy := range map[string]bool{"itself": false, "behind a proxy": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cfg := amqptest.NewConfig(coretest.New(t))
				cfg.MaxHandshakesPerAddress, cfg.Proxy.On, cfg.Stats = 2, proxy, new(stats.Node)
				ln := newPipeListener()
				_, stop := amqptest.Run(t, ln, cfg)
				defer stop()
				port := 0
				client := func(ip string) *amqptest.Client {
					synctest.Wait() // for what became of the others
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

// guess logs in with a wrong password, and stays.
func guess(c *amqptest.Client) {
	c.Write([]byte(wire.ProtocolHeader))
	amqptest.Expect[*wire.ConnectionStart](c, 0)
	wrong := amqptest.DefaultStartOk()
	wrong.Response = []byte("\x00guest\x00wrong")
	c.Send(0, wrong)
	amqptest.Expect[*wire.ConnectionClose](c, 0)
}

// However many passwords an address guesses at the same time, clients from elsewhere do not wait for it.
func TestAnAddressThatGuessesLeavesRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := amqptest.NewConfig(coretest.New(t))
		cfg.MaxHandshakes = 8
		ln := newPipeListener()
		_, stop := amqptest.Run(t, ln, cfg)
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

// A storm of clients waits at the door, and all get in, though they may come from one address.
func TestAStormIsLetInAsItLogsIn(t *testing.T) {
	_, address := start(t, func(c *amqptest.Config) { c.MaxHandshakes = 4 })
	var storm sync.WaitGroup
	for range 64 {
		storm.Go(func() { amqptest.Open(t, address).Channel(1) })
	}
	storm.Wait()
}

// B23: it is who stands behind the proxy that logs in, and whoever is to be a proxy says so, before TLS where there is any.
func TestB23ProxyProtocol(t *testing.T) {
	ca := tlstest.NewCA(t)
	secure, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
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
	const version2 = "\r\n\r\n\x00\r\nQUIT\n\x21\x11\x00\x0c" // of TCP over IPv4, with 12 octets behind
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
		for _, stranger := range []string{"PROXY TCP4 192.0.2.1 10.0.0.9 1234 5672\r\n", "PROXY UNKNOWN\r\n", version2 + "\xc0\x00\x02\x01\x0a\x00\x00\x09\x04\xd2\x16\x28"} {
			c := behind(stranger)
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
	amqptest.Open(t, address) // is no proxy, and needs no header
}

// A node that is slow with everybody throws nobody out for it.
func TestASlowStormIsLetIn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := amqptest.NewConfig(coretest.New(t))
		cfg.MaxHandshakes = 4
		cfg.Authenticator = slowly{cfg.Authenticator}
		ln := newPipeListener()
		l, stop := amqptest.Run(t, ln, cfg)
		defer stop()
		var storm sync.WaitGroup
		for port := range 20 {
			storm.Go(func() {
				c := amqptest.NewClient(t, ln.dialFrom("192.0.2.1", port+1))
				time.Sleep(2 * time.Second) // the clients' machine is as slow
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

// While places come free by themselves, who is slow keeps his, though others wait.
func TestASlowClientKeepsThePlaceWhileOthersLogIn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := amqptest.NewConfig(coretest.New(t))
		cfg.MaxHandshakes = 4
		ln := newPipeListener()
		_, stop := amqptest.Run(t, ln, cfg)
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
