package group

import "github.com/warrenmq/warren/broker/queue"

// Digest summarizes the state of one replica. Replicas that have applied the same entries have equal digests.
type Digest struct {
	ID      uint64 `json:"id"`
	Last    uint64 `json:"last"` // last applied index
	Level   uint64 `json:"level"`
	Hash    uint64 `json:"hash,string"`
	Batches uint64 `json:"batches"` // publish batches applied since the cluster level that introduced this counter
}

// Digest hashes the whole state. No entry is applied meanwhile.
func (g *Group) Digest() Digest {
	d := Digest{ID: g.id}
	g.fsm.locked(func(s *queue.State) {
		d.Last, d.Level, d.Hash, d.Batches = g.fsm.last, s.Level(), s.Hash(), s.Batches()
	})
	return d
}
