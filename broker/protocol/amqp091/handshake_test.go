package amqp091_test

import (
	"bytes"
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
)

func TestA7ProtocolHeader(t *testing.T) {
	_, address := start(t)
	for name, test := range map[string]struct{ greeting, answer string }{
		"0-9 is near enough": {"AMQP\x01\x01\x00\x09", ""},
		"0-9-2":              {"AMQP\x00\x00\x09\x02", wire.ProtocolHeader},
		"AMQP 1.0":           {"AMQP\x00\x01\x00\x00", wire.ProtocolHeader},
		"HTTP":               {"GET / HT", "AMQP\x03\x01\x00\x00"},
	} {
		t.Run(name, func(t *testing.T) {
			c := amqptest.Dial(t, address)
			c.Write([]byte(test.greeting))
			if test.answer == "" {
				amqptest.Expect[*wire.ConnectionStart](c, 0)
				return
			}
			if got, err := io.ReadAll(c.Conn); string(got) != test.answer {
				t.Errorf("answer to %q is %q (%v), want %q", test.greeting, got, err, test.answer)
			}
		})
	}
}

// A client that does not finish the handshake in time is disconnected (compatibility row A8).
func TestA8HandshakeTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ln, _, stop := servePipes(t, amqptest.NewConfig(coretest.New(t)))
		defer stop()
		begin := time.Now()
		silent, started := amqptest.NewClient(t, ln.dial()), amqptest.NewClient(t, ln.dial())
		started.Write([]byte(wire.ProtocolHeader))
		amqptest.Expect[*wire.ConnectionStart](started, 0)
		silent.ExpectEOF()
		started.ExpectEOF()
		if passed := time.Since(begin); passed != 10*time.Second {
			t.Errorf("dropped after %v, want 10s", passed)
		}
	})
}

// A small frame size limit applies before connection.tune, and frame_max applies afterward (compatibility rows A8, A9).
func TestA9FrameMax(t *testing.T) {
	_, address := start(t)
	c := amqptest.Dial(t, address)
	c.Write([]byte(wire.ProtocolHeader))
	amqptest.Expect[*wire.ConnectionStart](c, 0)
	c.Write([]byte{1, 0, 0, 0, 1, 0, 0})
	c.ExpectClose(501, "FRAME_ERROR - type 1, all octets = <<>>: {frame_too_large,65536,8184}")

	c = amqptest.Open(t, address)
	c.Write([]byte{1, 0, 0, 0, 3, 0, 0})
	c.ExpectClose(501, "FRAME_ERROR - type 1, all octets = <<>>: {frame_too_large,196608,131064}")
}

// A frame with an invalid end marker closes the connection (compatibility row A9).
func TestA9FrameEnd(t *testing.T) {
	_, address := start(t)
	c := amqptest.Open(t, address)
	c.Write(append(bytes.Repeat([]byte{8, 0}, 1), 0, 0, 0, 0, 0, 1))
	c.ExpectClose(501, "FRAME_ERROR - type 8, all octets = <<>>: {invalid_frame_end_marker,1}")
}

// The broker sends heartbeats when idle, and disconnects a silent client after 2.5 intervals (compatibility row A11).
func TestA11Heartbeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := coretest.New(t)
		ln, _, stop := servePipes(t, amqptest.NewConfig(b))
		defer stop()
		nc := ln.dial()
		c := amqptest.NewClient(t, nc)
		c.Login(amqptest.DefaultStartOk())
		if c.Tune.Heartbeat != 60 {
			t.Errorf("proposed heartbeat %d, want 60", c.Tune.Heartbeat)
		}
		c.Send(0, &wire.ConnectionTuneOk{ChannelMax: 10, FrameMax: 4096, Heartbeat: 10})
		c.Send(0, &wire.ConnectionOpen{VirtualHost: "/"})
		amqptest.Expect[*wire.ConnectionOpenOk](c, 0)
		begin := time.Now()
		nc.SetReadDeadline(time.Time{})
		octets, err := io.ReadAll(nc)
		if err != nil {
			t.Fatal(err)
		}
		if passed := time.Since(begin); passed < 25*time.Second || passed > 26*time.Second {
			t.Errorf("dropped after %v, want 25s", passed)
		}
		if beats := len(octets) / 8; beats < 4 || beats > 5 || !bytes.HasPrefix(octets, wire.AppendHeartbeat(nil)) {
			t.Errorf("got % x, want 4 or 5 heartbeats", octets)
		}
	})
}

func TestA11AHeartbeatFollowsHalfAnIntervalAfterTheLastWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ln, _, stop := servePipes(t, amqptest.NewConfig(coretest.New(t)))
		defer stop()
		c := amqptest.NewClient(t, ln.dial())
		c.Login(amqptest.DefaultStartOk())
		c.Send(0, &wire.ConnectionTuneOk{ChannelMax: 10, FrameMax: 4096, Heartbeat: 4}, &wire.ConnectionOpen{VirtualHost: "/"})
		amqptest.Expect[*wire.ConnectionOpenOk](c, 0)
		for i := range uint16(4) {
			// A client that waits for half an interval of silence must get it in the second pause.
			for _, want := range []time.Duration{2 * time.Second, 2100 * time.Millisecond} {
				began := time.Now()
				n, err := c.Conn.Read(make([]byte, 64))
				if err != nil || n != wire.FrameOverhead || time.Since(began) != want {
					t.Fatalf("read %d bytes after %v (%v), want a heartbeat after %v", n, time.Since(began), err, want)
				}
			}
			time.Sleep(time.Duration(i+1) * 450 * time.Millisecond)
			c.Channel(i + 1)
		}
	})
}

// Heartbeats alone keep a connection open, even if they are late (compatibility row A11). Real clients such as py-amqp send them late.
func TestA11HeartbeatsAloneKeepAConnectionOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := coretest.New(t)
		ln, _, stop := servePipes(t, amqptest.NewConfig(b))
		defer stop()
		c := amqptest.NewClient(t, ln.dial())
		c.Login(amqptest.DefaultStartOk())
		c.Send(0, &wire.ConnectionTuneOk{ChannelMax: 10, FrameMax: 4096, Heartbeat: 1})
		c.Send(0, &wire.ConnectionOpen{VirtualHost: "/"})
		amqptest.Expect[*wire.ConnectionOpenOk](c, 0)
		c.Conn.SetDeadline(time.Time{})
		go io.Copy(io.Discard, c.Conn)
		for i := range 100 {
			time.Sleep(time.Second + time.Duration(i%4)*400*time.Millisecond)
			if _, err := c.Conn.Write(wire.AppendHeartbeat(nil)); err != nil {
				t.Fatal(err)
			}
		}
		c.Conn.Close()
	})
}

func TestB1ServerProperties(t *testing.T) {
	b, address := start(t, func(c *amqptest.Config) { c.Product, c.Version = "Warren", "1.2.3" })
	if _, err := b.Apply(t.Context(), topology.SetParameter{Parameter: topology.Parameter{Name: "cluster_name", Value: "rabbits"}}); err != nil {
		t.Fatal(err)
	}
	c := amqptest.Dial(t, address)
	c.Login(amqptest.DefaultStartOk())
	s := c.Start
	if s.VersionMajor != 0 || s.VersionMinor != 9 || s.Mechanisms != "PLAIN AMQPLAIN" || s.Locales != "en_US" {
		t.Errorf("start is %+v", s)
	}
	if p := s.ServerProperties; p["product"] != "Warren" || p["version"] != "1.2.3" || p["cluster_name"] != "rabbits" || p["information"] == nil {
		t.Errorf("server properties %v", p)
	}
	able, _ := s.ServerProperties["capabilities"].(wire.Table)
	for _, name := range []string{"publisher_confirms", "exchange_exchange_bindings", "basic.nack", "consumer_cancel_notify",
		"connection.blocked", "consumer_priorities", "authentication_failure_close", "per_consumer_qos", "direct_reply_to"} { // compatibility row B3
		if able[name] != true {
			t.Errorf("B3 capability %s is %v", name, able[name])
		}
	}
}

func TestB5RefusedLogin(t *testing.T) {
	const text = "ACCESS_REFUSED - Login was refused using authentication mechanism PLAIN. For details see the broker logfile."
	_, address := start(t, func(c *amqptest.Config) { c.LoginPenalty = 20 * time.Millisecond })
	login := func(change func(*wire.ConnectionStartOk)) *amqptest.Client {
		c := amqptest.Dial(t, address)
		c.Write([]byte(wire.ProtocolHeader))
		amqptest.Expect[*wire.ConnectionStart](c, 0)
		m := amqptest.DefaultStartOk()
		change(m)
		c.Send(0, m)
		return c
	}
	login(func(m *wire.ConnectionStartOk) { m.Response = []byte("\x00guest\x00wrong") }).ExpectClose(403, text)
	login(func(m *wire.ConnectionStartOk) { m.Response = []byte("\x00nobody\x00guest") }).ExpectClose(403, text)
	login(func(m *wire.ConnectionStartOk) {
		m.Response, m.ClientProperties = []byte("\x00guest\x00wrong"), nil
	}).ExpectEOF()
	login(func(m *wire.ConnectionStartOk) { m.Mechanism = "X" }).ExpectClose(503, "COMMAND_INVALID - unknown authentication mechanism 'X'")
	login(func(m *wire.ConnectionStartOk) { m.Response = []byte("guest") }).ExpectClose(502, "SYNTAX_ERROR - response invalid")
}

// A failed login is still reported to the client if the node is so busy that the failed-login delay has already elapsed.
func TestClientStillGetsALoginErrorIfTheFailedLoginDelayIsVeryShort(t *testing.T) {
	_, address := start(t, func(c *amqptest.Config) { c.LoginPenalty = time.Nanosecond })
	guess(amqptest.Dial(t, address))
}

// The broker reports a failed login immediately if the client supports the notification. The socket still stays open for the full login
// penalty. Other clients can log in meanwhile, even with few handshake slots (compatibility row B5).
func TestB5FailedLoginsAreDelayed(t *testing.T) {
	for name, test := range map[string]struct {
		properties wire.Table
		told       bool
	}{
		"answers":        {amqptest.DefaultStartOk().ClientProperties, true},
		"cannot be told": {nil, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cfg := amqptest.NewConfig(coretest.New(t))
				cfg.MaxHandshakes = 1
				ln, _, stop := servePipes(t, cfg)
				defer stop()
				c := amqptest.NewClient(t, ln.dial())
				c.Write([]byte(wire.ProtocolHeader))
				amqptest.Expect[*wire.ConnectionStart](c, 0)
				m := amqptest.DefaultStartOk()
				m.Response, m.ClientProperties = []byte("\x00guest\x00wrong"), test.properties
				begin := time.Now()
				c.Send(0, m)
				if test.told {
					amqptest.Expect[*wire.ConnectionClose](c, 0)
					c.Send(0, &wire.ConnectionCloseOk{})
				}
				other := amqptest.NewClient(t, ln.dial())
				other.Login(amqptest.DefaultStartOk())
				other.OpenVHost("/")
				if passed := time.Since(begin); passed > 0 {
					t.Errorf("another client waited for %v", passed)
				}
				c.ExpectEOF()
				if passed := time.Since(begin); passed != 3*time.Second {
					t.Errorf("kept for %v, want 3s", passed)
				}
			})
		})
	}
}

// lines receives log lines as they are written.
type lines chan string

func (l lines) Write(line []byte) (int, error) {
	l <- string(line)
	return len(line), nil
}

func TestRefusedClientsAreLoggedAsWarnings(t *testing.T) {
	log := make(lines, 10)
	_, address := start(t, func(c *amqptest.Config) {
		c.LoginPenalty, c.Logger = time.Millisecond, slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	})
	for _, tt := range []struct {
		level, why string
		client     func(*amqptest.Client)
	}{
		{"WARN", "login refused", func(c *amqptest.Client) {
			m := amqptest.DefaultStartOk()
			m.Response, m.ClientProperties = []byte("\x00guest\x00wrong"), nil
			c.Send(0, m)
			c.ExpectEOF()
		}},
		{"WARN", "unknown authentication mechanism", func(c *amqptest.Client) {
			m := amqptest.DefaultStartOk()
			m.Mechanism = "X"
			c.Send(0, m)
			amqptest.Expect[*wire.ConnectionClose](c, 0)
			c.Send(0, &wire.ConnectionCloseOk{})
		}},
		{"DEBUG", "EOF", func(c *amqptest.Client) { c.Conn.Close() }},
	} {
		c := amqptest.Dial(t, address)
		c.Write([]byte(wire.ProtocolHeader))
		amqptest.Expect[*wire.ConnectionStart](c, 0)
		tt.client(c)
		if line := <-log; !strings.Contains(line, "level="+tt.level+" ") || !strings.Contains(line, "category=connection") || !strings.Contains(line, tt.why) {
			t.Errorf("want %s and %q: %s", tt.level, tt.why, line)
		}
	}
}

func TestB8AMQPlain(t *testing.T) {
	_, address := start(t)
	c := amqptest.Dial(t, address)
	m := amqptest.DefaultStartOk()
	table, err := wire.AppendTable(nil, wire.Table{"LOGIN": "guest", "PASSWORD": "guest"})
	if err != nil {
		t.Fatal(err)
	}
	m.Mechanism, m.Response = "AMQPLAIN", table[4:]
	c.Login(m)
	c.OpenVHost("/")
}

func TestB14Tune(t *testing.T) {
	_, address := start(t)
	for text, ok := range map[string]wire.ConnectionTuneOk{
		"channel_max = 0 (no limit) is higher than the maximum allowed value (2047)": {FrameMax: 131072},
		"channel_max = 2048 is higher than the maximum allowed value (2047)":         {ChannelMax: 2048, FrameMax: 131072},
		"frame_max = 131073 is higher than the maximum allowed value (131072)":       {ChannelMax: 1, FrameMax: 131073},
		"frame_max = 0 is higher than the maximum allowed value (131072)":            {ChannelMax: 1},
		"frame_max = 4095 is lower than the minimum allowed value (4096)":            {ChannelMax: 1, FrameMax: 4095},
	} {
		c := amqptest.Dial(t, address)
		c.Login(amqptest.DefaultStartOk())
		if c.Tune.ChannelMax != 2047 || c.Tune.FrameMax != 131072 {
			t.Errorf("proposed %+v", c.Tune)
		}
		c.Send(0, &ok)
		c.ExpectClose(530, "NOT_ALLOWED - negotiated "+text)
	}
}

func TestB15VHost(t *testing.T) {
	_, address := start(t)
	c := amqptest.Dial(t, address)
	c.Login(amqptest.DefaultStartOk())
	c.Send(0, &wire.ConnectionTuneOk{ChannelMax: 1, FrameMax: 4096}, &wire.ConnectionOpen{VirtualHost: "other"})
	c.ExpectClose(530, "NOT_ALLOWED - vhost other not found")
}

func TestB16ConnectionLimit(t *testing.T) {
	_, address := start(t, func(c *amqptest.Config) { c.MaxConnections = 1 })
	first := amqptest.Open(t, address)
	c := amqptest.Dial(t, address)
	c.Login(amqptest.DefaultStartOk())
	c.Send(0, &wire.ConnectionTuneOk{ChannelMax: 1, FrameMax: 4096}, &wire.ConnectionOpen{VirtualHost: "/"})
	c.ExpectClose(530, "NOT_ALLOWED - connection refused: node connection limit (1) is reached")
	first.Send(0, &wire.ConnectionClose{ReplyCode: 200})
	amqptest.Expect[*wire.ConnectionCloseOk](first, 0)
	first.HangUp()
}

func TestB17ChannelLimit(t *testing.T) {
	_, address := start(t, func(c *amqptest.Config) { c.ChannelMax = 2 })
	c := amqptest.Open(t, address)
	c.Channel(1)
	c.Channel(2)
	c.Send(3, &wire.ChannelOpen{})
	c.ExpectClose(530, "NOT_ALLOWED - number of channels opened (2) has reached the negotiated channel_max (2)")
	c = amqptest.Open(t, address)
	c.Channel(3) // the limit applies to the channel count, not to channel numbers
}

func TestB19UpdateSecret(t *testing.T) {
	_, c := open(t)
	c.Send(0, &wire.ConnectionUpdateSecret{NewSecret: "guest", Reason: "renewed"})
	amqptest.Expect[*wire.ConnectionUpdateSecretOk](c, 0)
	c.Send(0, &wire.ConnectionUpdateSecret{NewSecret: "any: guest's does not expire", Reason: "renewed"})
	amqptest.Expect[*wire.ConnectionUpdateSecretOk](c, 0)
}

// On shutdown, clients get connection.close and are disconnected if they do not reply (compatibility row B20).
func TestB20Shutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ln, l, stop := servePipes(t, amqptest.NewConfig(coretest.New(t)))
		open := func() *amqptest.Client {
			c := amqptest.NewClient(t, ln.dial())
			c.Login(amqptest.DefaultStartOk())
			c.OpenVHost("/")
			c.Channel(1)
			return c
		}
		polite, rude := open(), open()
		amqptest.NewClient(t, ln.dial()) // still in the handshake
		stopped := make(chan struct{})
		begin := time.Now()
		go func() {
			stop()
			close(stopped)
		}()
		const text = "CONNECTION_FORCED - broker forced connection closure with reason 'shutdown'"
		polite.ExpectClose(320, text)
		if m := amqptest.Expect[*wire.ConnectionClose](rude, 0); m.ReplyText != text {
			t.Errorf("got %+v", m)
		}
		rude.ExpectEOF()
		<-stopped
		if passed := time.Since(begin); passed != 5*time.Second {
			t.Errorf("stopped after %v, want 5s", passed)
		}
		if n := l.Open(); n != 0 {
			t.Errorf("%d connections are left", n)
		}
	})
}

func TestB21WrongState(t *testing.T) {
	_, address := start(t)
	c := amqptest.Dial(t, address)
	c.Write([]byte(wire.ProtocolHeader))
	amqptest.Expect[*wire.ConnectionStart](c, 0)
	c.Send(0, &wire.ConnectionOpen{VirtualHost: "/"})
	c.ExpectClose(504, "CHANNEL_ERROR - unexpected method in connection state starting")
	c = amqptest.Dial(t, address)
	c.Write([]byte(wire.ProtocolHeader))
	amqptest.Expect[*wire.ConnectionStart](c, 0)
	c.Send(1, &wire.ChannelOpen{})
	c.ExpectClose(505, "UNEXPECTED_FRAME - type 1, all octets = <<0,20,0,10,0>>")
	for _, early := range []struct {
		channel uint16
		m       wire.Method
		code    uint16
		text    string
	}{
		{0, &wire.ConnectionClose{ReplyCode: 200}, 504, "CHANNEL_ERROR - unexpected method in connection state opening"},
		{1, &wire.ChannelOpen{}, 505, "UNEXPECTED_FRAME - type 1, all octets = <<0,20,0,10,0>>"},
	} {
		c := amqptest.Dial(t, address)
		c.Login(amqptest.DefaultStartOk())
		c.Send(0, &wire.ConnectionTuneOk{ChannelMax: 1, FrameMax: 4096})
		c.Send(early.channel, early.m)
		c.ExpectClose(early.code, early.text)
	}
}

// servePipes runs a server on a new pipeListener until stop is called.
func servePipes(t *testing.T, cfg amqptest.Config) (ln *pipeListener, b *core.Broker, stop func()) {
	ln = newPipeListener()
	b, stop = amqptest.Run(t, ln, cfg)
	return ln, b, stop
}

// pipeListener is a listener built on net.Pipe, which works with synctest.
type pipeListener struct {
	conns  chan net.Conn
	closed chan struct{}
}

func newPipeListener() *pipeListener {
	return &pipeListener{conns: make(chan net.Conn), closed: make(chan struct{})}
}

func (l *pipeListener) dial() net.Conn {
	here, there := net.Pipe()
	l.conns <- there
	return here
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error {
	close(l.closed)
	return nil
}

func (l *pipeListener) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)} }

// A client that has received open-ok may list or close its connection at once. The pipe holds back open-ok until the client reads it.
func TestAConnectionIsListedBeforeItsClientReceivesOpenOk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ln := newPipeListener()
		broker, stop := amqptest.Run(t, ln, amqptest.NewConfig(coretest.New(t)))
		defer stop()
		c := amqptest.NewClient(t, ln.dial())
		c.Login(amqptest.DefaultStartOk())
		c.Send(0, &wire.ConnectionTuneOk{ChannelMax: c.Tune.ChannelMax, FrameMax: c.Tune.FrameMax})
		c.Send(0, &wire.ConnectionOpen{VirtualHost: "/"})
		synctest.Wait()
		listed := broker.Connections("")
		if len(listed) != 1 || !broker.Close(listed[0].Name, "enough") {
			t.Fatalf("cannot close the connection; the broker lists %v", listed)
		}
		amqptest.Expect[*wire.ConnectionOpenOk](c, 0)
		if closed := amqptest.Expect[*wire.ConnectionClose](c, 0); closed.ReplyText != "CONNECTION_FORCED - enough" {
			t.Errorf("the client received %+v", closed)
		}
	})
}
