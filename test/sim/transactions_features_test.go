//go:build system

package sim

import (
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// txSend sends methods that have no response.
func (s *Script) txSend(ms ...wire.Method) {
	s.tb.Helper()
	for _, m := range ms {
		if err := s.Send(m); err != nil {
			s.tb.Fatalf("%s: %v", m.Name(), err)
		}
	}
}

// commitAsParticipant commits so that the queues under test go through the prepare phase, which writes their messages twice. Only the group
// with the most data (the primary) skips that phase, so the function first adds a large message for the queue "ballast".
func (s *Script) commitAsParticipant() {
	s.tb.Helper()
	s.PublishTo("ballast", strings.Repeat("x", 2000))
	s.Must(&wire.TxCommit{})
}

func wantStored(t *testing.T, s *Script, m *Machine, want map[string]string) {
	t.Helper()
	for name, bodies := range want {
		if got := s.browsed(m, name); got != bodies {
			t.Errorf("queue %s holds %q, want %q", name, got, bodies)
		}
	}
}

func TestDeduplicationSchedulingAndQuotasApplyToPreparedMessages(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		durable(c, "ballast", 0)
		m := c.Machines[2]
		c.change(m, "PUT", "/api/user-limits/guest/max-stored-bytes", `{"value":1000000}`)
		c.Connect("setup", c.Machines[1]).Must(
			&wire.QueueDeclare{Queue: "classic", Durable: true, Arguments: wire.Table{"x-message-deduplication": true}},
			&wire.QueueDeclare{Queue: "stream", Durable: true, Arguments: wire.Table{"x-message-deduplication": true, "x-queue-type": "stream"}},
			&wire.QueueDeclare{Queue: "transient", Arguments: wire.Table{"x-message-deduplication": true}},
			&wire.QueueDeclare{Queue: "bound", Durable: true}, &wire.QueueDeclare{Queue: "delayed", Durable: true},
			&wire.ExchangeDeclare{Exchange: "once", Type: "x-message-deduplication", Durable: true},
			&wire.ExchangeDeclare{Exchange: "later", Type: "x-delayed-message", Durable: true, Arguments: wire.Table{"x-delayed-type": "fanout"}},
			&wire.QueueBind{Exchange: "once", Queue: "bound"}, &wire.QueueBind{Exchange: "later", Queue: "delayed"})
		s := c.Connect("publisher", m)
		s.Must(&wire.TxSelect{})
		due := time.Now().Add(10 * time.Second)
		publish := func(headers wire.Table, ids ...string) {
			for _, name := range []string{"classic", "stream", "transient"} {
				s.publishIDs("", name, headers, ids...)
			}
			s.publishIDs("once", "", headers, ids...)
		}
		expect := func(deduplicated, delayed string) {
			t.Helper()
			wantStored(t, s, m, map[string]string{"classic": deduplicated, "stream": deduplicated, "transient": deduplicated, "bound": deduplicated, "delayed": delayed})
		}

		publish(nil, "b") // a rolled-back publish does not record its deduplication ID
		s.Must(&wire.TxRollback{})
		publish(wire.Table{"x-deliver-at": due.UnixMilli()}, "s", "s")
		publish(nil, "a", "a", "s")
		s.publishIDs("later", "", wire.Table{"x-delay": int32(10_000)}, "d")
		s.commitAsParticipant()
		publish(nil, "a", "b")
		s.commitAsParticipant()
		expect("a b", "")
		time.Sleep(time.Until(due) - time.Second)
		expect("a b", "")
		time.Sleep(4 * time.Second)
		expect("a b s", "d")
		const streamEnvelopes = 107 // a stream also counts its messages' routing keys, properties and owners
		if got, want := s.quotaUsage(m, "/api/user-limits/guest", "max-stored-bytes"), 2*2000+4*3+1+streamEnvelopes; got != want {
			t.Errorf("the user stores %d bytes, want %d", got, want)
		}
	})
}

func TestAbortedTransactionLeavesNoDeduplicationIDOrScheduledMessage(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		m := c.Machines[2]
		c.Connect("setup", c.Machines[0]).Must(
			&wire.QueueDeclare{Queue: "full", Durable: true, Arguments: wire.Table{"x-max-length": int32(0), "x-overflow": "reject-publish"}})
		c.Connect("setup", c.Machines[1]).Must(&wire.QueueDeclare{Queue: "q", Durable: true, Arguments: wire.Table{"x-message-deduplication": true}})
		s := c.Connect("publisher", m)
		s.Must(&wire.TxSelect{})
		s.publishIDs("", "q", nil, "a")
		s.publishIDs("", "q", wire.Table{"x-deliver-at": time.Now().Add(time.Second).UnixMilli()}, "s")
		s.PublishTo("full", strings.Repeat("x", 2000))
		wantTxAbort(t, s, "is full")
		s = c.Connect("publisher", m)
		s.Must(&wire.TxSelect{})
		s.publishIDs("", "q", nil, "b", "a")
		s.Must(&wire.TxCommit{})
		time.Sleep(3 * time.Second)
		wantStored(t, s, m, map[string]string{"q": "b a"})
	})
}

func TestTransactionalAcksWorkForEveryKindOfConsumer(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		durable(c, "ballast", 0)
		m := c.Machines[2]
		c.Connect("setup", c.Machines[1]).Must(
			&wire.QueueDeclare{Queue: "groups", Durable: true, Arguments: wire.Table{"x-group-key": "header:key"}},
			&wire.QueueDeclare{Queue: "plain", Durable: true},
			&wire.QueueDeclare{Queue: "stream", Durable: true, Arguments: wire.Table{"x-queue-type": "stream"}})
		for _, name := range []string{"groups", "plain", "stream"} {
			publishKeyed(c, m, name, "a1 b1 a2")
		}
		consume := func(queue string, args wire.Table) *Script {
			s := consumeWith(c, m, queue, 1, args)
			s.Must(&wire.TxSelect{})
			s.Deliveries(1, time.Second)
			return s
		}

		for name, args := range map[string]wire.Table{"plain": {"x-browse": true}, "stream": {"x-stream-offset": "first"}} {
			reader := consume(name, args)
			reader.Ack()
			wantReceived(t, name+" before the commit", reader, "a1")
			reader.commitAsParticipant()
			wantReceived(t, name+" after the commit", reader, "a1 b1")
			reader.Abort()
		}

		filtered := consume("plain", wire.Table{"x-filter": "key = 'a'"})
		filtered.txSend(&wire.BasicNack{DeliveryTag: 1, Requeue: true})
		filtered.commitAsParticipant()
		wantReceived(t, "after a requeue", filtered, "a1 a1*")
		c.change(m, "PUT", "/api/queues/%2F/plain/pause", "")
		filtered.Ack()
		filtered.PublishTo("plain", "c1")
		filtered.commitAsParticipant()
		wantReceived(t, "while paused", filtered, "a1 a1*")
		wantStored(t, filtered, m, map[string]string{"plain": "b1 a2 c1"})
		c.change(m, "PUT", "/api/queues/%2F/plain/resume", "")
		wantReceived(t, "after resuming", filtered, "a1 a1* a2")

		owner := consume("groups", nil)
		other := consumeWith(c, c.Machines[0], "groups", 10, nil)
		owner.Ack()
		owner.Must(&wire.TxRollback{}, &wire.BasicCancel{ConsumerTag: "c"})
		owner.Ack()
		wantReceived(t, "while the key has an owner", other, "b1")
		owner.commitAsParticipant()
		wantReceived(t, "after the owner's commit", other, "b1 a2")
	})
}

// A transaction has prepared an acknowledgement when its coordinator and the queue's leader fail. The acknowledged message's group key must
// stay locked until the new leader learns the transaction's outcome.
func TestMessageGroupStaysOrderedIfTheLeaderFailsDuringATransactionalAck(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		durable(c, "out", 0)
		c.Connect("setup", c.Machines[1]).Must(&wire.QueueDeclare{Queue: "in", Durable: true, Arguments: wire.Table{"x-group-key": "header:key"}})
		publishKeyed(c, c.Machines[1], "in", "a1 a2")
		worker := consumeWith(c, c.Machines[1], "in", 1, nil)
		worker.Must(&wire.TxSelect{})
		wantReceived(t, "the worker", worker, "a1")
		other := consumeWith(c, c.Machines[2], "in", 10, nil)
		for _, m := range c.Machines {
			m.SlowDisk(100 * time.Millisecond) // makes each step of the commit take about 100 ms
		}
		worker.Ack()
		worker.PublishTo("out", "a1")
		worker.txSend(&wire.TxCommit{})
		time.Sleep(150 * time.Millisecond)
		c.Machines[1].Kill()
		time.Sleep(15 * time.Second)
		got := strings.ReplaceAll(other.browsed(c.Machines[2], "out")+"|"+other.Deliveries(0, 0), "*", "")
		if got != "a1|a2" && got != "|a1 a2" {
			t.Errorf("the output and the other consumer's deliveries are %q", got)
		}
	})
}

// A client acknowledges a message in a transaction, and the message's queue is deleted before the commit. The commit must succeed.
func TestTransactionSurvivesDeletionOfItsInputQueue(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		durable(c, "out", 0)
		m := c.Machines[2]
		for _, declare := range []*wire.QueueDeclare{
			{Queue: "durable", Durable: true}, {Queue: "transient"}, {Queue: "auto-delete", AutoDelete: true},
		} {
			name := declare.Queue
			c.Connect("setup", c.Machines[1]).Must(declare)
			publishKeyed(c, m, name, "1")
			s := consumeWith(c, m, name, 1, nil)
			s.Deliveries(1, time.Second)
			s.Must(&wire.TxSelect{})
			s.Ack()
			s.PublishTo("out", name)
			s.Must(&wire.BasicCancel{ConsumerTag: "c"})
			if declare.AutoDelete {
				time.Sleep(time.Second)
			} else {
				s.Must(&wire.QueueDelete{Queue: name})
			}
			s.Must(&wire.TxCommit{})
		}
		wantStored(t, c.Connect("reader", m), m, map[string]string{"out": "durable transient auto-delete"})
	})
}

func TestStaleAckAbortsItsTransactionEvenIfTheQueueWasDeleted(t *testing.T) {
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
		second.Must(&wire.TxCommit{})
		heal()
		time.Sleep(5 * time.Second)
		second.Must(&wire.QueueDelete{Queue: "in"})
		wantTxAbort(t, first, "was deleted")
		wantReady(t, c, c.Machines[0], map[string]uint32{"left": 1, "right": 1})
	})
}
