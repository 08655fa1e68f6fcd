package peer

import (
	"context"

	"github.com/hashicorp/raft"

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
