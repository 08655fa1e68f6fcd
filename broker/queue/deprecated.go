package queue

// Deprecated: Use Result.
type Answer = Result

// Deprecated: Use Snapshot.
type Frozen = Snapshot

// Deprecated: Use StartSnapshot.
func (s *State) Freeze() *Snapshot { return s.StartSnapshot() }

// Deprecated: Use CompactBatch.
func Thin(batch []byte, keep []uint32) []byte { return CompactBatch(batch, keep) }

// Deprecated: Use CompactedOrdinals.
func Thinned(batch []byte, ordinals []uint32) (out []uint32, err error) {
	return CompactedOrdinals(batch, ordinals)
}
