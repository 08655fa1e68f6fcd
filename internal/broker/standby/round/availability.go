package round

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"
)

// Use says how much a round needs a queue group.
type Use uint8

// The values of Use.
const (
	Unused    Use = iota // the group is empty, so a round is complete without it
	Used                 // a round without the group is partial
	Essential            // the group has the retained MQTT messages, so there is no round without it
)

// A round waits this long for a group. The times must let a pair keep standby.MinMaxLag while both clusters lack a group.
const (
	usedPatience   = 2 * time.Second
	unusedPatience = 500 * time.Millisecond
)

// Unavailable returns those of the listed groups that do not respond in time, except for an essential one.
func Unavailable(ctx context.Context, leaders Groups, groups []uint64, uses map[uint64]Use) []uint64 {
	down := make([]uint64, len(groups))
	var calls sync.WaitGroup
	for i, group := range groups {
		if uses[group] == Essential {
			continue
		}
		calls.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, [...]time.Duration{Unused: unusedPatience, Used: usedPatience}[uses[group]])
			defer cancel()
			if _, err := leaders.Status(ctx, group, math.MaxUint64); err != nil { // no queue has changed after that index
				down[i] = group
			}
		})
	}
	calls.Wait()
	return slices.DeleteFunc(down, func(group uint64) bool { return group == 0 })
}

type skippedKey struct{}

// Skipping returns the context of a round that lacks the given groups, which are in use. Such a round reads no MQTT flows from them, and
// waits for no prepared transaction, because one of them may have its decision.
func Skipping(ctx context.Context, groups []uint64) context.Context {
	return context.WithValue(ctx, skippedKey{}, groups)
}

// Skipped returns the argument of Skipping, if any.
func Skipped(ctx context.Context) []uint64 {
	groups, _ := ctx.Value(skippedKey{}).([]uint64)
	return groups
}

// NeedsAllQueues reports whether a partial round must leave out a part, because its state could skip a message that was not copied.
func NeedsAllQueues(part Part) bool {
	p, is := part.(interface{ NeedsAllQueues() bool })
	return is && p.NeedsAllQueues()
}
