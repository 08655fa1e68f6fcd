package amqp10_test

import (
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/protocol/amqp10/amqp10test"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire10"
)

func (r *rig) jms(clientID string) *amqp10test.JMS {
	r.t.Helper()
	return amqp10test.New(r.t, r.dial()).ConnectJMS(clientID)
}

func putTexts(j *amqp10test.JMS, handle uint32, txn []byte, texts ...string) {
	for _, text := range texts {
		j.Put(handle, txn, amqp10test.JMSMessage(text, ""))
	}
}

func wantCondition(t *testing.T, got, want wire10.Symbol) {
	t.Helper()
	if got != want {
		t.Fatalf("condition %q, want %q", got, want)
	}
}

func (r *rig) wantQueueCount(want int) {
	r.t.Helper()
	synctest.Wait()
	got := 0
	r.View(func(t *topology.Topology) { got = t.QueueCount() })
	if got != want {
		r.t.Fatalf("%d queues, want %d", got, want)
	}
}

func TestJMSSubscriptionDiscardsNonMatchingMessages(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		j, other := r.jms("a"), r.jms("b")
		j.Produce(0, "news/eu", "topic")
		putTexts(j, 0, nil, "unheard") // accepted without a subscriber
		wantCondition(t, j.Consume(1, "selective", amqp10test.JMSSource("news/eu", "JMSType <> 'b'", "topic")), "")
		wantCondition(t, j.Consume(2, "remote", amqp10test.NoLocal(amqp10test.JMSSource("news/eu", "", "topic"))), "")
		putTexts(j, 0, nil, "a", "b")
		other.Produce(0, "", "")
		other.Put(0, nil, amqp10test.JMSMessage("c", "news/eu", wire10.Entry{Key: wire10.Symbol("x-opt-jms-dest"), Value: int8(1)}))
		j.Take(1, nil, "a c")
		j.Take(2, nil, "c")
		j.Leave(1, true)
		r.wantQueueCount(1)
		j.Conn.Close()
		r.wantQueueCount(0)
	})
}

func TestJMSDurableSubscription(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		source := func(selector string) *wire10.Source {
			return amqp10test.NoLocal(amqp10test.Durable(amqp10test.JMSSource("t", selector, "topic")))
		}
		j, p := r.jms("a"), r.jms("p")
		p.Produce(0, "t", "topic")
		wantCondition(t, j.Consume(1, "sub", source("")), "")
		wantCondition(t, j.Consume(2, "sub", source("")), wire10.ResourceLocked)
		wantCondition(t, p.Consume(2, "sub", nil), wire10.NotFound) // the subscription is not visible to a different client ID
		j.Close()
		putTexts(p, 0, nil, "offline")

		j = r.jms("a")
		j.Produce(0, "t", "topic")
		putTexts(j, 0, nil, "local")
		wantCondition(t, j.Consume(1, "sub", source("")), "")
		j.Take(1, nil, "offline")
		wantCondition(t, j.Leave(1, false), "")

		putTexts(p, 0, nil, "old")
		wantCondition(t, j.Consume(1, "sub", source("TRUE")), "")
		putTexts(p, 0, nil, "new")
		j.Take(1, nil, "new")
		j.Leave(1, false)
		r.wantQueueCount(1)

		wantCondition(t, j.Consume(1, "sub", nil), "")
		wantCondition(t, j.Leave(1, true), "")
		r.wantQueueCount(0)
	})
}

func TestJMSSharedSubscriptions(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		shared := func(topic string) *wire10.Source { return amqp10test.JMSSource(topic, "", "topic", "shared", "global") }
		a, b := r.jms("a"), r.jms("b")
		wantCondition(t, a.Consume(1, "s|global", amqp10test.Durable(shared("t"))), "")
		wantCondition(t, b.Consume(1, "s|global2", amqp10test.Durable(shared("other"))), wire10.ResourceLocked)
		wantCondition(t, b.Consume(1, "s|global2", amqp10test.Durable(shared("t"))), "")
		wantCondition(t, a.Consume(2, "s|global-volatile1", shared("t")), "")
		wantCondition(t, b.Consume(2, "s|global-volatile1", shared("t")), "")
		r.wantQueueCount(2)
		a.Produce(0, "t", "topic")
		putTexts(a, 0, nil, "m")
		b.Take(1, nil, "m")
		a.Take(1, nil, "")

		wantCondition(t, b.Leave(1, true), wire10.ResourceLocked)
		wantCondition(t, b.Consume(1, "s|global", nil, "shared", "global"), wire10.ResourceLocked)
		a.Leave(1, false)
		a.Leave(2, true)
		b.Take(2, nil, "m")
		b.Leave(2, true)
		r.wantQueueCount(1)
		wantCondition(t, b.Consume(1, "s|global", nil, "shared", "global"), "")
		wantCondition(t, b.Leave(1, true), "")
		r.wantQueueCount(0)
	})
}

func TestJMSTemporaryTopicBelongsToItsConnection(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		j, other := r.jms("a"), r.jms("b")
		name := j.Produce(0, "", "temporary-topic")
		wantCondition(t, other.Consume(1, "k", amqp10test.JMSSource(name, "", "temporary-topic")), wire10.NotFound)
		wantCondition(t, j.Consume(1, "k", amqp10test.JMSSource(name, "", "temporary-topic")), "")
		other.Produce(0, name, "temporary-topic")
		putTexts(other, 0, nil, "reply")
		j.Take(1, nil, "reply")
		j.Leave(0, true)
		wantCondition(t, j.Consume(2, "late", amqp10test.JMSSource(name, "", "temporary-topic")), wire10.NotFound)
	})
}

func TestRefusedJMSConsumerCreatesNoQueue(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		j := r.jms("a")
		wantCondition(t, j.Consume(0, "k", amqp10test.JMSSource("q", "a =", "queue")), wire10.InvalidField)
		wantCondition(t, j.Consume(0, "k", amqp10test.NoLocal(amqp10test.JMSSource("q", "", "queue"))), wire10.NotImplemented)
		wantCondition(t, j.Consume(0, "k", amqp10test.NoLocal(amqp10test.JMSSource("t", "", "topic", "shared"))), wire10.NotImplemented)
		wantCondition(t, j.Consume(0, "k", amqp10test.JMSSource("/queues/q", "", "topic")), wire10.InvalidField)
		r.wantQueueCount(0)
	})
}

func TestJMSTransactions(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		j := r.jms("a")
		j.Coordinate(0)
		j.Produce(1, "q", "queue")
		if !r.Queue("/", "q").Durable {
			t.Error("a JMS queue is not durable")
		}
		wantCondition(t, j.Consume(2, "k", amqp10test.JMSSource("q", "", "queue")), "")
		first, second := j.Declare(0), j.Declare(0)
		putTexts(j, 1, first, "dropped")
		putTexts(j, 1, second, "kept")
		j.Take(2, nil, "")
		wantCondition(t, j.Discharge(0, second, false), "")
		j.Take(2, first, "kept")
		wantCondition(t, j.Discharge(0, first, true), "")
		wantCondition(t, j.Discharge(0, first, false), wire10.TransactionUnknownID)

		j.Take(2, j.Declare(0), "kept!")
		j.Leave(0, true) // detaching the coordinator rolls the transaction back
		j.Coordinate(0)
		last := j.Declare(0)
		j.Take(2, last, "kept!!")
		wantCondition(t, j.Discharge(0, last, false), "")
		j.Leave(2, true)
		if n := r.ready("q"); n != 0 {
			t.Errorf("%d messages are left", n)
		}
	})
}

func TestJMSCommitFailsIfAnyPartIsLost(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		j := r.jms("a")
		j.Coordinate(0)
		j.Produce(1, "q", "queue")
		j.Produce(2, "q", "queue")
		txn := j.Declare(0)
		putTexts(j, 1, txn, "a")
		j.Start(2, txn, []byte("not a message"))
		wantCondition(t, j.Detached(), wire10.DecodeError)
		wantCondition(t, j.Discharge(0, txn, false), wire10.TransactionRollback)

		putTexts(j, 1, nil, "b")
		txn = j.Declare(0)
		wantCondition(t, j.Consume(2, "k", amqp10test.JMSSource("q", "", "queue")), "")
		j.Take(2, txn, "b")
		putTexts(j, 1, txn, "c")
		j.Leave(2, true)
		wantCondition(t, j.Discharge(0, txn, false), wire10.TransactionRollback)
		if n := r.ready("q"); n != 1 {
			t.Errorf("%d messages, want only b", n)
		}
		j.Start(1, txn, amqp10test.JMSMessage("d", ""))
		wantCondition(t, j.Detached(), wire10.TransactionUnknownID)
	})
}

func TestJMSTransactionsAreBounded(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		j := r.jms("a")
		j.Coordinate(0)
		for range 64 {
			j.Declare(0)
		}
		rejected, _ := j.Exchange(0, nil, (&wire10.Declare{}).Append(wire10.AppendDescriptor(nil, wire10.CodeValue))).(wire10.Rejected)
		if rejected.Error == nil || rejected.Error.Condition != wire10.ResourceLimitExceeded {
			t.Errorf("the 65th declare: %+v", rejected)
		}
	})
}
