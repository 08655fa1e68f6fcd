//go:build system

package sim

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/cluster/alarm"
	"github.com/warrenmq/warren/cmd/node"
)

// publishIDs publishes messages whose body is their message_id.
func (s *Script) publishIDs(exchange, key string, headers wire.Table, ids ...string) {
	s.tb.Helper()
	for _, id := range ids {
		s.mustPublish(&wire.BasicPublish{Exchange: exchange, RoutingKey: key}, wire.Properties{MessageID: id, Headers: headers}, id)
	}
}

// expectStored waits for the confirms and then compares the queue's contents with want.
func (s *Script) expectStored(m *Machine, queue, want string) {
	s.tb.Helper()
	s.AwaitConfirms(20 * time.Second)
	if got := s.browsed(m, queue); got != want {
		s.tb.Errorf("queue %s holds %q, want %q", queue, got, want)
	}
}

type windowStats struct {
	Duplicates int `json:"messages_deduplicated"`
	IDs        int `json:"deduplication_ids"`
}

func (s *Script) windowStats(m *Machine, queue string) (stats windowStats) {
	s.api(m, "GET", "/api/queues/%2F/"+queue, "", &stats)
	return stats
}

func TestEveryQueueTypeDropsDuplicates(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		for _, declare := range []*wire.QueueDeclare{
			{Queue: "classic", Durable: true, Arguments: wire.Table{}},
			{Queue: "quorum", Durable: true, Arguments: wire.Table{"x-queue-type": "quorum"}},
			{Queue: "stream", Durable: true, Arguments: wire.Table{"x-queue-type": "stream"}},
			{Queue: "transient", Arguments: wire.Table{}},
			{Queue: "exclusive", Exclusive: true, Arguments: wire.Table{}},
		} {
			name := declare.Queue
			declare.Arguments["x-message-deduplication"], declare.Arguments["x-cache-ttl"] = true, int32(5000)
			k, p := c.Connect("consumer", c.Machines[0]), c.Publisher("publisher", c.Machines[1])
			k.Must(declare, &wire.BasicQos{PrefetchCount: 10}, &wire.BasicConsume{Queue: name, ConsumerTag: "c"})
			p.publishIDs("", name, nil, "a", "a", "b")
			k.Deliveries(2, time.Second)
			k.Ack()
			p.publishIDs("", name, wire.Table{"x-deduplication-header": "b"}, "dropped")
			p.publishIDs("", name, wire.Table{"x-deduplication-header": int32(1)}, "a", "dropped")
			p.AwaitConfirms(time.Second)
			if got := k.Deliveries(4, time.Second); got != "a b a" {
				t.Errorf("queue %s delivered %q", name, got)
			}
			if got := p.windowStats(c.Machines[2], name); got != (windowStats{3, 3}) {
				t.Errorf("queue %s reports %+v", name, got)
			}
		}
		s := c.Connect("operator", c.Machines[2])
		for _, name := range []string{"classic", "transient"} {
			c.Await(15*time.Second, "the idle window is released", func() bool { return s.windowStats(c.Machines[2], name) == windowStats{3, 0} })
		}
	})
}

func TestDeduplicationWindowsSurviveFailoverAndRestart(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		c.Connect("declarer", c.Machines[0]).Must(
			&wire.QueueDeclare{Queue: "q", Durable: true, Arguments: wire.Table{"x-message-deduplication": true}},
			&wire.QueueDeclare{Queue: "bound", Durable: true},
			&wire.ExchangeDeclare{Exchange: "x", Type: "x-message-deduplication", Durable: true},
			&wire.QueueBind{Exchange: "x", Queue: "bound"})
		leader := c.Leads("q")
		other := c.Machines[c.other(leader)]
		var p *Script
		publish := func(ids ...string) {
			p = c.Publisher("publisher", other)
			p.publishIDs("", "q", nil, ids...)
			p.publishIDs("x", "", nil, ids...)
		}
		expect := func(want string) {
			t.Helper()
			p.expectStored(other, "q", want)
			p.expectStored(other, "bound", want)
		}
		publish("1", "2")
		expect("1 2")
		publish("2", "3") // in flight when the leader dies
		c.Machines[leader].Kill()
		publish("1", "3", "4")
		expect("1 2 3 4")
		for i, m := range c.Machines {
			if i != leader {
				m.Kill()
			}
		}
		c.Start()
		c.Await(time.Minute, "the cluster is complete", c.settled)
		publish("1", "2", "3", "4", "5")
		expect("1 2 3 4 5")
	})
}

func TestDeduplicationDoesNotDropDeadLetteredMessages(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		m := c.Machines[1]
		p := c.Connect("publisher", m)
		p.Must(&wire.ConfirmSelect{},
			&wire.ExchangeDeclare{Exchange: "x", Type: "x-message-deduplication", Durable: true},
			&wire.ExchangeDeclare{Exchange: "later", Type: "x-delayed-message", Durable: true, Arguments: wire.Table{"x-delayed-type": "fanout"}},
			&wire.ExchangeBind{Source: "later", Destination: "x"})
		for _, durable := range []bool{true, false} {
			name := map[bool]string{true: "durable", false: "transient"}[durable]
			p.Must(&wire.QueueDeclare{Queue: name, Durable: durable, Arguments: wire.Table{"x-message-deduplication": true, "x-dead-letter-exchange": "later"}},
				&wire.QueueBind{Exchange: "x", Queue: name})
			k := c.Connect("consumer", c.Machines[2])
			k.Must(&wire.BasicConsume{Queue: name, ConsumerTag: "c"})
			p.publishIDs("", name, nil, "direct")
			p.publishIDs("later", "", wire.Table{"x-delay": int32(100)}, "direct", "delayed", "delayed")
			if got := k.Deliveries(3, time.Second); got != "direct delayed" {
				t.Errorf("queue %s delivered %q", name, got)
			}
			// Both messages are dead-lettered back through exchange "x". The second is also delayed again.
			if err := k.Send(&wire.BasicNack{DeliveryTag: 2, Multiple: true}); err != nil {
				t.Fatal(err)
			}
			if got := k.Deliveries(4, 2*time.Second); got != "direct delayed direct delayed" {
				t.Errorf("after dead-lettering, queue %s delivered %q", name, got)
			}
			p.Must(&wire.QueueUnbind{Exchange: "x", Queue: name})
		}
	})
}

func TestDeduplicatingExchangeAffectsOnlyMessagesRoutedThroughIt(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		m := c.Machines[1]
		c.Connect("declarer", c.Machines[0]).Must(
			&wire.ExchangeDeclare{Exchange: "x", Type: "x-message-deduplication", Arguments: wire.Table{"x-cache-size": "100"}},
			&wire.QueueDeclare{Queue: "once", Durable: true}, &wire.QueueDeclare{Queue: "all", Durable: true},
			&wire.ExchangeBind{Source: "amq.fanout", Destination: "x"},
			&wire.QueueBind{Exchange: "x", Queue: "once"}, &wire.QueueBind{Exchange: "amq.fanout", Queue: "all"})
		p := c.Publisher("publisher", m)
		p.publishIDs("amq.fanout", "", nil, "a", "a", "b")
		p.publishIDs("", "once", nil, "a")
		p.expectStored(m, "once", "a b a")
		p.expectStored(m, "all", "a a b")

		tx := c.Connect("transaction", m)
		tx.Must(&wire.TxSelect{}, &wire.QueueDeclare{Queue: "elsewhere", Durable: true})
		tx.publishIDs("x", "", nil, "b", "c", "c")
		tx.publishIDs("", "elsewhere", nil, "c")
		tx.Must(&wire.TxCommit{})
		p.expectStored(m, "once", "a b a c")

		p.Must(&wire.ExchangeDelete{Exchange: "x"})
		c.Await(15*time.Second, "the exchange's window is released", func() bool { return p.windowStats(m, "once") == windowStats{3, 0} })

		rec := m.request("PUT", "/api/policies/%2F/p",
			`{"pattern": "^all$", "definition": {"message-deduplication": true}}`)
		if rec.Code != http.StatusCreated {
			t.Fatalf("set the policy: %d %s", rec.Code, rec.Body)
		}
		time.Sleep(time.Second)
		p.publishIDs("", "all", nil, "c", "c")
		p.expectStored(m, "all", "a a b c")
	})
}

func TestTheLargestDeduplicationWindowsGiveWayToMemory(t *testing.T) {
	t.Run("of the leader", func(t *testing.T) { checkWindowsGiveWay(t, "n1", true) })
	t.Run("of a follower", func(t *testing.T) { checkWindowsGiveWay(t, "n3", true) })
	t.Run("in transient queues", func(t *testing.T) { checkWindowsGiveWay(t, "n1", false) })
}

// checkWindowsGiveWay fills the windows of 100 queues that n1 leads.
func checkWindowsGiveWay(t *testing.T, smallNode string, durable bool) {
	directed(t, func(t *testing.T, c *Cluster) {
		m := c.Machines[0]
		s := c.Publisher("publisher", m)
		s.Must(&wire.QueueDeclare{Queue: "payments", Durable: true, Arguments: wire.Table{"x-message-deduplication": true}},
			&wire.ExchangeDeclare{Exchange: "events", Type: "fanout", Arguments: wire.Table{"x-message-deduplication": true, "x-cache-ttl": int32(60_000)}})
		for i := range 100 {
			name := fmt.Sprint("subscriber", i)
			s.Must(&wire.QueueDeclare{Queue: name, Durable: durable, Exclusive: !durable}, &wire.QueueBind{Exchange: "events", Queue: name})
		}
		ids := make([]string, 5000)
		for i := range ids {
			ids[i] = fmt.Sprint(i)
		}
		s.publishIDs("", "payments", nil, ids[:1000]...)
		s.publishIDs("events", "", nil, ids...)
		s.AwaitConfirms(time.Minute)
		time.Sleep(15 * time.Second)
		s.publishIDs("", "payments", nil, ids[:1000]...)
		s.AwaitConfirms(time.Minute)
		if small, large := s.windowStats(m, "payments"), s.windowStats(m, "subscriber0"); small != (windowStats{1000, 1000}) || large.IDs > 4500 {
			t.Errorf("the small window reports %+v, and a large one %+v", small, large)
		}
		doctor := func() string { return string(restoreNode{m: m}.must(t, "GET", "/api/warren/stuck", "")) }
		if report := doctor(); !strings.Contains(report, "deduplication_shortened") || strings.Contains(report, `payments\" in virtual host \"/\" forgets`) {
			t.Errorf("doctor reports %s", report)
		}
		if !strings.Contains(c.log.String(), "deduplication window shortened") {
			t.Error("no shortened window was logged")
		}
		time.Sleep(2 * time.Minute)
		if report := doctor(); strings.Contains(report, "deduplication_shortened") {
			t.Errorf("after the IDs have expired, doctor reports %s", report)
		}
	}, withSmallNode(smallNode))
}

func TestTheWindowLimitOfANodeEndsWithItsProcess(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		m, small := c.Machines[0], c.Machines[2]
		s, neighbor := c.Publisher("publisher", m), c.Publisher("neighbor", small)
		s.Must(&wire.QueueDeclare{Queue: "payments", Durable: true, Arguments: wire.Table{"x-message-deduplication": true}},
			&wire.ExchangeDeclare{Exchange: "events", Type: "fanout", Arguments: wire.Table{"x-message-deduplication": true}})
		for i := range 100 {
			name := fmt.Sprint("subscriber", i)
			neighbor.Must(&wire.QueueDeclare{Queue: name, Exclusive: true}, &wire.QueueBind{Exchange: "events", Queue: name})
		}
		ids := make([]string, 5000)
		for i := range ids {
			ids[i] = fmt.Sprint(i)
		}
		s.publishIDs("", "payments", nil, ids...)
		s.AwaitConfirms(time.Minute)
		neighbor.publishIDs("events", "", nil, ids...)
		neighbor.AwaitConfirms(time.Minute)
		time.Sleep(15 * time.Second)
		limited := s.windowStats(m, "payments")
		if limited.IDs > 4500 {
			t.Fatalf("while the follower's windows exceed its limit, the window reports %+v", limited)
		}
		if !strings.Contains(c.log.String(), "deduplication IDs exceed half of this node's memory budget") {
			t.Error("the follower did not log its limit")
		}
		small.Kill()
		time.Sleep(30 * time.Second)
		s.publishIDs("", "payments", nil, ids[:400]...) // the window has forgotten these
		s.AwaitConfirms(time.Minute)
		time.Sleep(10 * time.Second)
		if got := s.windowStats(m, "payments"); got.IDs != limited.IDs+400 {
			t.Errorf("after the follower has exited, 400 IDs take the window from %+v to %+v", limited, got)
		}
	}, withSmallNode("n3"))
}

// withSmallNode gives one node a budget of 64 MiB, in which the windows have room for about 450,000 IDs.
func withSmallNode(name string) func(*Cluster) {
	return func(c *Cluster) {
		c.configure = func(cfg *node.Config) {
			if cfg.Name == name {
				cfg.Watermark = alarm.Limit{Bytes: 128 << 20}
			}
		}
	}
}
