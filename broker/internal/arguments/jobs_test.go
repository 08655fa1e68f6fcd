package arguments

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
)

func TestArgumentsForJobQueuesThatCannotWorkAreRefused(t *testing.T) {
	top := topology.New()
	for _, c := range []topology.Command{
		topology.DeclareVHost{VHost: topology.VHost{Name: "/"}},
		topology.SetPolicy{VHost: "/", Policy: policy.Policy{
			Name: "p", Pattern: "^matched$", Definition: map[string]any{"message-deduplication": true, "group-key": "routing-key"},
		}},
	} {
		if _, err := top.Apply(c); err != nil {
			t.Fatal(err)
		}
	}
	check := func(name string, args topology.Arguments, want string) {
		t.Helper()
		q := &topology.Queue{VHost: "/", Name: name, Durable: true, Arguments: args}
		err := CheckQueue(q, nil)
		if err == nil {
			err = CheckJobs(top, q)
		}
		if (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
			t.Errorf("%s with %v: %v, want %q", name, args, err, want)
		}
	}
	check("q", topology.Arguments{"x-message-deduplication": true, "x-deduplication-scope": "queued", "x-max-unacked": 1, "x-fair-key": "header:t"}, "")
	check("matched", topology.Arguments{"x-deduplication-scope": "queued", "x-fair-key": "header:t"}, "")
	check("q", topology.Arguments{"x-deduplication-scope": "queued"}, "message-deduplication is not turned on")
	check("q", topology.Arguments{"x-message-deduplication": true, "x-deduplication-scope": "ready"}, "is not one of window, queued and waiting")
	check("q", topology.Arguments{"x-max-unacked": 0}, "is not a whole number of messages from 1")
	check("q", topology.Arguments{"x-max-unacked": 1, "x-queue-type": "stream"}, "is not supported for streams")
	check("q", topology.Arguments{"x-fair-key": "tenant"}, "is not header:NAME")
	check("q", topology.Arguments{"x-fair-key": "header:t", "x-group-key": "header:g"}, "the queue has a group-key")
	waiting := topology.Arguments{"x-message-deduplication": true, "x-deduplication-scope": "waiting"}
	check("q", waiting, "")
	top.SetLevel(level.Sixth)
	check("q", waiting, "needs cluster level 7")
	if q := (&topology.Queue{Arguments: waiting}); CheckDeclaration(top, q, new(topology.Queue)) == nil || CheckDeclaration(top, q, q) != nil {
		t.Error("at level 6, a redeclaration must not change the scope to waiting, but may repeat it")
	}
	if p := (&policy.Policy{Definition: map[string]any{"deduplication-scope": "waiting"}}); policy.CheckLevel(p, level.Sixth) == nil || policy.CheckLevel(p, level.Seventh) != nil {
		t.Error("a policy with the scope waiting must need level 7")
	}
	top.SetLevel(level.Fifth)
	check("q", topology.Arguments{"x-max-unacked": 1}, "needs cluster level 6")
}

func TestPolicyKeysForJobQueuesThatDefeatEachOtherAreRefused(t *testing.T) {
	for want, definition := range map[string]map[string]any{
		"fair-key cannot be combined":   {"fair-key": "routing-key", "x-group-key": "routing-key"},
		"cache-size cannot be combined": {"deduplication-scope": "queued", "cache-ttl": 1000},
		"not a valid max-unacked":       {"max-unacked": 0},
	} {
		if err := policy.Check(&policy.Policy{Name: "p", Definition: definition}, false); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: %v, want %q", definition, err, want)
		}
	}
}

func TestLikelyMistakesWithJobQueuesAreReported(t *testing.T) {
	if CheckExchangeScope(&topology.Exchange{Name: "x", Arguments: topology.Arguments{"x-deduplication-scope": "queued"}}) == nil {
		t.Error("an exchange accepts the scope queued")
	}
	if err := CheckExchangeScope(&topology.Exchange{Name: "x"}); err != nil {
		t.Error(err)
	}
	if got := PolicyWarnings(map[string]any{"deduplication-scope": "queued"}); len(got) != 1 {
		t.Errorf("a policy with only the scope: %q", got)
	}
	if got := Queue.Suggest("x-max-unack"); got != "x-max-unacked" {
		t.Errorf("suggested %q", got)
	}
}

// An import of 0.5.0 has stored any value.
func TestAStoredScopeWaitingTakesEffectWithLevel7(t *testing.T) {
	top := topology.New()
	top.SetLevel(level.Sixth)
	q := topology.Queue{VHost: "/", Name: "q", Durable: true, Group: 1, Arguments: topology.Arguments{"x-message-deduplication": true, "x-deduplication-scope": "waiting"}}
	for _, c := range []topology.Command{topology.DeclareVHost{VHost: topology.VHost{Name: "/"}}, topology.DeclareQueue{Queue: q}} {
		if _, err := top.Apply(c); err != nil {
			t.Fatal(err)
		}
	}
	if s := top.Settings(top.Queue("/", "q")); s.UniqueJobs || s.WhileWaiting {
		t.Errorf("at level 6: %+v", s)
	}
	changes := top.SetLevel(level.Seventh)
	if s := top.Settings(top.Queue("/", "q")); !s.UniqueJobs || !s.WhileWaiting || len(changes) != 1 {
		t.Errorf("at level 7: %+v after %d changes", s, len(changes))
	}
}
