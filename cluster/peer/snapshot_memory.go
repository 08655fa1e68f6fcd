package peer

import (
	"context"
	"slices"

	pb "github.com/warrenmq/warren/proto"
)

// A node that returns after an outage can need snapshots of all its groups at once. This file keeps those transfers from each holding a
// large entry at the same time.

// AwaitPayloadTurn waits until no other group is sending an entry of a snapshot payload to the peer. The caller then reads and sends one
// entry, and calls endTurn. Each peer has its own turn, so a stalled peer does not delay the other peers.
func (t *Transport) AwaitPayloadTurn(serverID string) (endTurn func(), err error) {
	c, err := t.all.cfg.Conns.conn(serverID)
	if err != nil {
		return nil, err
	}
	select {
	case c.payloadTurn <- struct{}{}:
		return func() { <-c.payloadTurn }, nil
	case <-t.ctx.Done():
		return nil, ErrTransportClosed
	}
}

// bodyAssembler joins the parts of one snapshot body. A body that arrives in one part is not charged to the memory budget.
type bodyAssembler struct {
	memory appendMemory
	parts  [][]byte
	size   int
}

// add keeps a part. If more parts follow, it waits for memory.
func (a *bodyAssembler) add(ctx context.Context, b *pb.RaftSnapshotBody) error {
	a.parts, a.size = append(a.parts, b.Data), a.size+len(b.Data)
	if !b.More {
		return nil
	}
	return a.memory.reserve(ctx, 2*len(b.Data)) // join copies the part
}

// join returns the complete body. The body stays charged until reset.
func (a *bodyAssembler) join() []byte {
	parts := a.parts
	a.parts = nil
	if len(parts) == 1 {
		return parts[0]
	}
	return slices.Concat(parts...)
}

// reset releases the memory, and prepares for the next body.
func (a *bodyAssembler) reset() {
	if a.memory.bytes > 0 || a.memory.endTurn != nil {
		a.memory.release()
	}
	*a = bodyAssembler{memory: appendMemory{gate: a.memory.gate}}
}
