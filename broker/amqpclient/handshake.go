package amqpclient

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"math"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/internal/origin"
	"github.com/warrenmq/warren/broker/wire"
)

// Login holds the settings that the client sends in an AMQP 0-9-1 handshake. If a limit is zero, the server chooses it.
type Login struct {
	Product, Name         string // shown in the server's list of connections
	User, Password, VHost string
	Mechanisms            string // space-separated, in order of preference; defaults to PLAIN and AMQPLAIN
	Heartbeat             time.Duration
	FrameMax              uint32
	ChannelMax            uint16

	appendTimes bool // see Config.AppendTimes
}

// Handshake logs in and returns the negotiated limits. The caller handles all later frames. The frame reader must read from stream.
func (l Login) Handshake(stream net.Conn, frames *wire.Reader) (frameMax uint32, heartbeat time.Duration, err error) {
	c := Conn{stream: stream, frames: frames}
	err = c.handshake(l)
	return c.frameMax, c.heartbeat, err
}

// handshake logs in and negotiates limits, before the reader and writer goroutines start.
func (c *Conn) handshake(l Login) error {
	if secured, ok := c.stream.(*tls.Conn); ok {
		if err := secured.Handshake(); err != nil {
			return fmt.Errorf("TLS handshake failed: %w", err)
		}
	}
	start, err := exchange[*wire.ConnectionStart](c, []byte(wire.ProtocolHeader))
	if err != nil {
		// Hide the decoding error: it quotes received bytes, which could leak data from a non-AMQP service on this port.
		if _, malformed := errors.AsType[*wire.Error](err); malformed {
			err = errors.New("unexpected response")
		}
		return fmt.Errorf("no AMQP 0-9-1 greeting (%w); check the port, and whether it needs amqp or amqps", err)
	}
	c.properties = start.ServerProperties
	startOk, err := l.startOk(strings.Fields(start.Mechanisms))
	if err != nil {
		return err
	}
	tune, err := exchange[*wire.ConnectionTune](c, wire.AppendMethodFrame(nil, 0, startOk))
	if err != nil {
		return fmt.Errorf("login failed: %w", err)
	}
	c.frameMax = min(cmp.Or(l.FrameMax, tune.FrameMax, defaultFrameMax), cmp.Or(tune.FrameMax, frameMaxLimit), frameMaxLimit)
	if c.frameMax < wire.FrameMinSize {
		return protocolError("the server's frame_max %d is below the minimum of %d", tune.FrameMax, wire.FrameMinSize)
	}
	c.channelMax = min(cmp.Or(l.ChannelMax, math.MaxUint16), cmp.Or(tune.ChannelMax, math.MaxUint16))
	// Accept frames larger than the negotiated frame_max, because servers send a content header in one frame whatever its size.
	c.frames.SetPayloadMax(frameMaxLimit)
	proposed := time.Duration(tune.Heartbeat) * time.Second
	heartbeat := min(cmp.Or(l.Heartbeat, proposed), cmp.Or(proposed, l.Heartbeat))
	frames := wire.AppendMethodFrame(nil, 0, &wire.ConnectionTuneOk{
		ChannelMax: c.channelMax, FrameMax: c.frameMax, Heartbeat: uint16(heartbeat / time.Second),
	})
	_, err = exchange[*wire.ConnectionOpenOk](c, wire.AppendMethodFrame(frames, 0, &wire.ConnectionOpen{VirtualHost: l.VHost}))
	c.heartbeat = heartbeat
	return err
}

// startOk builds connection.start-ok with the first mechanism supported by both l and the server.
func (l Login) startOk(offered []string) (*wire.ConnectionStartOk, error) {
	wanted := strings.Fields(cmp.Or(l.Mechanisms, plain+" "+amqPlain))
	i := slices.IndexFunc(wanted, func(m string) bool { return slices.Contains(offered, m) })
	if i < 0 {
		return nil, fmt.Errorf("the server offers the login mechanisms %.40q, but not %s; set auth_mechanism in the URI",
			offered[:min(len(offered), 8)], strings.Join(wanted, " or "))
	}
	m := &wire.ConnectionStartOk{Mechanism: wanted[i], Locale: "en_US", ClientProperties: wire.Table{
		"product": l.Product, "platform": "Go", "connection_name": l.Name,
		"capabilities": wire.Table{
			"authentication_failure_close": true, "basic.nack": true, "connection.blocked": true,
			"consumer_cancel_notify": true, "exchange_exchange_bindings": true, "publisher_confirms": true,
		},
	}}
	if l.appendTimes {
		m.ClientProperties[origin.AppendTime] = true
	}
	switch m.Mechanism {
	case plain:
		m.Response = []byte("\x00" + l.User + "\x00" + l.Password)
	case amqPlain:
		table, err := wire.AppendTable(nil, wire.Table{"LOGIN": l.User, "PASSWORD": l.Password})
		if err != nil {
			return nil, err
		}
		m.Response = table[4:] // strip the length prefix
	}
	return m, nil
}

// exchange performs one handshake step: it writes frames and reads the server's reply, which must have type M.
func exchange[M wire.Method](c *Conn, frames []byte) (reply M, err error) {
	if _, err := c.stream.Write(frames); err != nil {
		return reply, fmt.Errorf("connection lost: %w", err)
	}
	f, err := c.readFrame()
	if err != nil {
		return reply, err
	}
	m, err := parseMethod(f)
	if err != nil {
		return reply, err
	}
	switch m := m.(type) {
	case M:
		return m, nil
	case *wire.ConnectionClose:
		_, _ = c.stream.Write(wire.AppendMethodFrame(nil, 0, &wire.ConnectionCloseOk{})) // ignore a write error and report the server's reason for closing
		return reply, &Error{Code: m.ReplyCode, Text: m.ReplyText, Connection: true}
	}
	return reply, protocolError("unexpected %s", m.Name())
}
