package peer

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/cluster/security"
)

// countingConn counts I/O calls. On a real socket, each of them would be a system call.
type countingConn struct {
	net.Conn
	reads, writes atomic.Int64
}

func (c *countingConn) Read(p []byte) (int, error) {
	c.reads.Add(1)
	return c.Conn.Read(p)
}

func (c *countingConn) Write(p []byte) (int, error) {
	c.writes.Add(1)
	return c.Conn.Write(p)
}

// tlsPair is a TLS connection over an unbuffered pipe.
type tlsPair struct {
	client, server       net.Conn
	rawClient, rawServer *countingConn
}

func newTLSPair(t *testing.T) *tlsPair {
	t.Helper()
	var server ServerConfig
	var conns ConnsConfig
	withSecret(t, "a@1", "the cluster's long secret")(nil, &server, &conns, nil)
	server.TLS.SessionTicketsDisabled = true // the client never reads session tickets, so sending one would block on the pipe
	near, far := net.Pipe()
	t.Cleanup(func() { near.Close(); far.Close() })
	p := &tlsPair{rawClient: &countingConn{Conn: near}, rawServer: &countingConn{Conn: far}}
	accepted := make(chan error, 1)
	go func() {
		var err error
		p.server, _, err = transportCredentials(server.TLS).ServerHandshake(p.rawServer)
		accepted <- err
	}()
	var err error
	if p.client, _, err = transportCredentials(conns.TLS("a@1")).ClientHandshake(t.Context(), security.NodeName("a@1"), p.rawClient); err != nil {
		t.Fatalf("client handshake: %v", err)
	}
	if err := <-accepted; err != nil {
		t.Fatalf("server handshake: %v", err)
	}
	return p
}

// transfer sends size random bytes in one Write, and checks that they all arrive without a further Write.
func (p *tlsPair) transfer(t *testing.T, size int) {
	t.Helper()
	sent, got := make([]byte, size), make([]byte, size)
	rand.NewChaCha8([32]byte{byte(size)}).Read(sent)
	written := make(chan error, 1)
	go func() {
		n, err := p.client.Write(sent)
		if err == nil && n != size {
			err = io.ErrShortWrite
		}
		written <- err
	}()
	_, err := io.ReadFull(p.server, got)
	if err = errors.Join(err, <-written); err != nil || !bytes.Equal(got, sent) {
		t.Fatalf("transfer of %d bytes: equal = %v, error = %v", size, bytes.Equal(got, sent), err)
	}
}

func TestTLSDeliversWritesOfAnySize(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p := newTLSPair(t)
		for _, size := range []int{writeBufferBytes, 1, tlsRecordBytes - 1, tlsRecordBytes, tlsRecordBytes + 1, 2 * tlsRecordBytes, 9, readAheadBytes + 1, 3 << 20, 100} {
			p.transfer(t, size)
		}
	})
}

func TestLargeTLSWriteTakesFewSystemCalls(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p := newTLSPair(t)
		p.transfer(t, writeBufferBytes) // warm up, because a new TLS connection uses small records at first
		p.rawClient.writes.Store(0)
		p.rawServer.reads.Store(0)
		p.transfer(t, writeBufferBytes)
		if writes, reads := p.rawClient.writes.Load(), p.rawServer.reads.Load(); writes != 1 || reads > 2 {
			t.Errorf("%d bytes took %d writes and %d reads, want 1 write and at most 2 reads", writeBufferBytes, writes, reads)
		}
	})
}

func TestCloseInterruptsBlockedTLSWrite(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p := newTLSPair(t)
		written := make(chan error, 1)
		go func() {
			_, err := p.client.Write(make([]byte, writeBufferBytes))
			written <- err
		}()
		synctest.Wait()
		began := time.Now()
		if err := p.client.Close(); err != nil {
			t.Errorf("Close: %v", err)
		}
		if err := <-written; err == nil || time.Since(began) != 0 {
			t.Errorf("Write returned %v after %v, want an error at once", err, time.Since(began))
		}
	})
}

// lastRead returns its remaining bytes together with io.EOF.
type lastRead struct {
	net.Conn
	data []byte
}

func (c *lastRead) Read(p []byte) (int, error) {
	n := copy(p, c.data)
	if c.data = c.data[n:]; len(c.data) == 0 {
		return n, io.EOF
	}
	return n, nil
}

func TestReadAheadReturnsDataBeforeError(t *testing.T) {
	want := bytes.Repeat([]byte("0123456789"), 10_000)
	c := &recordConn{Conn: &lastRead{data: want}, established: true}
	if got, err := io.ReadAll(c); err != nil || !bytes.Equal(got, want) {
		t.Errorf("read %d bytes, %v; want %d", len(got), err, len(want))
	}
	if c.ahead != nil {
		t.Error("the read-ahead buffer was not returned to the pool")
	}
}
