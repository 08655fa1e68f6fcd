package peer

import (
	"net"
	"sync/atomic"
)

const (
	tlsRecordBytes   = 16 << 10 // maximum plaintext size of a TLS record
	tlsOverheadBytes = 64       // upper bound on the encryption overhead per record
	readAheadBytes   = 256 << 10
)

// recordConn buffers the socket I/O of crypto/tls, which would otherwise make one system call per TLS record. It uses pooled
// buffers only for large transfers, and never delays a write.
//
// crypto/tls serializes its calls to Read, and separately its calls to Write.
type recordConn struct {
	net.Conn

	gather  atomic.Int64 // expected size of the TLS records to buffer for one socket write; 0 disables buffering
	pending *[]byte      // TLS records buffered for the next socket write

	established bool    // the handshake is complete; an unauthenticated client gets no read-ahead buffer
	more        bool    // the last read filled its buffer, so more input is probably waiting
	ahead       *[]byte // the pooled read-ahead buffer that c.unread points into
	unread      []byte
	readErr     error // returned once the buffered data has been read
}

// above wraps an established TLS connection for use by gRPC. The TLS connection must run over c.
func (c *recordConn) above(secure net.Conn) net.Conn {
	c.established = true
	return &gatheringConn{Conn: secure, below: c}
}

func (c *recordConn) Write(record []byte) (int, error) {
	expected := int(c.gather.Load())
	if c.pending == nil {
		if expected == 0 {
			return c.Conn.Write(record)
		}
		c.pending = buffers.Get(expected)
		*c.pending = (*c.pending)[:0]
	}
	*c.pending = append(*c.pending, record...)
	if expected > 0 {
		return len(record), nil
	}
	_, err := c.Conn.Write(*c.pending)
	buffers.Put(c.pending)
	c.pending = nil
	if err != nil {
		return 0, err
	}
	return len(record), nil
}

func (c *recordConn) Read(p []byte) (int, error) {
	if c.ahead == nil {
		if !c.more {
			n, err := c.Conn.Read(p)
			c.more = c.established && n == len(p)
			return n, err
		}
		c.ahead = buffers.Get(readAheadBytes)
		n, err := c.Conn.Read(*c.ahead)
		c.unread, c.readErr, c.more = (*c.ahead)[:n], err, n >= tlsRecordBytes
	}
	n := copy(p, c.unread)
	c.unread = c.unread[n:]
	if len(c.unread) > 0 {
		return n, nil
	}
	buffers.Put(c.ahead)
	c.ahead, c.unread = nil, nil
	return n, c.readErr
}

// gatheringConn sits above crypto/tls, and turns each Write into one write to the socket. Only one goroutine may
// write at a time, as gRPC's writer does.
type gatheringConn struct {
	net.Conn
	below *recordConn
}

// Write buffers all TLS records but the last, and sends them together with the last one. This keeps the socket write inside tls.Conn.Write,
// where tls.Conn.Close interrupts a blocked write instead of waiting for it.
func (c *gatheringConn) Write(p []byte) (int, error) {
	if len(p) <= tlsRecordBytes {
		return c.Conn.Write(p)
	}
	full := (len(p) - 1) / tlsRecordBytes
	c.below.gather.Store(int64(len(p) + (full+1)*tlsOverheadBytes))
	_, err := c.Conn.Write(p[:full*tlsRecordBytes])
	c.below.gather.Store(0)
	if err == nil {
		_, err = c.Conn.Write(p[full*tlsRecordBytes:])
	}
	if err != nil {
		return 0, err
	}
	return len(p), nil
}
