package peer

import (
	"context"
	"fmt"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/warrenmq/warren/cluster/internal/overdraft"
)

// appendMemory is the memory of the request that a follower is receiving on one gRPC stream. Single-chunk requests are not charged, so
// ordinary replication never waits.
type appendMemory struct {
	gate    overdraft.Gate
	bytes   int
	endTurn func()
}

// growTo waits until the request may hold total bytes.
func (m *appendMemory) growTo(ctx context.Context, total int) error {
	if total <= m.bytes {
		return nil
	}
	return m.reserve(ctx, total-m.bytes)
}

// reserve waits for more memory. Once the request has the turn to overdraw, it does not wait again.
func (m *appendMemory) reserve(ctx context.Context, bytes int) (err error) {
	if m.endTurn != nil {
		m.gate.Charge(bytes)
	} else {
		m.endTurn, err = m.gate.Reserve(ctx, bytes)
	}
	if err == nil {
		m.bytes += bytes
	}
	return err
}

func (m *appendMemory) release() { m.gate.Release(m.bytes, m.endTurn) }

// releaseAtResponse makes m ready for the next request. It returns a channel for Raft's response to the current request.
// When that response arrives, the request's memory is released and the response is passed on to the given buffered channel.
// The memory is also released when ctx ends.
func (m *appendMemory) releaseAtResponse(ctx context.Context, to chan<- raft.RPCResponse) chan<- raft.RPCResponse {
	if m.bytes == 0 {
		return to
	}
	held, from := *m, make(chan raft.RPCResponse, 1)
	*m = appendMemory{gate: m.gate}
	go func() {
		defer held.release()
		select {
		case response := <-from:
			to <- response
		case <-ctx.Done():
		}
	}()
	return from
}

// appendAssembler reassembles requests from the chunks of a stream. Most requests stay in gRPC's buffers until they are complete.
// A request that begins with a large entry is copied as it arrives, so that the entry is never in memory twice.
type appendAssembler struct {
	data  mem.BufferSlice
	bytes int

	largeSize int    // the expected size of a request that begins with a large entry, or 0
	large     []byte // that request, once its second chunk has arrived
}

// add takes ownership of a chunk. If the chunk completes a request, add returns that request.
func (a *appendAssembler) add(c *appendChunk) (*raft.AppendEntriesRequest, error) {
	first := a.bytes == 0
	a.bytes += c.data.Len()
	a.data = append(a.data, c.data...)
	switch {
	case a.bytes > maxRequestBytes:
		return nil, fmt.Errorf("%w: it exceeds %d bytes", errMalformed, maxRequestBytes)
	case first && c.more:
		a.largeSize = endOfLargeEntry(a.data)
	case a.largeSize > 0:
		a.copyChunks()
	}
	if c.more {
		return nil, nil
	}
	defer a.reset()
	if a.large != nil {
		return fieldReader{r: mem.BufferSlice{mem.SliceBuffer(a.large)}.Reader(), owned: a.large}.request()
	}
	return decodeAppend(a.data)
}

// memory returns the number of bytes that must be reserved before the next chunk is added.
func (a *appendAssembler) memory() int {
	if a.largeSize >= a.bytes {
		return a.largeSize
	}
	return 2 * a.bytes // decoding copies the chunks
}

func (a *appendAssembler) copyChunks() {
	if a.large == nil {
		a.large = make([]byte, 0, a.largeSize)
	}
	for _, b := range a.data {
		a.large = append(a.large, b.ReadOnlyData()...)
	}
	a.data.Free()
	a.data = nil
}

func (a *appendAssembler) reset() {
	a.data.Free()
	*a = appendAssembler{}
}

// endOfLargeEntry reads the start of a request, and returns the offset at which its first entry ends. It returns 0 if that entry is not
// larger than requestBytes. It also returns 0 for a malformed request, which decoding reports later.
func endOfLargeEntry(start mem.BufferSlice) int {
	f := fieldReader{r: start.Reader()}
	defer f.r.Close()
	for {
		_, kind, tagErr := f.tag()
		value, err := f.varint()
		switch {
		case tagErr != nil || err != nil:
			return 0
		case kind == protowire.VarintType: // a field of the request's header
		case value > requestBytes && value <= maxRequestBytes:
			return start.Len() - f.r.Remaining() + int(value)
		default:
			return 0
		}
	}
}
