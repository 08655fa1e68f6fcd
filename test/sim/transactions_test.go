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

// transferQueues declares the queues "in", "left" and "right" with leaders on machines 0, 1 and 2, and fills "in".
func transferQueues(c *Cluster, bodies ...string) {
	for i, name := range []string{"in", "left", "right"} {
		durable(c, name, i)
	}
	p := c.Publisher("setup", c.Machines[0])
	p.PublishTo("in", bodies...)
	p.AwaitConfirms(5 * time.Second)
	p.Abort()
}

// beginTransfer starts a transaction but does not commit it. The transaction takes the first message from the queue "in" and copies it to
// "left" and "right". beginTransfer returns nil if "in" has no ready message.
func beginTransfer(c *Cluster, m *Machine) *Script {
	s := c.Connect("worker", m)
	s.Must(&wire.TxSelect{}, &wire.BasicGet{Queue: "in"})
	body := strings.TrimSuffix(s.Deliveries(1, 0), "*")
	if body == "" {
		s.Abort()
		return nil
	}
	s.PublishTo("left", body)
	s.PublishTo("right", body)
	if err := s.Send(&wire.BasicAck{DeliveryTag: 1}); err != nil {
		c.tb.Fatal(err)
	}
	return s
}

// wantReady requires the queues to have these numbers of ready messages now.
func wantReady(t *testing.T, c *Cluster, m *Machine, want map[string]uint32) {
	t.Helper()
	s := c.Connect("counter", m)
	defer s.Abort()
	for name, n := range want {
		reply, err := s.Call(&wire.QueueDeclare{Queue: name, Passive: true})
		if err != nil {
			t.Fatal(err)
		}
		if got := reply.(*wire.QueueDeclareOk).MessageCount; got != n {
			t.Errorf("queue %s has %d ready messages, want %d", name, got, n)
		}
	}
}

func wantTxAbort(t *testing.T, s *Script, why string) {
	t.Helper()
	_, err := s.Call(&wire.TxCommit{})
	if codeOf(err) != 406 || !strings.Contains(err.Error(), "nothing was committed") || !strings.Contains(err.Error(), why) {
		t.Fatalf("tx.commit returned %v, want a 406 that says %q", err, why)
	}
}

func TestATransactionIsAllOrNothing(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		transferQueues(c, "1", "2", "3")
		for i, m := range c.Machines {
			s := c.Connect("setup", m)
			s.Must(&wire.QueueDeclare{Queue: fmt.Sprint("transient", i)},
				&wire.QueueDeclare{Queue: fmt.Sprint("full", i), Durable: true, Arguments: wire.Table{"x-max-length": int32(1), "x-overflow": "reject-publish"}})
			s.Abort()
		}
		for i := range c.Machines {
			s, full := beginTransfer(c, c.Machines[1]), fmt.Sprint("full", i)
			s.PublishTo("transient2", "x")
			s.PublishTo(full, "fits", "does not fit")
			wantTxAbort(t, s, "queue '"+full+"' in vhost '/' is full")
			time.Sleep(time.Second)
			wantReady(t, c, c.Machines[2], map[string]uint32{"in": 3, "left": 0, "right": 0, "transient2": 0, full: 0})
		}

		s := beginTransfer(c, c.Machines[1])
		s.PublishTo("transient2", "x")
		s.PublishTo("full0", "fits")
		s.Must(&wire.TxCommit{})
		wantReady(t, c, c.Machines[2], map[string]uint32{"in": 2, "left": 1, "right": 1, "transient2": 1, "full0": 1})
		s.PublishTo("transient0", "y")
		s.PublishTo("transient1", "y")
		s.PublishTo("transient2", "y")
		s.Must(&wire.TxCommit{}, &wire.ChannelClose{ReplyCode: 200})
		wantReady(t, c, c.Machines[0], map[string]uint32{"in": 2, "transient0": 1, "transient1": 1, "transient2": 2})
	})
}

// Each round kills one node at a different point in a commit. The rounds rotate through the coordinator, the leader of the primary group,
// and the leader of another participating group. The last round kills all nodes.
func TestTransactionsStayAtomicWhenNodesAreKilledDuringCommit(t *testing.T) {
	moments := []time.Duration{5, 15, 25, 35, 45, 55, 65, 75}
	for _, moment := range moments {
		t.Run(fmt.Sprint(moment*time.Millisecond), func(t *testing.T) {
			directed(t, func(t *testing.T, c *Cluster) {
				victims := [][]*Machine{c.Machines[:1], c.Machines[1:2], c.Machines[2:], c.Machines}
				bodies := numbers(1, len(victims))
				transferQueues(c, bodies...)
				for round, killed := range victims {
					for _, m := range c.Machines {
						m.SlowDisk(20 * time.Millisecond) // makes each step of the commit take about 20 ms
					}
					s := beginTransfer(c, c.Machines[2])
					result := make(chan error, 1)
					go func() { _, err := s.Call(&wire.TxCommit{}); result <- err }()
					time.Sleep(moment * time.Millisecond)
					for _, m := range killed {
						m.Kill()
					}
					if err := <-result; err != nil && round < 2 {
						t.Errorf("round %d: the commit failed although its coordinator runs: %v", round, err)
					}
					s.Abort()
					for _, m := range killed {
						m.Start()
					}
					c.AwaitReady(time.Minute)
					c.Await(time.Minute, "all groups have their preferred leaders", c.settled)
					time.Sleep(5 * time.Second)
				}
				for s := beginTransfer(c, c.Machines[0]); s != nil; s = beginTransfer(c, c.Machines[0]) {
					s.Must(&wire.TxCommit{})
					s.Abort()
				}
				for _, name := range []string{"left", "right"} {
					k := c.Connect("reader", c.Machines[1])
					k.Must(&wire.BasicConsume{Queue: name, ConsumerTag: "c"})
					got := strings.Fields(strings.ReplaceAll(k.Deliveries(len(bodies)+1, time.Second), "*", ""))
					slices.Sort(got)
					if !slices.Equal(got, bodies) {
						t.Errorf("queue %s has %v, want %v", name, got, bodies)
					}
				}
			})
		})
	}
}

// A consumer's node is partitioned, so the consumer's message is redelivered to a second consumer. Only one of the two consumers can
// commit.
func TestOnlyTheLatestConsumerCanAckARedeliveredMessageInATransaction(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		transferQueues(c, "1")
		first := beginTransfer(c, c.Machines[2])
		time.Sleep(time.Second)
		heal := c.Isolate(2)
		time.Sleep(6 * time.Second)
		second := beginTransfer(c, c.Machines[1])
		if second == nil {
			t.Fatal("the message was not redelivered")
		}
		heal()
		time.Sleep(5 * time.Second)
		wantTxAbort(t, first, "was requeued or redelivered before the commit")
		second.Must(&wire.TxCommit{})
		wantReady(t, c, c.Machines[0], map[string]uint32{"in": 0, "left": 1, "right": 1})
	})
}
