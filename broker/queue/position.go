package queue

// Position says how much of a queue a copy in another cluster has received. A copy keeps the numbers of its source.
type Position struct {
	Next       uint64 // the next sequence number
	Scheduled  uint64 // the last number of a scheduled message
	DeadLetter uint64 // the last number of a dead letter
	Rest       []byte // the progress of other state, such as deduplication windows; only this package reads it
}
