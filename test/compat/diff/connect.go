package diff

import (
	"crypto/tls"
	"fmt"
	"strings"

	"github.com/warrenmq/warren/broker/wire"
)

// login holds a client's connection options.
type login struct {
	user, password string
	vhost          string
	sasl           bool // the scenario supplies the mechanism and response
	mechanism      string
	response       []byte
	properties     wire.Table
	without        []string // capabilities to omit
	tune           *wire.ConnectionTuneOk
	node           int // 1-based node number; 0 for round-robin
	manualClose    bool
	frames         bool
	tls            *tls.Config // nil for plain TCP
	told           []string    // non-default options, for the transcript
}

// Option changes how Connect logs in.
type Option func(*login)

// As logs in as the given user instead of guest.
func As(user, password string) Option {
	return func(l *login) { l.user, l.password = user, password; l.tell("user=" + user) }
}

// VHost opens the given virtual host instead of "/".
func VHost(name string) Option {
	return func(l *login) { l.vhost = name; l.tell("vhost=" + text(name)) }
}

// SASL sets the authentication mechanism and response.
func SASL(mechanism string, response []byte) Option {
	return func(l *login) {
		l.sasl, l.mechanism, l.response = true, mechanism, response
		l.tell("mechanism=" + text(mechanism))
	}
}

// Without keeps the client from advertising the given capabilities. By default, it advertises all of them.
func Without(capabilities ...string) Option {
	return func(l *login) { l.without = capabilities; l.tell("without " + strings.Join(capabilities, " ")) }
}

// Property adds a client property.
func Property(key string, value any) Option {
	return func(l *login) { l.properties[key] = value; l.tell(key + "=" + valueText(value)) }
}

// Tune sets the values in tune-ok. The defaults are 2047, 131072 and 0.
func Tune(channelMax uint16, frameMax uint32, heartbeat uint16) Option {
	return func(l *login) {
		l.tune = &wire.ConnectionTuneOk{ChannelMax: channelMax, FrameMax: frameMax, Heartbeat: heartbeat}
		l.tell(fmt.Sprintf("tune=%d,%d,%d", channelMax, frameMax, heartbeat))
	}
}

// Node selects the Warren node for the connection, counting from 1. It has no effect on RabbitMQ, which runs as a single node.
func Node(n int) Option { return func(l *login) { l.node = n } }

// ManualClose disables automatic close-ok replies. The scenario must then respond to connection.close and channel.close
// itself.
func ManualClose() Option { return func(l *login) { l.manualClose = true } }

// ShowFrames makes the transcript show the number of body frames in each received message.
func ShowFrames() Option { return func(l *login) { l.frames = true } }

func (l *login) tell(what string) { l.told = append(l.told, what) }

// capabilities lists the capabilities that a client can advertise.
var capabilities = []string{
	"publisher_confirms", "exchange_exchange_bindings", "basic.nack", "consumer_cancel_notify",
	"connection.blocked", "authentication_failure_close",
}

func newLogin(options []Option) login {
	l := login{properties: wire.Table{"product": "scenario"}}
	for _, o := range options {
		o(&l)
	}
	return l.complete()
}

// complete fills in the defaults.
func (l login) complete() login {
	if l.user == "" {
		l.user, l.password = "guest", "guest"
	}
	if l.vhost == "" {
		l.vhost = "/"
	}
	if !l.sasl {
		l.mechanism = "PLAIN"
		l.response = []byte("\x00" + l.user + "\x00" + l.password)
	}
	if l.tune == nil {
		l.tune = &wire.ConnectionTuneOk{ChannelMax: 2047, FrameMax: 131072}
	}
	if l.properties == nil {
		l.properties = wire.Table{}
	}
	can := wire.Table{}
	for _, c := range capabilities {
		can[c] = true
	}
	for _, c := range l.without {
		delete(can, c)
	}
	l.properties["capabilities"] = can
	return l
}

// Connect opens a connection and logs in. Successive calls use Warren's nodes in round-robin order. The handshake is recorded only if it
// fails. Use Dial to test the handshake itself.
func (s *S) Connect(options ...Option) *Conn {
	l := newLogin(options)
	c := s.open(l)
	s.Record("%s", strings.TrimSpace(c.name+" connects "+strings.Join(l.told, " ")))
	c.handshake()
	return c
}

// Dial opens a socket without sending anything.
func (s *S) Dial(options ...Option) *Conn {
	c := s.open(newLogin(options))
	s.Record("%s dials", c.name)
	return c
}

func (s *S) open(l login) *Conn {
	node := s.first + s.named
	if l.node > 0 {
		node = l.node - 1
	}
	s.named++
	return s.dial(fmt.Sprintf("c%d", s.named), node, l)
}

// handshake performs the AMQP handshake and records only failures.
func (c *Conn) handshake() {
	l := c.opts
	mark := len(c.s.lines)
	steps := []func() Item{
		func() Item { c.Bytes("header", []byte(wire.ProtocolHeader)); return c.Expect() },
		func() Item { return c.Do(l.startOk()) },
		func() Item { c.Send(l.tune); return c.Do(&wire.ConnectionOpen{VirtualHost: l.vhost}) },
	}
	for _, step := range steps {
		before := len(c.s.lines)
		step()
		if c.over { // the handshake failed, so keep only the failed step in the transcript
			c.s.lines = append(c.s.lines[:mark:mark], c.s.lines[before:]...)
			return
		}
	}
	c.s.lines = c.s.lines[:mark]
}

func (l login) startOk() *wire.ConnectionStartOk {
	return &wire.ConnectionStartOk{ClientProperties: l.properties, Mechanism: l.mechanism, Response: l.response, Locale: "en_US"}
}

// StartOk returns the connection.start-ok that Connect would send with these options.
func StartOk(options ...Option) *wire.ConnectionStartOk { return newLogin(options).startOk() }
