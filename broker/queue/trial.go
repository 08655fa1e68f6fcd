//go:build !nextlevel

package queue

// trial is the state added by the trial level for upgrade tests. It is empty in normal builds.
type trial struct{}

func (trial) published() {}

func (trial) append(dst []byte) []byte { return dst }

func (trial) restore(*reader) {}

// Batches returns the trial level's batch count. This build does not support that level.
func (s *State) Batches() uint64 { return 0 }
