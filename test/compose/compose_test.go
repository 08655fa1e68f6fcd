//go:build long

// Package compose runs the Compose file on a real Docker engine. The cluster must form without operator action. Clients connect through the
// load balancer, and must lose no confirmed message when nodes are killed or partitioned.
package compose

import (
	"context"
	"testing"
	"time"

	"github.com/warrenmq/warren/test/chaos/workload"
)

const (
	limit = 8 * time.Minute // the test takes 1 to 2 minutes on an idle machine
	queue = "orders"
	// more is the number of new messages that must be confirmed during each fault.
	more = 200
)

func TestNothingConfirmedIsLost(t *testing.T) {
	engine(t)
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	begin := time.Now()
	p := up(ctx, t)
	t.Logf("up after %.0f s", time.Since(begin).Seconds())
	p.monitors(ctx, t)
	p.manages(ctx, t)
	declare(ctx, t, p.amqp)

	clients := workload.NewFlow([]string{p.amqp}, workload.FlowConfig{Queue: queue, Rate: 200, Window: 100, Size: 128})
	t.Cleanup(func() {
		if err := clients.Finish(); err != nil {
			t.Error(err)
		}
	})
	clients.Publish(ctx, 0)
	clients.Consume(ctx, 0)
	if err := clients.AwaitConfirms(ctx, more); err != nil {
		t.Fatal(err)
	}
	for _, node := range nodes {
		id, network := p.ids[node], p.name+"_default"
		for _, fault := range []struct{ strike, mend []string }{
			{[]string{"docker", "kill", id}, []string{"docker", "start", id}},
			{[]string{"docker", "network", "disconnect", network, id}, []string{"docker", "network", "connect", "--alias", node, network, id}},
		} {
			struck := time.Now()
			p.must(ctx, t, fault.strike...)
			if err := clients.AwaitConfirms(ctx, more); err != nil {
				t.Fatal(err)
			}
			served := time.Since(struck)
			p.manages(ctx, t)
			p.must(ctx, t, fault.mend...)
			p.whole(ctx, t, node)
			t.Logf("%s, docker %s: %d more confirmed after %.1f s, whole after %.1f s", node, fault.strike[1], more, served.Seconds(), time.Since(struck).Seconds())
		}
	}

	if err := clients.Drain(ctx); err != nil {
		t.Error(err)
	}
	t.Logf("%+v in %.0f s", clients.Count(), time.Since(begin).Seconds())
}

func declare(ctx context.Context, t *testing.T, addr string) {
	t.Helper()
	c, ch, err := workload.OpenChannel(ctx, addr, time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := ch.QueueDeclare(queue, true, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
}
