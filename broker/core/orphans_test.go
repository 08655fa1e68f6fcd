package core_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/topology"
)

func TestRetriedDeletionsDoNotDelayStopping(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backend := coretest.New(t)
		backend.OnApply = func(ctx context.Context, c topology.Command) error {
			if _, ok := c.(topology.DeleteOwned); ok { // the meta group has no majority
				<-ctx.Done()
			}
			return ctx.Err()
		}
		broker, err := core.New(backend.Config())
		if err != nil {
			t.Fatal(err)
		}
		stop := coretest.Go(t, broker.Run)
		for i := range 5 {
			c, ctx := coretest.Connect(t, broker, coretest.Conn{})
			s, err := c.NewSession(ctx, core.SessionOptions{})
			if err == nil {
				_, err = s.DeclareQueue(ctx, core.QueueSpec{Name: fmt.Sprint("q", i), Exclusive: true})
			}
			if err != nil {
				t.Fatal(err)
			}
			c.DeleteExclusiveQueues()
		}
		time.Sleep(time.Second)
		began := time.Now()
		stop()
		if took := time.Since(began); took > 0 {
			t.Errorf("the broker took %v to stop", took)
		}
	})
}
