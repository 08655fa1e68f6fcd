package federation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/forward"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/worker"
)

// The supervisor gives a stopping link 2 s. In that time, the link must forward its last messages and close up to
// two connections.
const (
	stopTimeout  = time.Second
	closeTimeout = 400 * time.Millisecond
)

// endpoints holds the upstream and downstream sides of a federation link during one connection attempt.
type endpoints struct {
	link   *Link
	handle *worker.Handle
	client amqpclient.Config

	upstream        *amqpclient.Conn
	uri             amqpclient.URI // as configured
	upstreamCluster string         // empty if the upstream does not report a cluster name
	upstreamVHost   string
	localCluster    string

	mu      sync.Mutex
	stats   forward.Stats
	earlier uint64 // messages moved by previous calls to forward.Run
	warning string
}

// connect connects to one of the upstream's URIs, chosen at random, and starts to report the link's status.
func (p *Provider) connect(ctx context.Context, l *Link, h *worker.Handle) (*endpoints, error) {
	e := &endpoints{link: l, handle: h, client: p.cfg.Client, uri: l.Upstream.URIs[rand.IntN(len(l.Upstream.URIs))]}
	e.client.Name = fmt.Sprintf("Federation link (upstream: %s, policy: %s)", l.Upstream.Name, l.Policy)
	e.upstreamVHost = e.uri.WithDefaultVHost(l.VHost).VHost()
	p.cfg.View(func(t *topology.Topology) { e.localCluster = t.ClusterName(p.cfg.ClusterName) })
	h.Observe(e.observe)
	return e, e.dialUpstream(ctx)
}

func (e *endpoints) dialUpstream(ctx context.Context) error {
	conn, err := e.dial(ctx)
	if err != nil {
		return err
	}
	e.upstream, e.upstreamCluster = conn, conn.ClusterName()
	return nil
}

// dial opens a connection to the upstream.
func (e *endpoints) dial(ctx context.Context) (*amqpclient.Conn, error) {
	client := e.client
	client.MemoryVHost = e.link.VHost
	return amqpclient.Dial(ctx, e.uri.WithDefaultVHost(e.link.VHost), client)
}

// dialLocal connects to the link's vhost in this cluster.
func (e *endpoints) dialLocal(ctx context.Context) (*amqpclient.Conn, error) {
	client := e.client
	client.TrustUserID = e.link.Upstream.TrustUserID
	return amqpclient.Dial(ctx, amqpclient.URI{}.WithVHost(e.link.VHost), client)
}

func (e *endpoints) close() { e.closeConnection(e.upstream) }

func (e *endpoints) closeConnection(conn *amqpclient.Conn) {
	defer time.AfterFunc(closeTimeout, conn.Abort).Stop()
	if err := conn.Close(); err != nil {
		e.handle.Logger().Debug("upstream connection did not close cleanly", "error", err)
	}
}

// forward moves messages until ctx ends or the source fails. Calls must not overlap.
func (e *endpoints) forward(ctx context.Context, from forward.OpenSource, to forward.OpenDestination, rewrite func(*forward.Message) error) error {
	u := &e.link.Upstream
	_, err := forward.Run(ctx, from, to, forward.Config{
		AckMode: u.AckMode, Prefetch: int(u.Prefetch), MessageRate: u.MaxMessageRate, ByteRate: u.MaxByteRate,
		KeepUnroutable: e.link.Type == QueueLink, Rewrite: rewrite, Memory: e.client.Memory, MemoryVHost: e.link.VHost,
		ReconnectDelay: u.ReconnectDelay, StopTimeout: stopTimeout, Report: e.report,
	})
	e.mu.Lock()
	defer e.mu.Unlock()
	e.earlier, e.stats = e.earlier+uint64(e.stats.Forwarded), forward.Stats{}
	return err
}

func (e *endpoints) report(s forward.Stats) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.stats = s
}

// warn logs a non-fatal problem and shows it in the link's status.
func (e *endpoints) warn(text string) {
	e.handle.Logger().Warn("federation link needs attention", "reason", text)
	e.mu.Lock()
	defer e.mu.Unlock()
	e.warning = text
}

func (e *endpoints) observe() worker.Stats {
	e.mu.Lock()
	defer e.mu.Unlock()
	s := worker.Stats{
		Forwarded: e.earlier + uint64(e.stats.Forwarded), Pending: uint64(e.stats.Pending),
		Details: map[string]any{"uri": e.uri.String(), "local_connection": e.client.Name},
	}
	switch e.stats.State {
	case forward.Reconnecting:
		s.Failure = e.stats.Reason
	case forward.Blocked, forward.Retrying:
		s.Blocked, s.Details["reason"] = "blocked", e.stats.Reason
	}
	if e.warning != "" {
		s.Details["warning"] = e.warning
	}
	return s
}
