package core_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/wait"
)

// contendedDefinitions simulates an overloaded CPU: each change gets slower as more changes run at once.
type contendedDefinitions struct {
	core.Definitions
	running, timeouts atomic.Int64
}

func (d *contendedDefinitions) Apply(ctx context.Context, c topology.Command) (topology.Result, error) {
	defer d.running.Add(-1)
	wait.Sleep(ctx, time.Duration(d.running.Add(1))*15*time.Millisecond)
	if ctx.Err() != nil {
		d.timeouts.Add(1)
		return topology.Result{}, ctx.Err()
	}
	return d.Definitions.Apply(ctx, c)
}

func TestAStormOfDeclaresAndCleanupsMissesNoDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := coretest.New(t).Config()
		definitions := &contendedDefinitions{Definitions: cfg.Definitions}
		cfg.Definitions, cfg.CallTimeout = definitions, 2*time.Second
		broker := coretest.Run(t, cfg)
		var clients []*core.Client
		var running sync.WaitGroup
		for i := range 200 {
			c, ctx := coretest.Connect(t, broker, coretest.Conn{})
			clients = append(clients, c)
			running.Go(func() {
				s, err := c.NewSession(ctx, core.SessionOptions{})
				if err == nil {
					_, err = s.DeclareQueue(ctx, core.QueueSpec{Name: fmt.Sprint("q", i), Exclusive: true})
				}
				if err != nil {
					t.Error(err)
				}
			})
		}
		running.Wait()
		for _, c := range clients {
			running.Go(c.DeleteExclusiveQueues)
		}
		running.Wait()
		if n := definitions.timeouts.Load(); n > 0 {
			t.Errorf("%d changes timed out", n)
		}
	})
}
