package peer

// ClosedReplica describes the remaining data of a corrupt, closed replica.
type ClosedReplica struct {
	Corrupt bool // false if the node has no corrupt replica of the group
	// ReadableIndex and ReadableTerm identify the last entry that would survive a forced recovery from this replica. They are 0 if the
	// replica cannot be the recovery source.
	ReadableIndex, ReadableTerm uint64
	LastIndex                   uint64 // last index of the replica's log, including unreadable entries
}
