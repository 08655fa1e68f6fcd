package slownode

import (
	"cmp"
	"slices"
	"time"

	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/peer"
	"github.com/warrenmq/warren/internal/backoff"
	"github.com/warrenmq/warren/internal/health"
)

const (
	// windowSamples is the number of samples that a detector considers. A sample covers about one second.
	windowSamples = 7
	// slowFactor is the threshold for a slow node, as the ratio of its delay to its peers' delays.
	slowFactor = 4
	// maxHold is how long a node stays slow without new evidence, if its CPU quota or its disk has not improved. The load may have fallen.
	maxHold = time.Hour
	// fastWrite is the duration of a write that always passes a probe of the disk.
	fastWrite = 25 * time.Millisecond
)

// resource is something that a node waits for.
type resource struct {
	name      string
	tolerated time.Duration // delay below which a node never counts as slow
	delayIn   func(*peer.Delays) *time.Duration
}

// The CPU is checked first, because a CPU shortage also inflates the measured disk and network delays.
var resources = []resource{
	{"cpu", 50 * time.Millisecond, func(d *peer.Delays) *time.Duration { return &d.CPU }},
	{"disk", 50 * time.Millisecond, func(d *peer.Delays) *time.Duration { return &d.Disk }},
	{"network", 100 * time.Millisecond, func(d *peer.Delays) *time.Duration { return &d.Network }},
}

// detector decides whether this node is slow.
type detector struct {
	window  [windowSamples]peer.Delays // newest last
	suspect bool                       // whether this node was slower than its peers in the previous comparison
	cause   string                     // the name of the slow resource, or "" if this node is not slow
	delay   time.Duration              // the median delay of the slow resource
	backoff probation

	quota quota // set before each call to observe
	// A node that leads nothing may look fine although its limit remains. These fields keep it slow until the limit is gone.
	lowQuota   float64       // the CPU quota that made the node slow, in cores, or 0
	probeLimit time.Duration // the mean duration of writes that a probe of the disk must achieve, or 0 if no probe is needed
}

// observe adds a sample, and compares this node with the reachable peers. nodes is the size of the cluster.
func (d *detector) observe(now time.Time, sample peer.Delays, peers []peer.Delays, nodes int) {
	copy(d.window[:], d.window[1:])
	d.window[windowSamples-1] = sample
	cause, delay := d.compare(peers, nodes)
	cause, byQuota := d.considerQuota(cause, delay, nodes)
	confirmed := d.suspect && cause != "" // one comparison is not enough, because the peers' reports arrive late
	d.suspect = cause != ""
	switch {
	case confirmed && d.cause == "":
		d.cause, d.delay = cause, delay
		d.backoff.recordFailure(now, minBackoff)
	case confirmed:
		d.cause, d.delay, d.backoff.since = cause, delay, now
	case d.backoff.remaining(now) == 0 && !d.limitRemains(now):
		d.cause, d.lowQuota, d.probeLimit = "", 0, 0
	}
	switch {
	case !confirmed:
	case byQuota:
		d.probeLimit = 0
		if d.lowQuota == 0 || d.quota.stopped > 0 { // delays from before a raise say nothing about the new quota
			d.lowQuota = d.quota.cores
		}
	case cause == "disk" && d.lowQuota == 0:
		d.probeLimit = fastWrite
		for _, p := range peers {
			d.probeLimit = max(d.probeLimit, min(2*p.Disk, delay/2))
		}
	}
}

// considerQuota corrects the result of compare. A throttled node is slow only if a majority has more CPU time, because another leader
// with the same quota would be throttled too.
func (d *detector) considerQuota(cause string, delay time.Duration, nodes int) (_ string, byQuota bool) {
	q := d.quota
	switch {
	case cause == "" && (!q.throttled || q.stopped == 0 || q.higher <= nodes/2):
		return "", false
	case !q.explains(delay):
		return cause, false
	case q.cores > 0 && q.higher+q.unknown <= nodes/2:
		return "", false
	}
	return "cpu", true
}

// limitRemains reports whether the CPU quota or the disk that made this node slow has not improved.
func (d *detector) limitRemains(now time.Time) bool {
	sameQuota := d.quota.cores > 0 && d.quota.cores <= d.lowQuota && d.quota.higher+d.quota.unknown > 0
	return (sameQuota || d.probeLimit > 0) && now.Sub(d.backoff.since) < maxHold
}

// compare returns the first slow resource, or "". A resource is slow if its delay is much shorter on a majority of the nodes.
func (d *detector) compare(peers []peer.Delays, nodes int) (cause string, delay time.Duration) {
	for _, r := range resources {
		median, faster := d.sorted(r)[windowSamples/2], 0
		for i := range peers {
			if theirs := *r.delayIn(&peers[i]); theirs > 0 && theirs < median/slowFactor {
				faster++
			}
		}
		if median >= r.tolerated && faster > nodes/2 {
			return d.blame(r, median)
		}
	}
	return "", 0
}

// blame returns the cause of a resource's delay. A node that waits for the CPU about as long has only a CPU shortage, even if its peers
// are CPU-starved too.
func (d *detector) blame(r resource, delay time.Duration) (cause string, _ time.Duration) {
	cpu := resources[0]
	if late := d.sorted(cpu)[windowSamples/2]; late >= cpu.tolerated && 2*late >= delay {
		return cpu.name, late
	}
	return r.name, delay
}

// report returns the delays to send to the peers. For each resource, it picks the second highest sample. Peers compare their own medians
// with these pessimistic values, so an equally slow node does not look faster by chance.
func (d *detector) report() (delays peer.Delays) {
	for _, r := range resources {
		*r.delayIn(&delays) = d.sorted(r)[windowSamples-2]
	}
	return delays
}

func (d *detector) sorted(r resource) (delays [windowSamples]time.Duration) {
	for i := range d.window {
		delays[i] = *r.delayIn(&d.window[i])
	}
	slices.Sort(delays[:])
	return delays
}

const (
	minBackoff = 10 * time.Second
	maxBackoff = 5 * time.Minute
	// forgetAfter is the failure-free time after which a node's earlier failures no longer count.
	forgetAfter = health.QuietAfter
	minOutage   = time.Second      // how long a link must stay down to count in a series; it has been silent for a second before that
	absentAfter = 30 * time.Second // the downtime after which a peer no longer suggests that the loss of another is this node's fault
)

// probation computes the delay before a recovered node gets its leaderships back.
type probation struct {
	delay time.Duration
	since time.Time // the end of the latest failure
}

// recordFailure starts the next delay. After a recent failure, the delay doubles. Otherwise it starts again at the given initial value.
func (p *probation) recordFailure(now time.Time, first time.Duration) {
	p.delay = backoff.Exponential{First: minBackoff, Limit: maxBackoff}.After(p.delay)
	if now.Sub(p.since) >= forgetAfter {
		p.delay = first
	}
	p.since = now
}

func (p *probation) remaining(now time.Time) time.Duration {
	return max(0, p.since.Add(p.delay).Sub(now))
}

// outages tracks the failures of one peer.
type outages struct {
	probation
	series  series
	raised  time.Time // when a failure last increased the delay
	up      bool
	planned bool // set while the peer is shut down or drained
	counted bool // set while the peer is in an outage that counts as a failure
}

// observe records the peer's state and reports whether the peer has just recovered from a failure. An outage is not a failure if any call
// marks it as excused. The first failure starts no backoff, so a single crash is treated like a normal restart.
func (o *outages) observe(now time.Time, up, excused bool) (recovered bool) {
	recovered = up && o.counted
	switch {
	case recovered && o.delay > 0 && now.Sub(o.raised) < minBackoff: // one fault can interrupt a link every second
		recovered, o.since = false, now
	case recovered:
		o.recordFailure(now, 0)
		o.raised = now
	}
	o.counted = !up && !excused && (o.up || o.counted)
	o.up = up
	return recovered
}

// series counts a peer's outages for the health model. The backoff merges quick successions, and ignores outages that leave no majority.
type series struct {
	count          int
	down, ended    time.Time // the start of the current outage, or zero, and the end of the latest one that counted
	epoch          uint64    // of the peer's process; 0 until the peer has been up
	planned, local bool      // what has explained the current outage at any time
}

// observe records the peer's state. local means that this node is the likely cause of an outage, which does not explain a new process.
func (s *series) observe(now time.Time, up bool, epoch uint64, planned, local bool) {
	if now.Sub(s.ended) >= forgetAfter {
		s.count = 0
	}
	if s.planned, s.local = s.planned || planned, s.local || local; !up {
		s.down = cmp.Or(s.down, now)
		return
	}
	if lasted := now.Sub(cmp.Or(s.down, now)) >= minOutage; s.epoch != 0 && !s.planned && (epoch != s.epoch || (lasted && !s.local)) {
		s.count, s.ended = s.count+1, now
	}
	s.down, s.epoch, s.planned, s.local = time.Time{}, epoch, planned, local
}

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
