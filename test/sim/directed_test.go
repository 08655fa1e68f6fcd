//go:build system

package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/test/chaos/workload"
)

// request calls the node's HTTP API directly.
func (m *Machine) request(method, path, body string) *httptest.ResponseRecorder {
	response := httptest.NewRecorder()
	m.Node().API().ServeHTTP(response, httptest.NewRequest(method, path, strings.NewReader(body)))
	return response
}

func (m *Machine) halt(powerLoss bool) {
	if powerLoss {
		m.Crash()
	} else {
		m.Kill()
	}
}

// restartAll calls stop() on every machine and then restarts the machines. It reports whether they become ready.
func (c *Cluster) restartAll(stop func(*Machine)) bool {
	for _, m := range c.Machines {
		stop(m)
	}
	c.Start()
	return c.AwaitReady(time.Minute)
}

// With ReplicateTransient, a non-durable, non-exclusive queue survives the loss of its node.
func TestReplicatedTransientQueueSurvivesALeaderCrash(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		p := c.Connect("p", c.Machines[1])
		p.Must(&wire.QueueDeclare{Queue: "q"}, &wire.ConfirmSelect{})
		p.PublishTo("q", numbers(1, 5)...)
		p.AwaitConfirms(5 * time.Second)
		if leads := c.Leads("q"); leads != 1 {
			t.Fatalf("n%d leads the queue, declared through n2", leads+1)
		}
		c.Machines[1].Crash()
		time.Sleep(20 * time.Second)
		k := c.Connect("k", c.Machines[2])
		k.Must(&wire.QueueDeclare{Queue: "q"}, &wire.BasicConsume{Queue: "q", ConsumerTag: "c"})
		if got := strings.ReplaceAll(k.Deliveries(5, 20*time.Second), "*", ""); got != "1 2 3 4 5" {
			t.Errorf("the queue has %q", got)
		}
	}, func(c *Cluster) { c.replicateTransient = true })
}

// The dead consumer's unacknowledged messages go to another consumer, in order and flagged as redelivered.
func TestUnackedMessagesAreRedeliveredWhenConsumerNodeDies(t *testing.T) {
	for _, powerLoss := range []bool{false, true} {
		t.Run(fmt.Sprintf("power cut %v", powerLoss), func(t *testing.T) {
			directed(t, func(t *testing.T, c *Cluster) {
				durable(c, "q", 1)
				k := c.Connect("k", c.Machines[0])
				k.Must(&wire.BasicQos{PrefetchCount: 3}, &wire.BasicConsume{Queue: "q", ConsumerTag: "c"})
				p := c.Publisher("p", c.Machines[2])
				p.PublishTo("q", numbers(1, 5)...)
				p.AwaitConfirms(5 * time.Second)
				if got := k.Deliveries(3, 5*time.Second); got != "1 2 3" {
					t.Fatalf("the first consumer has %q", got)
				}
				c.Machines[0].halt(powerLoss)
				other := c.Connect("other", c.Machines[2])
				time.Sleep(20 * time.Second)
				other.Must(&wire.BasicConsume{Queue: "q", ConsumerTag: "c"})
				if got := other.Deliveries(5, 10*time.Second); got != "1* 2* 3* 4 5" {
					t.Errorf("the second consumer has %q", got)
				}
			})
		})
	}
}

// The killed node is both the consumer's node and the queue's leader, so no surviving node knows which messages were delivered.
func TestNewLeaderMarksEarlierDeliveriesAsRedelivered(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		durable(c, "q", 1)
		first := c.Publisher("first", c.Machines[1])
		first.Must(&wire.BasicConsume{Queue: "q", ConsumerTag: "c"})
		first.PublishTo("q", numbers(1, 3)...)
		if got := first.Deliveries(3, 5*time.Second); got != "1 2 3" {
			t.Fatalf("the first consumer has %q", got)
		}
		c.Machines[1].Crash()
		time.Sleep(20 * time.Second)
		second := c.Connect("second", c.Machines[2])
		second.Must(&wire.BasicConsume{Queue: "q", ConsumerTag: "c"})
		if got := second.Deliveries(3, 10*time.Second); got != "1* 2* 3*" {
			t.Errorf("the second consumer has %q, want three redeliveries", got)
		}
	})
}

// The consumer stays connected during the leader change. The new leader must not redeliver the unacknowledged messages, and must accept
// acks for them.
func TestLeaderChangeDoesNotRedeliverUnackedMessages(t *testing.T) {
	for _, how := range []string{"kill", "powercut", "isolate", "stop"} {
		t.Run(how, func(t *testing.T) {
			directed(t, func(t *testing.T, c *Cluster) {
				durable(c, "q", 1)
				p := c.Publisher("p", c.Machines[0])
				var ks []*Script // the first two consumers hold messages; the third has spare prefetch capacity
				for i, prefetch := range []uint16{3, 3, 100} {
					k := c.Connect(fmt.Sprint("k", i), c.Machines[i%2*2])
					k.Must(&wire.BasicQos{PrefetchCount: prefetch})
					ks = append(ks, k)
				}
				ks[0].Must(&wire.BasicConsume{Queue: "q", ConsumerTag: "c"})
				ks[1].Must(&wire.BasicConsume{Queue: "q", ConsumerTag: "c"})
				p.PublishTo("q", numbers(1, 6)...)
				p.AwaitConfirms(5 * time.Second)
				held := func(what string, want ...string) {
					t.Helper()
					time.Sleep(time.Second)
					for i, k := range ks {
						if got := k.Deliveries(0, 0); got != want[i] {
							t.Errorf("%s, consumer %d has %q, want %q", what, i, got, want[i])
						}
					}
				}
				held("at first", "1 3 5", "2 4 6", "")
				ks[2].Must(&wire.BasicConsume{Queue: "q", ConsumerTag: "c"})
				switch how {
				case "kill":
					c.Machines[1].Kill()
				case "powercut":
					c.Machines[1].Crash()
				case "stop":
					c.Machines[1].Stop()
				default:
					defer c.Isolate(1)()
				}
				time.Sleep(15 * time.Second)
				if leads := c.Leads("q"); how != "isolate" && leads == 1 {
					t.Fatal("leadership has not moved")
				}
				held("under another leader", "1 3 5", "2 4 6", "")
				ks[0].Ack()
				ks[1].Ack()
				held("after their acknowledgement", "1 3 5", "2 4 6", "")
				p.PublishTo("q", "7", "8", "9")
				p.AwaitConfirms(5 * time.Second)
				time.Sleep(time.Second)
				for i := range ks {
					ks[i].Ack()
				}
				// Wait, because a follower can take up to twice Raft's CommitTimeout to learn of the last commit.
				c.Await(5*time.Second, "the replicas on both sides of n2 are empty", func() bool {
					for i, m := range c.Machines {
						if n := m.Node(); n != nil && i != 1 && backlog(n) > 0 {
							return false
						}
					}
					return true
				})
			})
		})
	}
}

// All nodes fail at once under load. In any start order, they must become ready quickly and keep every confirmed
// message.
func TestClusterRecoversFromFullOutageInAnyStartOrder(t *testing.T) {
	for _, order := range [][]int{{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}} {
		for _, powerLoss := range []bool{false, true} {
			t.Run(fmt.Sprint(order, powerLoss), func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) {
					c := NewCluster(t, *seed, 3)
					defer c.finish(t)
					c.protocols = []string{workload.Metadata}
					t.Log(c.campaign(*seed, func(ctx context.Context, k *campaign) {
						k.replayLogs = true
						k.startRawClients(ctx, rand.New(rand.NewPCG(uint64(order[0]), uint64(order[1]))))
						time.Sleep(2 * time.Second)
						over := c.faults.begin()
						for _, m := range c.Machines {
							m.halt(powerLoss)
						}
						for _, i := range order {
							time.Sleep(time.Second)
							c.Machines[i].Start()
						}
						c.AwaitReady(15 * time.Second)
						over()
						time.Sleep(2 * time.Second)
					}))
				})
			})
		}
	}
}

// Stopping the whole cluster must log no warnings. If only one node stops, it must warn about any failed leadership transfer.
func TestShutdownWarnsOnlyIfLeadershipTransferFails(t *testing.T) {
	warnings := func(c *Cluster) (list []string) {
		_, since, _ := strings.Cut(c.log.String(), "-- stop")
		for line := range strings.Lines(since) {
			if strings.Contains(line, " WARN ") || strings.Contains(line, " ERROR ") {
				list = append(list, line)
			}
		}
		return list
	}
	t.Run("all", func(t *testing.T) {
		directed(t, func(t *testing.T, c *Cluster) {
			var stopping sync.WaitGroup
			for _, m := range c.Machines {
				stopping.Go(m.Stop)
			}
			stopping.Wait()
			if got := warnings(c); got != nil {
				t.Errorf("a cluster that is stopped warns:\n%s", strings.Join(got, ""))
			}
		})
	})
	t.Run("one", func(t *testing.T) {
		directed(t, func(t *testing.T, c *Cluster) {
			for _, m := range c.Machines[1:] {
				if err := m.Node().Drain(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			c.Machines[0].Stop()
			if got := warnings(c); len(got) == 0 || !strings.Contains(got[0], "queue groups could not be transferred") {
				t.Errorf("warnings of a node that cannot transfer leadership: %q", got)
			}
		})
	})
}

// A node without a majority sends no confirms, and its declares fail within a time limit. Its clients stay connected and resume when the
// other nodes return.
func TestNodeConfirmsNothingUntilTheMajorityReturns(t *testing.T) {
	for _, powerLoss := range []bool{false, true} {
		t.Run(fmt.Sprintf("power cut %v", powerLoss), func(t *testing.T) {
			directed(t, func(t *testing.T, c *Cluster) {
				durable(c, "q", 0)
				p := c.Publisher("p", c.Machines[0])
				k := c.Connect("k", c.Machines[0])
				k.Must(&wire.BasicConsume{Queue: "q", ConsumerTag: "c"})
				for _, m := range c.Machines[1:] {
					m.halt(powerLoss)
				}
				p.PublishTo("q", numbers(1, 5)...)
				began := time.Now()
				s := c.Connect("s", c.Machines[0])
				_, err := s.Call(&wire.QueueDeclare{Queue: "other", Durable: true})
				if took := time.Since(began); codeOf(err) != wire.InternalError || took > 6*time.Second {
					t.Errorf("a declare without a majority: %v after %v", err, took)
				}
				time.Sleep(20 * time.Second)
				if n := p.Confirmed(); n > 0 {
					t.Errorf("%d messages are confirmed without a majority", n)
				}
				if got := k.Deliveries(1, time.Second); got != "" {
					t.Errorf("delivered without a majority: %q", got)
				}
				for _, m := range c.Machines[1:] {
					m.Start()
				}
				p.AwaitConfirms(15 * time.Second)
				if got := k.Deliveries(5, 10*time.Second); got != "1 2 3 4 5" {
					t.Errorf("the consumer has %q", got)
				}
			})
		})
	}
}

// A message that was nacked for lack of a majority must not be delivered later.
func TestPublishesTimeOutWithoutAMajority(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		durable(c, "q", 0)
		for _, m := range c.Machines[1:] {
			m.Kill()
		}
		time.Sleep(5 * time.Second) // wait for the leader to step down
		refused := make(chan uint64, 10)
		p, err := c.Dial("p", c.Machines[0], events{confirmed: func(tag uint64, _, ack bool) {
			if ack {
				t.Errorf("tag %d is confirmed", tag)
			}
			refused <- tag
		}})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := p.Call(&wire.ConfirmSelect{}); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		for _, body := range numbers(1, 5) {
			if err := p.Publish("", "q", body); err != nil {
				t.Fatal(err)
			}
		}
		for tag := uint64(0); tag < 5; {
			select {
			case tag = <-refused:
			case <-time.After(time.Minute):
				t.Fatalf("after %v there is no nack beyond message %d", time.Since(began), tag)
			}
		}
		if took := time.Since(began); took < 25*time.Second || took > 35*time.Second {
			t.Errorf("the nacks arrived after %v", took)
		}
		p.Abort()
		for _, m := range c.Machines[1:] {
			m.Start()
		}
		c.AwaitReady(time.Minute)
		s := c.Publisher("s", c.Machines[0])
		s.PublishTo("q", "6")
		s.AwaitConfirms(30 * time.Second)
		s.Must(&wire.BasicConsume{Queue: "q", ConsumerTag: "c"})
		if got := s.Deliveries(2, 10*time.Second); got != "6" {
			t.Errorf("the queue has %q", got)
		}
	})
}

// Three new nodes form one cluster despite partitions and power losses.
func TestBootstrapUnderPartitions(t *testing.T) {
	for s := uint64(1); s <= 20; s++ {
		t.Run(fmt.Sprint(s), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				rng := rand.New(rand.NewPCG(s, 7))
				c := NewCluster(t, s, 3)
				defer c.finish(t)
				for _, m := range c.Machines {
					time.Sleep(upTo(rng, 300*time.Millisecond))
					m.Start()
				}
				for range 6 {
					time.Sleep(upTo(rng, 400*time.Millisecond))
					i, j := rng.IntN(3), rng.IntN(3)
					switch {
					case rng.IntN(3) == 0:
						c.Machines[i].Crash()
						time.Sleep(upTo(rng, 300*time.Millisecond))
						c.Machines[i].Start()
					case i != j:
						c.Cut(i, j)
						time.AfterFunc(upTo(rng, 3*time.Second), func() { c.Heal(i, j) })
					}
				}
				if !c.AwaitReady(60 * time.Second) {
					return
				}
				c.VerifyReplicas()
			})
		})
	}
}
