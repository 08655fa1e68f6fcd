package core_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

func TestMandatoryPublishWaitsForAQueueInDoubt(t *testing.T) {
	var doubt atomic.Pointer[topology.Doubt]
	doubt.Store(&topology.Doubt{})
	withQueue(t, func(cfg *core.Config) { cfg.InDoubt = func() topology.Doubt { return *doubt.Load() } }, func(f *fixture) {
		route := func(w *core.Waiter, want error) []queue.ID {
			f.Helper()
			p := core.Publication{Message: queue.Message{RoutingKey: "q"}, Mandatory: true, Waiter: w}
			if err := f.session.Route(f.ctx, &p); !errors.Is(err, want) {
				f.Fatalf("Route: %v, want %v", err, want)
			}
			return p.Route.Queues
		}
		doubt.Store(&topology.Doubt{route(nil, nil)[0]: true})
		route(nil, core.ErrNoLease)

		l := f.link()
		l.route(nil) // not mandatory
		route(l.waiter, core.ErrWouldWait)
		<-l.woken
		route(l.waiter, core.ErrNoLease)

		time.Sleep(time.Second)
		route(l.waiter, core.ErrWouldWait)
		doubt.Store(&topology.Doubt{})
		<-l.woken
		route(l.waiter, nil)
	})
}
