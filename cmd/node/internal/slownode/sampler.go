package slownode

import (
	"time"

	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/peer"
)

const (
	sampleInterval = time.Second
	// bulkRate is the rate of log writes, in bytes per second, above which heartbeats may queue behind a leader's own
	// traffic. Any other leader would then measure equally long round trips.
	bulkRate = 8 << 20
	// noDelay stands for a measured delay of zero, because peer.Delays uses zero for unknown.
	noDelay = time.Nanosecond
)

// sampler collects this node's delays during one sampleInterval.
type sampler struct {
	began                 time.Time
	worst                 peer.Delays
	logWrites, metaWrites log.Histogram // the totals when the interval began
	logBytes              uint64
}

// add records how late a timer fired, and the round trip to the nearest peer. Only the nearest peer counts, because a
// slow peer must not make this node look slow.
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

// meanBetween returns the mean of the durations that were recorded between two snapshots, or zero if there were none.
func meanBetween(before, after log.Histogram) time.Duration {
	if after.Count == before.Count {
		return 0
	}
	return max((after.Sum-before.Sum)/time.Duration(after.Count-before.Count), noDelay)
}
