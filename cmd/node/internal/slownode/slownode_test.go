package slownode

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/cluster/peer"
)

var (
	fast    = peer.Delays{CPU: time.Millisecond, Disk: time.Millisecond, Network: time.Millisecond}
	starved = peer.Delays{CPU: 200 * time.Millisecond, Disk: 200 * time.Millisecond, Network: 200 * time.Millisecond}
)

func TestNodeIsSlowOnlyIfAMajorityIsMuchFaster(t *testing.T) {
	for _, tc := range []struct {
		name    string
		own     peer.Delays
		samples int
		peers   []peer.Delays
		want    string
	}{
		{"a lack of CPU time explains the other delays", starved, 5, []peer.Delays{fast, fast}, "cpu"},
		{"also if the peers lack CPU time", starved, 5, []peer.Delays{fast, {CPU: 60 * time.Millisecond, Disk: time.Millisecond}}, "cpu"},
		{"only the disk is slow", peer.Delays{Disk: time.Second}, 5, []peer.Delays{fast, fast}, "disk"},
		{"the delay is brief", starved, 3, []peer.Delays{fast, fast}, ""},
		{"the delay is small", peer.Delays{Disk: 20 * time.Millisecond}, 20, []peer.Delays{fast, fast}, ""},
		{"a peer is equally slow", starved, 20, []peer.Delays{fast, starved}, ""},
		{"a peer is down", starved, 20, []peer.Delays{fast}, ""},
		{"a peer reports no delays", starved, 20, []peer.Delays{fast, {}}, ""},
	} {
		var d detector
		for range tc.samples {
			d.observe(time.Now(), tc.own, tc.peers, 3)
		}
		if d.cause != tc.want {
			t.Errorf("%s: the cause is %q, want %q", tc.name, d.cause, tc.want)
		}
	}
}

func TestRecoveryTimeDoublesWhenANodeBecomesSlowAgain(t *testing.T) {
	var d detector
	now := time.Now()
	observeUntil := func(sample peer.Delays, cause string) (seconds int) {
		for ; d.cause != cause && seconds < 1000; seconds++ {
			now = now.Add(time.Second)
			d.observe(now, sample, []peer.Delays{fast, fast}, 3)
		}
		return seconds
	}
	for _, want := range []int{10, 20, 40} {
		observeUntil(starved, "cpu")
		if got := observeUntil(fast, "") - windowSamples/2; got != want {
			t.Errorf("the node stayed slow for %d s after its median recovered, want %d s", got, want)
		}
	}
}

func TestBackoffGrowsWithEachUnplannedOutage(t *testing.T) {
	var o outages
	now := time.Now()
	o.observe(now, false, false) // being down before the first connection is not a failure
	o.observe(now, true, false)
	expect := func(uptime time.Duration, excused bool, want time.Duration) {
		t.Helper()
		now = now.Add(uptime)
		o.observe(now, false, excused)
		o.observe(now, false, false)
		o.observe(now, true, false)
		if got := o.remaining(now); got != want {
			t.Errorf("the backoff is %v, want %v", got, want)
		}
	}
	for _, seconds := range []time.Duration{0, 10, 20, 40, 80, 160, 300, 300} {
		expect(time.Minute, false, seconds*time.Second)
	}
	expect(maxBackoff, true, 0)
	expect(forgetAfter, false, 0)
	for range 10 {
		expect(time.Second, false, minBackoff)
	}
}
