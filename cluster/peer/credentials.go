package peer

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
)

// authInfo passes the result of a handshake to the calls on its connection.
type authInfo struct {
	credentials.AuthInfo
	credentials.CommonAuthInfo
	in *inbound
}

func (a *authInfo) GetCommonAuthInfo() credentials.CommonAuthInfo { return a.CommonAuthInfo }

// inbound is an incoming connection from another node.
type inbound struct {
	state *tls.ConnectionState // nil without TLS
	raw   net.Conn

	// Guarded by the admission's mutex.
	caller Caller
	holder *holder
	closed bool
}

// transportCredentials returns credentials for TLS, or for plain text if cfg is nil.
func transportCredentials(cfg *tls.Config) credentials.TransportCredentials {
	if cfg == nil {
		return insecure.NewCredentials()
	}
	return bufferedTLS{credentials.NewTLS(cfg)}
}

// bufferedTLS provides gRPC credentials that run TLS over a buffered socket (recordConn), to save system calls.
type bufferedTLS struct {
	credentials.TransportCredentials
}

func (t bufferedTLS) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	below := &recordConn{Conn: raw}
	conn, info, err := t.TransportCredentials.ServerHandshake(below)
	if err != nil {
		return nil, nil, err
	}
	return below.above(conn), info, nil
}

func (t bufferedTLS) ClientHandshake(ctx context.Context, authority string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	below := &recordConn{Conn: raw}
	conn, info, err := t.TransportCredentials.ClientHandshake(ctx, authority, below)
	if err != nil {
		return nil, nil, err
	}
	return below.above(conn), info, nil
}

func (t bufferedTLS) Clone() credentials.TransportCredentials {
	return bufferedTLS{t.TransportCredentials.Clone()}
}

// serverCredentials keeps track of the connections and reports failed handshakes.
type serverCredentials struct {
	credentials.TransportCredentials
	admission *admission
	failed    func(remote net.Addr, err error)
}

func newServerCredentials(cfg *tls.Config, a *admission, failed func(net.Addr, error)) *serverCredentials {
	return &serverCredentials{TransportCredentials: transportCredentials(cfg), admission: a, failed: failed}
}

func (c *serverCredentials) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := c.TransportCredentials.ServerHandshake(raw)
	if err != nil {
		if !interrupted(err) {
			c.failed(raw.RemoteAddr(), err)
		}
		return nil, nil, err
	}
	in := &inbound{raw: raw}
	common := credentials.CommonAuthInfo{SecurityLevel: credentials.NoSecurity}
	if t, ok := info.(credentials.TLSInfo); ok {
		in.state = &t.State
		common = t.CommonAuthInfo
	}
	tracked := &trackedConn{Conn: conn, closed: func() { c.admission.closed(in) }}
	return tracked, &authInfo{AuthInfo: info, CommonAuthInfo: common, in: in}, nil
}

func (c *serverCredentials) Clone() credentials.TransportCredentials {
	clone := *c
	clone.TransportCredentials = c.TransportCredentials.Clone()
	return &clone
}

// interrupted reports whether a handshake failed because the connection closed or timed out. That happens when a probe is abandoned or a
// peer exits, and does not indicate a certificate problem.
func interrupted(err error) bool {
	for _, cause := range []error{io.EOF, io.ErrUnexpectedEOF, io.ErrClosedPipe, net.ErrClosed, os.ErrDeadlineExceeded, syscall.ECONNRESET, syscall.EPIPE} {
		if errors.Is(err, cause) {
			return true
		}
	}
	_, socketError := errors.AsType[*os.SyscallError](err)
	return socketError
}

// closed is called when a connection closes. The connection then no longer reserves the peer's node name.
func (a *admission) closed(in *inbound) {
	a.mu.Lock()
	defer a.mu.Unlock()
	in.closed = true
	if in.holder != nil {
		delete(in.holder.conns, in)
		in.holder = nil
	}
}

// trackedConn runs a callback on the first call to Close.
type trackedConn struct {
	net.Conn
	once   sync.Once
	closed func()
}

func (c *trackedConn) Close() error {
	c.once.Do(c.closed)
	return c.Conn.Close()
}

// clientCredentials reports failed handshakes.
type clientCredentials struct {
	credentials.TransportCredentials
	failed func(err error)
}

func newClientCredentials(cfg *tls.Config, failed func(error)) *clientCredentials {
	return &clientCredentials{TransportCredentials: transportCredentials(cfg), failed: failed}
}

func (c *clientCredentials) ClientHandshake(ctx context.Context, authority string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := c.TransportCredentials.ClientHandshake(ctx, authority, raw)
	if err != nil && ctx.Err() == nil && !interrupted(err) {
		c.failed(err)
	}
	return conn, info, err
}

func (c *clientCredentials) Clone() credentials.TransportCredentials {
	clone := *c
	clone.TransportCredentials = c.TransportCredentials.Clone()
	return &clone
}
