package stats

import "sync/atomic"

// Admissions has the statistics of admission control for each kind of work that clients cause in the meta group.
type Admissions struct{ Connect, Change, Cleanup, HTTP Admission }

// Admission has the statistics of one kind of work.
type Admission struct {
	Waiting  atomic.Int64
	Admitted atomic.Uint64
	Dropped  atomic.Uint64 // requests whose clients stopped waiting
}
