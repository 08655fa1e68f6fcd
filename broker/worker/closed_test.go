package worker

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/topology"
)

func TestClosedClusterRunsNoWorkers(t *testing.T) {
	withSupervisor(t, func(t *testing.T, f *fixture) {
		setClosed := func(reason string) {
			f.closed.Store(&reason)
			f.supervisor.Recheck()
		}
		f.run = func(ctx context.Context, h *Handle) error {
			h.Running()
			<-ctx.Done()
			if !errors.Is(context.Cause(ctx), ErrShutdown) {
				t.Errorf("the worker has time to linger or to clean up: %v", context.Cause(ctx))
			}
			return h.Save(context.WithoutCancel(ctx), []byte("last"))
		}
		f.define(set("s", "first"))
		f.assignTo(self)
		f.expect("start")

		setClosed("standby")
		f.wait(time.Second)
		f.expect(errClosed.Error())
		f.expectStatus(Paused, "standby")
		if got := f.checkpoint(); got != "last" {
			t.Errorf("the checkpoint is %q", got)
		}
		calls := f.calls.Load() + f.batches.Load()
		if f.wait(time.Minute); f.calls.Load()+f.batches.Load() != calls {
			t.Error("the supervisor of a closed cluster is not idle")
		}

		setClosed("")
		f.wait(time.Second)
		f.expect("start")

		f.closed.Store(new("standby")) // the supervisor learns of both changes at once
		f.define(topology.ClearParameter{VHost: "/", Component: topology.ShovelComponent, Name: "s"})
		f.wait(time.Second)
		f.expect(errClosed.Error())
	})
}
