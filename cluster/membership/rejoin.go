package membership

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

// rejoiner contacts missing seeds and peers. Only one goroutine uses it.
type rejoiner struct {
	m         *Membership
	list      *memberlist.Memberlist
	lastFull  time.Time            // time of the last seed lookup
	complete  bool                 // whether all members were present at the last seed lookup
	contacted map[string]time.Time // last response time of each address that is not a member's, such as a load balancer; see skipAliases
	alone     int                  // consecutive rounds that ended with no other live member
}

// run contacts the seeds at startup. It then tries to reach missing members every rejoinInterval.
func (r *rejoiner) run(ctx context.Context) {
	ticker := time.NewTicker(rejoinInterval)
	defer ticker.Stop()
	for {
		r.round(ctx)
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

// round contacts the seeds and the previously known peers, skipping live members.
func (r *rejoiner) round(ctx context.Context) {
	lost, living := r.peers()
	if r.complete && len(lost) == 0 && time.Since(r.lastFull) < calmInterval {
		return
	}
	seeds, resolveErr := r.m.resolveSeeds(ctx)
	r.lastFull = time.Now()
	targets := make(map[string]bool)
	for _, addr := range append(seeds, lost...) {
		if !living[addr] {
			targets[addr] = true
		}
	}
	if len(lost) == 0 {
		r.skipAliases(targets)
	}
	r.complete = len(targets) == 0 && resolveErr == nil
	joinErr := r.contact(ctx, targets)
	r.alone++
	if _, living = r.peers(); len(living) > 1 {
		r.alone = 0
	}
	if ctx.Err() == nil {
		r.explain(errors.Join(resolveErr, joinErr))
	}
}

// peers returns the gossip addresses of the lost members and of the live members. This node counts as live.
func (r *rejoiner) peers() (lost []string, living map[string]bool) {
	living = map[string]bool{r.m.table.me().GossipAddr: true}
	for _, e := range r.m.table.others() {
		switch {
		case e.member.Alive:
			living[e.member.GossipAddr] = true
		case !e.left:
			lost = append(lost, e.member.GossipAddr)
		}
	}
	return lost, living
}

// skipAliases drops the targets that responded recently but are not any member's gossip address, such as a load balancer or a second
// address of this node. Such a target always looks like a missing member, and would otherwise be contacted in every round.
func (r *rejoiner) skipAliases(targets map[string]bool) {
	for addr, at := range r.contacted {
		if !targets[addr] || time.Since(at) >= repeatAfter {
			delete(r.contacted, addr)
			continue
		}
		delete(targets, addr)
	}
}

// contact exchanges the full state with all targets, a few at a time.
func (r *rejoiner) contact(ctx context.Context, targets map[string]bool) error {
	var (
		mu      sync.Mutex
		errs    []error
		running sync.WaitGroup
	)
	slots := make(chan struct{}, joinsAtOnce)
	for addr := range targets {
		select {
		case slots <- struct{}{}:
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			break
		}
		running.Go(func() {
			defer func() { <-slots }()
			_, err := r.list.Join([]string{addr})
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				errs = append(errs, plain(err))
				return
			}
			r.contacted[addr] = time.Now()
		})
	}
	running.Wait()
	return errors.Join(errs...)
}

// plain unwraps a memberlist error list that has a single element, because even such a list prints on several lines.
func plain(err error) error {
	if list, ok := err.(interface{ WrappedErrors() []error }); ok && len(list.WrappedErrors()) == 1 {
		return list.WrappedErrors()[0]
	}
	return err
}

// explain logs why a join failed: a secret mismatch or unresponsive seeds. Refused members are skipped, as they are already logged.
func (r *rejoiner) explain(err error) {
	switch {
	case err == nil:
	case wrongSecret(err.Error()):
		r.m.log.warn("own secret", "refused to join a seed node that has a different cluster secret; "+secretAdvice, "error", err)
	case r.alone < 2: // do not warn yet, because the first round often fails when nodes start together
	case strings.Contains(err.Error(), refusalMark):
	default:
		r.m.log.warn("seeds", "no seed node has responded yet; still trying", "error", err)
	}
}
