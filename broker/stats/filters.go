package stats

import "sync/atomic"

// Filters holds the consumer filter counters for the queues and streams led by this node.
type Filters struct{ Queues, Streams Filtered }

// Filtered counts filter evaluations. Skipped counts the evaluations that rejected the message.
type Filtered struct{ Evaluated, Skipped atomic.Uint64 }
