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

// recordConn buffers socket I/O for crypto/tls, which would otherwise make one system call per TLS record. recordConn uses pooled buffers
// only for large transfers, and never delays a write.
//
// crypto/tls makes at most one Read call and one Write call at a time.
type recordConn struct {
	net.Conn

	gather  atomic.Int64 // expected number of bytes to buffer for the next socket write; 0 disables buffering
	pending *[]byte      // TLS records buffered for the next socket write

	established bool    // set after the handshake, so that unauthenticated clients get no read-ahead buffer
	more        bool    // set if the last read filled its buffer, which suggests that more input is waiting
	ahead       *[]byte // the pooled read-ahead buffer that c.unread points into
	unread      []byte
	readErr     error // read error to return after the buffered data is consumed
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

// gatheringConn wraps a TLS connection and turns each Write into a single socket write. Write is not safe for concurrent use, but gRPC has
// only one writer.
type gatheringConn struct {
	net.Conn
	below *recordConn
}

// Write sends all TLS records of p in one socket write. It buffers all but the last record, and writing that one flushes them. The flush
// must happen inside tls.Conn.Write, because only then can tls.Conn.Close interrupt a blocked write instead of hanging.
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
