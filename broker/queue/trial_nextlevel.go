//go:build nextlevel

package queue

import "encoding/binary"

// trial holds the state of the trial level, a cluster level used only in upgrade tests. It counts the batches published since the level was
// enabled. In a snapshot, the count follows the level number:
//
//	batches uv
type trial struct{ batches uint64 }

func (t *trial) published() { t.batches++ }

func (t *trial) append(dst []byte) []byte { return binary.AppendUvarint(dst, t.batches) }

func (t *trial) restore(r *reader) { t.batches = r.Uvarint() }

// Batches counts the batches that were published since the trial level was turned on.
func (s *State) Batches() uint64 { return s.trial.batches }
