//go:build !race || long

// These tests dead-letter large backlogs, so the race detector makes them too slow for the quick tiers.

package leader_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/testtier"
)

// Only a limited number of a queue's dead-lettered messages are in flight at once.
func TestDeadLettersInFlightAreBoundedPerQueue(t *testing.T) {
	for name, c := range map[string]struct {
		size int
		want int
	}{"messages": {1, 256}, "bytes": {100 << 10, 11}} {
		subtest(t, name, func(t *testing.T) {
			r := newQueue(t, overflowingAt(0))
			r.router.hold()
			for range 10 {
				list := make([]string, 100)
				for i := range list {
					list[i] = fmt.Sprintf("%0*d", c.size, i)
				}
				r.publish(list...)
			}
			if n := len(r.router.take()); n != c.want {
				t.Fatalf("%d are in flight", n)
			}
			r.router.answer(nil)
			if n := len(r.router.take()); n != 1000-c.want {
				t.Fatalf("%d follow", n)
			}
			r.wantDeadLetters(0)
		})
	}
}

// A large backlog for several full targets does not block other messages. It is later sent in order and without
// duplicates.
func TestLargeDeadLetterBacklogBlocksNoOtherTarget(t *testing.T) {
	kinds := []leader.Full{{Target: 9}, {Target: 10}, {Target: 9, Safe: []queue.ID{8}}, {Target: 9, Safe: []queue.ID{7, 8}}}
	for name, term := range map[string]uint64{"replicated": 1, "in memory": 0} {
		subtest(t, name, func(t *testing.T) {
			r := newRig(t, leader.Config{Term: term})
			r.configure(overflowingAt(0))
			full, twice := true, 0
			taken := make(map[queue.ID][]string)
			r.router.decide = func(d leader.Dead) error {
				body := string(d.Message.Body)
				if body == "other" {
					return nil
				}
				kind := kinds[body[len(body)-1]-'0']
				if !full && !slices.Equal(d.Safe, kind.Safe) {
					twice++
				}
				if full || d.Avoid(kind.Target) {
					kind.Err = errors.New("full")
					return &kind
				}
				taken[kind.Target] = append(taken[kind.Target], body)
				return nil
			}
			n := testtier.Size(8000, 1<<16+2000)
			list := make([]string, n)
			for i := range list {
				list[i] = fmt.Sprintf("%06d %d", i, i%len(kinds))
			}
			r.publish(list...)
			r.publish("other")
			r.router.take()
			r.wantDeadLetters(uint64(n))
			r.router.retryAfter(func() { full = false })
			if c := r.counts(); c.DeadLetters != 0 || twice > 0 {
				t.Errorf("%d are left, %d went to targets that had them", c.DeadLetters, twice)
			}
			if len(taken[9]) != n*3/4 || len(taken[10]) != n/4 || !slices.IsSorted(taken[9]) || !slices.IsSorted(taken[10]) {
				t.Errorf("the targets took %d and %d, in order: %v, %v", len(taken[9]), len(taken[10]), slices.IsSorted(taken[9]), slices.IsSorted(taken[10]))
			}
		})
	}
}
