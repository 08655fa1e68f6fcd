package group

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/warrenmq/warren/internal/wait"
)

const (
	// segmentScrubEvery is the time between the starts of two scrubs of a replica's files, unless a scrub takes longer.
	segmentScrubEvery = 24 * time.Hour
	// segmentScrubDelay is the time from opening a replica to its first scrub.
	segmentScrubDelay = time.Hour
	segmentScrubRate  = 4 << 20
)

// scrub slowly verifies the replica's files, to find corruption while other replicas still have intact copies.
func (r *segmentRepairer) scrub(ctx context.Context) {
	rate := cmp.Or(r.group.host.cfg.SegmentRepair.ScrubRate, segmentScrubRate)
	if rate < 0 {
		return
	}
	for next := time.Now().Add(segmentScrubDelay); wait.Sleep(ctx, time.Until(next)); {
		next = time.Now().Add(segmentScrubEvery)
		err := r.scrubOnce(ctx, rate)
		if err != nil && ctx.Err() == nil {
			r.group.logger.Warn("cannot scrub some stream segment files", "error", err)
		}
	}
}

// scrubOnce verifies every file, and returns the first error other than damage, which the store reports itself. It starts at a random file,
// so that a node that restarts often still covers them all.
func (r *segmentRepairer) scrubOnce(ctx context.Context, rate int64) (failed error) {
	pace := func(bytes int) error {
		wait.Sleep(ctx, r.group.host.segmentRepairs.reserveScrub(bytes, rate))
		return ctx.Err()
	}
	ids := fileIDs(r.group.id, r.group.segments())
	first := rand.IntN(len(ids) + 1)
	for _, id := range slices.Concat(ids[first:], ids[:first]) {
		err := r.files.Verify(id, pace)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if !isDamage(err) {
			failed = cmp.Or(failed, err)
		}
	}
	return failed
}

// reserveScrub returns how long the scrub must wait before it reads the given number of bytes. The replicas of a node share the rate.
func (s *segmentRepairs) reserveScrub(bytes int, rate int64) time.Duration {
	s.scrubbed.Add(uint64(bytes))
	s.scrubbing.Lock()
	defer s.scrubbing.Unlock()
	delay := max(time.Until(s.scrubNext), 0)
	s.scrubNext = time.Now().Add(delay + time.Duration(int64(bytes)*int64(time.Second)/rate))
	return delay
}
