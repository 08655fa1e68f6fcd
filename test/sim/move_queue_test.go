//go:build system

package sim

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/moveplan"
)

// publishSteadily publishes the numbers from 1 on, one per interval. stop waits for their confirms, and returns them separated by spaces.
func publishSteadily(p *Script, to *wire.BasicPublish, every time.Duration) (stop func() (published string, count int)) {
	var running sync.WaitGroup
	done, sent := make(chan struct{}), 0
	running.Go(func() {
		for {
			select {
			case <-done:
				return
			case <-time.After(every):
				sent++
				p.mustPublish(to, wire.Properties{}, fmt.Sprint(sent))
			}
		}
	})
	return func() (string, int) {
		close(done)
		running.Wait()
		p.AwaitConfirms(time.Minute)
		return strings.Join(numbers(1, sent), " "), sent
	}
}

// longestConfirmGap returns the longest time between two consecutive confirms.
func (s *Script) longestConfirmGap() (longest time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for tag := uint64(2); tag <= s.tag; tag++ {
		longest = max(longest, s.acks[tag].Sub(s.acks[tag-1]))
	}
	return longest
}

// tour moves a queue from n1 to n2, to n3 and back, and calls between after each move.
func tour(t *testing.T, c *Cluster, queue string, between func()) {
	t.Helper()
	for _, node := range []string{"n2", "n3", "n1"} {
		if plan, now := moveByRequest(t, c, queue, `{"node":"`+node+`"}`); now.Leader != node || plan.From == plan.To {
			t.Fatalf("after the move to %s: %+v", node, now)
		}
		between()
	}
}

func TestClientsDoNotNoticeThatTheirQueueMoves(t *testing.T) {
	for name, scenario := range map[string]func(*testing.T, *Cluster){
		"fanout":                 fanoutBesideMoves,
		"unacknowledged":         unacknowledgedBesideMoves,
		"single active consumer": singleActiveBesideMoves,
		"busy consumer and gets": busyConsumersBesideMoves,
		"transactions":           transactionsBesideMoves,
		"a TTL of 0":             zeroTTLBesideMoves,
	} {
		t.Run(name, func(t *testing.T) { directed(t, scenario) })
	}
}

// Each batch has messages for the moving queue and for one that stays. The consumers never acknowledge, or need not.
func fanoutBesideMoves(t *testing.T, c *Cluster) {
	var consumers []*Script
	for i, q := range []string{"q", "stays"} {
		durable(c, q, 0)
		k := c.Connect("k-"+q, c.Machines[i+1])
		k.Must(&wire.QueueBind{Queue: q, Exchange: "amq.fanout"}, &wire.BasicConsume{Queue: q, ConsumerTag: "c", NoAck: q == "q"})
		consumers = append(consumers, k)
	}
	p := c.Publisher("p", c.Machines[2])
	stop := publishSteadily(p, &wire.BasicPublish{Exchange: "amq.fanout"}, 4*time.Millisecond)
	time.Sleep(100 * time.Millisecond)
	tour(t, c, "q", func() {})
	want, count := stop()
	for i, k := range consumers {
		if got := k.Deliveries(count, 10*time.Second); got != want {
			t.Errorf("consumer %d has not got 1 to %d once and in order: %s", i, count, got)
		}
	}
	if gap := p.longestConfirmGap(); gap > 500*time.Millisecond {
		t.Errorf("the publisher has waited %v of simulated time", gap)
	}
}

func zeroTTLBesideMoves(t *testing.T, c *Cluster) {
	c.Connect("d", c.Machines[0]).Must(&wire.QueueDeclare{Queue: "q", Durable: true, Arguments: wire.Table{"x-message-ttl": int32(0)}})
	k := c.Connect("k", c.Machines[1])
	k.Must(&wire.BasicConsume{Queue: "q", ConsumerTag: "c"})
	stop := publishSteadily(c.Publisher("p", c.Machines[2]), &wire.BasicPublish{RoutingKey: "q"}, 4*time.Millisecond)
	tour(t, c, "q", func() {})
	if want, count := stop(); k.Deliveries(count, 10*time.Second) != want {
		t.Errorf("the consumer has %d of %d messages", len(strings.Fields(k.Deliveries(0, 0))), count)
	}
}

func unacknowledgedBesideMoves(t *testing.T, c *Cluster) {
	durable(c, "q", 0)
	p := c.Publisher("p", c.Machines[0])
	p.PublishTo("q", numbers(1, 9)...)
	p.AwaitConfirms(5 * time.Second)
	getter, k := c.Connect("getter", c.Machines[1]), c.Connect("k", c.Machines[2])
	reply, err := getter.Call(&wire.BasicGet{Queue: "q"})
	got, ok := reply.(*wire.BasicGetOk)
	if !ok {
		t.Fatalf("basic.get: %v, %v", reply, err)
	}
	k.Must(&wire.BasicQos{PrefetchCount: 2}, &wire.BasicConsume{Queue: "q", ConsumerTag: "c"})
	last := 3
	tour(t, c, "q", func() {
		if got, want := k.Deliveries(0, 0), strings.Join(numbers(2, last), " "); got != want {
			t.Errorf("the consumer has %q, want %q", got, want)
		}
		k.Ack()
		last += 2
		k.Deliveries(last-1, 5*time.Second)
	})
	k.Ack()
	if err := getter.Send(&wire.BasicAck{DeliveryTag: got.DeliveryTag}); err != nil {
		t.Fatal(err)
	}
	c.Await(20*time.Second, "the queue is empty", func() bool { return queuePlacementAt(t, c.Machines[0], "q").Messages == 0 })
	if got, want := k.Deliveries(0, time.Second), strings.Join(numbers(2, 9), " "); got != want {
		t.Errorf("in the end the consumer has %q, want %q", got, want)
	}
}

// One client always has an uncommitted acknowledgement, and another always has a basic.get in flight.
func busyConsumersBesideMoves(t *testing.T, c *Cluster) {
	const total = 12000
	durable(c, "q", 0)
	p := c.Publisher("p", c.Machines[0])
	p.PublishTo("q", numbers(1, total)...)
	p.AwaitConfirms(time.Minute)
	k, getter := c.Connect("k", c.Machines[2]), c.Connect("getter", c.Machines[1])
	k.Must(&wire.BasicQos{PrefetchCount: 3000}, &wire.BasicConsume{Queue: "q", ConsumerTag: "c"})
	k.Deliveries(3000, 10*time.Second)
	var running sync.WaitGroup
	var stopped atomic.Bool
	var acked, got int
	running.Go(func() {
		for ; !stopped.Load(); time.Sleep(time.Millisecond) {
			acked++
			if err := k.Send(&wire.BasicAck{DeliveryTag: uint64(acked)}); err != nil {
				t.Error(err)
			}
		}
	})
	running.Go(func() {
		for ; !stopped.Load(); time.Sleep(time.Millisecond) {
			began := time.Now()
			reply, err := getter.Call(&wire.BasicGet{Queue: "q"})
			m, ok := reply.(*wire.BasicGetOk)
			if !ok || m.Redelivered || time.Since(began) > time.Second {
				t.Errorf("basic.get after %v of simulated time: %+v, %v", time.Since(began), reply, err)
				return
			}
			got++
			if err := getter.Send(&wire.BasicAck{DeliveryTag: m.DeliveryTag}); err != nil {
				t.Error(err)
			}
		}
	})
	moveByRequest(t, c, "q", `{"node":"n2"}`)
	stopped.Store(true)
	running.Wait()
	c.Await(20*time.Second, "every acknowledgement has removed one message", func() bool {
		return queuePlacementAt(t, c.Machines[0], "q").Messages == total-acked-got
	})
}

func singleActiveBesideMoves(t *testing.T, c *Cluster) {
	active, standby := singleActive(c, 0, 2, 1)
	p, last := c.Publisher("later", c.Machines[0]), 3
	tour(t, c, "q", func() {
		last++
		p.PublishTo("q", fmt.Sprint(last))
		if got, want := active.Deliveries(last, 5*time.Second), strings.Join(numbers(1, last), " "); got != want {
			t.Errorf("the active consumer has %q, want %q", got, want)
		}
	})
	if got := standby.Deliveries(0, time.Second); got != "" {
		t.Errorf("the standby consumer has got %q", got)
	}
}

func transactionsBesideMoves(t *testing.T, c *Cluster) {
	durable(c, "q", 0)
	durable(c, "stays", 1)
	tx := c.Connect("tx", c.Machines[2])
	tx.Must(&wire.TxSelect{})
	var running sync.WaitGroup
	done, committed := make(chan struct{}), 0
	running.Go(func() {
		for {
			select {
			case <-done:
				return
			case <-time.After(5 * time.Millisecond):
			}
			tx.PublishTo("q", fmt.Sprint(committed+1))
			tx.PublishTo("stays", fmt.Sprint(committed+1))
			if _, err := tx.Call(&wire.TxCommit{}); err != nil {
				t.Errorf("commit %d: %v", committed+1, err)
				return
			}
			committed++
		}
	})
	tour(t, c, "q", func() {})
	close(done)
	running.Wait()
	for _, q := range []string{"q", "stays"} {
		k := c.Connect("k-"+q, c.Machines[0])
		k.Must(&wire.BasicConsume{Queue: q, ConsumerTag: "c"})
		if got := k.Deliveries(committed, 10*time.Second); got != strings.Join(numbers(1, committed), " ") {
			t.Errorf("%s does not have 1 to %d once and in order: %s", q, committed, got)
		}
	}
}

// The source's or the target's leader loses power at moments that cover a whole move. The clients are connected to the third node.
func TestAMoveSurvivesACrashAtAnyMoment(t *testing.T) {
	for victim, role := range []string{"source", "target"} {
		for after := time.Duration(0); after < 60*time.Millisecond; after += 5 * time.Millisecond {
			t.Run(fmt.Sprint(role, " after ", after), func(t *testing.T) {
				t.Parallel()
				directed(t, func(t *testing.T, c *Cluster) { crashDuringMove(t, c, c.Machines[victim], after) })
			})
		}
	}
}

func crashDuringMove(t *testing.T, c *Cluster, victim *Machine, after time.Duration) {
	m := c.Machines[2]
	durable(c, "q", 0)
	k := c.Connect("k", m)
	k.Must(&wire.BasicQos{PrefetchCount: 5}, &wire.BasicConsume{Queue: "q", ConsumerTag: "c"})
	stop := publishSteadily(c.Publisher("p", m), &wire.BasicPublish{RoutingKey: "q"}, 3*time.Millisecond)
	time.Sleep(100 * time.Millisecond)
	mustCall(t, m, http.MethodPut, moveRoute("q"), `{"node":"n2"}`, http.StatusOK, nil)
	time.Sleep(after)
	victim.Crash()
	time.Sleep(300 * time.Millisecond)
	want, count := stop()
	victim.Start()
	c.AwaitReady(time.Minute)
	c.Await(time.Minute, "the move has ended", func() bool { return queuePlacementAt(t, m, "q").Move.State != moveplan.Active })

	for delivered := 0; delivered < count; delivered += 5 {
		k.Deliveries(min(delivered+5, count), 20*time.Second)
		k.Ack()
	}
	// After a leader change, any message may have the redelivered flag.
	if got := strings.ReplaceAll(k.Deliveries(0, time.Second), "*", ""); got != want {
		t.Errorf("the consumer has not got 1 to %d once and in order: %s", count, got)
	}
	c.Await(20*time.Second, "the queue is empty", func() bool { return queuePlacementAt(t, m, "q").Messages == 0 })
}

func TestUniqueJobsThatAreTurnedOnDuringACopyKeepTheirIDs(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		m := c.Machines[0]
		fillForMove(c, "q")
		p := c.Publisher("jobs", m)
		job := func() {
			p.mustPublish(&wire.BasicPublish{RoutingKey: "q"}, wire.Properties{MessageID: "report"}, "job")
			p.AwaitConfirms(5 * time.Second)
		}
		moveByRequest(t, c, "q", `{"node":"n3","replicas":1}`) // creates the target group
		moveByRequest(t, c, "q", `{"node":"n1","replicas":1}`)
		c.Machines[2].SlowDisk(300 * time.Millisecond) // slows the copy, but not the meta group's majority
		mustCall(t, m, http.MethodPut, moveRoute("q"), `{"node":"n3"}`, http.StatusOK, nil)
		time.Sleep(time.Second)
		mustCall(t, m, http.MethodPut, "/api/policies/%2F/unique",
			`{"pattern":"^q$","apply-to":"queues","definition":{"message-deduplication":true,"deduplication-scope":"queued"}}`, http.StatusCreated, nil)
		time.Sleep(100 * time.Millisecond)
		job()
		if state := queuePlacementAt(t, m, "q").Move.State; state != moveplan.Active {
			t.Fatalf("the move is already %s", state)
		}
		c.Await(time.Minute, "the move has completed", func() bool { return queuePlacementAt(t, m, "q").Move.State == moveplan.Completed })
		c.Machines[2].SlowDisk(0)
		job()
		time.Sleep(2 * time.Second)
		if got := queuePlacementAt(t, m, "q").Messages; got != 6 {
			t.Errorf("the queue has %d messages, want 5 and one job", got)
		}
	})
}
