package xmpp

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/protocol/xmpp/stanza"
	"github.com/warrenmq/warren/internal/backoff"
	"github.com/warrenmq/warren/internal/wait"
)

const protocolLabel = "xmpp"

const (
	connectTimeout = 10 * time.Second // covers both dialing and the handshake
	// repeatWarning is the minimum interval between log lines for the same connection failure.
	repeatWarning = time.Minute
)

// Host provides the gateway's dependencies.
type Host struct {
	Broker  *core.Broker
	Cluster Cluster
	Dial    func(ctx context.Context, address string) (net.Conn, error)
	// TLS returns the configuration for the next connection. Nil means no TLS.
	TLS func() (*tls.Config, error)
	// Identify returns the identity of Config.User, without a password.
	Identify func(ctx context.Context, user string, peer net.Addr) (*auth.Identity, error)
}

// Gateway connects to the XMPP server whenever this node is elected.
type Gateway struct {
	cfg    Config
	host   Host
	logger *slog.Logger
}

// New returns a gateway. cfg must be valid.
func New(cfg Config, host Host) *Gateway {
	host.Broker.Config().Stats.ForProtocol(protocolLabel) // export the protocol's metrics as zeros before the first connection
	return &Gateway{cfg: cfg, host: host, logger: host.Broker.Config().Logger.With("xmpp_server", cfg.Server, "domain", cfg.Domain)}
}

// Run participates in the election until ctx is done. It connects to the XMPP server whenever this node is elected.
func (g *Gateway) Run(ctx context.Context) error {
	var warnedAt time.Time
	retry := backoff.Exponential{First: 250 * time.Millisecond, Limit: 5 * time.Second}
	for {
		g.awaitTurn(ctx)
		if ctx.Err() != nil {
			return nil
		}
		c, err := g.connect(ctx)
		if err == nil {
			began := time.Now()
			g.serve(ctx, c)
			if time.Since(began) > retry.Limit {
				retry.Reset()
			}
			warnedAt = time.Time{}
		} else if ctx.Err() == nil && time.Since(warnedAt) >= repeatWarning {
			warnedAt = time.Now()
			g.logger.Warn("XMPP gateway cannot connect, and keeps trying", "error", withRemedy(err))
		}
		wait.Sleep(ctx, retry.Next())
	}
}

func (g *Gateway) serve(ctx context.Context, c *conn) {
	g.host.Cluster.Announce(true)
	defer g.host.Cluster.Announce(false)

	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	watching.Go(func() {
		if reason := g.awaitResignation(ctx); reason != nil {
			c.Disconnect(reason)
		} else {
			c.Disconnect(core.ErrShutdown)
		}
	})
	err, level := c.serve(ctx), slog.LevelWarn
	if _, intended := errors.AsType[*core.Error](err); intended {
		level = slog.LevelInfo
	}
	g.logger.Log(ctx, level, "XMPP gateway disconnected", "reason", withRemedy(err))
}

// connect returns a connection that has completed the handshake.
func (g *Gateway) connect(ctx context.Context) (*conn, error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	nc, state, err := g.dial(ctx)
	if err != nil {
		return nil, err
	}
	c := newConn(g, nc, state)
	stop := context.AfterFunc(ctx, func() { nc.Close() })
	if err = c.open(ctx); !stop() {
		err = fmt.Errorf("the handshake did not complete within %v: %w", connectTimeout, ctx.Err())
	}
	if err != nil {
		nc.Close()
		c.client.Close()
		return nil, err
	}
	return c, nil
}

func (g *Gateway) dial(ctx context.Context) (net.Conn, *tls.ConnectionState, error) {
	nc, err := g.host.Dial(ctx, g.cfg.Server)
	if err != nil || g.host.TLS == nil {
		return nc, nil, err
	}
	cfg, err := g.host.TLS()
	if err == nil {
		secure := tls.Client(nc, cfg)
		if err = secure.HandshakeContext(ctx); err == nil {
			return secure, new(secure.ConnectionState()), nil
		}
	}
	nc.Close()
	return nil, nil, fmt.Errorf("TLS: %w", err)
}

var remedies = map[string]string{
	"not-authorized": "check that xmpp.secret equals the component's secret",
	"host-unknown":   "check that the XMPP server has a component named as in xmpp.domain",
	"conflict":       "another connection holds the domain; if it belongs to a failed node, configure the XMPP server to replace old connections",
}

func withRemedy(err error) error {
	if e, ok := errors.AsType[*stanza.StreamError](err); ok && remedies[e.Condition] != "" {
		return fmt.Errorf("%w; %s", err, remedies[e.Condition])
	}
	return err
}

// The election picks the node that connects to the XMPP server, and needs no consensus. Nodes take turns in rank order. On its turn, a node
// connects unless a reachable peer is already connected. A node without a gateway configuration, or unable to reach the server, skips its
// turn. If two nodes connect anyway, either the server refuses one or the later-ranked node disconnects. The overlap loses no messages,
// because both nodes consume from the same queues.

const (
	electionPoll = 250 * time.Millisecond
	// rankDelay separates the nodes' turns to connect. It lets one node connect and announce its connection before the next node tries.
	rankDelay = 750 * time.Millisecond
	// leaderlessLimit is how long the gateway stays connected while its node has no cluster majority. It outlasts a Raft election.
	leaderlessLimit = 5 * time.Second
)

// Cluster is the gateway's view of the other nodes.
type Cluster interface {
	// Standing reports this node's current state in the gateway election. It is polled, so it must be cheap.
	Standing() Standing
	// Announce tells the other nodes whether this node's gateway is connected.
	Announce(connected bool)
}

// Standing is a node's state in the election that decides which node connects to the XMPP server.
type Standing struct {
	Eligible      bool // the node is not drained, paused or stopping, and its cluster admits clients
	Majority      bool // the node can reach a majority of the cluster
	Rank          int  // number of reachable nodes ranked before this one
	PeerConnected bool // the gateway of a reachable node is connected
	Outranked     bool // another node's gateway is connected, and that node is ranked before this one
}

// awaitTurn blocks until it is this node's turn to connect or ctx is done.
func (g *Gateway) awaitTurn(ctx context.Context) {
	for vacant := time.Duration(0); ctx.Err() == nil; wait.Sleep(ctx, electionPoll) {
		switch s := g.host.Cluster.Standing(); {
		case !s.Eligible || !s.Majority || s.PeerConnected:
			vacant = 0
		case vacant >= time.Duration(s.Rank)*rankDelay:
			return
		default:
			vacant += electionPoll
		}
	}
}

// awaitResignation blocks until this node must disconnect, and then returns the reason. It returns nil if ctx is done first.
func (g *Gateway) awaitResignation(ctx context.Context) *core.Error {
	for majorityAt := time.Now(); ctx.Err() == nil; wait.Sleep(ctx, electionPoll) {
		switch s := g.host.Cluster.Standing(); {
		case !s.Eligible:
			return &core.Error{Kind: core.Forced, Text: "this node is in maintenance mode, paused or stopping, or its cluster admits no clients"}
		case s.Outranked:
			return &core.Error{Kind: core.Forced, Text: "the gateway of another node is connected"}
		case s.Majority:
			majorityAt = time.Now()
		case time.Since(majorityAt) > leaderlessLimit:
			return &core.Error{Kind: core.Forced, Text: "this node cannot reach a majority of the cluster"}
		}
	}
	return nil
}
