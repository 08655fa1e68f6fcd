package peer

import "context"

// SegmentGaps describes the segment files that a replica lacks.
type SegmentGaps struct {
	Missing     uint64 // files that the replica lacks
	Unavailable uint64 // missing files of which no running node has an intact copy
	Messages    uint64 // messages in the unavailable files
}

// Throttle waits until n more bytes of a segment file may be sent. Files and snapshots share one rate limit.
func (ts *Transports) Throttle(ctx context.Context, n int) error { return ts.throttle.Take(ctx, n) }

// CountReceived adds the bytes of a fetched segment file to Replica.Received, so that a move that is fetching files does not count as stuck.
func (t *Transport) CountReceived(n int) { t.received.Add(uint64(n)) }
