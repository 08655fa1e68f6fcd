package client

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/warrenmq/warren/internal/stream/frame"
	"github.com/warrenmq/warren/internal/xslices"
)

// HasCode reports whether err is a refusal with the given code.
func HasCode(err error, code frame.Code) bool {
	refused, ok := errors.AsType[*Error](err)
	return ok && refused.Code == code
}

// Exists reports whether a stream exists.
func (c *Conn) Exists(ctx context.Context, stream string) (bool, error) {
	_, err := c.metadata(ctx, stream)
	if HasCode(err, frame.NoStream) {
		return false, nil
	}
	return err == nil, err
}

// Create creates a stream.
func (c *Conn) Create(ctx context.Context, stream string, arguments map[string]string) error {
	return c.request(ctx, &frame.Create{Stream: stream, Arguments: arguments})
}

// Delete deletes a stream. It succeeds if the stream does not exist.
func (c *Conn) Delete(ctx context.Context, stream string) error {
	if err := c.request(ctx, &frame.Delete{Stream: stream}); !HasCode(err, frame.NoStream) {
		return err
	}
	return nil
}

// CommittedChunk returns the first offset of a stream's last committed chunk, or -1 if the stream has none.
func (c *Conn) CommittedChunk(ctx context.Context, stream string) (int64, error) {
	r, err := call[*frame.StreamStatsResponse](ctx, c, &frame.StreamStats{Stream: stream})
	if err != nil {
		return 0, err
	}
	offset, ok := r.Stats["committed_chunk_id"]
	if !ok && r.Code == frame.OK {
		return 0, errors.New("protocol error: the stream's statistics have no committed_chunk_id")
	}
	return offset, refusal(frame.KeyStreamStats, r.Code)
}

// Subscribe starts the connection's subscription, with credit for a number of chunks. Afterward, only Receive may read.
func (c *Conn) Subscribe(ctx context.Context, stream string, start frame.OffsetSpec, credit uint16, properties map[string]string) error {
	err := c.request(ctx, &frame.Subscribe{Stream: stream, Start: start, Credit: credit, Properties: properties})
	if err == nil {
		c.limit = maxChunkFrame
	}
	return err
}

var oneCredit = frame.Append(nil, 0, &frame.Credit{Credit: 1})

// NextChunk returns the subscription's next chunk, and grants the credit for another one. The chunk is valid until the next call.
func (c *Conn) NextChunk() (*frame.Deliver, error) {
	command, err := c.Receive()
	if err != nil {
		return nil, err
	}
	chunk, ok := command.(*frame.Deliver)
	if !ok {
		return nil, fmt.Errorf("protocol error: %v instead of a chunk", command.Key())
	}
	_ = c.write(oneCredit) // the next read reports a broken connection, with any reason that the broker gave
	return chunk, nil
}

// Publisher builds and sends the Publish frames of a connection. It is not safe for concurrent use, but another goroutine may call
// Conn.Receive for the confirms.
type Publisher struct {
	conn    *Conn
	frame   []byte
	entries uint32
}

// publishHeader is the start of a Publish frame. It begins with the size and ends with the number of entries.
var publishHeader = frame.Append(nil, 0, &frame.Publish{Version: 1})

// entryOverhead is the size of a publishing ID and a message's length.
const entryOverhead = 12

// DeclarePublisher starts the connection's publisher, which does not deduplicate. Afterward, only Receive may read.
func (c *Conn) DeclarePublisher(ctx context.Context, stream string) (*Publisher, error) {
	if err := c.request(ctx, &frame.DeclarePublisher{Stream: stream}); err != nil {
		return nil, err
	}
	return &Publisher{conn: c, frame: append([]byte(nil), publishHeader...)}, nil
}

// Capacity returns how many messages of the given size fit in one frame.
func (p *Publisher) Capacity(size int) int {
	if p.conn.frameMax == 0 {
		return maxChunkFrame / (entryOverhead + size)
	}
	return max(p.conn.frameMax-len(publishHeader), 0) / (entryOverhead + size)
}

// Add appends a message to the next frame. It returns the message's copy, which the caller may modify until the next call.
func (p *Publisher) Add(id uint64, message []byte) []byte {
	entry := frame.Entry{Data: message}
	p.frame = entry.AppendTo(binary.BigEndian.AppendUint64(p.frame, id))
	p.entries++
	return p.frame[len(p.frame)-len(message):]
}

// Flush sends the added messages as one frame. They must not exceed Capacity.
func (p *Publisher) Flush() error {
	b := p.frame
	binary.BigEndian.PutUint32(b, uint32(len(b)-frame.SizeBytes))
	binary.BigEndian.PutUint32(b[len(publishHeader)-4:], p.entries)
	p.frame, p.entries = b[:len(publishHeader)], 0
	return p.conn.write(b)
}

// NextOutcome returns the publishing IDs of the next confirm or rejection. For a rejection, code is that of its first message. The method
// reads from the connection.
func (c *Conn) NextOutcome() (ids []uint64, code frame.Code, err error) {
	command, err := c.Receive()
	switch m := command.(type) {
	case nil:
		return nil, 0, err
	case *frame.PublishConfirm:
		return m.IDs, frame.OK, nil
	case *frame.PublishError:
		if len(m.Failures) > 0 && m.Failures[0].Code != frame.OK {
			return xslices.Map(m.Failures, func(f frame.Failure) uint64 { return f.ID }), m.Failures[0].Code, nil
		}
	}
	return nil, 0, fmt.Errorf("protocol error: %v instead of a confirm", command.Key())
}
