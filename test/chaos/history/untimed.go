package history

import (
	"slices"
	"time"
)

// stallGap is a gap in the traffic of a measured queue that shows that the machine has stalled.
const stallGap = time.Second

// isUntimed reports whether a history was recorded on a machine that may be arbitrarily slow. The checks then assume no upper bound on the
// time that any step takes.
//
// These checks differ, and all others stay the same:
//   - Every deadline, including those for Stuck and DeliveredLate, only guards against a hang.
//   - A first delivery may arrive any time after its redelivery.
//   - An unconfirmed policy change may take effect until the end of its seam round.
//   - Checks that need a healthy cluster skip the periods that withoutStalledRecoveries removes.
//   - QueueDropped, SlowRecovery and the probes of the health workload are not checked, because they depend on how fast a running node
//     responds.
//   - During a lasting fault, every client of a healthy node must still be served before the repair, but may wait for any time.
func isUntimed(events []Event) bool { return len(events) > 0 && events[0].Untimed }

// withoutStalledRecoveries removes each Recovered event after which traffic stalled before the next fault. To the cluster, a stalled node
// is a paused node, so the checks that need a healthy cluster must skip that period.
func withoutStalledRecoveries(events []Event) []Event {
	measured, end := timelines(events), events[len(events)-1].At
	stalled := map[time.Duration]bool{}
	for _, p := range healthyPeriods(events) {
		w := window{start: p.from, end: min(p.to, end), cutoff: min(p.to, end), gaps: &Gaps{}}
		for _, t := range measured {
			w.measure(t)
		}
		stalled[p.from] = max(w.gaps.Confirm, w.gaps.Delivery) > stallGap.Seconds()
	}
	return slices.DeleteFunc(slices.Clone(events), func(e Event) bool { return e.Type == Recovered && stalled[e.At] })
}
