package peer

// ClosedReplica describes the data of a replica that is closed because it is corrupt.
type ClosedReplica struct {
	Corrupt bool // false if the node has no such replica
	// ReadableIndex and ReadableTerm identify the last entry that a forced recovery from this replica would keep.
	// They are 0 if it cannot be the recovery source.
	ReadableIndex, ReadableTerm uint64
	LastIndex                   uint64 // last index of its log, readable or not
}
