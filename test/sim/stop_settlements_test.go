//go:build system

package sim

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// stop shuts a machine down gracefully, and returns the error that decides the process's exit status.
func (m *Machine) stop() error {
	p := m.running()
	m.Stop()
	return p.err
}

// consumeThree declares a queue through the first machine, and returns a consumer on the second that has received three messages.
func consumeThree(c *Cluster, declare *wire.QueueDeclare, arguments wire.Table) *Script {
	c.tb.Helper()
	p := c.Publisher("p", c.Machines[0])
	p.Must(declare)
	p.PublishTo(declare.Queue, "1", "2", "3")
	p.AwaitConfirms(5 * time.Second)
	p.Abort()
	k := c.Connect("k", c.Machines[1])
	k.Must(&wire.BasicQos{PrefetchCount: 10}, &wire.BasicConsume{Queue: declare.Queue, ConsumerTag: "c", Arguments: arguments})
	if got := k.Deliveries(3, 5*time.Second); got != "1 2 3" {
		c.tb.Fatalf("the consumer has %q", got)
	}
	return k
}

// settle sends a settlement and waits until the node has read it.
func (s *Script) settle(m wire.Method) {
	s.tb.Helper()
	if err := s.Send(m); err != nil {
		s.tb.Fatal(err)
	}
	s.Must(&wire.BasicQos{PrefetchCount: 10})
}

var ackThree = &wire.BasicAck{DeliveryTag: 3, Multiple: true}

func TestStopCommitsTheSettlementsThatTheNodeHasRead(t *testing.T) {
	named := wire.Table{"x-stream-offset": "first", "x-stream-consumer-name": "app"}
	for name, test := range map[string]struct {
		queue     *wire.QueueDeclare
		arguments wire.Table
		outcome   wire.Method
		outage    time.Duration
	}{
		"ack":           {singleReplica("q", "quorum"), nil, ackThree, 2 * time.Second},
		"reject":        {singleReplica("q", "quorum"), nil, &wire.BasicNack{DeliveryTag: 3, Multiple: true}, 2 * time.Second},
		"stream offset": {singleReplica("q", "stream"), named, ackThree, 6 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			directed(t, func(t *testing.T, c *Cluster) {
				k := consumeThree(c, test.queue, test.arguments)
				time.AfterFunc(test.outage, c.Isolate(0))
				k.settle(test.outcome)
				if err := c.Machines[1].stop(); err != nil {
					t.Errorf("stop: %v", err)
				}
				time.Sleep(10 * time.Second)
				next := c.Connect("next", c.Machines[0])
				next.Must(&wire.BasicQos{PrefetchCount: 10}, &wire.BasicConsume{Queue: "q", ConsumerTag: "c", Arguments: test.arguments})
				if got := next.Deliveries(1, time.Second); got != "" {
					t.Errorf("settled messages came back: %q", got)
				}
			})
		})
	}
}

func TestStopReportsOnlyTheSettlementsOfClientsThatItCannotCommit(t *testing.T) {
	for name, acks := range map[string]bool{"acknowledged": true, "unacknowledged": false} {
		t.Run(name, func(t *testing.T) {
			directed(t, func(t *testing.T, c *Cluster) {
				k := consumeThree(c, singleReplica("q", "quorum"), nil)
				c.Machines[0].Crash()
				if acks {
					k.settle(ackThree)
				}
				err := c.Machines[1].stop()
				if (err != nil) != acks || (acks && !strings.Contains(err.Error(), "3 acknowledgements")) {
					t.Errorf("stop: %v", err)
				}
				if err != nil && strings.Contains(err.Error(), "did not stop in time") {
					t.Errorf("the wait left no time to stop: %v", err)
				}
			})
		})
	}
}

// The consumer's node is the last to finish, because its requests to the leader are slow. The others must keep the majority until then.
func TestNodesThatStopTogetherCommitEachOthersSettlements(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		k := consumeThree(c, &wire.QueueDeclare{Queue: "q", Durable: true}, nil)
		restore := c.delayClass(c.linksFrom(1), otherCalls, 500*time.Millisecond)
		k.settle(ackThree)
		stopTogether(t, c)
		restore()
		c.Start()
		if !c.AwaitReady(time.Minute) {
			return
		}
		time.Sleep(10 * time.Second)
		if got := readyMessages(c, c.Machines[0], "q"); got != 0 {
			t.Errorf("%d acknowledged messages came back", got)
		}
	})
}

// The leader offers its groups to the others, which refuse because they are stopping too. Storing an offset needs the leader's lease.
func TestNodesThatStopTogetherStoreEachOthersOffsets(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		named := wire.Table{"x-stream-offset": "first", "x-stream-consumer-name": "app"}
		k := consumeThree(c, &wire.QueueDeclare{Queue: "q", Durable: true, Arguments: wire.Table{"x-queue-type": "stream"}}, named)
		restore := c.delayClass(c.linksFrom(1), otherCalls, 100*time.Millisecond)
		k.settle(ackThree)
		stopTogether(t, c)
		restore()
		c.Start()
		if !c.AwaitReady(time.Minute) {
			return
		}
		time.Sleep(10 * time.Second)
		next := c.Connect("next", c.Machines[0])
		next.Must(&wire.BasicQos{PrefetchCount: 10}, &wire.BasicConsume{Queue: "q", ConsumerTag: "c", Arguments: named})
		if got := next.Deliveries(1, time.Second); got != "" {
			t.Errorf("settled messages came back: %q", got)
		}
	})
}

func stopTogether(t *testing.T, c *Cluster) {
	var stopping sync.WaitGroup
	for _, m := range c.Machines {
		stopping.Go(func() {
			if err := m.stop(); err != nil {
				t.Errorf("stop %s: %v", m.Name, err)
			}
		})
	}
	stopping.Wait()
}

func TestDrainWarnsAboutSettlementsThatItCannotCommit(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		k := consumeThree(c, singleReplica("q", "quorum"), nil)
		c.Machines[0].Kill()
		time.Sleep(2 * time.Second)
		k.settle(ackThree)
		if err := c.Machines[1].Node().Drain(t.Context()); err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(c.log.String(), "settlements are not committed yet") {
			t.Error("drain did not warn about the uncommitted acknowledgements")
		}
	})
}

func TestResetIsRefusedUntilTheSettlementsAreCommitted(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		k := consumeThree(c, singleReplica("q", "quorum"), nil)
		heal := c.Isolate(0)
		k.settle(ackThree)
		n := c.Machines[1].Node()
		if err := n.Drain(t.Context()); err != nil {
			t.Fatal(err)
		}
		_, err := n.Reset(t.Context())
		if err == nil || !strings.Contains(err.Error(), "nothing was deleted") || !strings.Contains(err.Error(), "3 acknowledgements") {
			t.Fatalf("reset: %v", err)
		}
		heal()
		time.Sleep(10 * time.Second)
		if got := len(c.Machines[2].Node().Status().Nodes); got != 3 {
			t.Errorf("the cluster has %d nodes after the refusal", got)
		}
		if err := c.Machines[1].stop(); err != nil {
			t.Errorf("the node did not keep retrying the acknowledgements: %v", err)
		}
	})
}
