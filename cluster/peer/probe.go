package peer

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/internal/nodepb"
	"github.com/warrenmq/warren/internal/tcpsock"
	"github.com/warrenmq/warren/internal/wait"
)

// probeBytes is the data that a probe sends in each direction. It fills several jumbo frames, so that a probe is no easier for the
// network than real traffic.
const probeBytes = 32 << 10

// These errors say how far a probe came.
var (
	errDialTimeout = errors.New("the connection attempt timed out")
	errNoHandshake = errors.New("the connection was accepted, but the handshake got no response")
	errHandshake   = errors.New("the handshake failed")
	errNoEcho      = fmt.Errorf("the handshake succeeded, but %d KiB of data did not get through", probeBytes>>10)
)

type probeServer struct {
	nodepb.UnimplementedProbeServer
}

func (probeServer) Echo(_ context.Context, data *nodepb.ProbeData) (*nodepb.ProbeData, error) {
	return data, nil
}

// sideConn is a connection to a peer apart from the one that carries the link.
type sideConn struct {
	*grpc.ClientConn
	socket atomic.Pointer[net.Conn] // nil until the port has accepted the connection
}

// connect opens a side connection. It completes the TLS and HTTP/2 handshakes, because a proxy may accept a TCP connection even if the peer
// is down.
func (c *conn) connect(ctx context.Context, path string) (_ *sideConn, err error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	failed := make(chan error, 1)
	fail := func(err error) {
		wait.TrySend(failed, err)
	}
	side := new(sideConn)
	dial := func(ctx context.Context, _ string) (net.Conn, error) {
		raw, err := c.dialPath(ctx, path)
		if err != nil {
			fail(err)
			return nil, err
		}
		side.socket.Store(&raw)
		return raw, nil
	}
	options := c.conns.baseOptions(c.id, dial, func(err error) { fail(fmt.Errorf("%w: %w", errHandshake, err)) })
	if side.ClientConn, err = grpc.NewClient(grpcTarget, append(options, grpc.WithReadBufferSize(0))...); err != nil {
		return nil, err
	}
	side.Connect()
	for state := side.GetState(); state != connectivity.Ready; state = side.GetState() {
		if state == connectivity.TransientFailure || !side.WaitForStateChange(ctx, state) {
			fail(side.failure(ctx))
			side.Close()
			return nil, <-failed
		}
	}
	return side, nil
}

// failure returns the reason why s is not ready, for the cases in which neither the dial nor the TLS handshake returned an error.
func (s *sideConn) failure(ctx context.Context) error {
	switch {
	case s.socket.Load() == nil:
		return errDialTimeout
	case ctx.Err() != nil:
		return errNoHandshake
	}
	// In TLS 1.3, a client learns only after its handshake that its certificate was rejected. gRPC passes that error on as text, to a call.
	reason := status.Convert(echo(ctx, s, 0)).Message()
	if strings.Contains(reason, "remote error: tls:") {
		return fmt.Errorf("%w: %s", errHandshake, reason)
	}
	return fmt.Errorf("the connection was closed during the handshake: %s", reason)
}

func echo(ctx context.Context, cc grpc.ClientConnInterface, bytes int) error {
	_, err := nodepb.NewProbeClient(cc).Echo(ctx, &nodepb.ProbeData{Data: make([]byte, bytes)})
	return err
}

// probe checks that a path carries data to the peer and back.
func (c *conn) probe(ctx context.Context, path string, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	side, err := c.connect(ctx, path)
	if err != nil {
		return err
	}
	defer side.Close()
	switch err := echo(c.outgoing(ctx), side, probeBytes); status.Code(err) {
	case codes.OK:
	case codes.Unimplemented, codes.PermissionDenied, codes.FailedPrecondition:
		// The peer runs an older release, or does not admit this node. No other path would change that.
	default:
		return fmt.Errorf("%w: %s", errNoEcho, status.Convert(err).Message())
	}
	if counters, ok := tcpsock.Count(*side.socket.Load()); ok {
		c.loss.add(time.Now(), counters)
	}
	return nil
}

// exercise sends a probe's data over the link's own connection. If the path drops it, the link stalls, as it would with a real request.
// A keepalive follows the data, so that the stall does not go unnoticed for a pingInterval.
func (c *conn) exercise(ctx context.Context) {
	defer time.AfterFunc(retryPause, c.link.sendNow).Stop()
	switch err := echo(ctx, c.grpc, probeBytes); status.Code(err) {
	case codes.Unavailable, codes.Canceled, codes.DeadlineExceeded:
		c.conns.cfg.Logger.Debug("test request to peer failed", "peer", c.id, "error", err)
	default: // an older release responds with an error
		c.unproven.Store(false)
	}
}

// comparisonTimeout is the time in which a peer that is not hanging completes a handshake.
const comparisonTimeout = time.Second

var errLargePackets = errors.New("small packets arrive, but large packets do not")

// checkPacketSize refines the error of a direct probe. If the probe hung after the port had accepted it, either the peer is hanging or the
// path drops large packets. Only in the second case does a handshake in small packets succeed.
func (c *conn) checkPacketSize(ctx context.Context, err error) error {
	if !errors.Is(err, errNoHandshake) && !errors.Is(err, errNoEcho) {
		return err
	}
	comparing, cancel := context.WithTimeout(ctx, comparisonTimeout)
	defer cancel()
	began := time.Now()
	side, smallErr := c.connect(comparing, smallPackets)
	if smallErr != nil {
		return err
	}
	_, limited := tcpsock.Count(*side.socket.Load()) // the segment size can be limited on exactly the sockets that have counters
	side.Close()
	if limited && c.probe(ctx, smallPackets, connectTimeout) != nil {
		return err // data fails in small packets too, so the path is lossy or slow
	}
	// Repeat the probe, because the peer may just have recovered. It takes about three times the round trips of a handshake.
	err = c.probe(ctx, direct, comparisonTimeout+3*time.Since(began))
	if errors.Is(err, errNoHandshake) || errors.Is(err, errNoEcho) {
		return fmt.Errorf("%w: %w", errLargePackets, err)
	}
	return err
}
