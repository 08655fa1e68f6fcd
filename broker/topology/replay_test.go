package topology

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/warrenmq/warren/broker/policy"
)

// Replaying a level 1 log must produce the same results, changes and snapshots as in version 0.1.0. The digest was computed
// by that release and must never be updated.
func TestLevel1ReplayMatchesTheReleasedVersion(t *testing.T) {
	const released = "c2b1cce42f5c75eeef9bfcb2e21eb3c40ffe67b45f56ec552672131ce19c9bcb"
	rng := rand.New(rand.NewPCG(1, 2))
	pick := func(list ...string) string { return list[rng.IntN(len(list))] }
	names := []string{"a", "aa", "aA", "é", "É", "a\n", "a b", "a..", "\v"}
	declaration := func() Queue {
		args := Arguments{}
		if kind := pick("", "classic", "quorum", "stream"); kind != "" {
			args["x-queue-type"] = kind
		}
		for range rng.IntN(3) {
			args[pick("x-consumer-timeout", "x-consumer-disconnected-timeout", "x-delayed-retry-min", "x-stream-filter-size-bytes", "x-delivery-limit",
				"x-max-priority", "x-max-length", "x-max-length-bytes", "x-initial-cluster-size", "x-queue-version")] = int64(16 + rng.IntN(2))
		}
		if rng.IntN(8) == 0 {
			args["x-member-placement-tag"] = "ssd"
		}
		return Queue{VHost: "/", Name: pick(names...), Durable: true, Group: 1, Arguments: args}
	}
	top, digest := atLevel(1), sha256.New()
	for range 5000 {
		var c Command
		switch rng.IntN(10) {
		case 0:
			c = DeleteQueue{VHost: "/", Name: pick(names...)}
		case 1:
			c = ReviseQueue{Queue: declaration()}
		case 2:
			c = UpdateVHost{VHost: VHost{Name: "/", DefaultQueueType: pick("", "classic", "quorum", "stream")}}
		case 3, 4:
			definition := map[string]any{"max-length-bytes": int64(rng.IntN(9))}
			if rng.IntN(5) == 0 {
				definition["delivery-count-semantics"] = "4.2"
			}
			c = SetPolicy{VHost: "/", Operator: rng.IntN(2) == 0, Policy: policy.Policy{Name: pick("p", "q"), Definition: definition, Pattern: pick(
				`^.$`, `^..$`, `^a$`, `^\w`, `\s`, `(?i)é`, `(?i)^(a)\1`, `(?x) a b`, `^\Qa.\E+(?!x)$`, `(?<n>a)\k<n>`, `\x{c9}`, `(a)(?1)`, `(`)}}
		default:
			c = DeclareQueue{Queue: declaration()}
		}
		r, err := top.Apply(c)
		fmt.Fprintln(digest, errors.Unwrap(err), r.Created, len(r.Changes))
		digest.Write(top.AppendSnapshot(nil))
		for _, q := range top.Queues("/") {
			fmt.Fprintln(digest, top.Settings(q).MaxLengthBytes.N)
		}
	}
	if got := fmt.Sprintf("%x", digest.Sum(nil)); got != released {
		t.Errorf("digest %s, want %s", got, released)
	}
}
