package peer

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/cluster/internal/clustertime"
	"github.com/warrenmq/warren/internal/nodepb"
	"github.com/warrenmq/warren/internal/tcpsock"
	pb "github.com/warrenmq/warren/proto"
)

// ErrClosed is returned by calls on Conns after it has stopped.
var ErrClosed = errors.New("connections to peers are closed")

// Resolver returns the addresses of nodes. It is consulted for every dial.
type Resolver interface {
	Address(serverID string) (hostPort string, ok bool)
}

// ConnsConfig configures Conns. Fields without a default are required.
type ConnsConfig struct {
	Identity Identity
	Resolver Resolver
	// TLS returns the client configuration for a peer. The configuration must verify the peer's identity. If TLS is nil, connections use
	// plaintext, which is safe only on loopback.
	TLS func(serverID string) *tls.Config
	// Dial opens a stream connection; default TCP.
	Dial func(ctx context.Context, hostPort string) (net.Conn, error)
	// Responds, if set, reports whether a peer is reachable by other means, such as gossip. A reachable peer is not reported dead. A call
	// that takes more than 700 ms delays failure detection.
	Responds func(ctx context.Context, serverID string) bool
	// Clock, if set, supplies the time for heartbeat responses, and receives the peers' clock readings.
	Clock  *clustertime.Clock
	Logger *slog.Logger // default slog.Default()
}

// Validate checks that the required fields are set.
func (c *ConnsConfig) Validate() error {
	switch {
	case c.Identity.ServerID == "" || c.Identity.ClusterID == nil:
		return errors.New("peer: ConnsConfig.Identity is required")
	case c.Resolver == nil:
		return errors.New("peer: ConnsConfig.Resolver is required")
	}
	return nil
}

// Conns maintains one connection to each peer. A broken connection is redialed immediately, and further attempts back off from 50 ms to 1
// s. If the direct path to a peer fails, another member relays the connection (route.go).
type Conns struct {
	cfg       ConnsConfig
	notices   *notices
	fence     fence
	admission atomic.Pointer[admission]     // shared with this node's server; nil until serve is called
	delays    atomic.Pointer[pb.RaftDelays] // set by ReportDelays

	mu     sync.Mutex
	peers  map[string]*conn
	alarms uint32          // this node's resource alarms
	run    context.Context // nil before Run
	loops  sync.WaitGroup
	closed bool

	watchers struct {
		sync.Mutex
		up      []func(serverID string, up bool)
		dead    []func(serverID string)
		suspect []func(serverID string)
	}
}

// NewConns returns a node's connection pool. The pool does not dial until Conn is called, and maintains links only during Run.
func NewConns(cfg ConnsConfig) (*Conns, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg.Logger = cmp.Or(cfg.Logger, slog.Default())
	if cfg.Dial == nil {
		dialer := &net.Dialer{Timeout: connectTimeout, ControlContext: tcpsock.Control}
		cfg.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			return dialer.DialContext(ctx, "tcp", addr)
		}
	}
	return &Conns{cfg: cfg, notices: newNotices(cfg.Logger), fence: fence{done: make(chan struct{})}, peers: make(map[string]*conn)}, nil
}

// serve registers the relay and probe services. It also links cs and the server, so that outgoing and incoming calls agree on which process
// of each peer is current. Call it before the server runs.
func (cs *Conns) serve(server *Server) {
	pb.RegisterRelayServer(server, &relay{conns: cs, local: server.tunnels, slots: make(chan struct{}, maxTunnels)})
	nodepb.RegisterProbeServer(server, probeServer{})
	server.admission.conns = cs
	cs.admission.Store(server.admission)
}

// grpcTarget is a placeholder: the dialer decides where a connection goes.
const grpcTarget = "passthrough:///peer"

// connectTimeout bounds one attempt: dialling, TLS and HTTP/2 together.
const connectTimeout = 3 * time.Second

// Run maintains a link to every peer that was passed to Conn. When ctx is canceled, it closes all connections.
func (cs *Conns) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	cs.mu.Lock()
	if cs.closed || cs.run != nil {
		cs.mu.Unlock()
		return ErrClosed
	}
	cs.run = ctx
	for _, c := range cs.peers {
		cs.start(c)
	}
	cs.mu.Unlock()
	<-ctx.Done()
	cs.mu.Lock()
	cs.closed = true
	for _, c := range cs.peers {
		c.close()
	}
	cs.mu.Unlock()
	cs.loops.Wait()
	return nil
}

// start starts the goroutines that maintain c. The caller must hold cs.mu, and cs.run must be set.
func (cs *Conns) start(c *conn) {
	ctx, cancel := context.WithCancel(cs.run)
	c.cancel = cancel
	cs.loops.Go(func() { c.hold(ctx) })
	cs.loops.Go(func() { c.route(ctx) })
}

// Conn returns the connection to a peer. While the peer is down, calls fail fast unless they use grpc.WaitForReady.
func (cs *Conns) Conn(serverID string) (*grpc.ClientConn, error) {
	c, err := cs.conn(serverID)
	if err != nil {
		return nil, err
	}
	return c.grpc, nil
}

func (cs *Conns) conn(serverID string) (*conn, error) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if c := cs.peers[serverID]; c != nil && !cs.closed {
		return c, nil
	}
	switch {
	case cs.closed:
		return nil, ErrClosed
	case serverID == "":
		return nil, errors.New("peer: cannot connect to an empty ServerID")
	}
	c := &conn{conns: cs, id: serverID, payloadTurn: make(chan struct{}, 1)}
	c.link = newLink()
	c.link.alarms = cs.alarms
	c.link.responded = func() {
		c.answered.set()
		c.loss.sample(c.socket())
	}
	if clock := cs.cfg.Clock; clock != nil && serverID != cs.cfg.Identity.ServerID {
		c.link.observeClock = func(r clustertime.Reading, sent time.Time) { clock.Observe(serverID, r, sent) }
	}
	cc, err := grpc.NewClient(grpcTarget, cs.options(c)...)
	if err != nil {
		return nil, fmt.Errorf("connection to %s: %w", serverID, err)
	}
	c.grpc = cc
	cs.peers[serverID] = c
	if cs.run != nil {
		cs.start(c)
	}
	return c, nil
}

// baseOptions returns the dial options shared by a peer's main connection and its probe connections.
func (cs *Conns) baseOptions(serverID string, dial func(context.Context, string) (net.Conn, error), handshakeFailed func(error)) []grpc.DialOption {
	var config *tls.Config
	if cs.cfg.TLS != nil {
		config = cs.cfg.TLS(serverID)
	}
	return []grpc.DialOption{
		grpc.WithAuthority("warren"),
		grpc.WithContextDialer(dial),
		grpc.WithTransportCredentials(newClientCredentials(config, handshakeFailed)),
		grpc.WithDisableServiceConfig(),
		grpc.WithDisableRetry(),
		grpc.WithIdleTimeout(0),
		grpc.WithNoProxy(),
	}
}

func (cs *Conns) options(c *conn) []grpc.DialOption {
	return append(cs.baseOptions(c.id, c.dial, c.handshakeFailed),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: time.Second},
			MinConnectTimeout: connectTimeout,
		}),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: keepaliveTime, Timeout: keepaliveTimeout}),
		grpc.WithDefaultCallOptions(
			grpc.ForceCodecV2(Codec()),
			grpc.MaxCallRecvMsgSize(maxMessageBytes),
			grpc.MaxCallSendMsgSize(maxMessageBytes)),
		grpc.WithChainUnaryInterceptor(c.unary),
		grpc.WithChainStreamInterceptor(c.stream),
		grpc.WithStaticStreamWindowSize(streamWindow),
		grpc.WithStaticConnWindowSize(connWindow),
		grpc.WithReadBufferSize(readBufferBytes(cs.cfg.TLS != nil)),
		grpc.WithWriteBufferSize(writeBufferBytes),
		experimental.WithBufferPool(buffers),
	)
}

// find returns the connection to a peer, or nil if there is none.
func (cs *Conns) find(serverID string) *conn {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	return cs.peers[serverID]
}

// Up reports whether the link to a peer is up.
func (cs *Conns) Up(serverID string) bool {
	c := cs.find(serverID)
	return c != nil && c.link.isUp()
}

// Forget closes the connection to a node that is no longer a member.
func (cs *Conns) Forget(serverID string) {
	cs.mu.Lock()
	c := cs.peers[serverID]
	delete(cs.peers, serverID)
	cs.mu.Unlock()
	if c != nil {
		c.close()
	}
}

// BroadcastAlarms sends this node's resource alarms to all peers immediately. Each heartbeat then repeats them, at least once a second.
func (cs *Conns) BroadcastAlarms(alarms uint32) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	cs.alarms = alarms
	for _, c := range cs.peers {
		c.link.setAlarms(alarms)
	}
}

// Watch calls f whenever a link comes up or goes down; f must not block.
func (cs *Conns) Watch(f func(serverID string, up bool)) {
	cs.watchers.Lock()
	defer cs.watchers.Unlock()
	cs.watchers.up = append(cs.watchers.up, f)
}

// WatchDead calls f when a peer's process is known to have exited. See death.go for the criteria. If the peer has already restarted, Up
// reports true during the call. f must not block.
func (cs *Conns) WatchDead(f func(serverID string)) {
	cs.watchers.Lock()
	defer cs.watchers.Unlock()
	cs.watchers.dead = append(cs.watchers.dead, f)
}

// watchSuspect calls f as soon as a peer refuses connections, although the peer may still be alive. f must not block.
func (cs *Conns) watchSuspect(f func(serverID string)) {
	cs.watchers.Lock()
	defer cs.watchers.Unlock()
	cs.watchers.suspect = append(cs.watchers.suspect, f)
}

func (cs *Conns) notifySuspect(serverID string) {
	cs.watchers.Lock()
	watchers := cs.watchers.suspect
	cs.watchers.Unlock()
	for _, f := range watchers {
		f(serverID)
	}
}

func (cs *Conns) notifyUp(serverID string, up bool) {
	cs.watchers.Lock()
	watchers := cs.watchers.up
	cs.watchers.Unlock()
	for _, f := range watchers {
		f(serverID, up)
	}
}

func (cs *Conns) notifyDead(serverID string) {
	cs.watchers.Lock()
	watchers := cs.watchers.dead
	cs.watchers.Unlock()
	for _, f := range watchers {
		f(serverID)
	}
}

func (cs *Conns) noteRefusal(serverID string, err error) {
	if !Refused(err) {
		return
	}
	reason := status.Convert(err).Message()
	cs.notices.warn("peer refused a request from this node", serverID, reason)
	if isFencing(err) {
		cs.Fence(fmt.Sprintf("refused by %s: %s", serverID, reason))
	}
}
