//go:build long

package kubernetes

import (
	"context"
	"testing"

	"github.com/warrenmq/warren/test/proof/traffic"
)

const (
	// host is the DNS name of the chart's client Service.
	host = "warren.default.svc.cluster.local"
	// more is the number of new confirms required after each step.
	more = 200
)

// clients is a set of publishers and consumers that run until stopped.
type clients struct{ *traffic.Clients }

func workAt(ctx context.Context, t *testing.T, address string) clients {
	c := clients{traffic.Work(ctx, address, queue)}
	t.Cleanup(c.Stop)
	c.Watch()
	c.goOn(ctx, t, "an installation")
	return c
}

// goOn waits until clients make progress after a step, and logs the longest interruption.
func (c clients) goOn(ctx context.Context, t *testing.T, step string) {
	t.Helper()
	if err := c.MoreConfirmed(ctx, more); err != nil {
		t.Fatalf("after %s: %v", step, err)
	}
	t.Logf("after %s: confirms paused for %.1f s at most", step, c.LongestGap().Seconds())
	c.Watch()
}

// end stops the clients once every confirmed message has been delivered.
func (c clients) end(ctx context.Context, t *testing.T) {
	t.Helper()
	if err := c.Drain(ctx); err != nil {
		t.Error(err)
	}
	t.Logf("%+v", c.Count())
}
