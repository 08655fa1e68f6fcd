package slownode

import (
	"slices"
	"time"
)

const (
	throttleWindow = 5 * time.Second
	// A node is throttled if its quota runs out in severePeriods of the window's periods, and stops it for severeTime of the window.
	severePeriods, severeTime = 0.4, 0.2
	// throttleMemory is how long a node still counts as throttled. It covers the delays and disk stalls that were measured meanwhile.
	throttleMemory = 15 * time.Second
)

// throttle measures how much a CPU quota holds this node back.
type throttle struct {
	readings []reading // those of the window and the one before, oldest first

	limit   cpuLimit      // the quota that throttles the most, or else the lowest; zero without a quota
	stopped time.Duration // in the window
	share   float64       // of the periods that were throttled, in the latest severe window; 0 after throttleMemory
	severe  time.Time     // the end of that window
}

type reading struct {
	at     time.Time
	limits []cpuLimit
}

func (t *throttle) observe(now time.Time, limits []cpuLimit) {
	t.readings = append(t.readings, reading{now, limits})
	for len(t.readings) > 2 && now.Sub(t.readings[1].at) >= throttleWindow {
		t.readings = slices.Delete(t.readings, 0, 1)
	}
	span, share := float64(max(now.Sub(t.readings[0].at), throttleWindow)), 0.0
	t.limit, t.stopped = cpuLimit{}, 0
	for i, l := range limits {
		first := t.earliest(l)
		periods := time.Duration(max(l.throttled-first.throttled, 0)) * l.period
		if s := float64(periods) / span; i == 0 || s > share || (s == share && l.cores < t.limit.cores) {
			t.limit, t.stopped, share = l, min(l.stopped-first.stopped, periods), s
		}
	}
	if share >= severePeriods && float64(t.stopped)/span >= severeTime {
		t.share, t.severe = min(share, 1), now
	} else if now.Sub(t.severe) >= throttleMemory {
		t.share = 0
	}
}

// earliest returns the first reading of a cgroup's current quota in the window.
func (t *throttle) earliest(l cpuLimit) cpuLimit {
	for _, r := range t.readings {
		if i := slices.IndexFunc(r.limits, func(old cpuLimit) bool { return old.cgroup == l.cgroup && old.cores == l.cores }); i >= 0 {
			return r.limits[i]
		}
	}
	return l
}

// quota is the detector's input about CPU quotas. The zero value describes a node without one.
type quota struct {
	cores     float64
	throttled bool
	stopped   time.Duration // within throttleWindow
	// The numbers of peers that have a higher quota or none, and that do not say.
	higher, unknown int
}

// explains reports whether the quota accounts for a delay that most of the recent samples had.
func (q quota) explains(delay time.Duration) bool { return q.throttled || q.stopped >= 2*delay }

// quotaClass condenses a quota into the three bits that a heartbeat has for it. A higher class means a higher quota, and the highest means
// none. 0 is left for releases that announce no class. Nodes compare these values, so the bounds must not change.
func quotaClass(cores float64) uint32 {
	if cores == 0 {
		return 7
	}
	i, _ := slices.BinarySearch([]float64{0.1, 0.25, 0.5, 1, 2}, cores)
	return uint32(i) + 1
}
