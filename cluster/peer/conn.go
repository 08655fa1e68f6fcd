package peer

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"

	"github.com/warrenmq/warren/cluster/security"
	"github.com/warrenmq/warren/internal/linkfault"
	"github.com/warrenmq/warren/internal/tcpsock"
	"github.com/warrenmq/warren/internal/wait"
	pb "github.com/warrenmq/warren/proto"
)

const (
	refusedPause   = 2 * time.Second        // delay before retrying a peer that refused this node
	formationPause = 250 * time.Millisecond // interval at which to poll for a cluster ID
	retryPause     = 50 * time.Millisecond
)

// conn is the connection to one peer.
type conn struct {
	conns  *Conns
	id     string
	grpc   *grpc.ClientConn
	link   *link
	cancel context.CancelFunc // stops the goroutines that run conn.hold and conn.route; nil before Run

	payloadTurn chan struct{} // holds a value while the turn of Transport.AwaitPayloadTurn is taken

	epoch   atomic.Uint64 // the peer's process epoch on the latest link
	trusted atomic.Bool   // set when the link comes up, cleared when watchers are told that the peer refuses connections

	needsRelay atomic.Bool // set while the connection is relayed and the latest attempt on the direct path has failed
	unproven   atomic.Bool // set while the new link to a peer that was unusable has not carried any large request

	directFault atomic.Pointer[linkfault.Fault] // the result of the latest probe of the direct path
	refusal     atomic.Pointer[linkfault.Fault] // set while the peer does not admit this node
	probed      timestamp                       // when a search last found a working path
	heard       timestamp                       // when the peer's link last delivered a message to this node
	answered    timestamp                       // when the peer last responded on the link
	cameUp      timestamp                       // when the link last came up
	relapses    relapses
	loss        lossMeter

	reporting sync.Mutex         // serializes link-up and peer-dead notifications
	wasUp     bool               // set when the link comes up, cleared when the peer is reported dead
	unwatch   context.CancelFunc // stops the watchProcess goroutine of the latest link

	mu         sync.Mutex
	via        string             // the path: direct, smallPackets or the ServerID of a relay
	held       bool               // see holdDown
	cancelDial context.CancelFunc // cancels the latest dial
	raw        net.Conn           // the most recently dialed connection
}

func (c *conn) close() {
	if c.cancel != nil {
		c.cancel()
	}
	c.grpc.Close()
	c.link.down(ErrClosed)
}

// dial is gRPC's dialer for the peer. It uses the path chosen by the router.
func (c *conn) dial(ctx context.Context, _ string) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	c.mu.Lock()
	via := c.via
	c.cancelDial = cancel
	c.mu.Unlock()
	raw, err := c.dialPath(ctx, via)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.held {
		raw.Close()
		return nil, fmt.Errorf("connect to node %s: %w", c.id, errLargePackets)
	}
	if via != c.via {
		raw.Close()
		return nil, fmt.Errorf("the path to node %s changed while connecting", c.id)
	}
	c.raw = raw
	return raw, nil
}

func (c *conn) dialPath(ctx context.Context, relayID string) (net.Conn, error) {
	switch relayID {
	case direct:
		return c.conns.dialDirect(ctx, c.id)
	case smallPackets:
		return c.conns.dialDirect(tcpsock.WithSmallSegments(ctx), c.id)
	}
	relay := c.conns.find(relayID)
	if relay == nil {
		return nil, fmt.Errorf("relay %s is no longer a member", relayID)
	}
	return relay.tunnel(ctx, c.id)
}

func (cs *Conns) dialDirect(ctx context.Context, serverID string) (net.Conn, error) {
	addr, ok := cs.cfg.Resolver.Address(serverID)
	if !ok {
		return nil, fmt.Errorf("%w for node %s", errNoAddress, serverID)
	}
	raw, err := cs.cfg.Dial(ctx, addr)
	if err != nil {
		return nil, fmt.Errorf("dial node %s at %s: %w", serverID, addr, err)
	}
	return raw, nil
}

func (c *conn) relayID() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.via
}

// relayed reports whether the connection passes through another node, so that it cannot carry a tunnel itself.
func (c *conn) relayed() bool {
	path := c.relayID()
	return path != direct && path != smallPackets
}

// switchPath makes gRPC reconnect over another path. Calls in flight fail.
func (c *conn) switchPath(relayID string) {
	c.mu.Lock()
	c.via = relayID
	if c.cancelDial != nil {
		c.cancelDial()
	}
	raw := c.raw
	c.mu.Unlock()
	if raw != nil {
		raw.Close()
	}
	c.redial()
}

// redial makes gRPC retry a failed dial now, skipping its backoff. It does nothing in any other connection state, to avoid a race in gRPC
// that would crash the process: ResetConnectBackoff reads a map without a lock, and gRPC may then be writing to that map.
func (c *conn) redial() {
	if c.grpc.GetState() == connectivity.TransientFailure {
		c.grpc.ResetConnectBackoff()
	}
}

// holdDown sets whether the link must stay down. If no path carries large packets, each new link would look healthy until its first large
// request, and a node could win elections in those moments.
func (c *conn) holdDown(held bool) {
	c.mu.Lock()
	c.held = held
	c.mu.Unlock()
	if held {
		c.breakConn()
	}
}

// socket returns the most recently dialed connection, or nil.
func (c *conn) socket() net.Conn {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.raw
}

// breakConn drops the current network connection, so that gRPC dials again.
func (c *conn) breakConn() {
	if raw := c.socket(); raw != nil {
		raw.Close()
	}
}

func (c *conn) handshakeFailed(err error) {
	c.conns.notices.handshakeFailed(c.id, err)
}

func (c *conn) unary(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	err := invoke(c.outgoing(ctx), method, req, reply, cc, opts...)
	c.conns.noteRefusal(c.id, err)
	return err
}

// stream is the interceptor for new gRPC streams. If the peer refuses this node, logging that is left to the heartbeat link.
func (c *conn) stream(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string,
	open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	return open(c.outgoing(ctx), desc, cc, method, opts...)
}

// hold maintains a link to the peer until ctx is canceled.
func (c *conn) hold(ctx context.Context) {
	for ctx.Err() == nil {
		if c.conns.cfg.Identity.ClusterID() == "" {
			wait.Sleep(ctx, formationPause)
			continue
		}
		stood, err := c.linkOnce(ctx)
		if ctx.Err() != nil {
			return
		}
		switch {
		case Refused(err):
			c.conns.noteRefusal(c.id, err)
			c.refusal.Store(c.faultOf(err))
			wait.Sleep(ctx, refusedPause)
		case stood < retryPause: // the link failed at once, so pause to avoid a busy loop; otherwise redial now, to detect a peer's exit sooner
			wait.Sleep(ctx, retryPause)
		}
	}
}

// linkOnce runs the link until it breaks, and returns the link's uptime.
func (c *conn) linkOnce(running context.Context) (stood time.Duration, err error) {
	ctx, cancel := context.WithCancel(running)
	defer cancel()
	stream, err := pb.NewRaftClient(c.grpc).Link(ctx, grpc.WaitForReady(true))
	if err != nil {
		return 0, err
	}
	// Count the connection now, because a resent request can stall it before the link is up.
	path := c.relayID()
	if c.relapses.connected(path, c.socket()); c.relapses.rulesOut(path) {
		wait.Signal(c.link.trouble)
	}
	defer func() { c.relapses.ended(err) }()
	silence := time.AfterFunc(linkTimeout, c.breakConn)
	header, err := stream.Header()
	silence.Stop()
	if err != nil {
		return 0, err
	}
	if len(header.Get(keyNode)) == 0 { // a missing header means that the peer refused the link; Recv returns the reason
		_, err = stream.Recv()
		if other := stream.Trailer().Get(keyNode); len(other) == 1 && other[0] != c.id && security.NodeName(other[0]) == security.NodeName(c.id) {
			c.reporting.Lock()
			c.died() // same name, new ServerID: the node restarted with an empty disk, so the old process is dead
			c.reporting.Unlock()
		}
		if epoch, _ := strconv.ParseUint(strings.Join(stream.Trailer().Get(keyEpoch), ""), 10, 64); Refused(err) && epoch < c.conns.knownProcess(c.id).epoch {
			c.breakConn() // an old process of the peer answered; redial to reach the current one at its new address
		}
		return 0, err
	}
	epoch, err := strconv.ParseUint(strings.Join(header.Get(keyEpoch), ""), 10, 64)
	if err != nil {
		return 0, fmt.Errorf("epoch of node %s: %w", c.id, err)
	}
	if newest := c.conns.knownProcess(c.id).epoch; epoch < newest {
		c.breakConn() // disconnect from the peer's old process; on a current release, it would have refused the link itself
		return 0, refusal("stale process of node %s at this address: it has epoch %d, but the current epoch is %d", c.id, epoch, newest)
	}
	began := time.Now()
	c.linkUp(running, epoch)
	err = c.link.run(ctx, cancel, stream, c.breakConn)
	c.link.down(err)
	c.conns.cfg.Logger.Info("connection to peer closed", "peer", c.id, "reason", err)
	c.conns.notifyUp(c.id, false)
	return time.Since(began), err
}

// linkUp notifies watchers of a new link and starts watching for the peer's exit. epoch is the peer's process epoch.
func (c *conn) linkUp(ctx context.Context, epoch uint64) {
	c.reporting.Lock()
	defer c.reporting.Unlock()
	if c.unwatch != nil {
		c.unwatch()
	}
	restarted := c.epoch.Swap(epoch) != epoch
	if c.conns.unusable(c.id) { // a handshake must not restore a leader that real requests do not reach
		c.unproven.Store(true)
		c.conns.loops.Go(func() { c.exercise(ctx) })
	}
	c.cameUp.set()
	c.link.up() // mark the link up before reporting the old process dead, so that watchers can tell that the peer restarted
	c.refusal.Store(nil)
	if restarted {
		c.relapses.reset()
		c.died()
	}
	c.wasUp = true
	c.trusted.Store(true)
	c.conns.cfg.Logger.Debug("connection to peer established", "peer", c.id)
	c.conns.notifyUp(c.id, true)
	if c.relayID() == direct {
		var watching context.Context
		watching, c.unwatch = context.WithCancel(ctx)
		c.conns.loops.Go(func() { c.watchProcess(watching) })
	}
}
