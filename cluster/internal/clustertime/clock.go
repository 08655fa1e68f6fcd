// Package clustertime estimates the cluster time: the time on which a majority of the nodes' wall clocks agree.
//
// The estimate advances with the monotonic clock, so a jump of the local wall clock does not affect it. The estimate is corrected whenever
// a peer reports its wall clock. The package does no I/O.
package clustertime

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/internal/wait"
)

const (
	// sampleLifetime is how long a peer's clock reading stays valid. Connected peers report at least once per second.
	sampleLifetime = 4 * time.Second
	// tolerance is the largest difference at which two clocks are considered to agree.
	tolerance = 100 * time.Millisecond
)

// Reading holds the clock values that a node reports to its peers, in Unix nanoseconds.
type Reading struct {
	Wall    int64 // wall clock; 0 if the node's release does not report it
	Cluster int64 // estimated cluster time; 0 until the node has synchronized
}

// Clock is one node's estimate of the cluster time. To compare readings taken at different times, it reduces each clock to a "base": the
// Unix nanoseconds that the clock would have shown at Clock.origin. A base is constant unless the clock drifts or jumps.
type Clock struct {
	wall   func() time.Time
	origin time.Time
	ready  chan struct{}

	base      atomic.Int64 // base of the cluster time; written under mu
	estimated atomic.Bool  // if false, Now returns the local wall clock; written under mu

	mu           sync.Mutex
	members      int // 0: not known yet
	samples      map[string]sample
	synchronized bool
}

// sample is a peer's Reading, taken at some moment between the request (from) and the response (to). Both count from Clock.origin.
type sample struct {
	Reading
	from, to time.Duration
}

// baseOf converts a clock reading t to a base (see Clock). The reading was taken at an unknown moment between request and response, so a
// range of bases is possible. baseOf picks the one closest to "near". A network delay or a pause only widens that range, and therefore
// never looks like clock skew.
func (s sample) baseOf(t, near int64) int64 { return min(max(near, t-int64(s.to)), t-int64(s.from)) }

// New returns a Clock. Until it has synchronized with its peers, the Clock follows the given wall clock.
func New(wall func() time.Time) *Clock {
	return &Clock{wall: wall, origin: time.Now(), ready: make(chan struct{}), samples: make(map[string]sample)}
}

// Now returns the cluster time, without a monotonic reading. It takes no lock.
func (c *Clock) Now() time.Time {
	if !c.estimated.Load() {
		return c.wall().Round(0)
	}
	return time.Unix(0, c.base.Load()+int64(time.Since(c.origin)))
}

// Ready returns a channel that is closed once callers can rely on Now.
func (c *Clock) Ready() <-chan struct{} { return c.ready }

// Read returns this node's wall clock and estimated cluster time, for sending to a peer.
func (c *Clock) Read() Reading {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := Reading{Wall: c.wall().UnixNano()}
	if c.synchronized {
		r.Cluster = c.Now().UnixNano()
	}
	return r
}

// Observe records a peer's clock reading. The argument "sent" is the time at which this node requested the reading.
func (c *Clock) Observe(peer string, r Reading, sent time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := sample{r, sent.Sub(c.origin), time.Since(c.origin)}
	c.samples[peer] = s
	if !c.synchronized && r.Cluster != 0 && s.to-s.from < sampleLifetime {
		c.synchronize(s.baseOf(r.Cluster, c.survey().own))
	}
	c.adjust()
}

// SetMembers sets the cluster size. The size includes this node and any nodes that are down.
func (c *Clock) SetMembers(n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.members = n
	c.adjust()
}

// Decide forces the clock to become ready when no peer knows the cluster time and no majority agrees.
//
// It picks the earliest plausible clock, because a clock that is ahead would expire messages too soon. A clock is implausible if it is
// behind lastStored, the newest timestamp in this node's data. Without readings from a majority, the node keeps its own wall clock and
// synchronizes later.
func (c *Clock) Decide(lastStored time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if v := c.survey(); !c.synchronized && v.olderPeers == 0 && len(v.bases) >= v.majority {
		plausible := func(base int64) bool { return !time.Unix(0, base).Add(time.Since(c.origin)).Before(lastStored) }
		c.synchronize(v.bases[max(slices.IndexFunc(v.bases, plausible), 0)])
		c.adjust()
	}
	c.setReady()
}

func (c *Clock) synchronize(base int64) {
	c.base.Store(base)
	c.estimated.Store(true)
	c.synchronized = true
}

func (c *Clock) setReady() {
	if !wait.Closed(c.ready) {
		close(c.ready)
	}
}

// adjust corrects the estimate. The caller holds mu.
func (c *Clock) adjust() {
	v := c.survey()
	if c.members == 0 {
		return
	}
	if base, ok := v.agreed(); ok && !c.synchronized {
		c.synchronize(base)
	}
	if c.synchronized {
		c.base.Store(v.follow(c.base.Load()))
		c.estimated.Store(v.majority > 1)
	}
	if c.synchronized || (v.olderPeers > 0 && len(v.bases)+v.olderPeers >= v.majority) {
		c.setReady()
	}
}

// survey drops stale peer readings, and returns the remaining ones together with the local wall clock. The caller holds mu.
func (c *Clock) survey() survey {
	own := sample{from: time.Since(c.origin)}
	own.Wall = c.wall().UnixNano()
	own.to = time.Since(c.origin)
	maps.DeleteFunc(c.samples, func(_ string, s sample) bool { return own.to-s.to > sampleLifetime })

	v := survey{own: own.baseOf(own.Wall, c.base.Load()), majority: max(c.members, 1+len(c.samples))/2 + 1}
	if !c.estimated.Load() {
		c.base.Store(v.own)
	}
	v.bases = append(make([]int64, 0, 1+len(c.samples)), v.own)
	for _, s := range c.samples {
		if s.Wall == 0 {
			v.olderPeers++
		} else {
			v.bases = append(v.bases, s.baseOf(s.Wall, c.base.Load()))
		}
	}
	slices.Sort(v.bases)
	return v
}

// Skew describes the differences between the nodes' wall clocks. It may understate a difference by up to one round-trip time.
type Skew struct {
	Offset time.Duration            // this node's wall clock minus the cluster time
	Peers  map[string]time.Duration // each reporting peer's wall clock minus the cluster time
	Spread time.Duration            // difference between the earliest and latest wall clocks
}

// Skew measures the clock skew. It returns false if no peer's clock is available for comparison.
func (c *Clock) Skew() (Skew, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	v := c.survey()
	base := c.base.Load()
	skew := Skew{Offset: time.Duration(v.own - base), Spread: time.Duration(v.bases[len(v.bases)-1] - v.bases[0]), Peers: make(map[string]time.Duration)}
	for peer, s := range c.samples {
		if s.Wall != 0 {
			skew.Peers[peer] = time.Duration(s.baseOf(s.Wall, base) - base)
		}
	}
	return skew, len(skew.Peers) > 0
}
