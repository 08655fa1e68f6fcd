//go:build system

package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// slowdowns are the ways to slow a machine down. Each returns a function that restores the machine's speed.
var slowdowns = map[string]func(c *Cluster, i int) (restore func()){
	"disk": func(c *Cluster, i int) func() {
		c.Machines[i].SlowDisk(150 * time.Millisecond)
		return func() { c.Machines[i].SlowDisk(time.Millisecond) }
	},
	"network": func(c *Cluster, i int) func() {
		c.delay(c.Machines[i], 75*time.Millisecond)
		return func() { c.delay(c.Machines[i], linkLatency) }
	},
}

func keepPublishing(publishers []*Script, d time.Duration, sent *[]string) {
	for began := time.Now(); time.Since(began) < d; time.Sleep(200 * time.Millisecond) {
		publishRound(publishers, "q", sent)
	}
}

func TestSlowNodeGivesUpLeadershipAndDoesNotDelayDeclares(t *testing.T) {
	for cause, slowDown := range slowdowns {
		t.Run(cause, func(t *testing.T) {
			directed(t, func(t *testing.T, c *Cluster) {
				slow := slices.IndexFunc(c.Machines, leadsMetaGroup)
				durable(c, "q", slow)
				publishers := publishersOnAllNodes(c)
				var sent []string
				restore := slowDown(c, slow)
				keepPublishing(publishers, 15*time.Second, &sent)
				if c.Leads("q") == slow || leadsMetaGroup(c.Machines[slow]) {
					t.Fatal("the slow node still leads the queue or the meta group")
				}
				if !strings.Contains(c.log.String(), "cause="+cause) {
					t.Error("the log does not name the cause")
				}
				for i := range 15 {
					name, began := fmt.Sprint("x", i), time.Now()
					publishers[c.other(slow)].Must(&wire.ExchangeDeclare{Exchange: name, Type: "direct", Durable: true})
					if took := time.Since(began); i >= 10 && took > 50*time.Millisecond { // early declares wait out the slow node's lease
						t.Errorf("declare %d through a healthy node took %v", i, took)
					}
					publishers[slow].Must(&wire.ExchangeDeclare{Exchange: name, Passive: true}) // the slow node must not serve stale definitions
					publishRound(publishers, "q", &sent)
				}
				restore()
				c.Await(30*time.Second, "leadership returns", c.settled)
				consumer := c.Connect("k", c.Machines[slow])
				consumer.Must(&wire.BasicConsume{Queue: "q", ConsumerTag: "c"})
				expectEachOnce(t, consumer, sent)
			})
		})
	}
}

func TestLeadershipStaysWhenAllNodesAreEquallySlow(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		durable(c, "q", 0)
		publishers, before := publishersOnAllNodes(c), electionsSoFar(c)
		for _, slowDown := range slowdowns {
			restores := []func(){slowDown(c, 0), slowDown(c, 1), slowDown(c, 2)}
			keepPublishing(publishers, 15*time.Second, new([]string))
			for _, restore := range restores {
				restore()
			}
			keepPublishing(publishers, 10*time.Second, new([]string))
		}
		if n := electionsSoFar(c) - before; n > 0 {
			t.Errorf("leadership changed %d times", n)
		}
	})
}

func TestLeadershipAvoidsAFlappingNodeUntilARebalance(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		for i := range c.Machines {
			durable(c, fmt.Sprint("q", i), i)
		}
		for freeze := range 4 {
			resume := c.Pause(2)
			time.Sleep(3500 * time.Millisecond)
			resume()
			time.Sleep(9 * time.Second)
			if returned := c.Leads("q2") == 2; returned != (freeze == 0) {
				t.Fatalf("leadership returned after freeze %d: %v", freeze+1, returned)
			}
		}
		rebalanceAll(t, c.Machines[0])
		mustLead(t, c, "q", 1, 1, 1)
	})
}

// A node that loses packets sees its links fail in turn, and counts each failure against the peer. The freezes give it the same counts.
func TestASlowNodeTransfersLeadershipToAFlappingPeerAsALastChoice(t *testing.T) {
	for _, test := range []struct {
		name                       string
		flapping, drained, leaders []int
	}{
		{name: "one peer is healthy", flapping: []int{1}, leaders: []int{2}},
		{name: "both peers flap", flapping: []int{1, 2}, leaders: []int{1, 2}},
		{name: "the other peer is drained", flapping: []int{1}, drained: []int{2}, leaders: []int{1}},
	} {
		t.Run(test.name, func(t *testing.T) {
			directed(t, func(t *testing.T, c *Cluster) {
				durable(c, "q", 0)
				for _, i := range slices.Repeat(test.flapping, 4) {
					resume := c.Pause(i)
					time.Sleep(3500 * time.Millisecond)
					resume()
					time.Sleep(9 * time.Second)
				}
				for _, i := range test.flapping {
					if !strings.Contains(c.log.String(), fmt.Sprintf("peer=n%d delay=40s", i+1)) {
						t.Fatalf("the backoff of n%d does not outlast the test", i+1)
					}
				}
				for _, i := range test.drained {
					if err := c.Machines[i].Node().Drain(t.Context()); err != nil {
						t.Fatal(err)
					}
				}
				if c.Leads("q") != 0 {
					t.Fatal("the leader changed before it became slow")
				}
				slowdowns["network"](c, 0)
				time.Sleep(15 * time.Second)
				if leader := c.Leads("q"); !slices.Contains(test.leaders, leader) {
					t.Errorf("machine %d leads the queue, want one of %v", leader, test.leaders)
				}
			})
		})
	}
}

func TestPlannedRestartsDoNotDelayTheReturnOfLeadership(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		for range 3 {
			c.Machines[0].Stop()
			time.Sleep(2 * time.Second)
			c.Machines[0].Start()
			c.AwaitReady(time.Minute)
			c.Await(9*time.Second, "leadership returns", c.settled)
		}
	})
}
