package core_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/topology"
)

func (f *fixture) changePolicy(c topology.Command) {
	f.Helper()
	result, err := f.backend.Apply(f.ctx, c)
	if err != nil {
		f.Fatal(err)
	}
	f.broker.DefinitionsChanged(result.Changes)
	synctest.Wait()
	if f.client.TakeWake() {
		f.client.Attend(f.ctx)
	}
}

func timeoutPolicy(d time.Duration) topology.Command {
	return topology.SetPolicy{VHost: "/", Policy: policy.Policy{
		Name: "p", Pattern: "q", ApplyTo: "queues", Definition: map[string]any{"consumer-timeout": d.Milliseconds()}}}
}

func TestAChangedTimeoutAppliesToHeldDeliveries(t *testing.T) {
	for name, test := range map[string]struct {
		before, change topology.Command
		arguments      map[string]any
		want           time.Duration
	}{
		"added":        {nil, timeoutPolicy(time.Minute), nil, time.Minute},
		"raised":       {timeoutPolicy(time.Minute), timeoutPolicy(time.Hour), nil, time.Hour},
		"lowered":      {timeoutPolicy(time.Hour), timeoutPolicy(time.Minute), nil, time.Minute},
		"removed":      {timeoutPolicy(time.Minute), topology.ClearPolicy{VHost: "/", Name: "p"}, nil, 30 * time.Minute},
		"own argument": {nil, timeoutPolicy(time.Minute), map[string]any{"x-consumer-timeout": int32(120_000)}, 2 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			withQueue(t, nil, func(f *fixture) {
				if test.before != nil {
					f.changePolicy(test.before)
				}
				f.consume(core.ConsumeOptions{Arguments: test.arguments}).Start()
				f.put("a")
				f.expect("a")
				f.changePolicy(test.change)
				time.Sleep(test.want - time.Second)
				f.expectCancelled()
				time.Sleep(time.Second)
				f.expectCancelled(core.ErrAckTimeout)
			})
		})
	}
}
