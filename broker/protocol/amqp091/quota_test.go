package amqp091_test

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/quota"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
)

func TestAFullStorageQuotaSendsConnectionBlocked(t *testing.T) {
	var quotas *quota.Limiter
	bubble(t, func(t *testing.T, b *coretest.Broker, _ *core.Broker, c *amqptest.Client) {
		vhost := quota.Tenant{Name: "/"}
		report := func(stored uint64) {
			quotas.Tick(map[uint64]map[quota.Tenant]uint64{quota.LocalGroup: {vhost: stored}}, nil)
		}
		c.Declare(1, &wire.QueueDeclare{Queue: "q"})
		quotas.Set(vhost, map[string]int64{topology.MaxStoredBytes: 10})
		for round := range uint64(2) {
			report(10)
			go fill(c, 1, "q", 0, 1) // in a goroutine, because the pipe is unbuffered
			if m := amqptest.Expect[*wire.ConnectionBlocked](c, 0); m.Reason != "quota max-stored-bytes (10) of vhost '/' is reached" {
				t.Errorf("the reason is %q", m.Reason)
			}
			report(11)
			time.Sleep(time.Hour)
			if ready, _, err := b.Counts(t.Context(), b.Queue("/", "q").ID); err != nil || ready != round {
				t.Errorf("%d messages are ready while the publisher is blocked, want %d: %v", ready, round, err)
			}
			report(0)
			amqptest.Expect[*wire.ConnectionUnblocked](c, 0)
			if ready, _ := c.Counts(1, "q"); uint64(ready) != round+1 {
				t.Errorf("%d messages are ready, want %d", ready, round+1)
			}
		}
	}, func(c *amqptest.Config) {
		quotas = quota.NewLimiter()
		c.Quotas = quotas
	})
}
