package arguments_test

import (
	"math"
	"testing"

	"github.com/warrenmq/warren/broker/internal/arguments"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

func TestControlsAcceptTheSameValuesAsArgumentsAndPolicyKeys(t *testing.T) {
	for _, c := range policy.Controls() {
		for v, valid := range map[any]bool{int8(1): true, " 1 ": true, float32(1): true, "1.0": true, -1: false, "fast": false, math.NaN(): false, 1e300: false} {
			q := &topology.Queue{Arguments: arguments.Queue.Canonical(topology.Arguments{c.Argument(): v}, nil)}
			if err := arguments.CheckQueue(q, nil); (err == nil) != valid {
				t.Errorf("%s = %v: %v", c.Argument(), v, err)
			}
			p := &policy.Policy{Definition: arguments.Policy(map[string]any{c.Key: v})}
			if err := policy.Check(p, false); (err == nil) != valid || policy.CheckLevel(p, 3) == nil {
				t.Errorf("%s = %v: %v, or accepted at level 3", c.Key, v, err)
			}
		}
		stream := &topology.Queue{Arguments: topology.Arguments{"x-queue-type": "stream", c.Argument(): 1}}
		if err := arguments.CheckQueue(stream, nil); (err == nil) != c.Streams {
			t.Errorf("%s for a stream: %v", c.Argument(), err)
		}
		if got := arguments.Queue.Suggest(c.Key); got != c.Argument() {
			t.Errorf("suggested %q for %q", got, c.Key)
		}
	}
}

func TestTheLowestDeliveryRateWins(t *testing.T) {
	of := func(rate any) *policy.Policy {
		return &policy.Policy{Definition: arguments.Policy(map[string]any{"max-delivery-rate": rate})}
	}
	for source, rates := range map[policy.Source][3]any{policy.Argument: {0.5, 2, 3}, policy.UserPolicy: {2, "0.5", 3}, policy.OperatorPolicy: {2, 0.75, 0.5}} {
		args, user, operator := map[string]any{"x-max-delivery-rate": rates[0]}, of(rates[1]), of(rates[2])
		rate, effects := policy.Settings(queue.Settings{}, args, user, operator).Controls.DeliveryRate, policy.Explain(args, user, operator)
		if rate != 0.5 || len(effects) != 1 || effects[0].Source != source {
			t.Errorf("%v: rate %v, explained as %v", rates, rate, effects)
		}
	}
}

func TestBackoffWithoutAMaximumGrowsToAnHour(t *testing.T) {
	args := map[string]any{"x-delayed-retry-type": "all", "x-delayed-retry-min": 100, "x-delayed-retry-multiplier": 2, "x-delayed-retry-jitter": 0.5}
	s := policy.Settings(queue.Settings{}, args, &policy.Policy{Definition: map[string]any{"delayed-retry-jitter": 0}}, nil)
	if s.RetryMax.N != 3_600_000 || s.Controls != (queue.Controls{RetryMultiplier: 2}) {
		t.Errorf("maximum %d, %+v", s.RetryMax.N, s.Controls)
	}
}

func TestRedeclaringAnotherTimeoutActionGetsAWarning(t *testing.T) {
	q := &topology.Queue{Arguments: topology.Arguments{policy.TimeoutActionArgument: "cancel"}}
	for declared, want := range map[any]int{nil: 0, "cancel": 0, "close": 1} {
		if got := arguments.IgnoredControls(q, topology.Arguments{policy.TimeoutActionArgument: declared}); len(got) != want {
			t.Errorf("%v: got %q, want %d warnings", declared, got, want)
		}
	}
}
