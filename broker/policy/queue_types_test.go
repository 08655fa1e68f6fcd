package policy

import (
	"testing"

	"github.com/warrenmq/warren/broker/level"
)

func TestIncludeClassicQueuesAdmitsOnlyKeysOfQuorumQueues(t *testing.T) {
	for _, c := range []struct {
		key     string
		include bool
		applyTo ApplyTo
		kind    Kind
		want    bool
	}{
		{"delivery-limit", true, Queues, ClassicQueue, true},
		{"dead-letter-strategy", true, ClassicQueues, ClassicQueue, true},
		{"delivery-limit", true, All, QuorumQueue, true},
		{"delivery-limit", false, ClassicQueues, ClassicQueue, false},
		{"delivery-limit", true, QuorumQueues, ClassicQueue, false},
		{"delivery-limit", true, Queues, Stream, false},
		{"max-age", true, Queues, ClassicQueue, false},
	} {
		p := &Policy{ApplyTo: c.applyTo, Definition: map[string]any{c.key: 1, IncludeClassicKey: c.include}}
		if got := Match([]*Policy{p}, c.kind, "q") != nil; got != c.want {
			t.Errorf("%+v: applies is %v", c, got)
		}
	}
	p := &Policy{Definition: map[string]any{IncludeClassicKey: true}}
	if Check(p, true) != nil || CheckLevel(p, level.Fifth) != nil || CheckLevel(p, level.Fourth) == nil {
		t.Error("the key must be valid in an operator policy, and only from level 5")
	}
	if Check(&Policy{Definition: map[string]any{IncludeClassicKey: "perhaps"}}, false) == nil {
		t.Error("a value that is not a boolean was accepted")
	}
}
