//go:build long

package kubernetes

import (
	"context"
	"errors"
	"testing"

	"github.com/warrenmq/warren/test/chaos/workload"
)

const (
	// host is the DNS name of the chart's client Service.
	host = "warren.default.svc.cluster.local"
	// more is the number of new confirms required after each step.
	more = 200
)

// clients is a set of publishers and consumers that run until stopped.
type clients struct{ *workload.Flow }

func workAt(ctx context.Context, t *testing.T, address string) clients {
	c := clients{workload.NewFlow([]string{address}, workload.FlowConfig{Queue: queue, Rate: 200, Window: 100, Size: 128})}
	t.Cleanup(func() {
		if err := c.Finish(); err != nil {
			t.Error(err)
		}
	})
	c.Publish(ctx, 0)
	c.Consume(ctx, 0)
	c.goOn(ctx, t, "an installation")
	return c
}

// goOn waits until clients make progress after a step, and logs the longest interruption.
func (c clients) goOn(ctx context.Context, t *testing.T, step string) {
	t.Helper()
	if err := c.AwaitConfirms(ctx, more); err != nil {
		t.Fatalf("after %s: %v", step, err)
	}
	t.Logf("after %s: confirms paused for %.1f s at most", step, c.LongestGap().Seconds())
}

// end stops the clients once every confirmed message has been delivered.
func (c clients) end(ctx context.Context, t *testing.T) {
	t.Helper()
	if err := errors.Join(c.Drain(ctx), c.Finish()); err != nil {
		t.Error(err)
	}
	t.Logf("%+v", c.Count())
}
