package quota

import (
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/internal/wait"
)

// Limiter holds the quotas of all tenants on one node. It is safe for concurrent use, and runs no goroutine.
type Limiter struct {
	version atomic.Uint64 // increases when a tenant gains its first quota or loses its last
	changed chan struct{}

	mu       sync.RWMutex
	accounts map[Tenant]*account
	own      Report
	peers    map[string]peerReport
	// groups holds the latest storage report for each replicated group. It is keyed by group, not by node, so that the group's bytes count
	// exactly once during a failover: the old leader's report stays until the new leader's report replaces it.
	groups map[uint64]map[Tenant]uint64
}

type peerReport struct {
	Report
	at time.Time
}

// NewLimiter returns a Limiter without quotas.
func NewLimiter() *Limiter {
	return &Limiter{
		changed:  make(chan struct{}, 1),
		accounts: make(map[Tenant]*account), peers: make(map[string]peerReport), groups: make(map[uint64]map[Tenant]uint64),
	}
}

// Set replaces a tenant's quotas with the quota entries in the given limits. Waiting publishes see the change at once.
func (l *Limiter) Set(t Tenant, configured map[string]int64) {
	want, now := limitsOf(configured), time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	a := l.accounts[t]
	switch {
	case a == nil && want == unlimited, a != nil && a.limits == want: // nothing changed; a.limits is safe to read without a.mu, since only Set writes it, under l.mu
		return
	case a == nil:
		a = &account{tenant: t, limits: unlimited, measuredAt: now}
		l.accounts[t] = a
		l.version.Add(1)
	case want == unlimited:
		delete(l.accounts, t)
		l.version.Add(1)
	}
	a.setLimits(want, now)
	l.update(a, now)
	if len(l.accounts) == 0 {
		l.own = Report{}
		clear(l.peers)
		clear(l.groups)
	}
	wait.Signal(l.changed)
}

// Changed returns a channel that is signaled when Set changes a quota. Only the goroutine that calls Tick may receive from the channel.
func (l *Limiter) Changed() <-chan struct{} { return l.changed }

// Tenants lists the tenants with a quota, in no particular order.
func (l *Limiter) Tenants() []Tenant {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return slices.Collect(maps.Keys(l.accounts))
}

// StorageTenants lists the tenants with a storage quota, in no particular order.
func (l *Limiter) StorageTenants() (tenants []Tenant) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	for t, a := range l.accounts {
		if a.limitsStorage.Load() {
			tenants = append(tenants, t)
		}
	}
	return tenants
}

// Tick ends an Interval and returns the report for the other nodes. The first argument holds the stored bytes of the groups that this node
// leads, by tenant. The second must list all replicated queue groups in the cluster.
func (l *Limiter) Tick(stored map[uint64]map[Tenant]uint64, groups map[uint64]bool) Report {
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.own = Report{Demand: make(map[Tenant]Demand), Stored: stored}
	for t, a := range l.accounts {
		if d := a.tick(now); d != (Demand{}) {
			l.own.Demand[t] = d
		}
	}
	maps.DeleteFunc(l.peers, func(_ string, p peerReport) bool { return now.Sub(p.at) > reportTTL })
	maps.DeleteFunc(l.groups, func(id uint64, _ map[Tenant]uint64) bool { return !groups[id] })
	l.record(l.own, now)
	return l.own
}

// Receive records another node's report of its publish rates and stored bytes.
func (l *Limiter) Receive(node string, r Report) {
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.accounts) > 0 {
		l.peers[node] = peerReport{r, now}
		l.record(r, now)
	}
}

func (l *Limiter) record(r Report, now time.Time) {
	for group, stored := range r.Stored {
		if group != LocalGroup {
			l.groups[group] = stored
		}
	}
	for _, a := range l.accounts {
		l.update(a, now)
	}
}

func (l *Limiter) update(a *account, now time.Time) {
	others := make([]Demand, 0, len(l.peers))
	for _, p := range l.peers {
		others = append(others, p.Demand[a.tenant])
	}
	local, replicated := l.stored(a.tenant)
	a.update(now, local, replicated, others)
}

func (l *Limiter) stored(t Tenant) (local, replicated uint64) {
	local = l.own.Stored[LocalGroup][t]
	for _, p := range l.peers {
		local += p.Stored[LocalGroup][t]
	}
	for _, group := range l.groups {
		replicated += group[t]
	}
	return local, replicated
}

// Usage is a tenant's cluster-wide usage of one quota, measured in the quota's unit.
type Usage struct {
	Quota       string
	Limit, Used int64
}

// Usage lists the quotas of a tenant with their use.
func (l *Limiter) Usage(t Tenant) (list []Usage) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	a := l.accounts[t]
	if a == nil {
		return nil
	}
	for k := range rates {
		if a.limits[k] >= 0 {
			used := l.own.Demand[t].of(k).PerSecond
			for _, p := range l.peers {
				used += p.Demand[t].of(k).PerSecond
			}
			list = append(list, Usage{names[k], a.limits[k], int64(math.Round(used))})
		}
	}
	if limit := a.limits[storedBytes]; limit >= 0 {
		local, replicated := l.stored(t)
		list = append(list, Usage{names[storedBytes], limit, int64(local + replicated)})
	}
	return list
}
