package policy

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/queue"
)

func TestDeliveryCountSemantics(t *testing.T) {
	with := func(v any) *Policy { return &Policy{Definition: map[string]any{"delivery-count-semantics": v}} }
	for _, c := range []struct {
		user, operator *Policy
		want           queue.Counting
	}{
		{nil, nil, queue.CountByDefault},
		{with("4.2"), nil, queue.CountReturns},
		{with(4.2), nil, queue.CountReturns},
		{with("4.3"), nil, queue.CountFailures},
		{nil, with("4.2"), queue.CountReturns},
		{with("4.3"), with("4.2"), queue.CountReturns},
	} {
		if got := Settings(queue.Settings{}, map[string]any{"x-queue-type": "quorum"}, c.user, c.operator).Counting; got != c.want {
			t.Errorf("policy %v, operator policy %v: %d, want %d", c.user, c.operator, got, c.want)
		}
	}
	for _, operator := range []bool{false, true} {
		if err := Check(with("4.2"), operator); err != nil {
			t.Error(err)
		}
		for _, bad := range []any{"3.13", true, int64(4), nil, []any{"4.2"}, map[string]any{}} {
			if err := Check(with(bad), operator); err == nil || !strings.Contains(err.Error(), `Must be one of: "4.2", "4.3"`) {
				t.Errorf("%v: %v", bad, err)
			}
		}
	}
	for _, kind := range []Kind{ClassicQueue, QuorumQueue, Stream} {
		if Match([]*Policy{with("4.2")}, kind, "q") == nil {
			t.Errorf("the key keeps its policy from queues of kind %d", kind)
		}
	}
}
