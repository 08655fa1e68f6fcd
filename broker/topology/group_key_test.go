package topology

import (
	"errors"
	"testing"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/queue"
)

func groupedBy(v any) Arguments { return Arguments{policy.GroupKeyArgument: v} }

func TestGroupKeyDeclarations(t *testing.T) {
	top := New()
	for i, step := range []struct {
		command Command
		refused bool
		want    queue.GroupKey // the effective group key of queue "q"
	}{
		{durable("plain", nil), false, ""},
		{durable("q", groupedBy("header:")), true, ""},
		{durable("q", groupedBy("customer")), true, ""},
		{durable("q", groupedBy(int32(1))), true, ""},
		{durable("q", Arguments{policy.GroupKeyArgument: "routing-key", queueType: stream}), true, ""},
		{durable("q", groupedBy("header:customer")), false, "header:customer"},
		{durable("q", groupedBy("header:customer")), false, "header:customer"},
		{durable("q", nil), false, "header:customer"},
		{durable("q", groupedBy("routing-key")), true, "header:customer"},
		{durable("plain", groupedBy("routing-key")), true, "header:customer"},
		{ReviseQueue{durable("q", groupedBy("customer")).Queue}, true, "header:customer"},
		{ReviseQueue{durable("q", groupedBy("correlation-id")).Queue}, false, "correlation-id"},
		{ReviseQueue{durable("q", groupedBy(nil)).Queue}, false, ""},
	} {
		if _, err := top.Apply(step.command); (err != nil) != step.refused || (err != nil && !errors.Is(err, ErrPreconditionFailed)) {
			t.Fatalf("step %d: %v", i, err)
		}
		if q := top.Queue(DefaultVHost, "q"); q != nil && top.Settings(q).GroupKey != step.want {
			t.Fatalf("step %d: the key is %q, want %q", i, top.Settings(q).GroupKey, step.want)
		}
	}
}

func TestExistingGroupKeyArgumentTakesEffectAfterAnUpgradeToLevel3(t *testing.T) {
	top := New()
	top.SetLevel(level.Second)
	declarations := []DeclareQueue{
		durable("valid", groupedBy("routing-key")), durable("odd", groupedBy(int32(1))),
		durable("stream", Arguments{policy.GroupKeyArgument: "routing-key", queueType: stream}),
	}
	check := func(valid queue.GroupKey) {
		t.Helper()
		for _, d := range declarations {
			r, err := top.Apply(d)
			if err != nil {
				t.Fatalf("%s at level %d: %v", d.Queue.Name, top.Level(), err)
			}
			if got := top.Settings(r.Queue).GroupKey; (d.Queue.Name == "valid" && got != valid) || (d.Queue.Name != "valid" && got != "") {
				t.Errorf("%s at level %d has the key %q", d.Queue.Name, top.Level(), got)
			}
		}
	}
	check("")
	if changes := top.SetLevel(level.Third); len(changes) != 1 || changes[0].Queue.Name != "valid" {
		t.Errorf("changes: %+v", changes)
	}
	check("routing-key")
}
