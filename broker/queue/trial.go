//go:build !nextlevel

package queue

// trial is the state added by the trial level for upgrade tests. It is empty in normal builds.
type trial struct{}

func (trial) published() {}

func (trial) append(dst []byte) []byte { return dst }

func (trial) restore(*reader) {}

// Batches is what the trial level, which this build does not know, adds to the state.
func (s *State) Batches() uint64 { return 0 }
