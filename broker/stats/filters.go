package stats

import "sync/atomic"

// Filters counts the work of consumer filters in the queues and streams that this node leads.
type Filters struct{ Queues, Streams Filtered }

// Filtered counts how often a filter was evaluated for a message, and how often it did not select the message.
type Filtered struct{ Evaluated, Skipped atomic.Uint64 }
