package peer

import (
	"context"
	"errors"
	"fmt"
	"net"
	"syscall"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/internal/tcpsock"
	pb "github.com/warrenmq/warren/proto"
)

const (
	maxTunnels       = 256      // maximum number of concurrent tunnels through one node
	tunnelChunkBytes = 32 << 10 // maximum data per message
)

// errRefusedAtRelay is returned when the target refused the relay's connection.
var errRefusedAtRelay = errors.New("the target node refused the connection from the relay node")

// relay forwards connections between other members. It only copies bytes, so TLS and admission checks remain end-to-end. It
// always reaches the target directly, so a tunnel passes through only one relay.
type relay struct {
	pb.UnimplementedRelayServer
	conns *Conns
	local *tunnelListener
	slots chan struct{}
}

// Tunnel serves one relayed connection. Admission has already checked that the caller is a member.
func (r *relay) Tunnel(stream pb.Relay_TunnelServer) error {
	select {
	case r.slots <- struct{}{}:
		defer func() { <-r.slots }()
	default:
		return status.Errorf(codes.ResourceExhausted, "this node already relays %d connections", maxTunnels)
	}
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	ctx := stream.Context()
	if caller, _ := CallerOf(ctx); first.Target == caller.ServerID {
		return status.Errorf(codes.InvalidArgument, "cannot relay a connection to %s: the target must differ from the caller", first.Target)
	}
	// The caller's fault may affect this node too, unnoticed if it sends the target nothing large. It would then keep following a leader
	// that the caller cannot use.
	if c := r.conns.find(first.Target); c != nil && c.link.healthy() && !c.relayed() {
		go c.exercise(ctx) // ends with the tunnel
	}
	dialing, cancel := context.WithTimeout(ctx, connectTimeout)
	target, err := r.connect(dialing, first.Target)
	cancel()
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return stream.Send(&pb.RelayResponse{Refused: true})
	case err != nil:
		return status.Error(codes.Unavailable, err.Error())
	}
	defer target.Close()
	if err := stream.Send(&pb.RelayResponse{}); err != nil {
		return err
	}
	go copyToConn(target, stream.Recv) // the goroutine exits when this handler returns and the stream ends
	defer context.AfterFunc(ctx, func() { target.Close() })()
	err = copyFromConn(target, func(data []byte) error { return stream.Send(&pb.RelayResponse{Data: data}) })
	return status.Errorf(codes.Unavailable, "tunnel to %s closed: %v", first.Target, err)
}

// connect opens the second leg of a tunnel. A stateful firewall may block new connections to the target but keep the established ones, so
// the tunnel then continues inside this node's link. Targets before release 0.5.0 refuse that.
func (r *relay) connect(ctx context.Context, target string) (net.Conn, error) {
	if target == r.conns.cfg.Identity.ServerID {
		return r.local.dial(ctx)
	}
	c := r.conns.find(target)
	if c == nil || !c.link.healthy() || c.relayed() {
		return r.conns.dialDirect(ctx, target)
	}
	if c.relayID() == smallPackets {
		ctx = tcpsock.WithSmallSegments(ctx)
	}
	for _, open := range []func(context.Context, string) (net.Conn, error){r.conns.dialDirect, c.tunnel} {
		attempt, cancel := context.WithTimeout(ctx, headStart+2*c.link.status().RoundTrip)
		conn, err := open(attempt, target)
		cancel()
		if err == nil {
			return conn, nil
		}
	}
	return r.conns.dialDirect(ctx, target)
}

// tunnel opens a connection to target, using c's peer as the relay. Once the connection is open, ctx has no effect on it.
func (c *conn) tunnel(ctx context.Context, target string) (net.Conn, error) {
	if c.relayed() {
		return nil, fmt.Errorf("node %s cannot act as a relay because this node has no direct connection to it", c.id)
	}
	streaming, cancel := context.WithCancel(context.Background())
	stop := context.AfterFunc(ctx, cancel)
	stream, err := c.openTunnel(streaming, target)
	stop()
	if err != nil {
		cancel()
		return nil, fmt.Errorf("connect to node %s through %s: %w", target, c.id, err)
	}
	near, far := net.Pipe() // the pipe adds read and write deadlines, which TLS and gRPC need but a gRPC stream lacks
	go copyToConn(far, stream.Recv)
	go func() {
		defer cancel()
		defer far.Close()
		// Ignore the error: the caller's end of the pipe sees a closed connection.
		_ = copyFromConn(far, func(data []byte) error { return stream.Send(&pb.RelayRequest{Data: data}) })
	}()
	return &trackedConn{Conn: near, closed: cancel}, nil
}

func (c *conn) openTunnel(ctx context.Context, target string) (pb.Relay_TunnelClient, error) {
	stream, err := pb.NewRelayClient(c.grpc).Tunnel(ctx)
	if err != nil {
		return nil, err
	}
	_ = stream.Send(&pb.RelayRequest{Target: target}) // if Send fails, Recv returns the reason
	first, err := stream.Recv()
	switch {
	case err != nil:
		return nil, err
	case first.Refused:
		return nil, errRefusedAtRelay
	}
	return stream, nil
}

// copyToConn writes the data of received messages to conn until either side fails, then closes conn.
func copyToConn[M interface{ GetData() []byte }](conn net.Conn, recv func() (M, error)) {
	defer conn.Close()
	for {
		m, err := recv()
		if err != nil {
			return
		}
		if _, err := conn.Write(m.GetData()); err != nil {
			return
		}
	}
}

// copyFromConn reads data from conn and passes it to send, until a read or a send fails. The callback must not retain its argument.
func copyFromConn(conn net.Conn, send func([]byte) error) error {
	buf := make([]byte, tunnelChunkBytes)
	for {
		n, err := conn.Read(buf)
		if n > 0 {
			err = errors.Join(err, send(buf[:n]))
		}
		if err != nil {
			return err
		}
	}
}
