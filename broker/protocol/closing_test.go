package protocol_test

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gobwas/ws"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/mqttstate/memstore"
	"github.com/warrenmq/warren/broker/protocol/amqp091"
	"github.com/warrenmq/warren/broker/protocol/amqp10"
	"github.com/warrenmq/warren/broker/protocol/mqtt"
	"github.com/warrenmq/warren/broker/protocol/stomp"
	streamserver "github.com/warrenmq/warren/broker/protocol/stream"
	"github.com/warrenmq/warren/broker/tlsfiles/tlstest"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/wire10"
	"github.com/warrenmq/warren/internal/stream/frame"
)

// closingClient is a client on any transport. It discards what it reads, and records how the server ends the connection.
type closingClient struct {
	conn, socket net.Conn
	webSocket    bool
	broker       *core.Broker
	stop         func() // stops the server

	ended       chan struct{} // closed when the input has ended; the fields below are then valid
	status      ws.StatusCode // of the server's close frame
	socketEnded bool          // false if the input ended with a TLS close_notify
}

// watchedSocket records the end of a client's input, which TLS reports in the same way as close_notify.
type watchedSocket struct {
	net.Conn
	ended *bool
}

func (s watchedSocket) Read(b []byte) (int, error) {
	n, err := s.Conn.Read(b)
	*s.ended = err != nil
	return n, err
}

// tcpListener gives the server's sockets the CloseWrite method of TCP.
type tcpListener struct{ net.Listener }

type tcpSocket struct{ net.Conn }

func (s tcpSocket) CloseWrite() error { return s.Close() }

func (l tcpListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return tcpSocket{c}, err
}

func (r *rig) handler(protocol string) listener.Handler {
	switch protocol {
	case "stomp":
		return must(stomp.New(r.broker, stomp.DefaultConfig())).Serve
	case "mqtt":
		s := must(mqtt.New(r.broker, mqtt.Cluster{Store: memstore.New(func(string, string) {}).Node("a")}, mqtt.DefaultConfig()))
		r.t.Cleanup(s.Close)
		return s.Serve
	case "stream":
		return must(streamserver.New(r.broker, streamserver.DefaultConfig(), func(*listener.Conn, string) (string, int) { return "host", 1 })).Serve
	}
	s := must(amqp091.New(r.broker, amqp091.Config{}))
	s.AMQP10 = must(amqp10.New(r.broker, amqp10.Config{})).Serve
	return s.Serve
}

// serveOver serves a protocol on a transport, and returns a function that connects to it.
func (r *rig) serveOver(protocol, transport string, cfg listener.Config) (connect func() *closingClient) {
	secure, webSocket := strings.Contains(transport, "TLS"), strings.Contains(transport, "WebSocket")
	cfg.Logger = r.Config().Logger
	sockets, handle := must(listener.NewServer(cfg)), r.handler(protocol)
	endpoint := listener.Endpoint{Listener: tcpListener{must(r.network.Listen("closing:1"))}}
	if secure {
		endpoint.TLS = &tls.Config{Certificates: []tls.Certificate{tlstest.NewCA(r.t).Sign(r.t, "server")}}
	}
	ctx, cancel := context.WithCancel(r.t.Context())
	wait := coretest.Go(r.t, func(context.Context) error {
		if webSocket {
			return must(sockets.NewWebSocket(handle, listener.WebSocketOptions{})).Serve(ctx, endpoint)
		}
		return sockets.Serve(ctx, handle, endpoint)
	})
	stop := func() { cancel(); wait() }
	r.t.Cleanup(stop)
	return func() *closingClient {
		c := &closingClient{socket: r.dial("closing").Conn, webSocket: webSocket, broker: r.broker, stop: stop, ended: make(chan struct{})}
		c.conn = watchedSocket{c.socket, &c.socketEnded}
		if secure {
			c.conn = tls.Client(c.conn, &tls.Config{InsecureSkipVerify: true})
		}
		if webSocket {
			_, _, err := ws.Dialer{}.Upgrade(c.conn, &url.URL{Scheme: "ws", Host: "closing", Path: "/ws"})
			must(0, err)
		}
		go c.read()
		return c
	}
}

func (c *closingClient) read() {
	defer close(c.ended)
	if !c.webSocket {
		io.Copy(io.Discard, c.conn)
		return
	}
	for h, err := ws.ReadHeader(c.conn); err == nil; h, err = ws.ReadHeader(c.conn) {
		if payload, err := io.ReadAll(io.LimitReader(c.conn, h.Length)); err == nil && h.OpCode == ws.OpClose {
			c.status, _ = ws.ParseCloseFrameData(payload)
		}
	}
}

func (c *closingClient) isOpen() bool {
	synctest.Wait()
	select {
	case <-c.ended:
		return false
	default:
		return true
	}
}

// closingStep is an action of the client or the operator.
type closingStep func(*closingClient)

func sends[B string | []byte](parts ...B) closingStep {
	return func(c *closingClient) {
		for _, part := range parts {
			b := []byte(string(part))
			if c.webSocket {
				b = ws.MustCompileFrame(ws.MaskFrame(ws.NewBinaryFrame(b)))
			}
			c.conn.Write(b) // the tests detect a closed socket by reading
			synctest.Wait()
		}
	}
}

func closesFor(reason string) closingStep {
	return func(c *closingClient) {
		c.broker.Close(c.broker.Connections("")[0].Name, reason)
		synctest.Wait()
	}
}

func (first closingStep) then(second closingStep) closingStep {
	return func(c *closingClient) { first(c); second(c) }
}

func method091(m wire.Method) []byte { return wire.AppendMethodFrame(nil, 0, m) }

func login091(heartbeat uint16) closingStep {
	return sends([]byte(wire.ProtocolHeader),
		method091(&wire.ConnectionStartOk{Mechanism: "PLAIN", Response: []byte("\x00guest\x00guest"), Locale: "en_US"}),
		method091(&wire.ConnectionTuneOk{ChannelMax: 1, FrameMax: 8192, Heartbeat: heartbeat}), method091(&wire.ConnectionOpen{VirtualHost: "/"}))
}

var (
	close091 = sends(method091(&wire.ConnectionClose{ReplyCode: wire.ReplySuccess}))
	close10  = sends(wire10.AppendFrame(nil, 0, &wire10.Close{}))
	login10  = sends(wire10.HeaderSASL, "\x00\x00\x00\x23\x02\x01\x00\x00\x00\x53\x41\xc0\x16\x02\xa3\x05PLAIN\xa0\x0c\x00guest\x00guest",
		wire10.HeaderAMQP, string(wire10.AppendFrame(nil, 0, &wire10.Open{ContainerID: "c", MaxFrameSize: 8192})))
)

// The expected values are those of RabbitMQ 4.2.5, except where a comment says otherwise. RabbitMQ serves only STOMP and MQTT over WebSocket.
func TestHowConnectionsEnd(t *testing.T) {
	const (
		normal    = ws.StatusNormalClosure
		violation = ws.StatusProtocolError
	)
	var (
		operator    = closesFor("by the operator")
		drain       = closesFor(core.MaintenanceReason)
		loginSTOMP  = sends("CONNECT\naccept-version:1.2\nlogin:guest\npasscode:guest\n\n\x00")
		loginMQTT3  = sends("\x10\x1b\x00\x04MQTT\x04\xc2\x00\x00\x00\x01c\x00\x05guest\x00\x05guest")
		loginMQTT5  = sends("\x10\x1c\x00\x04MQTT\x05\xc2\x00\x00\x00\x00\x01c\x00\x05guest\x00\x05guest")
		loginStream = sends(frame.Append(nil, 1, &frame.PeerProperties{}), frame.Append(nil, 2, &frame.SaslHandshake{}),
			[]byte("\x00\x00\x00\x1f\x00\x13\x00\x01\x00\x00\x00\x03\x00\x05PLAIN\x00\x00\x00\x0c\x00guest\x00guest"),
			frame.Append(nil, 0, &frame.Tune{FrameMax: 8192}), []byte("\x00\x00\x00\x0b\x00\x15\x00\x01\x00\x00\x00\x04\x00\x01/"))
	)
	for _, test := range []struct {
		name, protocol string
		login, end     closingStep
		open           time.Duration // how long the socket stays open if the client does not close it
		status         ws.StatusCode
	}{
		{"0-9-1 close", "amqp", login091(0), close091, 30 * time.Second, normal},
		{"0-9-1 close, heartbeat 60", "amqp", login091(60), close091, 30 * time.Second, normal},
		{"0-9-1 close, heartbeat 4", "amqp", login091(4), close091, 4 * time.Second, normal},
		{"0-9-1 operator", "amqp", login091(0), operator.then(sends(method091(&wire.ConnectionCloseOk{}))), 0, normal},
		{"1.0 close", "amqp", login10, close10, 30 * time.Second, normal},
		{"1.0 operator", "amqp", login10, operator, 2 * time.Second, normal}, // RabbitMQ waits 30 s
		{"1.0 operator, client responds", "amqp", login10, operator.then(close10), 2 * time.Second, normal},
		{"STOMP DISCONNECT", "stomp", loginSTOMP, sends("DISCONNECT\n\n\x00"), 0, normal},
		{"STOMP DISCONNECT with receipt", "stomp", loginSTOMP, sends("DISCONNECT\nreceipt:1\n\n\x00"), 0, normal},
		{"STOMP operator", "stomp", loginSTOMP, operator, 0, normal},
		{"STOMP refused SEND", "stomp", loginSTOMP, sends("SEND\ndestination:/exchange/missing/k\n\n\x00"), 0, normal},
		{"STOMP malformed frame", "stomp", loginSTOMP, sends("SEND\na:\\x\n\n\x00"), 0, ws.StatusInvalidFramePayloadData},
		{"MQTT 3 DISCONNECT", "mqtt", loginMQTT3, sends("\xe0\x00"), 0, normal},
		{"MQTT 3 operator", "mqtt", loginMQTT3, operator, 0, normal},
		{"MQTT 3 malformed packet", "mqtt", loginMQTT3, sends("\x00\x00"), 0, violation},
		{"MQTT 3 wrong password", "mqtt", nil, sends("\x10\x1b\x00\x04MQTT\x04\xc2\x00\x00\x00\x01c\x00\x05guest\x00\x05wrong"), 3 * time.Second, violation},
		{"MQTT 5 DISCONNECT", "mqtt", loginMQTT5, sends("\xe0\x00"), 0, normal},
		{"MQTT 5 operator", "mqtt", loginMQTT5, operator, 0, normal},
		{"MQTT 5 drain", "mqtt", loginMQTT5, drain, 0, ws.StatusGoingAway},
		{"MQTT 5 malformed packet", "mqtt", loginMQTT5, sends("\x00\x00"), 0, violation},
		{"stream close", "stream", loginStream, sends(frame.Append(nil, 5, &frame.Close{Code: frame.OK})), 0, normal},
		{"stream operator", "stream", loginStream, operator, 0, normal},
	} {
		for _, transport := range []string{"TCP", "TLS", "WebSocket", "WebSocket over TLS"} {
			if test.protocol == "stream" && strings.Contains(transport, "WebSocket") {
				continue
			}
			run(t, test.name+"/"+transport, false, func(t *testing.T, r *rig) {
				c := r.serveOver(test.protocol, transport, listener.Config{})()
				if test.login != nil {
					if test.login(c); len(r.broker.Connections("")) != 1 {
						t.Fatal("the login failed")
					}
				}
				test.end(c)
				if listed := len(r.broker.Connections("")); listed != 0 || r.broker.Open() != 0 {
					t.Errorf("%d connections are listed and %d are counted, want none", listed, r.broker.Open())
				}
				if test.open > 0 {
					if time.Sleep(test.open - time.Millisecond); !c.isOpen() {
						t.Fatalf("the server closed the socket in less than %v", test.open)
					}
					time.Sleep(time.Millisecond)
				}
				if c.isOpen() {
					t.Fatalf("the socket is open after %v", test.open)
				}
				if c.webSocket && c.status != test.status {
					t.Errorf("WebSocket close status %d, want %d", c.status, test.status)
				}
				if strings.Contains(transport, "TLS") && c.socketEnded {
					t.Error("the server closed the socket without close_notify")
				}
			})
		}
	}
}

func TestServerStopsWaitingForTheClientToClose(t *testing.T) {
	for _, test := range []struct {
		name, transport string
		event           closingStep
	}{
		{"close_notify", "TLS", func(c *closingClient) { must(0, c.conn.(*tls.Conn).CloseWrite()) }},
		{"close frame", "WebSocket over TLS", func(c *closingClient) { must(0, ws.WriteFrame(c.conn, ws.MaskFrame(ws.NewCloseFrame(nil)))) }},
		{"server stops", "TCP", func(c *closingClient) { c.stop() }},
	} {
		for protocol, session := range map[string]closingStep{"0-9-1": login091(0).then(close091), "1.0": login10.then(close10)} {
			run(t, test.name+"/"+protocol, false, func(t *testing.T, r *rig) {
				c := r.serveOver("amqp", test.transport, listener.Config{})()
				session.then(sends("late input"))(c)
				if !c.isOpen() {
					t.Fatal("the server did not wait")
				}
				start := time.Now()
				test.event(c)
				if c.isOpen() || time.Since(start) != 0 {
					t.Errorf("the server still waits, or has waited for %v", time.Since(start))
				}
			})
		}
	}
}

func TestOldestSocketIsClosedWhenTooManyWaitForTheirClients(t *testing.T) {
	run(t, "limit 2", false, func(t *testing.T, r *rig) {
		connect := r.serveOver("amqp", "TCP", listener.Config{MaxConnections: 4})
		closed := func() *closingClient {
			c := connect()
			login091(0).then(close091)(c)
			return c
		}
		first, second := closed(), closed()
		second.socket.Close()
		third := closed()
		if !first.isOpen() {
			t.Error("a socket that its client has closed still counts")
		}
		fourth := closed()
		if first.isOpen() || !third.isOpen() || !fourth.isOpen() {
			t.Errorf("open sockets, oldest first: %t, %t, %t; want only the last two", first.isOpen(), third.isOpen(), fourth.isOpen())
		}
	})
}
