package policy

import (
	"testing"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
)

func TestGroupKeyPolicies(t *testing.T) {
	user, operator := &Policy{Definition: map[string]any{"x-group-key": "header:user"}}, &Policy{Definition: map[string]any{"group-key": "header:operator"}}
	for _, c := range []struct {
		argument any
		operator *Policy
		want     queue.GroupKey
	}{{"routing-key", operator, "routing-key"}, {"invalid", operator, "header:operator"}, {nil, nil, "header:user"}} {
		if got := Settings(queue.Settings{}, map[string]any{GroupKeyArgument: c.argument}, user, c.operator).GroupKey; got != c.want {
			t.Errorf("argument %v: %q, want %q", c.argument, got, c.want)
		}
	}
	for _, p := range []*Policy{user, operator} {
		if Check(p, p == operator) != nil || CheckLevel(p, level.Third) != nil || CheckLevel(p, level.Second) == nil {
			t.Errorf("%v must be valid from level 3", p.Definition)
		}
	}
	if Check(&Policy{Definition: map[string]any{"group-key": "customer"}}, false) == nil {
		t.Error("an invalid value is accepted")
	}
}
