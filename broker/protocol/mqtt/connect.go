package mqtt

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/topology"
)

// clientSettings holds the options from a CONNECT packet.
type clientSettings struct {
	cleanStart   bool
	bridge       bool
	assignedID   bool   // the server chose the client ID
	tokenAuth    bool   // whether the Authentication Method is tokenMethod; if so, the client may send AUTH
	expiry       uint32 // session expiry interval, in seconds
	window       int    // maximum number of unacknowledged QoS 1 and 2 messages sent to the client
	willTopic    string
	willRetained bool

	userProperties map[string]any // for listings; nil if there are none
}

// connect reads CONNECT, opens the session and sends CONNACK. It returns the context for all later calls to package core.
func (c *conn) connect(ctx context.Context) (context.Context, error) {
	var p *packet.Connect
	err := onOwnStack(func() (err error) {
		p, err = c.handshake(ctx)
		if err != nil {
			return err
		}
		ctx, c.counts = c.client.Start(ctx), &c.server.node.Stats.VHosts.Of(c.key.VHost).MQTT
		c.core, err = c.client.NewSession(ctx, core.SessionOptions{Confirms: &c.acks})
		return err
	})
	if err != nil {
		return nil, err
	}
	// Wait for admission outside onOwnStack, so that thousands of waiting clients each hold only their connection's small stack.
	var present bool
	err = c.client.PaceConnect(c.droppable(ctx), func(ctx context.Context) error {
		return onOwnStack(func() (err error) {
			present, err = c.openSession(ctx, p.Will)
			return err
		})
	})
	if err != nil {
		return nil, err
	}
	return ctx, onOwnStack(func() error {
		c.awaitWills(ctx) // an alarm or a quota can delay a will, so this wait must not hold an admission slot
		c.accept(p, present)
		return nil
	})
}

// handshake reads CONNECT and logs the client in.
func (c *conn) handshake(ctx context.Context) (*packet.Connect, error) {
	p, err := c.readConnect(ctx)
	if err != nil {
		return nil, err
	}
	c.registration.arrived = c.server.node.Clock.Now().UnixNano()
	c.registration.serial = c.server.clients.connects.Add(1)
	c.nc.AwaitServer()
	if err := c.applyConnect(p); err != nil {
		return nil, err
	}
	if err := c.login(ctx, p); err != nil {
		return nil, err
	}
	c.nc.LoggedIn()
	if err := c.out.checkSize(packet.CONNACK, len(c.connack(p, false).Append(nil, c.version))); err != nil {
		return nil, err
	}
	return p, c.server.checkLevel()
}

// accept sends CONNACK and starts the deliveries.
func (c *conn) accept(p *packet.Connect, present bool) {
	c.in.version, c.in.limit = c.version, c.server.cfg.MaxPacketSize
	c.in.Deadline, c.in.IdleTimeout = time.Time{}, c.client.Info.Heartbeat*3/2
	c.counts.Connected.Add(1)
	c.out.sendEncoded(c.connack(p, present).Append(nil, c.version))
	c.box.start()
	c.log(slog.LevelInfo, "MQTT connection accepted", "version", c.version.String(), "session_present", present)
}

func (c *conn) readConnect(ctx context.Context) (*packet.Connect, error) {
	if err := c.readVersion(ctx); err != nil {
		return nil, err
	}
	for {
		h, body, ok, err := c.in.next()
		switch {
		case len(c.in.data)+h.Size > 0 && h.Type != packet.CONNECT:
			return nil, fmt.Errorf("the first packet has type %d; an MQTT client must start with CONNECT", h.Type)
		case err != nil:
			return nil, err
		case ok:
			p := new(packet.Connect)
			err := p.Parse(body)
			c.version = p.Version
			return p, err
		}
		if err := c.in.fill(ctx); err != nil {
			return nil, fmt.Errorf("read CONNECT: %w", err)
		}
	}
}

// readVersion reads the start of CONNECT, so that a packet that is too large can be refused with a reason code.
func (c *conn) readVersion(ctx context.Context) error {
	for {
		if err := listener.WrongProtocol(c.in.data, "MQTT"); err != nil {
			return err
		}
		version, ok := packet.PeekVersion(c.in.data)
		if ok {
			c.version = version
			break
		}
		if err := c.in.fill(ctx); err != nil {
			return fmt.Errorf("read CONNECT: %w", err)
		}
	}
	if c.version == packet.V31 { // only MQTT 3.1 has other rules for the fixed header of CONNECT
		c.in.version = packet.V31
	}
	return nil
}

// applyConnect checks the client ID, and takes the client's settings from the packet.
func (c *conn) applyConnect(p *packet.Connect) error {
	cfg, s := &c.server.cfg, &c.settings
	c.out.maxPacketSize = int(min(p.Properties.Number(packet.MaximumPacketSize, packet.MaxSize), packet.MaxSize))
	c.out.maxAliases = min(int(p.Properties.Number(packet.TopicAliasMaximum, 0)), cfg.TopicAliasMaximum)
	c.out.omitReasons = p.Properties.Number(packet.RequestProblemInformation, 1) == 0
	s.cleanStart, s.bridge, s.assignedID = p.CleanStart, p.Bridge, p.ClientID == ""
	s.window = min(int(p.Properties.Number(packet.ReceiveMaximum, math.MaxUint16)), cfg.Prefetch)
	s.expiry = min(p.Properties.Number(packet.SessionExpiry, 0), cfg.MaxSessionExpiry)
	if p.Version != packet.V5 && !p.CleanStart {
		s.expiry = cfg.MaxSessionExpiry
	}
	if p.Will != nil {
		s.willTopic, s.willRetained = p.Will.Topic, p.Will.Retain
	}
	switch {
	case len(p.ClientID) > mqttstate.MaxClientIDLength:
		return packet.Errorf(packet.ClientIdentifierNotValid, "the client ID has %d bytes; the limit is %d", len(p.ClientID), mqttstate.MaxClientIDLength)
	case topology.CleanName(p.ClientID) != p.ClientID:
		return packet.Errorf(packet.ClientIdentifierNotValid, "the client ID must not contain line breaks")
	case s.assignedID && p.Version != packet.V5 && !p.CleanStart:
		return packet.Errorf(packet.ClientIdentifierNotValid, "a persistent session needs a client ID")
	case s.assignedID:
		c.key.ClientID = "mqtt-" + core.RandomName()
	default:
		c.key.ClientID = p.ClientID
	}
	c.describe(p)
	return nil
}

var protocolLabels = map[packet.Version]string{packet.V31: "mqtt310", packet.V311: "mqtt311", packet.V5: "mqtt50"}

// describe fills in the connection details shown to operators.
func (c *conn) describe(p *packet.Connect) {
	info := &c.client.Info
	info.Protocol, info.ProtocolLabel = "MQTT "+strings.ReplaceAll(p.Version.String(), ".", "-"), protocolLabels[p.Version]
	if c.nc.WebSocket {
		info.Protocol = "Web " + info.Protocol
	}
	info.Heartbeat = time.Duration(p.KeepAlive) * time.Second
	user := make(map[string]any)
	for property := range p.Properties.All() {
		if property.ID == packet.UserProperty && len(user) < maxListedProperties {
			user[string(property.Name)] = string(property.Value)
		}
	}
	if len(user) > 0 {
		c.settings.userProperties = user
	}
}

// ClientProperties implements core.PropertyLister.
func (c *conn) ClientProperties() map[string]any {
	properties := map[string]any{"client_id": c.key.ClientID}
	if user := c.settings.userProperties; user != nil {
		properties["user_property"] = user
	}
	return properties
}

// maxListedProperties limits the number of CONNECT user properties kept for connection listings.
const maxListedProperties = 64

// checkLevel refuses clients until all nodes can store MQTT messages and sessions.
func (s *Server) checkLevel() (err error) {
	s.node.Definitions.View(func(t *topology.Topology) { err = t.RequireLevel(level.Second, "MQTT") })
	if err != nil {
		return packet.Errorf(packet.ServerUnavailable, "%v", err)
	}
	return nil
}

func (c *conn) connack(p *packet.Connect, present bool) *packet.Connack {
	cfg := &c.server.cfg
	properties := packet.Properties{}.AppendNumber(packet.ReceiveMaximum, receiveMaximum).
		AppendNumber(packet.MaximumPacketSize, uint32(cfg.MaxPacketSize)).
		AppendNumber(packet.TopicAliasMaximum, uint32(cfg.TopicAliasMaximum))
	if c.settings.expiry != p.Properties.Number(packet.SessionExpiry, 0) {
		properties = properties.AppendNumber(packet.SessionExpiry, c.settings.expiry)
	}
	if c.settings.assignedID {
		properties = properties.AppendString(packet.AssignedClientIdentifier, c.key.ClientID)
	}
	if c.settings.tokenAuth {
		properties = properties.AppendString(packet.AuthenticationMethod, tokenMethod)
	}
	return &packet.Connack{SessionPresent: present, Properties: properties}
}
