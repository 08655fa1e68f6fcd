package quota

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/internal/wait"
)

// account is the state of one tenant's quotas on this node.
type account struct {
	tenant        Tenant
	limitsStorage atomic.Bool

	mu         sync.Mutex
	limits     limits
	causes     [kinds]*Cause
	fullCause  *Cause
	buckets    [rates]bucket
	measuredAt time.Time
	// waiters holds the rate-limited publishes in arrival order. Only the first one polls the token buckets. The order is fair to
	// connections, because each connection can have only one publish in the list.
	waiters     []chan struct{}
	peakWaiters int // peak number of waiting publishes since measuredAt
	storage     storage
	roomChanged chan struct{} // nil unless a publish is blocked by the storage quota
}

// setLimits changes the quotas and wakes the waiting publishes.
func (a *account) setLimits(l limits, now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for k := range rates {
		if l[k] != a.limits[k] { // reset the bucket, because a token debt from the old rate could take very long to repay at the new one
			a.buckets[k] = bucket{share: float64(max(l[k], 0)), filledAt: now}
		}
	}
	if a.limits[storedBytes] < 0 {
		a.storage = storage{nodes: 1}
	}
	a.limits = l
	a.limitsStorage.Store(l[storedBytes] >= 0)
	for k := range kinds {
		a.causes[k] = newCause(a.tenant, k, l[k], false)
	}
	a.fullCause = newCause(a.tenant, storedBytes, l[storedBytes], true)
	a.wakeFirst()
	a.wakeStorageWaiters()
}

// takeRate charges one message to the rate quotas. If the publish must wait, takeRate puts it in line (a.waiters) and sets *turn to its
// place there. The caller passes the same pointer when it retries, to keep that place. On success, *turn is nil.
func (a *account) takeRate(bytes int, turn *chan struct{}) Wait {
	a.mu.Lock()
	defer a.mu.Unlock()
	first := len(a.waiters) == 0 || a.waiters[0] == *turn
	var w Wait
	if a.limits[messageRate] >= 0 || a.limits[byteRate] >= 0 {
		w = a.checkRates(first)
	}
	if w.Cause == nil {
		for k, cost := range [rates]int{1, bytes} {
			if a.limits[k] >= 0 {
				a.buckets[k].tokens -= float64(cost)
			}
		}
		a.removeWaiter(turn)
		return w
	}
	if *turn == nil {
		*turn = make(chan struct{}, 1)
		a.waiters = append(a.waiters, *turn)
		a.peakWaiters = max(a.peakWaiters, len(a.waiters))
	}
	w.Ready = *turn
	return w
}

// checkRates returns the longest wait that any token bucket requires. A publish that is not first in line always waits, with no timer.
func (a *account) checkRates(first bool) (w Wait) {
	now, scarcest := time.Now(), kind(-1)
	for k := range rates {
		if a.limits[k] < 0 {
			continue
		}
		b := &a.buckets[k]
		b.fill(now)
		if wait := b.wait(); wait > w.Retry {
			w = Wait{Cause: a.causes[k], Retry: wait}
		}
		if scarcest < 0 || b.tokens*a.buckets[scarcest].share < a.buckets[scarcest].tokens*b.share {
			scarcest = k
		}
	}
	if !first {
		return Wait{Cause: a.causes[scarcest]}
	}
	return w
}

func (a *account) leave(turn *chan struct{}) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.removeWaiter(turn)
}

func (a *account) removeWaiter(turn *chan struct{}) {
	if *turn == nil {
		return
	}
	if i := slices.Index(a.waiters, *turn); i > 0 {
		a.waiters = slices.Delete(a.waiters, i, i+1)
	} else {
		a.waiters[0], a.waiters = nil, a.waiters[1:]
		a.wakeFirst()
	}
	*turn = nil
}

func (a *account) wakeFirst() {
	if len(a.waiters) > 0 {
		wait.Signal(a.waiters[0])
	}
}

// takeStorage charges the bytes to the storage quota, or returns a Wait if this node's share of that quota is used up.
func (a *account) takeStorage(bytes uint64) Wait {
	a.mu.Lock()
	defer a.mu.Unlock()
	limit := a.limits[storedBytes]
	if a.storage.hasRoom(limit) {
		a.storage.recent[0] += bytes
		return Wait{}
	}
	if a.roomChanged == nil {
		a.roomChanged = make(chan struct{})
	}
	if a.storage.full(limit) {
		return Wait{Cause: a.fullCause, Ready: a.roomChanged}
	}
	return Wait{Cause: a.causes[storedBytes], Ready: a.roomChanged}
}

func (a *account) refundStorage(bytes uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.storage.refund(bytes)
}

func (a *account) wakeStorageWaiters() {
	if a.roomChanged != nil {
		close(a.roomChanged)
		a.roomChanged = nil
	}
}

// tick ends a measurement interval and returns the tenant's use of its rate quotas on this node.
func (a *account) tick(now time.Time) Demand {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.storage.tick()
	if interval := now.Sub(a.measuredAt); interval > 0 {
		for k := range a.buckets {
			a.buckets[k].fill(now)
			a.buckets[k].measure(interval, a.peakWaiters)
		}
		a.measuredAt, a.peakWaiters = now, len(a.waiters)
	}
	return Demand{a.buckets[messageRate].demand, a.buckets[byteRate].demand}
}

// update records the tenant's cluster-wide storage use and the demand reported by each other node.
func (a *account) update(now time.Time, local, replicated uint64, others []Demand) {
	a.mu.Lock()
	defer a.mu.Unlock()
	demands := make([]RateDemand, len(others))
	for k := range rates {
		if a.limits[k] < 0 {
			continue
		}
		for i, d := range others {
			demands[i] = d.of(k)
		}
		b := &a.buckets[k]
		b.fill(now)
		before := b.share
		b.share = fairShare(float64(a.limits[k]), b.demand, demands)
		if b.share > before {
			a.wakeFirst()
		}
	}
	limit := a.limits[storedBytes]
	wasFull := a.storage.full(limit)
	a.storage.report(local, replicated, len(others)+1)
	if a.storage.hasRoom(limit) || a.storage.full(limit) != wasFull {
		a.wakeStorageWaiters()
	}
}

const (
	// recentIntervals is the number of intervals, including the current one, for which a node counts the bytes it admitted against the
	// quota. It covers the delay until those bytes are committed and appear in the queue leader's report.
	recentIntervals = 4
	// decreaseIntervals is the number of intervals for which a decrease in the replicated queues must last before publishers may use the
	// space. The two groups of a moving queue report at different moments, so the queue can briefly be missing from the total.
	decreaseIntervals = 5
	// warmupTicks is the number of ticks for which a new storage quota blocks publishes. Usage is unknown until all nodes have reported.
	warmupTicks = 2
)

// storage is a node's view of a tenant's stored bytes.
type storage struct {
	reported uint64 // bytes reported by all leaders
	nodes    uint64 // number of nodes that may be admitting messages
	recent   [recentIntervals]uint64
	lowest   [decreaseIntervals + 1]uint64 // each interval's lowest total, which ignores a moment at which a queue is counted twice
	ticks    int                           // ticks since the quota was set, capped at warmupTicks
}

func (s *storage) tick() {
	copy(s.recent[1:], s.recent[:])
	copy(s.lowest[1:], s.lowest[:])
	s.recent[0], s.lowest[0] = 0, math.MaxUint64
	s.ticks = min(s.ticks+1, warmupTicks)
}

func (s *storage) report(local, replicated uint64, nodes int) {
	s.lowest[0] = min(s.lowest[0], replicated)
	s.reported, s.nodes = local+max(replicated, slices.Max(s.lowest[:])), uint64(nodes)
}

func (s *storage) full(limit int64) bool { return limit >= 0 && s.reported >= uint64(limit) }

// hasRoom reports whether this node has recently admitted less than its share of the remaining space. The check ignores the size of the
// next message, so each node can exceed its share by one message.
func (s *storage) hasRoom(limit int64) bool {
	if limit < 0 {
		return true
	}
	if s.full(limit) || s.ticks < warmupTicks {
		return false
	}
	var recent uint64
	for _, bytes := range s.recent {
		recent += bytes
	}
	return recent <= (uint64(limit)-s.reported-1)/s.nodes
}

// refund takes back bytes that were just admitted.
func (s *storage) refund(bytes uint64) {
	for i := range s.recent {
		n := min(bytes, s.recent[i])
		s.recent[i], bytes = s.recent[i]-n, bytes-n
	}
}
