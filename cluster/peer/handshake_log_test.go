package peer

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/warrenmq/warren/cluster/peer/memconn"
)

// brokenConn is a connection whose peer is gone.
type brokenConn struct {
	net.Conn
	err error
}

func (c brokenConn) Read([]byte) (int, error)  { return 0, c.err }
func (c brokenConn) Write([]byte) (int, error) { return 0, c.err }

func TestConnectionLossIsNotReportedAsHandshakeFailure(t *testing.T) {
	socketError := func(errno syscall.Errno) error {
		return &net.OpError{Op: "read", Net: "tcp", Err: os.NewSyscallError("read", errno)}
	}
	for _, cause := range []error{io.EOF, socketError(syscall.ECONNRESET), socketError(syscall.ETIMEDOUT), socketError(syscall.EHOSTUNREACH)} {
		blame := func(err error) { t.Errorf("%v is reported as a failed handshake", err) }
		raw, other := net.Pipe()
		defer other.Close()
		server := newServerCredentials(&tls.Config{}, nil, func(_ net.Addr, err error) { blame(err) })
		_, _, serverErr := server.ServerHandshake(brokenConn{raw, cause})
		_, _, clientErr := newClientCredentials(&tls.Config{}, blame).ClientHandshake(t.Context(), "a", brokenConn{raw, cause})
		if serverErr == nil || clientErr == nil {
			t.Errorf("%v: the handshakes returned %v and %v", cause, serverErr, clientErr)
		}
	}
}

// The error for an expired certificate contains the current time, so its text differs with every attempt.
func TestHandshakeFailureLogsAreRateLimitedRegardlessOfErrorText(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := startNode(t, memconn.New(), "a@1", 1)
		c, err := n.conns.conn("b@1")
		if err != nil {
			t.Fatal(err)
		}
		for i := range 50 {
			err := fmt.Errorf("x509: certificate has expired: current time %s", time.Now())
			n.server.handshakeFailed(&net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 40000 + i}, err)
			c.handshakeFailed(err)
			time.Sleep(time.Second)
		}
		if got := n.log.Count("handshake failed"); got != 2 {
			t.Errorf("%d log lines, want one for each direction", got)
		}
	})
}
