package amqp10

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire10"
	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xslices"
)

const (
	// minIdleTimeout is the shortest idle timeout that a client may ask for.
	minIdleTimeout = time.Second
	// handshakeWriteTimeout limits each write before the connection is open.
	handshakeWriteTimeout = 5 * time.Second
)

// refusal marks a handshake error that is the client's fault, as opposed to a broken socket.
type refusal struct{ error }

func (r refusal) Unwrap() error { return r.error }

// handshake handles everything from the protocol header to the client's open frame, and returns the server's open frame. It runs entirely
// on the reader goroutine and enforces the initial frame size limit and the login deadline.
func (c *conn) handshake(ctx context.Context) (*wire10.Open, error) {
	if err := c.exchangeHeaders(ctx, wire10.HeaderSASL); err != nil {
		return nil, err
	}
	if err := c.login(ctx); err != nil {
		return nil, err
	}
	if err := c.exchangeHeaders(ctx, wire10.HeaderAMQP); err != nil {
		return nil, err
	}
	reply := c.serverOpen()
	err := c.acceptOpen(ctx, reply)
	if f, ok := errors.AsType[*failure](err); ok {
		// The protocol requires an open frame before the close frame. This property tells Qpid JMS that the open does not mean success.
		reply.Properties = wire10.Map{{Key: wire10.Symbol("amqp:connection-establishment-failed"), Value: true}}
		frames := wire10.AppendFrame(wire10.AppendFrame(nil, 0, reply), 0, &wire10.Close{Error: c.fit(f.reason)})
		return nil, refusal{errors.Join(err, c.writeNow(frames))}
	}
	return reply, err
}

// awaitClient records that the client must act next. It postpones the deadline by the time that the client has waited for this node.
func (c *conn) awaitClient() {
	c.nc.AwaitClient()
	c.input.socket.Deadline = c.nc.LoginDeadline()
}

// exchangeHeaders reads the client's protocol header. It responds with the expected header even if the two differ.
func (c *conn) exchangeHeaders(ctx context.Context, want string) error {
	c.awaitClient()
	got, err := c.input.header(ctx)
	if err != nil {
		return fmt.Errorf("read protocol header: %w", err)
	}
	if err := c.writeNow([]byte(want)); err != nil || got == want {
		return err
	}
	if want == wire10.HeaderSASL {
		return refusal{errors.New("AMQP 1.0 requires SASL; enable it in the client, and give the client a user name and a password")}
	}
	return refusal{errors.New("expected the AMQP 1.0 protocol header after SASL")}
}

// await reads the next handshake performative, which must have type P.
func await[P wire10.Performative](ctx context.Context, c *conn, frameType uint8, name string) (p P, err error) {
	c.awaitClient()
	var f wire10.Frame
	for len(f.Body) == 0 {
		if f, err = c.input.next(ctx); err != nil {
			return p, fmt.Errorf("read %s: %w", name, err)
		}
	}
	body, _, err := wire10.Decode(f.Body)
	if err != nil {
		return p, atLeast(connectionScope, err)
	}
	p, ok := body.(P)
	if !ok || f.Type != frameType {
		return p, connectionErrorf(wire10.IllegalState, "expected %s", name)
	}
	return p, nil
}

func (c *conn) login(ctx context.Context) error {
	info := &c.client.Info
	attempt := auth.Attempt{Protocol: protocolLabel, Peer: info.Peer, TLS: info.TLS}
	offer := xslices.Map(c.limits.Authenticator.Offer(attempt), func(name string) wire10.Symbol { return wire10.Symbol(name) })
	if err := c.writeFrame(&wire10.SASLMechanisms{Mechanisms: offer}); err != nil {
		return err
	}
	init, err := await[*wire10.SASLInit](ctx, c, wire10.FrameSASL, "sasl-init")
	if err != nil {
		return err
	}
	attempt.Mechanism, attempt.Response = string(init.Mechanism), init.InitialResponse
	if (attempt.Mechanism == auth.Plain || attempt.Mechanism == auth.AMQPlain) && len(attempt.Response) == 0 { // SASL lets a client withhold its credentials until it gets an empty challenge
		if err := c.writeFrame(&wire10.SASLChallenge{Challenge: []byte{}}); err != nil {
			return err
		}
		response, err := await[*wire10.SASLResponse](ctx, c, wire10.FrameSASL, "sasl-response")
		if err != nil {
			return err
		}
		attempt.Response = response.Response
	}
	info.Mechanism = attempt.Mechanism
	c.nc.AwaitServer()
	bounded, cancel := context.WithDeadline(ctx, c.nc.LoginDeadline())
	defer cancel()
	if err = c.client.Login(bounded, attempt); err == nil {
		return c.writeFrame(&wire10.SASLOutcome{Result: wire10.SASLOK})
	}
	outcome := wire10.SASLSysTemp
	if core.Classify(err).Kind != core.Internal {
		outcome = wire10.SASLAuth
		c.penalize(ctx)
	}
	return refusal{errors.Join(fmt.Errorf("login refused: %w", err), c.writeFrame(&wire10.SASLOutcome{Result: outcome}))}
}

// penalize delays the rejection of a handshake, to slow down brute-force attempts.
func (c *conn) penalize(ctx context.Context) {
	defer c.nc.BeginPenalty()()
	wait.Sleep(ctx, c.limits.LoginPenalty)
}

func (c *conn) serverOpen() *wire10.Open {
	cfg := &c.server.cfg
	name := cfg.ClusterName
	c.limits.Definitions.View(func(t *topology.Topology) { name = t.ClusterName(name) })
	open := &wire10.Open{
		ContainerID: name, MaxFrameSize: cfg.FrameMax, ChannelMax: uint16(cfg.MaxSessions - 1),
		IdleTimeout: uint32(max(cfg.Heartbeat, 0).Milliseconds() / 2),
	}
	for _, p := range [][2]string{
		{"node", c.limits.Node}, {"cluster_name", name}, {"copyright", "Copyright (c) the Warren authors"},
		{"information", cfg.Information}, {"platform", "Go"}, {"product", cfg.Product}, {"version", cfg.Version},
	} {
		open.Properties = append(open.Properties, wire10.Entry{Key: wire10.Symbol(p[0]), Value: p[1]})
	}
	return open
}

// acceptOpen reads the client's open frame and admits the client to the requested virtual host.
func (c *conn) acceptOpen(ctx context.Context, reply *wire10.Open) error {
	open, err := await[*wire10.Open](ctx, c, wire10.FrameAMQP, "open")
	if err != nil {
		return err
	}
	cfg, info := &c.server.cfg, &c.client.Info
	c.open, info.ContainerID, info.ClientProperties = open, open.ContainerID, clientProperties(open.Properties)
	if open.MaxFrameSize < wire10.MinMaxFrameSize {
		return connectionErrorf(wire10.FrameSizeTooSmall, "max_frame_size (%d) < minimum maximum frame size (%d)", open.MaxFrameSize, wire10.MinMaxFrameSize)
	}
	c.frameMax = min(open.MaxFrameSize, cfg.FrameMax)
	if idle := time.Duration(open.IdleTimeout) * time.Millisecond; idle > 0 && idle < minIdleTimeout {
		return connectionErrorf(wire10.NotAllowed, "idle-time-out (%d ms) < minimum idle-time-out (%d ms)", open.IdleTimeout, minIdleTimeout.Milliseconds())
	}
	reply.ChannelMax = min(reply.ChannelMax, open.ChannelMax)
	info.ChannelMax, info.FrameMax, info.Heartbeat = reply.ChannelMax, cfg.FrameMax, max(cfg.Heartbeat, 0)

	c.limits.Definitions.View(func(t *topology.Topology) { err = t.RequireLevel(level.Third, "AMQP 1.0") })
	if err != nil {
		return connectionErrorf(wire10.NotImplemented, "%s", core.Classify(err).Text)
	}
	vhost, ok := strings.CutPrefix(open.Hostname, "vhost:")
	if !ok {
		vhost = cfg.DefaultVHost
	}
	c.nc.AwaitServer()
	if err := c.client.Open(ctx, vhost); core.IsClosed(err) {
		return atLeast(connectionScope, err)
	} else if err != nil {
		// As in RabbitMQ, refuse without sending an open frame, because several clients take that frame to mean success.
		c.penalize(ctx)
		return refusal{err}
	}
	if err := c.completeOpen(ctx, reply); err != nil {
		return atLeast(connectionScope, err)
	}
	return nil
}

// clientProperties converts an open frame's properties for connection listings. Values other than strings, integers and booleans are
// formatted as strings.
func clientProperties(m wire10.Map) map[string]any {
	properties := make(map[string]any, len(m))
	for _, e := range m {
		value := e.Value
		switch value.(type) {
		case string, bool, int32, int64:
		default:
			value = fmt.Sprint(value)
		}
		properties[fmt.Sprint(e.Key)] = value
	}
	return properties
}

func (c *conn) writeFrame(p wire10.Performative) error {
	return c.writeNow(wire10.AppendFrame(nil, 0, p))
}

// writeNow writes directly to the socket. It is used during the handshake, before the writer goroutine starts.
func (c *conn) writeNow(b []byte) error {
	err := c.nc.SetWriteDeadline(time.Now().Add(handshakeWriteTimeout))
	if err == nil {
		_, err = c.nc.Write(b)
	}
	if err != nil {
		return fmt.Errorf("write to the client during the handshake: %w", err)
	}
	return nil
}

const capabilitySharedSubscriptions wire10.Symbol = "SHARED-SUBS"

// offeredCapabilities are announced in the server's open.
var offeredCapabilities = []wire10.Symbol{"LINK_PAIR_V1_0", "ANONYMOUS-RELAY", "DELAYED_DELIVERY", capabilitySharedSubscriptions}

// completeOpen adds capabilities and spare channels to the server's open frame. It runs after the client is admitted to its virtual host.
// If it returns an error, the connection is refused.
func (c *conn) completeOpen(ctx context.Context, reply *wire10.Open) error {
	reply.OfferedCapabilities, reply.ChannelMax = offeredCapabilities, c.channelMax()
	c.client.Info.ChannelMax = reply.ChannelMax
	sole, err := c.claimContainer(ctx)
	if sole {
		reply.OfferedCapabilities = append(slices.Clone(offeredCapabilities), capabilitySoleConnection)
	}
	return err
}

// capabilitySoleConnection asks the server to refuse a second connection with the same container ID.
const capabilitySoleConnection wire10.Symbol = "sole-connection-for-container"

// claimContainer reserves the container ID if the client asked to be the only connection with that ID, and reports whether it did so.
func (c *conn) claimContainer(ctx context.Context) (bool, error) {
	claim, id := c.server.cfg.ClaimContainer, c.open.ContainerID
	if claim == nil || id == "" || !slices.Contains(c.open.DesiredCapabilities, capabilitySoleConnection) {
		return false, nil
	}
	release, ok := claim(ctx, c.client.Info.VHost, id)
	if !ok {
		e := wire10.Errorf(wire10.InvalidField, "another connection uses the container ID (JMS client ID) '%.128s'", id)
		e.Info = wire10.Map{{Key: wire10.Symbol("invalid-field"), Value: wire10.Symbol("container-id")}}
		return false, e
	}
	c.onClose(release)
	return true, nil
}
