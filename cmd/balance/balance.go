// Package balance is a TCP load balancer for the nodes of a cluster. It is meant for setups such as Docker Compose, which have no load
// balancer of their own.
//
// It forwards bytes without inspecting them, so it is transparent to clients. It skips an unreachable node until the node is reachable
// again.
package balance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"net"
	"sync"
	"time"

	"github.com/warrenmq/warren/internal/defaults"
	"github.com/warrenmq/warren/internal/hostaddr"
	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xslices"
)

const (
	dialTimeout = time.Second
	// retryDelay is the time for which an unreachable node is used only as a last resort.
	retryDelay = 2 * time.Second
	// deadPeerTimeout is the time after which a connection to an unresponsive peer is closed. It applies both to unacknowledged data and to
	// idle connections.
	deadPeerTimeout = 10 * time.Second
	// acceptPause is the delay after a failed Accept.
	acceptPause = 100 * time.Millisecond
)

// Config configures a Balancer.
type Config struct {
	Nodes  []string // node addresses as host:port; names are resolved again for each connection
	Dial   func(ctx context.Context, network, address string) (net.Conn, error)
	Most   int          // maximum number of concurrent connections; defaults to 50,000
	Logger *slog.Logger // defaults to slog.Default()
	// RoundRobin makes the nodes take turns, however many connections they have. The stream protocol needs that: its clients reconnect until
	// they reach the node that they want, which may be the one with the most connections.
	RoundRobin bool
}

// Balancer forwards each connection to the node with the fewest connections, or to the nodes in turn.
type Balancer struct {
	cfg   Config
	slots chan struct{} // holds one token per open connection
	mu    sync.Mutex
	nodes []node
	next  int // the node whose turn it is
}

type node struct {
	address string
	open    int       // number of open connections
	retryAt time.Time // time until which other nodes are preferred
}

// New returns a Balancer.
func New(cfg Config) (*Balancer, error) {
	if len(cfg.Nodes) == 0 {
		return nil, errors.New("balance: no nodes to forward connections to; list them with --nodes")
	}
	defaults.Set(&cfg.Dial, (&hostaddr.Dialer{Timeout: dialTimeout}).DialContext)
	defaults.Set(&cfg.Logger, slog.Default())
	nodes := xslices.Map(cfg.Nodes, func(address string) node { return node{address: address} })
	return &Balancer{cfg: cfg, slots: make(chan struct{}, cmp.Or(cfg.Most, 50_000)), nodes: nodes}, nil
}

// Run serves ln until ctx ends, and returns when the last connection has closed. At the connection limit (Config.Most), new clients wait.
func (b *Balancer) Run(ctx context.Context, ln net.Listener) error {
	var open sync.WaitGroup
	defer open.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { ln.Close() })
	for {
		if !wait.Send(ctx, b.slots, struct{}{}) {
			return nil
		}
		client, err := ln.Accept()
		switch {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, net.ErrClosed):
			return fmt.Errorf("accept on %s: %w", ln.Addr(), err)
		case err != nil: // possibly out of file descriptors; keep serving the open connections
			<-b.slots
			b.cfg.Logger.Warn("cannot accept a client connection", "error", err)
			wait.Sleep(ctx, acceptPause)
			continue
		}
		open.Go(func() {
			defer func() { <-b.slots }()
			b.serve(ctx, client)
		})
	}
}

func (b *Balancer) serve(ctx context.Context, client net.Conn) {
	defer client.Close()
	server, i, err := b.dial(ctx)
	if err != nil {
		b.cfg.Logger.Warn("client connection closed because no node is reachable", "client", client.RemoteAddr().String(), "error", err)
		return
	}
	defer b.ended(i)
	defer server.Close()
	stop := context.AfterFunc(ctx, func() { client.Close(); server.Close() })
	defer stop()
	detectDeadPeer(client)
	detectDeadPeer(server)
	var both sync.WaitGroup
	both.Go(func() { forward(server, client) })
	both.Go(func() { forward(client, server) })
	both.Wait()
}

// detectDeadPeer makes the kernel close c if the peer silently disappears.
func detectDeadPeer(c net.Conn) {
	if t, ok := c.(*net.TCPConn); ok {
		// Ignore errors. The system defaults also detect a dead peer, but more slowly.
		_ = t.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: deadPeerTimeout / 2, Interval: time.Second, Count: int(deadPeerTimeout / 2 / time.Second)})
		setUserTimeout(t)
	}
}

// dial connects to a node. It tries each node once, in the order of choose.
func (b *Balancer) dial(ctx context.Context) (net.Conn, int, error) {
	var errs []error
	tried := make([]bool, len(b.nodes))
	for range b.nodes {
		i := b.choose(tried)
		tried[i] = true
		c, err := b.cfg.Dial(ctx, "tcp", b.nodes[i].address)
		if err == nil {
			return c, i, nil
		}
		errs = append(errs, err)
		b.failed(i)
	}
	return nil, 0, errors.Join(errs...)
}

// choose picks an untried node and increments its connection count. A node that failed recently is picked last.
func (b *Balancer) choose(tried []bool) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	best, least := 0, math.MaxInt
	now := time.Now()
	for i, n := range b.nodes {
		load := n.open
		if b.cfg.RoundRobin {
			load = (i - b.next + len(b.nodes)) % len(b.nodes)
		}
		if now.Before(n.retryAt) {
			load += math.MaxInt32
		}
		if !tried[i] && load < least {
			best, least = i, load
		}
	}
	b.nodes[best].open++
	b.next = (best + 1) % len(b.nodes)
	return best
}

func (b *Balancer) failed(i int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.nodes[i].open--
	b.nodes[i].retryAt = time.Now().Add(retryDelay)
}

func (b *Balancer) ended(i int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.nodes[i].open--
}

// forward copies data in one direction and propagates EOF as a half-close. An error closes both connections.
func forward(to, from net.Conn) {
	_, err := io.Copy(to, from)
	if half, ok := to.(interface{ CloseWrite() error }); ok && err == nil {
		err = half.CloseWrite()
	}
	if err != nil { // closing both connections passes the failure on to the other side
		to.Close()
		from.Close()
	}
}

// ForEach joins each node's host name with port, and returns the addresses.
func ForEach(nodes []string, port string) []string {
	return xslices.Map(nodes, func(host string) string { return net.JoinHostPort(cmp.Or(host, "127.0.0.1"), port) })
}
