package socket

import (
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/core"
)

const (
	flushBytes    = 64 << 10  // bytes to buffer before writing
	maxKeptBytes  = 512 << 10 // largest buffer kept for reuse
	maxCopyBytes  = 256 << 10 // largest body to copy into the buffer; larger bodies are written directly
	deadlineBytes = 256 << 10 // chunk size for large writes; each chunk has its own timeout
)

// Output gathers encoded packets for one write.
type Output struct {
	B   []byte    // output buffer, filled by an Encoder
	Now time.Time // approximate time at which B will be written; used to check whether a delivery's lease has expired

	conn    net.Conn
	client  *core.Client
	timeout time.Duration
	err     error
	wrote   bool        // Now is the end of a write
	vector  net.Buffers // of the current vectored write; a local variable would be allocated
}

var outputs = sync.Pool{New: func() any { return new(Output) }}

func newOutput(conn net.Conn, client *core.Client, timeout time.Duration) *Output {
	o := outputs.Get().(*Output)
	o.conn, o.client, o.timeout, o.Now = conn, client, timeout, time.Now()
	return o
}

func (o *Output) free() {
	if cap(o.B) <= maxKeptBytes {
		*o = Output{B: o.B[:0]}
		outputs.Put(o)
	}
}

// Body appends a message body. A large body is written directly, to avoid keeping a copy for each slow client.
func (o *Output) Body(body []byte) {
	if len(body) <= maxCopyBytes {
		o.B = append(o.B, body...)
		return
	}
	o.Flush()
	o.write(body)
}

// Flush writes the buffered bytes. An Encoder calls it to end a WebSocket message after a packet.
func (o *Output) Flush() {
	o.write(o.B)
	o.B = o.B[:0]
}

// write gives each chunk of b its own deadline, so that a slow client does not time out on a large message.
func (o *Output) write(b []byte) {
	if len(b) == 0 || o.err != nil {
		return
	}
	size := deadlineBytes
	if len(b) <= maxKeptBytes {
		size = len(b) // use a single write, so that the buffered packets stay in one WebSocket message
	}
	for part := range slices.Chunk(b, size) {
		err := o.conn.SetWriteDeadline(time.Now().Add(o.timeout))
		if err == nil {
			_, err = o.conn.Write(part)
		}
		if err != nil {
			o.err = fmt.Errorf("write %d bytes: %w", len(b), err)
			return
		}
	}
	o.client.Sent(len(b))
	o.Now, o.wrote = time.Now(), true
}

// directBytes is the size above which a separate write costs less than a copy.
const directBytes = 32 << 10

// Packets appends complete, encoded packets. It writes large ones without copying them.
func (o *Output) Packets(encoded []byte) {
	if len(encoded) <= directBytes {
		o.B = append(o.B, encoded...)
		return
	}
	o.Flush()
	o.write(encoded)
}

// Vector is like Packets, for packets that are spread over several slices. It may overwrite the elements of parts.
func (o *Output) Vector(parts [][]byte) {
	_, vectored := o.conn.(*net.TCPConn) // on other connections, each part would be a write of its own
	for len(parts) > 0 {
		n, size := 1, len(parts[0])
		for ; vectored && n < len(parts) && size+len(parts[n]) <= maxKeptBytes; n++ {
			size += len(parts[n])
		}
		if n > 1 {
			o.writeVector(parts[:n], size)
		} else {
			o.Packets(parts[0])
		}
		parts = parts[n:]
	}
}

func (o *Output) writeVector(parts [][]byte, size int) {
	o.Flush()
	if o.err != nil {
		return
	}
	err := o.conn.SetWriteDeadline(time.Now().Add(o.timeout))
	if err == nil {
		o.vector = parts
		_, err = o.vector.WriteTo(o.conn)
	}
	if err != nil {
		o.err = fmt.Errorf("write %d bytes: %w", size, err)
		return
	}
	o.client.Sent(size)
	o.Now, o.wrote = time.Now(), true
}
