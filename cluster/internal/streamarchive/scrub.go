package streamarchive

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// scrubEvery is the time between the starts of two scrubs of a replica's files, unless a scrub takes longer.
	scrubEvery = 24 * time.Hour
	// scrubDelay is the time from opening a replica to its first scrub.
	scrubDelay = time.Hour
	// DefaultScrubRate is the default of RepairConfig.ScrubRate.
	DefaultScrubRate = 4 << 20
)

// scrub slowly verifies the replica's files, to find corruption while other replicas still have intact copies.
func (r *Repairer) scrub(ctx context.Context) {
	rate := cmp.Or(r.archive.node.cfg.Repair.ScrubRate, DefaultScrubRate)
	if rate < 0 {
		return
	}
	for next := time.Now().Add(scrubDelay); wait.Sleep(ctx, time.Until(next)); {
		next = time.Now().Add(scrubEvery)
		err := r.ScrubOnce(ctx, rate)
		if err != nil && ctx.Err() == nil {
			r.archive.Logger.Warn("cannot scrub some stream segment files", "error", err)
		}
	}
}

// ScrubOnce verifies every file, and returns the first error other than damage, which the store reports itself. It starts at a random file,
// so that a node that restarts often still covers them all.
func (r *Repairer) ScrubOnce(ctx context.Context, rate int64) (failed error) {
	pace := func(bytes int) error {
		wait.Sleep(ctx, r.archive.node.repairs.reserveScrub(bytes, rate))
		return ctx.Err()
	}
	ids := FileIDs(r.archive.ID, r.archive.Segments())
	first := rand.IntN(len(ids) + 1)
	for _, id := range slices.Concat(ids[first:], ids[:first]) {
		err := r.files.Verify(id, pace)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if !streamfile.IsDamage(err) {
			failed = cmp.Or(failed, err)
		}
	}
	return failed
}

// reserveScrub returns how long the scrub must wait before it reads the given number of bytes. The replicas of a node share the rate.
func (s *nodeRepairs) reserveScrub(bytes int, rate int64) time.Duration {
	s.scrubbed.Add(uint64(bytes))
	s.scrubbing.Lock()
	defer s.scrubbing.Unlock()
	delay := max(time.Until(s.scrubNext), 0)
	s.scrubNext = time.Now().Add(delay + time.Duration(int64(bytes)*int64(time.Second)/rate))
	return delay
}
