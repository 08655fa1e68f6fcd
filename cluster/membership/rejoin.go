package membership

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/warrenmq/warren/cluster/tick"
	"github.com/warrenmq/warren/internal/wait"
)

// rejoiner contacts missing seeds and peers. Its rounds may overlap, so that a slow lookup or a silent address delays nothing else. Their
// number is bounded, because lookups and exchanges time out.
type rejoiner struct {
	m        *Membership
	list     *memberlist.Memberlist
	first    string        // this node's first gossip address
	slots    chan struct{} // one for each exchange in progress
	searched func()        // closes Membership.searched
	running  sync.WaitGroup

	// Only run's goroutine uses these.
	address, previous string // this node's gossip addresses
	movedAt           time.Time
	lastRound         time.Time

	mu        sync.Mutex
	complete  bool                 // whether all members were present in the last round
	busy      map[string]bool      // addresses with an exchange waiting or in progress
	contacted map[string]time.Time // when each address last responded; see isAlias
	alone     int                  // consecutive rounds that ended with no other live member
}

func newRejoiner(m *Membership, list *memberlist.Memberlist) *rejoiner {
	address := m.table.me().GossipAddr
	return &rejoiner{
		m: m, list: list, first: address, address: address, slots: make(chan struct{}, joinsAtOnce),
		searched: sync.OnceFunc(func() { close(m.searched) }), busy: make(map[string]bool), contacted: make(map[string]time.Time),
	}
}

// run contacts the seeds at startup. It then tries to reach missing members every rejoinInterval.
func (r *rejoiner) run(ctx context.Context) {
	defer r.running.Wait()
	for ctx.Err() == nil {
		r.tick(ctx)
		wait.Sleep(ctx, tick.Until(time.Second))
	}
}

// tick starts the exchanges that are due.
func (r *rejoiner) tick(ctx context.Context) {
	if now := r.m.table.me().GossipAddr; now != r.address {
		r.address, r.previous, r.movedAt = now, r.address, time.Now()
	}
	// Other nodes may have moved at the same time, even to this node's previous address, so their being alive says nothing yet.
	searching := time.Since(r.movedAt) < searchTime
	var lost []string
	if searching {
		lost = append(lost, r.previous)
	}
	living := map[string]bool{r.address: true}
	for _, e := range r.m.table.others() {
		switch {
		case e.member.Alive && !searching:
			living[e.member.GossipAddr] = true
			if e.member.ignoresMoves && r.address != r.first {
				r.running.Go(func() { r.refute(ctx, e.member) })
			}
		case !e.left:
			lost = append(lost, e.member.GossipAddr, cmp.Or(e.member.seed, e.member.GossipAddr))
		}
	}
	if searching || time.Since(r.lastRound) > r.interval(len(lost))-time.Second/2 { // round to the nearest tick
		r.lastRound = time.Now()
		r.running.Go(func() { r.round(ctx, slices.Compact(lost), living) })
	}
}

func (r *rejoiner) interval(lost int) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.complete && lost == 0 {
		return calmInterval
	}
	return rejoinInterval
}

// refute fetches the suspicions of a member that cannot probe this node. memberlist then refutes them.
func (r *rejoiner) refute(ctx context.Context, member Member) {
	if err := r.contact(ctx, member.GossipAddr); err != nil {
		r.m.cfg.Logger.Debug("cannot exchange gossip with a node of an earlier release", "node", member.ID, "error", err)
	}
}

// round contacts the seeds and the lost peers, except at the addresses in living.
func (r *rejoiner) round(ctx context.Context, lost []string, living map[string]bool) {
	results, targets := make(chan error, maxSeedAddrs), 0
	errs := r.m.resolveSeeds(ctx, slices.Concat(r.m.cfg.Seeds, lost), func(addr string) {
		if !living[addr] && (len(lost) > 0 || !r.isAlias(addr)) {
			targets++
			go func() { results <- r.contact(ctx, addr) }()
		}
	})
	r.searched()
	for range targets {
		errs = errors.Join(errs, <-results)
	}
	found := r.foundOthers()
	r.mu.Lock()
	maps.DeleteFunc(r.contacted, func(_ string, at time.Time) bool { return time.Since(at) >= repeatAfter })
	r.complete = targets == 0 && errs == nil
	if r.alone++; found {
		r.alone = 0
	}
	alone := r.alone
	r.mu.Unlock()
	if ctx.Err() == nil {
		r.explain(errs, alone)
	}
}

// foundOthers reports whether any other member is alive.
func (r *rejoiner) foundOthers() bool {
	return slices.ContainsFunc(r.m.Members(), func(m Member) bool { return m.Alive && m.Name != r.m.cfg.Name })
}

// isAlias reports whether an address responded recently without turning out to be a member's gossip address. A load balancer or a second
// address of this node always looks like a missing member, and would otherwise be contacted in every round.
func (r *rejoiner) isAlias(addr string) bool {
	if slices.ContainsFunc(r.m.Members(), func(m Member) bool { return m.GossipAddr == addr }) {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return time.Since(r.contacted[addr]) < repeatAfter
}

// contact exchanges the full state with the node at addr, unless another round is doing so.
func (r *rejoiner) contact(ctx context.Context, addr string) (err error) {
	r.mu.Lock()
	busy := r.busy[addr]
	r.busy[addr] = true
	r.mu.Unlock()
	if busy {
		return nil
	}
	r.slots <- struct{}{}
	if err = ctx.Err(); err == nil {
		_, err = r.list.Join([]string{addr})
	}
	<-r.slots
	if r.foundOthers() {
		r.searched()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.busy, addr)
	if err == nil {
		r.contacted[addr] = time.Now()
	}
	return plain(err)
}

// plain unwraps a memberlist error list that has a single element, because even such a list prints on several lines.
func plain(err error) error {
	if list, ok := err.(interface{ WrappedErrors() []error }); ok && len(list.WrappedErrors()) == 1 {
		return list.WrappedErrors()[0]
	}
	return err
}

// explain logs why a join failed: a secret mismatch or unresponsive seeds. Refused members are skipped, as they are already logged.
func (r *rejoiner) explain(err error, roundsAlone int) {
	switch {
	case err == nil:
	case wrongSecret(err.Error()):
		r.m.log.mismatch.record("a seed or an earlier peer")
		r.m.log.warn("own secret", "refused to join a seed node that has a different cluster secret; "+secretAdvice, "error", err)
	case roundsAlone < 2: // do not warn yet, because the first round often fails when nodes start together
	case strings.Contains(err.Error(), refusalMark):
	default:
		r.m.log.warn("seeds", "no seed node has responded yet; still trying", "error", err)
	}
}
