package policy

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"

	"github.com/warrenmq/warren/broker/level"
)

func TestReplaceEqualsANewSetAndKeepsTheOriginal(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	policies := make(map[string]*Policy)
	var set Set
	var before []*Policy
	for step := range 4000 {
		name, growing := fmt.Sprint(random.IntN(5*maxChunk)), step/1000%2 == 0
		old, now := policies[name], (*Policy)(nil)
		if delete(policies, name); growing && random.IntN(8) > 0 {
			now = &Policy{Name: name, Pattern: "^q", ApplyTo: Queues, Priority: int64(random.IntN(3))}
			policies[name] = now
		}
		next := set.Replace(level.Known, old, now)
		want := slices.SortedFunc(maps.Values(policies), byRank)
		if got := next.MatchAll(ClassicQueue, "q"); !slices.Equal(got, want) {
			t.Fatalf("step %d: the set has %d policies and should have %d, or their order is wrong", step, len(got), len(want))
		}
		if !slices.Equal(set.MatchAll(ClassicQueue, "q"), before) {
			t.Fatalf("step %d: Replace changed the original set", step)
		}
		if set, before = next, want; step%700 == 0 {
			set = NewSet(want)
		}
	}
}

func TestReplaceDoesNotCopyAllPolicies(t *testing.T) {
	const count, repetitions, bytesPerPolicy = 5000, 100, 4
	var set Set
	numbered := func(i int) *Policy { return &Policy{Name: fmt.Sprint(i), Pattern: "^q", ApplyTo: Queues} }
	for i := range count {
		set = set.Replace(level.Known, nil, numbered(i))
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for i := range repetitions {
		set = set.Replace(level.Known, nil, numbered(count+i))
	}
	runtime.ReadMemStats(&after)
	if bytes := (after.TotalAlloc - before.TotalAlloc) / repetitions; bytes > count*bytesPerPolicy {
		t.Errorf("adding a policy to %d others allocates %d bytes, more than %d", count, bytes, count*bytesPerPolicy)
	}
}
