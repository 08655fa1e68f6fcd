package topology

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/policy"
)

// At levels 1 to 4, policies with retry keys must select the same queues and yield the same settings as in the releases, and an upgrade to
// level 5 must change nothing. The digest was computed before level 5 had a retry key, and must never be updated.
func TestRetryPoliciesAtReleasedLevelsAreUnchanged(t *testing.T) {
	const released = "26e64267bdc5ba6501584e306e20a41c9d0e61bab4a03fddaaae15024b2c972f"
	rng, digest := rand.New(rand.NewPCG(5, 8)), sha256.New()
	pick := func(list ...string) string { return list[rng.IntN(len(list))] }
	some := func(prefix string) map[string]any {
		values := make(map[string]any)
		for _, v := range []struct {
			key   string
			value any
		}{
			{"delivery-limit", int64(2)}, {"delayed-retry-type", "failed"}, {"delayed-retry-min", int64(100)}, {"delayed-retry-max", int64(900)},
			{"delayed-retry-multiplier", 1.5}, {"message-ttl", int64(5)}, {"dead-letter-strategy", "at-least-once"}, {"include-classic-queues", true},
		} {
			if rng.IntN(3) == 0 {
				values[prefix+v.key] = v.value
			}
		}
		return values
	}
	settings := func(top *Topology) (text string) {
		for _, q := range top.Queues("/") {
			s := top.Settings(q)
			text += fmt.Sprintln(q.Name, s.DeliveryLimit, s.MessageTTL, s.Retry, s.RetryMin, s.RetryMax, s.Controls.RetryMultiplier)
		}
		return text
	}
	for n := uint64(level.First); n <= level.Fourth; n++ {
		for range 20 {
			top := atLevel(n)
			for range 40 {
				var c Command = SetPolicy{VHost: "/", Operator: rng.IntN(2) == 0, Policy: policy.Policy{
					Name: pick("p", "q"), Pattern: pick("", "a"), Priority: rng.Int64N(2), Definition: some(""),
					ApplyTo: policy.ApplyTo(pick("all", "queues", "classic_queues", "quorum_queues", "streams")),
				}}
				if rng.IntN(3) == 0 {
					args := some("x-")
					args["x-queue-type"] = pick("classic", "quorum", "stream")
					c = DeclareQueue{Queue: Queue{VHost: "/", Name: pick("a", "aa", "ab", "b", "bb", "c"), Durable: true, Group: 1, Arguments: args}}
				}
				r, err := top.Apply(c)
				fmt.Fprintln(digest, err == nil, len(r.Changes), settings(top))
				digest.Write(top.AppendSnapshot(nil))
			}
			top.SetLevel(level.Fourth)
			before := settings(top)
			if changes := top.SetLevel(level.Fifth); len(changes) > 0 || settings(top) != before {
				t.Fatalf("level 5 changed the settings from\n%s\nto\n%s", before, settings(top))
			}
		}
	}
	if got := fmt.Sprintf("%x", digest.Sum(nil)); got != released {
		t.Errorf("digest %s, want %s", got, released)
	}
}
