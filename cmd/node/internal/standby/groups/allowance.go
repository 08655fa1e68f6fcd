package groups

import (
	"maps"
	"sync"

	"github.com/warrenmq/warren/internal/xmaps"
)

// alarmAllowance is how many bytes of messages a node may propose to groups that an alarm blocks, until their alarms clear. A round's
// removals follow its additions, so without it a standby could never free the space that clears its alarm.
const alarmAllowance = 16 << 20

// allowance accounts for alarmAllowance.
type allowance struct {
	mu    sync.Mutex
	spent map[destination]uint64
	open  bool // whether the current round may use the allowance
}

type destination struct {
	group  uint64
	leader string
}

// BeginRound announces the approximate size of the additions that the follower proposes next. They pass an alarm only if they need at most
// half of the remaining allowance. A growing backlog therefore leaves some for the round that finds it drained.
func (g *Groups) BeginRound(bytes uint64) {
	a := &g.allowance
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.spent, func(d destination, _ uint64) bool {
		_, _, blocked := g.cfg.Alarms.BlockedOn(d.leader, g.cfg.Replicas(d.group))
		return !blocked
	})
	a.open = bytes <= a.left()/2
}

// take reports whether a batch may pass an alarm, and charges it if so.
func (a *allowance) take(to destination, bytes uint64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.open || bytes > a.left() {
		return false
	}
	xmaps.Put(&a.spent, to, a.spent[to]+bytes)
	return true
}

func (a *allowance) left() uint64 {
	left := uint64(alarmAllowance)
	for _, bytes := range a.spent {
		left -= bytes
	}
	return left
}
