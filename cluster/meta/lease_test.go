package meta

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/internal/testtier"
	"github.com/warrenmq/warren/internal/wait"
	pb "github.com/warrenmq/warren/proto"
)

func threeNodes(c *simCluster) {
	c.startThreeVoters(nil)
	time.Sleep(5 * time.Second)
}

// cutOff cuts all links of n. Unlike isolate, it does not touch the other links, so the majority commits without delay.
func (c *simCluster) cutOff(n *simNode) {
	for _, other := range c.list() {
		if other == n {
			continue
		}
		c.mu.Lock()
		c.cut[[2]string{n.id(), other.id()}], c.cut[[2]string{other.id(), n.id()}] = true, true
		c.mu.Unlock()
		n.transport.Disconnect(other.transport.LocalAddr())
		other.transport.Disconnect(n.transport.LocalAddr())
	}
}

// useLease keeps a node's lease in use until the returned function is called.
func useLease(t *testing.T, n *simNode) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	lease := n.running().Lease()
	must(t, lease.Await(ctx, time.Now()))
	var user sync.WaitGroup
	user.Go(func() {
		for ctx.Err() == nil {
			lease.Await(ctx, time.Now())
			wait.Sleep(ctx, 50*time.Millisecond)
		}
	})
	return func() { cancel(); user.Wait() }
}

// Every lease holder has all changes acknowledged by Apply, despite random partitions and incorrect gossip.
func TestNodeHoldsAMetadataLeaseOnlyIfItHasEveryAcknowledgedChange(t *testing.T) {
	for seed := range testtier.Size[uint64](1, 3) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			simulate(t, func(t *testing.T, c *simCluster) {
				threeNodes(c)
				c.setLatency(10 * time.Millisecond)
				defer time.Sleep(time.Second) // let delayed lease renewals finish before the test ends
				defer c.setLatency(0)
				for _, n := range c.list() {
					defer useLease(t, n)()
				}
				rng := rand.New(rand.NewPCG(seed, 1))
				acknowledged, behind := 0, 0
				for round := range 40 {
					c.isolate()
					time.Sleep(time.Duration(rng.IntN(5)) * time.Second)
					if rng.IntN(4) == 0 {
						c.cutRandomly(rng, 0.3)
					} else {
						c.cutOff(c.list()[rng.IntN(3)])
					}
					time.Sleep(time.Duration(rng.IntN(3)) * 200 * time.Millisecond)
					name := fmt.Sprint("q", round)
					if _, err := c.list()[rng.IntN(3)].running().Apply(t.Context(), declare(name)); err != nil {
						continue
					}
					acknowledged++
					for _, n := range c.list() {
						leased := n.running().Lease().Covers(time.Now())
						if n.has(name) {
							continue
						}
						behind++
						if leased {
							t.Fatalf("%s has a lease but lacks %s", n.id(), name)
						}
					}
				}
				if acknowledged < 10 || behind < 5 {
					t.Errorf("the schedule shows too little: %d changes acknowledged, a node behind %d times", acknowledged, behind)
				}
			})
		})
	}
}

// Once a read has returned an in-flight change, no later read on another node may return older state.
func TestReadWaitsForLaggingLeaseHolders(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		threeNodes(c)
		leader, stale := c.leader(), c.follower()
		defer useLease(t, stale)()
		c.cutOff(stale)
		if _, _, err := leader.running().Propose(t.Context(), declare("q")); err != nil {
			t.Fatal(err)
		}
		if !stale.running().Lease().Covers(time.Now()) {
			t.Fatal("the isolated node lost its lease too early for this test")
		}
		must(t, leader.running().Lease().AwaitVisible(t.Context()))
		if stale.running().Lease().Covers(time.Now()) {
			t.Error("the isolated node still has a lease")
		}
	})
}

func TestAChangeIsNotAcknowledgedWhenItsCallerGivesUpWaiting(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		threeNodes(c)
		leader, stale := c.leader(), c.follower()
		defer useLease(t, stale)()
		c.cutOff(stale)
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		if _, err := leader.running().Apply(ctx, declare("q")); !errors.Is(err, ErrUnavailable) {
			t.Errorf("got %v, want ErrUnavailable", err)
		}
	})
}

func TestMetadataLeaseLastsLongEnoughForALeaderFailover(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		threeNodes(c)
		follower := c.follower()
		defer useLease(t, follower)()
		time.Sleep(time.Second + leaseRenewal - time.Millisecond)
		c.leader().stop()
		if !follower.running().Lease().Covers(time.Now().Add(600 * time.Millisecond)) {
			t.Error("the lease ends before a failover can complete")
		}
	})
}

func TestStoppedNodeDelaysMetadataChangesOnlyUntilItsLeaseExpires(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		threeNodes(c)
		down := c.follower()
		useLease(t, down)()
		down.stop()
		if _, err := c.leader().running().Apply(t.Context(), declare("first")); err != nil {
			t.Fatal(err)
		}
		time.Sleep(leaseBound)
		for i, n := range c.list() {
			if n == down {
				continue
			}
			began := time.Now()
			if _, err := n.running().Apply(t.Context(), declare(fmt.Sprint("q", i))); err != nil || time.Since(began) > 100*time.Millisecond {
				t.Errorf("through %s: %v after %v", n.id(), err, time.Since(began))
			}
		}
	})
}

func TestIsolatedNodeGetsNoMetadataLeaseUntilItReconnects(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		threeNodes(c)
		n := c.follower()
		lease := n.running().Lease()
		c.isolate(n)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if err := lease.AwaitUnlessOffline(ctx, time.Now()); err != nil {
			t.Errorf("AwaitUnlessOffline: %v", err)
		}
		if err := lease.Await(ctx, time.Now()); !errors.Is(err, ErrUnavailable) {
			t.Errorf("Await: got %v, want ErrUnavailable", err)
		}
		if !n.running().Status().LeaseFailing {
			t.Error("the status does not show the failure")
		}
		c.isolate()
		eventually(t, 20*time.Second, "a lease", func() bool { return lease.Covers(time.Now()) && !n.running().Status().LeaseFailing })
	})
}

func TestAnUnusedLeaseIsNotRenewed(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		threeNodes(c)
		lease := c.follower().running().Lease()
		useLease(t, c.follower())()
		time.Sleep(leaseIdle + 2*leaseBound)
		if lease.Covers(time.Now()) {
			t.Error("an idle node keeps renewing its lease")
		}
		if err := lease.Await(t.Context(), time.Now()); err != nil {
			t.Error(err)
		}
	})
}

func TestAChangeWaitsForTheLeaseOfAForgottenNode(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		threeNodes(c)
		leader, forgotten := c.leader().running(), c.follower()
		defer useLease(t, forgotten)()
		c.cutOff(forgotten)
		if out := leader.proposer.propose(t.Context(), &pb.MetaCommand{Body: &pb.MetaCommand_Forget{Forget: forgotten.id()}}); out.err != nil {
			t.Fatal(out.err)
		}
		if _, err := leader.Apply(t.Context(), declare("q")); err != nil {
			t.Fatal(err)
		}
		if forgotten.running().Lease().Covers(time.Now()) {
			t.Error("the forgotten node has a lease but lacks the queue")
		}
	})
}

func TestIdleNodeCanAcquireALeaseAfterAPartitionHeals(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		threeNodes(c)
		n := c.follower()
		c.isolate(n)
		if err := n.running().Current(t.Context()); err == nil {
			t.Fatal("an isolated node completed a read barrier")
		}
		c.isolate()
		time.Sleep(time.Minute)
		lease, now := n.running().Lease(), time.Now()
		if err := lease.AwaitUnlessOffline(t.Context(), now); err != nil || !lease.Covers(now) {
			t.Errorf("proceeded without a lease (error: %v)", err)
		}
	})
}
