package stats

import "sync/atomic"

// Filters holds the consumer filter counters of this node. A queue's leader evaluates its filters. From level 4, the
// consumer's node evaluates those of a stream.
type Filters struct{ Queues, Streams Filtered }

// Filtered counts filter evaluations. Skipped counts the evaluations that rejected the message.
type Filtered struct{ Evaluated, Skipped atomic.Uint64 }
