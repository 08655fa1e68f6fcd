//go:build !nextlevel

package queue

// trial holds the state of the trial level, a cluster level used only in upgrade tests. It is empty in normal builds.
type trial struct{}

func (trial) published() {}

func (trial) append(dst []byte) []byte { return dst }

func (trial) restore(*reader) {}

// Batches always returns 0, because this build does not support the trial level.
func (s *State) Batches() uint64 { return 0 }
