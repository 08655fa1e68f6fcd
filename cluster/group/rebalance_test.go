package group

import (
	"testing"
	"time"
)

// If groups elect leaders at the same time, they also become due for rebalancing at the same time. Each group must start its transfer as
// soon as the previous group finishes, without waiting for the next periodic check.
func TestGroupIsRebalancedAsSoonAsThePreviousLeaderTransferEnds(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t)
		ps := w.startThree()
		l := awaitLeading(t, ps)
		other := ps[0]
		if other == l {
			other = ps[1]
		}
		w.prefer(other.id)
		l.host.moving.Lock()
		time.Sleep(settleTime + 2*rebalanceInterval + 100*time.Millisecond)
		l.host.moving.Unlock()
		await(t, "leading at "+other.id, time.Second, func() bool { return other.leads.Load() == 1 })
	})
}

// An explicit request to rebalance takes effect even if the current leader was only just elected.
func TestLeadershipGoesToThePreferredNodeAtOnceWhenAsked(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t)
		ps := w.startThree()
		l := awaitLeading(t, ps)
		other := without(ps, l)[0]
		w.prefer(other.id)
		l.host.Rebalance()
		await(t, "leading at "+other.id, settleTime/2, func() bool { return other.leads.Load() == 1 })
	})
}
