package topology

import (
	"errors"
	"testing"

	"github.com/warrenmq/warren/broker/level"
)

func TestQuotasNeedLevel3(t *testing.T) {
	for _, name := range Quotas() {
		top, set := New(), SetVHostLimits{VHost: DefaultVHost, Limits: map[string]int64{name: 5, MaxQueues: 1}}
		top.SetLevel(level.Second)
		if _, err := top.Apply(set); !errors.Is(err, ErrPreconditionFailed) || len(top.Limits(DefaultVHost)) > 0 {
			t.Errorf("%s at level 2: %v", name, err)
		}
		top.SetLevel(level.Third)
		if _, err := top.Apply(set); err != nil || top.Limits(DefaultVHost)[name] != 5 {
			t.Errorf("%s at level 3: %v", name, err)
		}
	}
}
