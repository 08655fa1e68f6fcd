package core_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/quota"
	"github.com/warrenmq/warren/broker/topology"
)

// obstacle simulates a full publish buffer, an alarm or a missing lease until the channel is closed.
type obstacle chan struct{}

func (o obstacle) gone() bool {
	select {
	case <-o:
		return true
	default:
		return false
	}
}

func (o obstacle) Await(ctx context.Context, _ time.Time) error {
	select {
	case <-o:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (o obstacle) AwaitCapacity(ctx context.Context, _ []queue.ID, _ int, _ bool) error {
	return o.Await(ctx, time.Time{})
}

// HasCapacity always returns false, as if other publishers kept the buffer full.
func (o obstacle) HasCapacity([]queue.ID, *queue.Message) bool { return false }

func (o obstacle) Blocked([]queue.ID) (string, <-chan struct{}, bool) {
	return "low on memory", o, !o.gone()
}

// lostLease is a Lease that is valid until its "lost" flag is set.
type lostLease struct {
	obstacle
	lost *bool
}

func (l lostLease) Covers(time.Time) bool                                     { return !*l.lost || l.gone() }
func (l lostLease) AwaitUnlessOffline(ctx context.Context, t time.Time) error { return l.Await(ctx, t) }
func (l lostLease) AwaitVisible(context.Context) error                        { return nil }

// link publishes to q with a Waiter.
type link struct {
	*fixture
	waiter *core.Waiter
	woken  chan struct{}
}

func (f *fixture) link() link {
	woken := make(chan struct{}, 8)
	return link{f, f.session.NewWaiter(func() { woken <- struct{}{} }), woken}
}

func (l link) route(want error) {
	l.Helper()
	p := core.Publication{Message: queue.Message{RoutingKey: "q", Body: []byte("body")}, Reliable: true, Waiter: l.waiter}
	if err := l.session.Route(l.ctx, &p); !errors.Is(err, want) {
		l.Fatalf("Route: %v, want %v", err, want)
	}
	synctest.Wait()
}

func TestNonBlockingPublisherIsWokenWhenItCanPublishAgain(t *testing.T) {
	guest := quota.Tenant{User: true, Name: "guest"}
	for _, cause := range []string{"capacity", "alarm", "lease", "quota"} {
		t.Run(cause, func(t *testing.T) {
			var o obstacle
			var quotas *quota.Limiter
			leaseLost := false
			withQueue(t, func(cfg *core.Config) {
				o, quotas = make(obstacle), quota.NewLimiter()
				switch cfg.Quotas = quotas; cause {
				case "capacity":
					cfg.Capacity = o
				case "alarm":
					cfg.Alarms = o
				case "lease":
					cfg.Lease = lostLease{o, &leaseLost}
				case "quota":
					quotas.Set(guest, map[string]int64{topology.MaxStoredBytes: 10})
					for range 2 {
						quotas.Tick(map[uint64]map[quota.Tenant]uint64{quota.LocalGroup: {guest: 10}}, nil)
					}
				}
			}, func(f *fixture) {
				leaseLost = true
				l, closed := f.link(), f.link()
				l.route(core.ErrWouldWait)
				l.route(core.ErrWouldWait)
				closed.route(core.ErrWouldWait)
				closed.waiter.Close()
				time.Sleep(time.Second)
				if state := f.broker.Connections("")[0].State; len(l.woken) != 0 || l.waiter.Alarm() != (cause == "alarm") || (state == "running" && (cause == "alarm" || cause == "quota")) {
					f.Errorf("woken %d times, alarm %v, state %s", len(l.woken), l.waiter.Alarm(), state)
				}
				close(o)
				if cause == "quota" {
					quotas.Set(guest, map[string]int64{topology.MaxStoredBytes: 100})
				}
				<-l.woken
				l.route(nil)
				if len(closed.woken) != 0 {
					f.Error("a closed waiter was woken")
				}
			})
		})
	}
}

func TestNonBlockingPublisherTimesOutWaitingForTheLease(t *testing.T) {
	lost := false
	withQueue(t, func(cfg *core.Config) { cfg.Lease = lostLease{make(obstacle), &lost} }, func(f *fixture) {
		lost = true
		l := f.link()
		l.route(core.ErrWouldWait)
		<-l.woken
		l.route(core.ErrNoLease)
		l.route(core.ErrNoLease) // right after a timeout, the next message fails without waiting
		time.Sleep(time.Second)
		l.route(core.ErrWouldWait)
		f.session.Close()
	})
}

// A link waits for a quota while its connection is too busy to retry the publish. The link's place in the wait queue must not block other
// publishers, including those on the same connection.
func TestRateLimitedLinkDoesNotBlockOtherPublishers(t *testing.T) {
	withQueue(t, func(cfg *core.Config) {
		cfg.Quotas = quota.NewLimiter()
		cfg.Quotas.Set(quota.Tenant{User: true, Name: "guest"}, map[string]int64{topology.MaxPublishRate: 1})
	}, func(f *fixture) {
		l := f.link()
		l.route(nil)
		l.route(core.ErrWouldWait)
		began := time.Now()
		ctx, cancel := context.WithTimeout(f.ctx, time.Minute)
		defer cancel()
		if err := f.session.Route(ctx, &core.Publication{Message: queue.Message{RoutingKey: "q"}}); err != nil {
			f.Fatalf("a publish behind the link: %v", err)
		}
		if waited := time.Since(began); waited < 1500*time.Millisecond {
			f.Errorf("two messages were admitted in %v", waited)
		}
		<-l.woken
		l.route(nil) // succeeds, because the background wait has already charged the quota
		l.route(core.ErrWouldWait)
		l.waiter.Close()
	})
}
