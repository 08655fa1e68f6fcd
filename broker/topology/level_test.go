package topology

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/policy"
)

func atLevel(n uint64) *Topology {
	top := New()
	top.SetLevel(n)
	return top
}

// A redeclaration compares the same arguments for each queue type as RabbitMQ 4.2.5 does.
func TestRedeclareComparesTheArgumentsOfTheQueueType(t *testing.T) {
	values := map[string][2]any{
		"x-expires": {int64(1000), int64(2000)}, "x-message-ttl": {int64(1), int64(2)}, "x-dead-letter-exchange": {"a", "b"},
		"x-max-length": {int64(1), int64(2)}, "x-max-length-bytes": {int64(1), int64(2)}, "x-max-priority": {int64(1), int64(2)},
		"x-overflow": {"drop-head", "reject-publish"}, "x-queue-mode": {"lazy", "default"}, "x-queue-version": {int64(1), int64(2)},
		"x-single-active-consumer": {true, false}, "x-queue-master-locator": {"client-local", "min-masters"},
		"x-queue-leader-locator": {"client-local", "balanced"}, "x-dead-letter-strategy": {"at-most-once", "at-least-once"},
		"x-max-in-memory-length": {int64(1), int64(2)}, "x-max-in-memory-bytes": {int64(1), int64(2)},
		"x-quorum-initial-group-size": {int64(1), int64(3)}, "x-delivery-limit": {int64(1), int64(2)}, "x-max-age": {"1h", "2h"},
		segmentSize: {int64(1000), int64(2000)}, "x-initial-cluster-size": {int64(1), int64(3)}, filterSize: {int64(16), int64(32)},
		"x-consumer-timeout": {int64(1), int64(2)}, "x-consumer-disconnected-timeout": {int64(1), int64(2)}, "x-member-placement-tag": {"a", "b"},
		"x-delayed-retry-type": {"all", "failed"}, "x-delayed-retry-min": {int64(1), int64(2)}, "x-delayed-retry-max": {int64(1), int64(2)},
		"x-custom": {"a", "b"},
	}
	const shared = "expires message-ttl dead-letter-exchange max-length max-length-bytes overflow single-active-consumer queue-leader-locator "
	never := strings.Fields("stream-filter-size-bytes consumer-timeout consumer-disconnected-timeout member-placement-tag " +
		"delayed-retry-type delayed-retry-min delayed-retry-max custom")
	for kind, compared := range map[string]string{
		classic: shared + "max-priority queue-mode queue-version queue-master-locator",
		quorum:  shared + "dead-letter-strategy max-in-memory-length max-in-memory-bytes quorum-initial-group-size delivery-limit",
		stream:  "max-length-bytes max-age stream-max-segment-size-bytes initial-cluster-size queue-leader-locator",
	} {
		for _, name := range slices.Sorted(maps.Keys(values)) {
			without := Arguments{queueType: kind}
			with, other := Arguments{queueType: kind, name: values[name][0]}, Arguments{queueType: kind, name: values[name][1]}
			check := func(first, again Arguments, wantRefused bool) {
				top := New()
				if _, err := top.Apply(durable("q", first)); err != nil {
					if slices.Contains(never, name[2:]) {
						t.Errorf("%v: %v", first, err)
					}
					return // the argument is invalid for this queue type
				}
				r, err := top.Apply(durable("q", again))
				if (err != nil) != wantRefused || (err == nil && !sameJSON(r.Queue.Arguments, first)) {
					t.Errorf("%v, then %v: %v, want refused: %v", first, again, err, wantRefused)
				}
			}
			check(without, with, slices.Contains(strings.Fields(compared), name[2:]))
			check(with, other, !slices.Contains(never, name[2:]))
			check(with, without, !slices.Contains(never, name[2:]))
		}
	}
}

func TestRedeclareComparesArgumentsInTypeSpecificOrder(t *testing.T) {
	top := New()
	must(t, top, durable("q", Arguments{queueType: quorum}))
	_, err := top.Apply(durable("q", Arguments{queueType: quorum, "x-message-ttl": int64(1), "x-delivery-limit": int64(1)}))
	if err == nil || !strings.Contains(err.Error(), "'x-delivery-limit'") {
		t.Errorf("got %v, want a refusal of x-delivery-limit", err)
	}
}

func TestEveryQueueTypeCanBeTheDefault(t *testing.T) {
	for _, kind := range []string{classic, quorum, stream} {
		top := New()
		must(t, top, DeclareVHost{VHost: VHost{Name: "new", DefaultQueueType: kind}}, UpdateVHost{VHost: VHost{Name: "/", DefaultQueueType: kind}})
		for _, vhost := range []string{"new", "/"} {
			for want, q := range map[string]Queue{kind: {Name: "durable", Durable: true}, classic: {Name: "temporary", Durable: true, AutoDelete: true}} {
				q.VHost = vhost
				if got := must(t, top, DeclareQueue{Queue: q}, DeclareQueue{Queue: q}).Queue.Type(); got != want {
					t.Errorf("default %s: queue %s has type %s, want %s", kind, q.Name, got, want)
				}
			}
		}
	}
}

// Each command was refused by version 0.1.0, so a replica at level 1 must refuse it too.
func TestLevel1RejectsLevel2Features(t *testing.T) {
	timeout := func(ms int64) Arguments { return Arguments{queueType: quorum, "x-consumer-timeout": ms} }
	for name, c := range map[string]Command{
		"another consumer timeout":   durable("q", timeout(2)),
		"no consumer timeout":        durable("q", Arguments{queueType: quorum}),
		"another placement tag":      ReviseQueue{Queue: durable("q", Arguments{queueType: quorum, "x-member-placement-tag": "ssd"}).Queue},
		"stream with a timeout":      durable("s", Arguments{queueType: stream, "x-consumer-timeout": int64(1)}),
		"new pattern syntax":         SetPolicy{VHost: "/", Policy: policy.Policy{Name: "p", Pattern: "(?x) a", Definition: map[string]any{"max-length": int64(1)}}},
		"new policy key":             SetPolicy{VHost: "/", Policy: policy.Policy{Name: "p", Definition: map[string]any{"delivery-count-semantics": "4.2"}}},
		"new vhost with streams":     DeclareVHost{VHost: VHost{Name: "v", DefaultQueueType: stream}},
		"changed vhost with streams": UpdateVHost{VHost: VHost{Name: "/", DefaultQueueType: stream}},
	} {
		top := atLevel(level.First)
		must(t, top, durable("q", timeout(1)))
		before := string(top.AppendSnapshot(nil))
		_, err := top.Apply(c)
		if !errors.Is(err, ErrPreconditionFailed) || !strings.Contains(err.Error(), "finish upgrading") || string(top.AppendSnapshot(nil)) != before {
			t.Errorf("%s at level 1: %v", name, err)
		}
		top.SetLevel(level.Second)
		if _, err := top.Apply(c); err != nil {
			t.Errorf("%s at level 2: %v", name, err)
		}
	}
}

func TestRaisingTheLevelReevaluatesPolicies(t *testing.T) {
	top := atLevel(level.First)
	limit := SetPolicy{VHost: "/", Policy: policy.Policy{Name: "p", Pattern: "^.$", Definition: map[string]any{"max-length": int64(1)}}}
	must(t, top, limit, durable("a", nil), durable("é", nil))
	twoBytes := top.Queue("/", "é")
	restored, err := RestoreTopology(top.AppendSnapshot(nil))
	if err != nil {
		t.Fatal(err)
	}
	restored.SetLevel(level.First)
	if !top.Settings(twoBytes).MaxLength.Set || !restored.Settings(twoBytes).MaxLength.Set {
		t.Error("at level 1, a dot must match a character")
	}
	changes := top.SetLevel(level.Second)
	if len(changes) != 2 || changes[1].Queue != twoBytes || top.Settings(twoBytes).MaxLength.Set || !top.Settings(top.Queue("/", "a")).MaxLength.Set {
		t.Errorf("at level 2, a dot must match a byte; changes: %+v", changes)
	}
}

func TestQueueTypeName(t *testing.T) {
	for text, want := range map[string]string{"rabbit_quorum_queue": quorum, "rabbit_stream_queue": stream, classic: classic, "rabbit_x_queue": "rabbit_x_queue"} {
		if got := QueueTypeName(text); got != want {
			t.Errorf("QueueTypeName(%q) = %q, want %q", text, got, want)
		}
	}
}
