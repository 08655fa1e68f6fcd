package peer

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/internal/defaults"
	"github.com/warrenmq/warren/internal/revert"
)

// Limits and timings of all connections between nodes.
const (
	// maxMessageBytes is the log's maximum entry size (1 GiB) plus framing. That is enough for the largest allowed body (max_message_size
	// of 512 MiB), its properties and the rest of its batch.
	maxMessageBytes  = 1<<30 + 1<<20
	maxStreams       = 8192 // maximum gRPC streams per connection; each group uses a few streams
	maxHeaderBytes   = 16 << 10
	handshakeTimeout = 5 * time.Second
	streamWindow     = 4 << 20 // HTTP/2 flow control window: the maximum unread bytes per stream
	connWindow       = 16 << 20
	writeBufferBytes = 256 << 10 // gRPC borrows the buffer from a pool only while writing
	keepaliveTime    = 10 * time.Second
	// gRPC also uses keepaliveTimeout as TCP_USER_TIMEOUT. If sent data stays unacknowledged for this long, the kernel closes the
	// connection without waiting for keepaliveTime. The value equals linkTimeout, because a node disconnects a silent peer after that time
	// anyway. A shorter value would close connections whose links are still up.
	keepaliveTimeout = linkTimeout
)

// readBufferBytes returns the size of gRPC's read buffer. TLS has its own buffers, so with TLS a gRPC buffer would only add a copy.
func readBufferBytes(withTLS bool) int {
	if withTLS {
		return 0
	}
	return 64 << 10
}

// ServerConfig configures a Server. Fields without a default are required.
type ServerConfig struct {
	Identity Identity
	TLS      *tls.Config // nil means plaintext, which is safe only on loopback
	// CheckPeer verifies that a certificate is valid for a ServerID. It is required with TLS.
	CheckPeer func(state tls.ConnectionState, serverID string) error
	// Open reports whether a method may be called when the caller or the server has no cluster ID yet. The argument is the full method
	// name, such as "/warren.v1.Bootstrap/Promise". If Open is nil, all such calls are refused.
	Open    func(method string) bool
	Logger  *slog.Logger // default slog.Default()
	Reverts *revert.Record
}

// Validate checks that the required fields are set.
func (c *ServerConfig) Validate() error {
	switch {
	case c.Identity.ServerID == "" || c.Identity.ClusterID == nil:
		return errors.New("peer: ServerConfig.Identity is required")
	case c.TLS != nil && c.CheckPeer == nil:
		return errors.New("peer: ServerConfig.CheckPeer is required with TLS")
	}
	return nil
}

// Server serves the calls of other nodes.
type Server struct {
	grpc      *grpc.Server
	admission *admission
	notices   *notices
	tunnels   *tunnelListener
}

// NewServer returns a server with no services registered. Call Run to start serving.
func NewServer(cfg ServerConfig) (*Server, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	defaults.Set(&cfg.Open, func(string) bool { return false })
	defaults.Set(&cfg.Logger, slog.Default())
	s := &Server{
		notices: newNotices(cfg.Logger), tunnels: newTunnelListener(),
		admission: &admission{
			self: cfg.Identity, checkPeer: cfg.CheckPeer, openCall: cfg.Open, reverts: cfg.Reverts,
			byName: make(map[string]*holder),
		},
	}
	s.grpc = grpc.NewServer(
		grpc.Creds(newServerCredentials(cfg.TLS, s.admission, s.handshakeFailed)),
		grpc.ForceServerCodecV2(Codec()),
		grpc.ChainUnaryInterceptor(s.unary),
		grpc.ChainStreamInterceptor(s.stream),
		grpc.MaxRecvMsgSize(maxMessageBytes),
		grpc.MaxSendMsgSize(maxMessageBytes),
		grpc.MaxConcurrentStreams(maxStreams),
		grpc.MaxHeaderListSize(maxHeaderBytes),
		// Disable the HPACK header table to save memory. Each request has a different timeout header, so the table would fill with small,
		// long-lived strings that keep otherwise empty heap pages in use.
		grpc.HeaderTableSize(0),
		grpc.ConnectionTimeout(handshakeTimeout),
		grpc.StaticStreamWindowSize(streamWindow),
		grpc.StaticConnWindowSize(connWindow),
		grpc.ReadBufferSize(readBufferBytes(cfg.TLS != nil)),
		grpc.WriteBufferSize(writeBufferBytes),
		experimental.BufferPool(buffers),
		grpc.WaitForHandlers(true),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: keepaliveTime, Timeout: keepaliveTimeout}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: keepaliveTime / 2, PermitWithoutStream: true}),
	)
	return s, nil
}

// RegisterService adds a service. It must be called before Run.
func (s *Server) RegisterService(desc *grpc.ServiceDesc, impl any) {
	s.grpc.RegisterService(desc, impl)
}

// Run serves l until ctx is canceled. It returns after all handlers have returned.
func (s *Server) Run(ctx context.Context, l net.Listener) error {
	var tunnels sync.WaitGroup
	defer tunnels.Wait()
	tunnels.Go(func() { _ = s.grpc.Serve(s.tunnels) }) // this listener fails only when the server stops
	stop := context.AfterFunc(ctx, s.grpc.Stop)
	defer s.grpc.Stop()
	defer stop()
	if err := s.grpc.Serve(l); err != nil && ctx.Err() == nil {
		return fmt.Errorf("serve peers on %s: %w", l.Addr(), err)
	}
	return nil
}

func (s *Server) handshakeFailed(remote net.Addr, err error) {
	s.notices.handshakeFailed(hostOf(remote), err)
}

func (s *Server) unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	caller, err := s.admit(ctx, info.FullMethod)
	if err != nil {
		return nil, err
	}
	return handler(context.WithValue(ctx, callerKey{}, caller), req)
}

func (s *Server) stream(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	caller, err := s.admit(ss.Context(), info.FullMethod)
	if err != nil {
		ss.SetTrailer(s.admission.self.process())
		return err
	}
	return handler(srv, &admittedStream{ss, context.WithValue(ss.Context(), callerKey{}, caller)})
}

func (s *Server) admit(ctx context.Context, method string) (Caller, error) {
	caller, err := s.admission.admit(ctx, method)
	if Refused(err) {
		s.notices.warn("refused a request from a peer", describe(ctx, caller), status.Convert(err).Message())
	}
	return caller, err
}

// admittedStream is a gRPC stream whose context holds the verified identity of the caller.
type admittedStream struct {
	grpc.ServerStream
	ctx context.Context
}

func (s *admittedStream) Context() context.Context { return s.ctx }
