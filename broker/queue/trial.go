//go:build !nextlevel

package queue

// trial holds the state of the trial level, a cluster level used only in upgrade tests. It is empty in normal builds.
type trial struct{}

func (trial) published() {}

func (trial) append(dst []byte) []byte { return dst }

func (trial) restore(*reader) {}

// Batches returns a counter that exists only at the trial level, which upgrade tests use. In this build, it is always 0.
func (s *State) Batches() uint64 { return 0 }
