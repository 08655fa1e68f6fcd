package amqp10_test

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/protocol/amqp10/amqp10test"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire10"
)

func jmsLink(a *wire10.Attach) {
	a.Name, a.Source.DefaultOutcome = "qpid-jms:receiver", wire10.Modified{DeliveryFailed: true}
}

func (r *rig) fillWith(arguments topology.Arguments) {
	must(r.Apply(r.t.Context(), topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: "q", Durable: true, Arguments: arguments}}))
	r.Put("/", "q", "a")
	r.Put("/", "q", "b")
}

func (r *rig) expectNoFailures(ready uint64, unacked int) {
	r.t.Helper()
	r.expectQueue(ready, unacked)
	if n := r.Failures("/", "q"); n != 0 {
		r.t.Fatalf("%d failed deliveries, want none", n)
	}
}

func TestPrefetchedJMSMessagesCountAsRedeliveredButNotFailed(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.fillQueue("a")
		for _, want := range []uint32{0, 1, 1} {
			c, _ := r.attachConsumer(jmsLink)
			c.Credit(0, 0, 1)
			if got := c.ExpectBodies("a").Header.DeliveryCount; got != want {
				t.Errorf("the delivery count is %d, want %d", got, want)
			}
			c.Send(0, &wire10.Detach{Closed: true})
			amqp10test.Expect[*wire10.Detach](c)
			r.expectNoFailures(1, 0)
		}
	})
}

func TestTimedOutConsumerIsDetachedIfRequeuingWouldLoopOrReorder(t *testing.T) {
	for _, name := range []string{"JMS", "groups", "backlog", "second timeout"} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, r *rig) {
				arguments, left := topology.Arguments{"x-consumer-timeout": int64(2000)}, uint64(2)
				if name == "groups" {
					arguments["x-group-key"] = "routing-key"
				}
				r.fillWith(arguments)
				c, _ := r.attachConsumer(func(a *wire10.Attach) {
					if name == "JMS" {
						jmsLink(a)
					}
				})
				c.Credit(0, 0, 10)
				c.ExpectBodies("a b")
				switch name {
				case "backlog":
					time.Sleep(time.Second)
					c.Settle(0, 0, wire10.Accepted{})
					left--
				case "second timeout":
					amqp10test.Expect[*wire10.Disposition](c)
					c.ExpectBodies("a b")
				}
				expectCondition(t, amqp10test.Expect[*wire10.Detach](c).Error, wire10.PreconditionFailed)
				r.expectNoFailures(left, 0)
			})
		})
	}
}

func TestAbortedCommitRequeuesInOrderWithoutCountingAFailure(t *testing.T) {
	for _, arguments := range []topology.Arguments{nil, {"x-group-key": "routing-key"}} {
		run(t, func(t *testing.T, r *rig) {
			r.fillWith(arguments)
			j := r.jms("a")
			j.Coordinate(0)
			j.Produce(1, "out", "queue")
			a := &wire10.Attach{Handle: 2, Role: wire10.Receiver, Source: sourceAt("/queues/q")}
			jmsLink(a)
			j.Send(0, a)
			amqp10test.Expect[*wire10.Attach](j.Client)
			j.Credit(2, 0, 2)
			j.ExpectBodies("a b")
			txn := j.Declare(0)
			j.Settle(0, 0, wire10.TransactionalState{TxnID: txn, Outcome: wire10.Accepted{}})
			incomplete := j.Transfer(1)
			incomplete.More, incomplete.State = true, wire10.TransactionalState{TxnID: txn}
			j.Send(0, incomplete, []byte{0})
			wantCondition(t, j.Discharge(0, txn, false), wire10.TransactionRollback)
			if arguments == nil {
				r.expectNoFailures(1, 1)
				return
			}
			wantCondition(t, j.Detached(), wire10.TransactionRollback)
			r.expectNoFailures(2, 0)
		})
	}
}
