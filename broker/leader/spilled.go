package leader

import (
	"github.com/warrenmq/warren/broker/leader/internal/seqs"
	"github.com/warrenmq/warren/broker/queue"
)

// spillingLog is a Log that keeps its messages in memory and moves the oldest ones to disk.
type spillingLog interface {
	// SpilledThrough returns the index of the last entry that was moved to disk, or 0.
	SpilledThrough() uint64
}

// spilled estimates how many messages of a transient queue are on disk. The caller holds the
// state's lock.
func (t *statistics) spilled(sq *queue.Queue) uint64 {
	if l, ok := t.log.(spillingLog); ok && l.SpilledThrough() > 0 {
		return sq.Messages() - sq.MessagesAfter(l.SpilledThrough())
	}
	return 0
}

// Resident counts the messages and bytes of a transient queue that are in memory rather than spilled to disk.
type Resident struct{ Ready, Unacked, Bytes uint64 }

// Resident estimates the in-memory part of a transient queue. It assumes that all messages have the same size and that the unacknowledged
// messages are the oldest.
func (f *Figures) Resident() Resident {
	if f.Spilled == 0 {
		return Resident{f.Ready, f.Unacked, f.Bytes}
	}
	all := f.Ready + f.Unacked
	resident := seqs.Minus(all, f.Spilled)
	ready := min(resident, f.Ready)
	return Resident{ready, resident - ready, f.Bytes / max(all, 1) * resident}
}
