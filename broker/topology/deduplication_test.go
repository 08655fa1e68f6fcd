package topology

import (
	"errors"
	"maps"
	"testing"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/queue"
)

var defaultWindow = queue.Deduplication{TTL: queue.DefaultDeduplicationTTL, Size: queue.DefaultDeduplicationSize}

func deduplicating(more Arguments) Arguments {
	args := Arguments{"x-message-deduplication": true}
	maps.Copy(args, more)
	return args
}

func windowOf(top *Topology, name string) queue.Deduplication {
	return top.Settings(top.Queue(DefaultVHost, name)).Deduplication
}

func TestDeduplicationArgumentsAndPolicies(t *testing.T) {
	top := New()
	must(t, top, durable("plain", nil), durable("default", deduplicating(nil)), ofStream(deduplicating(nil)),
		durable("q", deduplicating(Arguments{"x-cache-ttl": "1000", "x-cache-size": int16(50), "x-deduplication-header": "key", "x-cache-persistence": "disk"})))
	operator := setPolicy("o", "^q$", policy.Queues, map[string]any{"cache-size": int64(70), "cache-ttl": int64(9000)})
	operator.Operator = true
	for i, step := range []struct {
		command Command
		queue   string
		want    queue.Deduplication
	}{
		{durable("plain", nil), "plain", queue.Deduplication{}},
		{durable("default", nil), "default", defaultWindow},
		{setPolicy("p", "^q$", policy.All, map[string]any{"x-cache-size": 100.0}), "q", queue.Deduplication{TTL: 1000, Size: 100, Header: "key"}},
		{operator, "q", queue.Deduplication{TTL: 1000, Size: 70, Header: "key"}},
		{setPolicy("p", "^q$", policy.All, map[string]any{"message-deduplication": false}), "q", queue.Deduplication{}},
		{setPolicy("p", "", policy.All, map[string]any{"x-message-deduplication": true}), "plain", defaultWindow},
		{ReviseQueue{durable("default", Arguments{"x-cache-size": int32(5)}).Queue}, "default", queue.Deduplication{TTL: defaultWindow.TTL, Size: 5}},
	} {
		must(t, top, step.command)
		if windowOf(top, step.queue) != step.want {
			t.Errorf("step %d: %+v, want %+v", i, windowOf(top, step.queue), step.want)
		}
	}
	if x := top.DeduplicatingExchanges(); len(x) != 0 {
		t.Errorf("a policy for all objects made exchanges deduplicate: %v", x)
	}
}

func TestInvalidDeduplicationIsRefused(t *testing.T) {
	top := New()
	must(t, top, durable("plain", nil), durable("q", deduplicating(nil)), durable("q", Arguments{"x-message-deduplication": "true"}))
	for i, c := range []Command{
		durable("new", Arguments{"x-message-deduplication": "yes"}),
		durable("new", deduplicating(Arguments{"x-cache-size": int32(0)})),
		durable("new", deduplicating(Arguments{"x-cache-size": int32(queue.MaxDeduplicationSize + 1)})),
		durable("new", deduplicating(Arguments{"x-cache-ttl": int64(queue.MaxDeduplicationTTL + 1)})),
		durable("new", deduplicating(Arguments{"x-deduplication-header": true})),
		ofType("new", Deduplicating, Arguments{"x-cache-ttl": "soon"}),
		ofType("new", Deduplicating, Arguments{"x-cache-persistence": "tape"}),
		setPolicy("p", "", policy.All, map[string]any{"cache-ttl": int64(-1)}),
		durable("plain", deduplicating(nil)),
		durable("q", Arguments{"x-message-deduplication": false}),
		durable("q", deduplicating(Arguments{"x-cache-size": int32(1)})),
	} {
		if _, err := top.Apply(c); !errors.Is(err, ErrPreconditionFailed) {
			t.Errorf("command %d: %v", i, err)
		}
	}
}

func TestExchangeRedeclareRejectsDifferentDeduplicationSettings(t *testing.T) {
	top := atLevel(level.Second)
	must(t, top, exchange("old", Fanout))
	top.SetLevel(level.Third)
	size := Arguments{"x-cache-size": int32(5)}
	must(t, top, exchange("plain", Fanout), ofType("argument", Fanout, deduplicating(size)), ofType("type", Deduplicating, size),
		ofType("old", Fanout, deduplicating(nil)), ofType("plain", Fanout, size), exchange("argument", Fanout),
		exchange("type", Deduplicating), ofType("type", Deduplicating, deduplicating(Arguments{"x-cache-size": "5"})))
	for i, c := range []Command{
		ofType("plain", Fanout, deduplicating(nil)),
		ofType("argument", Fanout, Arguments{"x-message-deduplication": false}),
		ofType("argument", Fanout, deduplicating(Arguments{"x-cache-size": int32(6)})),
		ofType("type", Deduplicating, Arguments{"x-cache-ttl": int32(1)}),
		ofType("type", Deduplicating, Arguments{"x-message-deduplication": false}),
		ofType("new", Deduplicating, Arguments{"x-message-deduplication": false}),
	} {
		if _, err := top.Apply(c); !errors.Is(err, ErrPreconditionFailed) {
			t.Errorf("command %d: %v", i, err)
		}
	}
}

func TestExistingQueuesAndExchangesMustOptInToDeduplicationAfterAnUpgrade(t *testing.T) {
	top := atLevel(level.Second)
	odd := deduplicating(Arguments{"x-cache-size": "many"})
	must(t, top, durable("old", odd), durable("plain", nil), ofType("old", Fanout, odd))
	optIn := setPolicy("p", "^old$", policy.All, map[string]any{"message-deduplication": true})
	for _, c := range []Command{optIn, exchange("x", Deduplicating), ofType("x", Delayed, Arguments{"x-delayed-type": Deduplicating})} {
		if _, err := top.Apply(c); !errors.Is(err, ErrPreconditionFailed) {
			t.Errorf("%+v at level 2: %v", c, err)
		}
	}
	expect := func(when string, want queue.Deduplication) {
		t.Helper()
		at := top.Level()
		restored, err := RestoreTopology(top.AppendSnapshot(nil))
		if err != nil {
			t.Fatal(err)
		}
		restored.SetLevel(at)
		for _, top := range []*Topology{top, restored} {
			q, x := top.Queue(DefaultVHost, "old"), top.Exchange(DefaultVHost, "old")
			if windowOf(top, "old") != want || x.Deduplication() != want || top.AwaitsOptIn(q) == want.Enabled() || top.ExchangeAwaitsOptIn(x) == want.Enabled() {
				t.Errorf("%s: the queue has %+v and the exchange %+v, want %+v", when, windowOf(top, "old"), x.Deduplication(), want)
			}
		}
	}
	expect("at level 2", queue.Deduplication{})
	if changes := top.SetLevel(level.Third); len(changes) != 0 {
		t.Errorf("level 3 changes %v", changes)
	}
	expect("at level 3", queue.Deduplication{})
	must(t, top, durable("old", odd), durable("old", nil), durable("plain", odd), ofType("old", Fanout, odd),
		ReviseQueue{durable("old", deduplicating(Arguments{"x-max-length": int32(1)})).Queue},
		setPolicy("p", "^old$", policy.All, map[string]any{"cache-size": int64(5)}))
	expect("after redeclarations and a policy for the size", queue.Deduplication{})
	must(t, top, optIn)
	expect("after the opt-in", defaultWindow)
	must(t, top, ClearPolicy{VHost: DefaultVHost, Name: "p"})
	expect("without the policy", queue.Deduplication{})
	must(t, top, DeleteQueue{VHost: DefaultVHost, Name: "old"}, durable("old", deduplicating(nil)))
	if windowOf(top, "old") != defaultWindow {
		t.Error("a queue that was deleted and declared again does not deduplicate")
	}
}
