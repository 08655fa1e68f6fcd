package stream

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/stream/frame"
)

// handshake opens a connection, and handles the later commands that renegotiate it.
type handshake struct{ c *conn }

// run performs the steps in the only order that RabbitMQ accepts. It returns the correlation ID of Open, to which the caller responds.
func (h handshake) run(ctx context.Context) (openID uint32, err error) {
	for _, step := range []func(context.Context) error{h.exchangeProperties, h.offerMechanisms, h.login, h.tune} {
		if err := step(ctx); err != nil {
			return 0, err
		}
	}
	return h.open(ctx)
}

// expect reads the next command, which must have the type of want. Heartbeats do not extend its deadline.
func expect[M frame.Command](ctx context.Context, c *conn, want M) (uint32, M, error) {
	c.nc.AwaitClient()
	c.input.socket.Deadline = time.Now().Add(c.server.cfg.StepTimeout)
	for {
		payload, err := c.input.next(ctx)
		if err != nil {
			return 0, want, fmt.Errorf("waiting for %v: %w", want.Key(), err)
		}
		id, command, err := frame.Parse(payload)
		if err != nil {
			return 0, want, fmt.Errorf("waiting for %v: %w", want.Key(), err)
		}
		if m, ok := command.(M); ok {
			return id, m, nil
		}
		if command.Key() != frame.KeyHeartbeat {
			return 0, want, refuse(frame.UnknownFrame, "the client sent %v instead of %v", command.Key(), want.Key())
		}
	}
}

func (h handshake) exchangeProperties(ctx context.Context) error {
	c, cfg := h.c, &h.c.server.cfg
	id, m, err := expect(ctx, c, new(frame.PeerProperties))
	if err != nil {
		return err
	}
	c.client.Info.ClientProperties = toTable(m.Properties)
	name := cfg.ClusterName
	c.server.broker.Config().Definitions.View(func(t *topology.Topology) { name = t.ClusterName(name) })
	c.out.send(id, &frame.PeerPropertiesResponse{Code: frame.OK, Properties: map[string]string{
		"product": cfg.Product, "version": cfg.Version, "cluster_name": name,
		"platform": "Go", "copyright": "Copyright (c) the Warren authors", "information": "Warren",
	}})
	return nil
}

func toTable(properties map[string]string) map[string]any {
	table := make(map[string]any, len(properties))
	for key, value := range properties {
		table[key] = value
	}
	return table
}

func (h handshake) attempt(m *frame.SaslAuthenticate) auth.Attempt {
	return auth.Attempt{Protocol: protocolLabel, Mechanism: m.Mechanism, Response: m.Data, Peer: h.c.nc.RemoteAddr(), TLS: h.c.nc.TLS}
}

func (h handshake) offerMechanisms(ctx context.Context) error {
	id, _, err := expect(ctx, h.c, new(frame.SaslHandshake))
	if err != nil {
		return err
	}
	offered := h.c.server.broker.Config().Authenticator.Offer(h.attempt(new(frame.SaslAuthenticate)))
	h.c.out.send(id, &frame.SaslHandshakeResponse{Code: frame.OK, Mechanisms: offered})
	return nil
}

func (h handshake) login(ctx context.Context) error {
	c := h.c
	id, m, err := expect(ctx, c, new(frame.SaslAuthenticate))
	if err != nil {
		return err
	}
	c.nc.AwaitServer()
	ctx, cancel := context.WithTimeout(ctx, c.server.cfg.StepTimeout)
	defer cancel()
	c.client.Info.Mechanism = m.Mechanism
	err = loginError(c.client.Login(ctx, h.attempt(m)))
	c.out.send(id, &frame.SaslAuthenticateResponse{Code: codeOf(err)})
	return err
}

// tune takes the client's heartbeat interval, and the lower of the two frame sizes.
func (h handshake) tune(ctx context.Context) error {
	c, cfg := h.c, &h.c.server.cfg
	c.out.send(0, &frame.Tune{FrameMax: cfg.FrameMax, Heartbeat: uint32(cfg.Heartbeat / time.Second)})
	_, m, err := expect(ctx, c, new(frame.Tune))
	if err != nil {
		return err
	}
	c.client.Info.FrameMax = min(cmp.Or(m.FrameMax, cfg.FrameMax), cmp.Or(cfg.FrameMax, m.FrameMax))
	c.client.Info.Heartbeat = time.Duration(min(m.Heartbeat, maxHeartbeatSeconds)) * time.Second
	return nil
}

func (h handshake) open(ctx context.Context) (uint32, error) {
	c := h.c
	id, m, err := expect(ctx, c, new(frame.Open))
	if err != nil {
		return 0, err
	}
	c.nc.AwaitServer()
	err = c.client.Open(ctx, m.VHost)
	if core.IsClosed(err) { // only a Close frame can carry the reason
		c.out.send(id, &frame.OpenResponse{Code: frame.Unavailable})
		c.out.send(1, &frame.Close{Code: frame.Unavailable, Reason: err.Error()})
		return 0, &refusal{frame.Unavailable, err}
	}
	if err == nil {
		c.session, err = c.client.NewSession(ctx, core.SessionOptions{})
	}
	if err == nil {
		err = c.server.admit(c)
	}
	if err != nil {
		c.client.CountRefusedRequest(err) // does nothing if Open has already counted it
		c.out.send(id, &frame.OpenResponse{Code: frame.VHostRefused})
		return 0, &refusal{frame.VHostRefused, err}
	}
	c.queries.Session = c.session
	c.input.limit = int(c.client.Info.FrameMax)
	if c.server.cfg.FrameMax == 0 {
		largest := c.server.maxEntryBytes()
		c.input.limit = min(cmp.Or(c.input.limit, largest), largest)
	}
	c.input.socket.Deadline, c.input.socket.IdleTimeout = time.Time{}, c.client.Info.Heartbeat*5/2
	return id, nil
}

// renew replaces the credentials of an open connection. A failure ends the connection.
func (h handshake) renew(ctx context.Context, id uint32, m *frame.SaslAuthenticate) (err error) {
	c := h.c
	if was := c.client.Info.Mechanism; m.Mechanism != was {
		err = refuse(frame.MechanismChanged, "the client logged in with %s, and cannot change to %.64q", was, m.Mechanism)
	} else {
		bounded, cancel := context.WithTimeout(ctx, c.server.cfg.StepTimeout)
		defer cancel()
		err = loginError(c.client.Reauthenticate(bounded, h.attempt(m)))
	}
	c.out.send(id, &frame.SaslAuthenticateResponse{Code: c.result(m.Key(), err)})
	if err == nil {
		c.Attend(ctx, true)
	}
	return err
}

// exchangeVersions selects the version of Deliver, and lists the commands that RabbitMQ lists.
func (h handshake) exchangeVersions(m *frame.ExchangeCommandVersions) frame.Command {
	if slices.ContainsFunc(m.Versions, func(v frame.CommandVersion) bool { return v.Key == frame.KeyDeliver && v.Min <= 2 && v.Max >= 2 }) {
		h.c.subscriptions.deliverVersion2.Store(true)
	}
	r := &frame.ExchangeCommandVersionsResponse{Code: frame.OK}
	for _, key := range [...]frame.Key{
		frame.KeyDeclarePublisher, frame.KeyPublish, frame.KeyQueryPublisherSequence, frame.KeyDeletePublisher, frame.KeySubscribe, frame.KeyCredit,
		frame.KeyStoreOffset, frame.KeyQueryOffset, frame.KeyUnsubscribe, frame.KeyCreate, frame.KeyDelete, frame.KeyMetadata, frame.KeyClose,
		frame.KeyHeartbeat, frame.KeyRoute, frame.KeyPartitions, frame.KeyStreamStats, frame.KeyCreateSuperStream, frame.KeyDeleteSuperStream,
		frame.KeyResolveOffsetSpec,
	} {
		v := frame.CommandVersion{Key: key, Min: 1, Max: 1}
		if key == frame.KeyPublish {
			v.Max = 2
		}
		r.Versions = append(r.Versions, v)
	}
	return r
}
