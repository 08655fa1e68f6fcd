package policy

import (
	"slices"
	"testing"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
)

func TestTheLowerLocalLimitOfAPolicyAndAnOperatorPolicyApplies(t *testing.T) {
	args := of("x-queue-type", "stream", "x-local-max-age", "1s", "x-local-max-length-bytes", int64(1))
	if got := Settings(queue.Settings{}, args, nil, nil).Local; got.Set() {
		t.Errorf("arguments set the local limits %+v", got)
	}
	short := &Policy{Definition: of(LocalMaxAge, "90m", LocalMaxBytes, int64(500))}
	small := &Policy{Definition: of(LocalMaxAge, "1D", LocalMaxBytes, int64(0))}
	for _, c := range []struct {
		user, operator *Policy
		age, bytes     Source
	}{{short, small, UserPolicy, OperatorPolicy}, {small, short, OperatorPolicy, UserPolicy}} {
		if got := Settings(queue.Settings{}, args, c.user, c.operator).Local; got != (queue.LocalLimits{MaxAge: set(90 * 60_000), MaxBytes: set(0)}) {
			t.Errorf("the local limits are %+v", got)
		}
		want := []Effect{{LocalMaxAge, "90m", c.age}, {LocalMaxBytes, int64(0), c.bytes}}
		if got := Explain(args, c.user, c.operator); !slices.Equal(got, want) {
			t.Errorf("the explanation is %v, want %v", got, want)
		}
	}
	if got := Explain(nil, nil, short); len(got) > 0 {
		t.Errorf("a classic queue has the effects %v", got)
	}
}

func TestLocalLimitsNeedLevel5AValidValueAndAStream(t *testing.T) {
	for key, values := range map[string][]any{LocalMaxAge: {"7D", "0D", "7", int64(7)}, LocalMaxBytes: {int64(0), int64(-1), "1GB", 1.5}} {
		p := &Policy{Definition: of(key, values[0])}
		if CheckLevel(p, level.Fourth) == nil || CheckLevel(p, level.Fifth) != nil {
			t.Errorf("%s does not require exactly level 5", key)
		}
		if Match([]*Policy{p}, Stream, "q") == nil || Match([]*Policy{p}, ClassicQueue, "q") != nil || Match([]*Policy{p}, QuorumQueue, "q") != nil {
			t.Errorf("%s does not apply to streams only", key)
		}
		for i, v := range values {
			for _, operator := range []bool{false, true} {
				if err := Check(&Policy{Definition: of(key, v)}, operator); (err == nil) != (i == 0) {
					t.Errorf("%s = %v: %v", key, v, err)
				}
			}
		}
	}
}
