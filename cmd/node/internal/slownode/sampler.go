package slownode

import (
	"time"

	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/peer"
)

const (
	sampleInterval = time.Second
	// bulkRate is a rate of log writes, in bytes per second. Above it, heartbeats may queue behind the leader's own traffic. Long round
	// trips then do not indicate a slow node, because any other leader would see them too.
	bulkRate = 8 << 20
	// noDelay represents a measured delay of zero, because zero means "unknown" in peer.Delays.
	noDelay = time.Nanosecond
)

// sampler collects this node's delays during one sampleInterval.
type sampler struct {
	began                 time.Time
	worst                 peer.Delays
	logWrites, metaWrites log.Histogram // write histograms at the start of the sample interval
	logBytes              uint64
}

// add records a timer's lateness and the shortest round-trip time to any peer. It ignores the longer round trips, so that a slow peer does
// not make this node look slow.
func (s *sampler) add(late time.Duration, links []peer.LinkStatus) {
	var nearest time.Duration
	for i, l := range links {
		if i == 0 || l.RoundTrip < nearest {
			nearest = max(l.RoundTrip, noDelay)
		}
	}
	s.worst.CPU = max(s.worst.CPU, late, noDelay)
	s.worst.Network = max(s.worst.Network, nearest)
}

// finish returns the sample and starts the next interval. bulk reports whether the log grew faster than bulkRate.
func (s *sampler) finish(now time.Time, stats log.Stats, metaWrites log.Histogram) (sample peer.Delays, bulk bool) {
	sample = s.worst
	sample.Disk = max(meanBetween(s.logWrites, stats.Commits), meanBetween(s.metaWrites, metaWrites))
	bulk = float64(stats.Bytes-s.logBytes) > bulkRate*now.Sub(s.began).Seconds()
	*s = sampler{began: now, logWrites: stats.Commits, metaWrites: metaWrites, logBytes: stats.Bytes}
	return sample, bulk
}

// meanBetween returns the mean of the durations recorded between two snapshots of a histogram, or zero if nothing was recorded.
func meanBetween(before, after log.Histogram) time.Duration {
	if after.Count == before.Count {
		return 0
	}
	return max((after.Sum-before.Sum)/time.Duration(after.Count-before.Count), noDelay)
}
