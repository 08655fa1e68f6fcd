package quota

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/topology"
)

var shop, alice = Tenant{Name: "shop"}, Tenant{User: true, Name: "alice"}

// testCluster is three limiters that exchange reports in virtual time. All messages go to one group.
type testCluster struct {
	t       *testing.T
	ctx     context.Context
	running sync.WaitGroup
	nodes   [3]*Limiter
	cut     [3]atomic.Bool
	leader  atomic.Int32 // index of the group's leader, or -1 if there is no leader
	stored  atomic.Uint64
}

func withCluster(t *testing.T, run func(c *testCluster)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		c := &testCluster{t: t, ctx: ctx, nodes: [3]*Limiter{NewLimiter(), NewLimiter(), NewLimiter()}}
		defer c.running.Wait()
		defer cancel()
		c.running.Go(func() {
			for ctx.Err() == nil {
				time.Sleep(Interval)
				c.exchange()
			}
		})
		run(c)
	})
}

func (c *testCluster) exchange() {
	for i, from := range c.nodes {
		stored := make(map[uint64]map[Tenant]uint64)
		if int(c.leader.Load()) == i {
			stored[1] = map[Tenant]uint64{shop: c.stored.Load(), alice: c.stored.Load()}
		}
		report := from.Tick(stored, map[uint64]bool{1: true})
		for j, to := range c.nodes {
			if i != j && !c.cut[i].Load() && !c.cut[j].Load() {
				to.Receive(fmt.Sprint(i), report)
			}
		}
	}
}

func (c *testCluster) set(t Tenant, name string, limit int64) {
	for _, l := range c.nodes {
		l.Set(t, map[string]int64{name: limit})
	}
}

// client simulates a connection to the virtual host "shop". It publishes until stopped.
type client struct {
	sent  atomic.Int64
	cause atomic.Pointer[Cause] // cause of its last wait
	stop  context.CancelFunc
}

func (c *testCluster) publish(node int, user string, bytes int, pause time.Duration) *client {
	ctx, stop := context.WithCancel(c.ctx)
	k, p := &client{stop: stop}, c.nodes[node].Publisher(shop.Name, user)
	c.running.Go(func() {
		defer p.Cancel()
		for p.Limited() && ctx.Err() == nil {
			for w := p.Admit(bytes, 1); w.Cause != nil; w = p.Admit(bytes, 1) {
				k.cause.Store(w.Cause)
				var retry <-chan time.Time
				if w.Retry > 0 {
					retry = time.After(w.Retry)
				}
				select {
				case <-w.Ready:
				case <-retry:
				case <-ctx.Done():
					return
				}
			}
			k.sent.Add(1)
			c.stored.Add(uint64(bytes))
			time.Sleep(pause)
		}
	})
	return k
}

// flood starts a client that publishes as fast as possible. Each message takes a small amount of virtual time.
func (c *testCluster) flood(node int, user string, bytes int) *client {
	return c.publish(node, user, bytes, 10*time.Microsecond)
}

// expectRates waits until the nodes' shares of the quota have converged. It then checks each client's message rate, within 10%.
func (c *testCluster) expectRates(want map[*client]float64) {
	c.t.Helper()
	time.Sleep(2 * time.Second)
	before := make(map[*client]int64)
	for k := range want {
		before[k] = k.sent.Load()
	}
	time.Sleep(5 * time.Second)
	for k, rate := range want {
		if got := float64(k.sent.Load()-before[k]) / 5; got < 0.9*rate || got > 1.1*rate {
			c.t.Errorf("%v messages per second, want %v", got, rate)
		}
	}
}

func TestRateQuotaIsSplitAcrossNodesByDemand(t *testing.T) {
	withCluster(t, func(c *testCluster) {
		c.set(shop, topology.MaxPublishRate, 600)
		a := c.flood(0, "bob", 1)
		c.expectRates(map[*client]float64{a: 600})
		light := c.publish(1, "bob", 1, 10*time.Millisecond)
		c.expectRates(map[*client]float64{a: 500, light: 100})
		if cause := light.cause.Load(); cause != nil {
			c.t.Errorf("a publisher below its share waited: %s", cause.Reason)
		}
		light.stop()
		b, d := c.flood(1, "bob", 1), c.flood(2, "bob", 1)
		c.expectRates(map[*client]float64{a: 200, b: 200, d: 200})
		if u := c.nodes[0].Usage(shop); len(u) != 1 || u[0].Limit != 600 || u[0].Used < 570 || u[0].Used > 630 {
			c.t.Errorf("usage: %+v", u)
		}
		neighbor := c.flood(0, "bob", 1)
		c.expectRates(map[*client]float64{a: 150, neighbor: 150, b: 150, d: 150})
		c.cut[2].Store(true)
		c.expectRates(map[*client]float64{a: 200, neighbor: 200, b: 200, d: 600})
	})
}

func TestUserRateQuotaDoesNotDelayOtherUsers(t *testing.T) {
	withCluster(t, func(c *testCluster) {
		c.set(shop, topology.MaxPublishRate, 300)
		c.set(alice, topology.MaxPublishByteRate, 5000)
		limited, other := c.flood(0, "alice", 100), c.flood(0, "bob", 100)
		c.expectRates(map[*client]float64{limited: 50, other: 250})
		if got, want := other.cause.Load().Reason, "quota max-publish-rate (300) of vhost 'shop' is reached"; got != want {
			c.t.Errorf("the reason is %q, want %q", got, want)
		}
	})
}

func TestLargeMessageIsAdmittedAndChargedToTheQuota(t *testing.T) {
	withCluster(t, func(c *testCluster) {
		c.set(shop, topology.MaxPublishByteRate, 100)
		k := c.flood(0, "bob", 1000)
		expect := func(after time.Duration, sent int64) {
			c.t.Helper()
			time.Sleep(after)
			synctest.Wait()
			if k.sent.Load() != sent {
				c.t.Errorf("%d messages passed, want %d", k.sent.Load(), sent)
			}
		}
		expect(0, 1)
		expect(9*time.Second, 1)
		expect(2*time.Second, 2)
		c.set(shop, topology.MaxPublishByteRate, 0)
		expect(2*time.Minute, 2)
		c.set(shop, topology.MaxPublishByteRate, 200)
		expect(0, 3)
		expect(time.Second, 3)
		c.set(shop, topology.MaxPublishByteRate, -1)
		expect(0, 4)
	})
}

func TestStorageQuotaIsExceededByAtMostOneMessagePerNode(t *testing.T) {
	const limit, size = 100_000, 700
	for _, tenant := range []Tenant{shop, alice} {
		withCluster(t, func(c *testCluster) {
			c.set(tenant, topology.MaxStoredBytes, limit)
			var clients []*client
			for i := range 6 {
				clients = append(clients, c.flood(i%3, "alice", size))
			}
			expectFull := func() {
				c.t.Helper()
				time.Sleep(10 * time.Second)
				if got := c.stored.Load(); got < limit || got >= limit+3*size {
					c.t.Errorf("%v stores %d bytes", tenant, got)
				}
				for _, k := range clients {
					if cause := k.cause.Load(); !cause.Full {
						c.t.Errorf("%v: a client is not blocked: %+v", tenant, cause)
					}
				}
			}
			expectFull()
			c.leader.Store(-1) // a leaderless group's bytes still count
			expectFull()
			c.leader.Store(1) // the bytes are not counted twice under a new leader
			c.stored.Store(limit / 4)
			expectFull()
		})
	}
}

// The groups of a moving queue report at different moments, so for a short time both may count the queue, or neither.
func TestAMoveNeitherOpensAFullStorageQuotaNorKeepsOneClosed(t *testing.T) {
	l, groups := NewLimiter(), map[uint64]bool{1: true, 2: true}
	l.Set(shop, map[string]int64{topology.MaxStoredBytes: 100})
	report := func(group, bytes uint64) bool {
		l.Receive(fmt.Sprint(group), Report{Stored: map[uint64]map[Tenant]uint64{group: {shop: bytes}}})
		p := l.Publisher(shop.Name, "")
		return p.Limited() && p.Admit(0, 1).Cause == nil
	}
	wait := func(intervals int) {
		for range intervals {
			l.Tick(nil, groups)
		}
	}
	report(1, 100)
	wait(10)
	early := report(1, 0)
	wait(2)
	if early || report(1, 0) || report(2, 100) {
		t.Error("a message is admitted before the target has reported the queue")
	}
	report(2, 60)
	wait(10)
	if report(1, 60); !report(2, 0) {
		t.Error("a queue that was counted twice still blocks publishers")
	}
}

func TestCanceledPublishesDoNotConsumeTheRateQuota(t *testing.T) {
	withCluster(t, func(c *testCluster) {
		c.set(shop, topology.MaxPublishRate, 10)
		var clients []*client
		for range 4 {
			clients = append(clients, c.flood(0, "bob", 1))
		}
		time.Sleep(time.Second)
		for _, k := range clients[1:] {
			k.stop()
		}
		c.expectRates(map[*client]float64{clients[0]: 10})
	})
}

func TestBlockedReasonFitsInAShortString(t *testing.T) {
	if reason := newCause(Tenant{Name: strings.Repeat("é", 200)}, storedBytes, 1<<63-1, false).Reason; len(reason) > 255 {
		t.Errorf("%d bytes: %s", len(reason), reason)
	}
}

func TestOtherTenantsAreNotLimited(t *testing.T) {
	l := NewLimiter()
	p := l.Publisher("other", "bob")
	l.Set(shop, map[string]int64{topology.MaxPublishRate: 0})
	l.Set(Tenant{Name: "other"}, map[string]int64{topology.MaxQueues: 1, topology.MaxStoredBytes: -1})
	if p.Limited() || len(l.Tenants()) != 1 {
		t.Errorf("limited: %v, tenants: %v", p.Limited(), l.Tenants())
	}
}
