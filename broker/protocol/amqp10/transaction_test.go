package amqp10_test

import (
	"testing"

	"github.com/warrenmq/warren/broker/protocol/amqp10/amqp10test"
	"github.com/warrenmq/warren/broker/wire10"
)

// A transaction may settle a prefetched message that the server has already requeued. The commit must fail. If it succeeded, its publishes
// would take effect, and the requeued message would then be processed a second time.
func TestCommitFailsIfItSettlesARequeuedDelivery(t *testing.T) {
	for name, requeue := range map[string]func(*amqp10test.JMS){
		"consumer timeout": func(j *amqp10test.JMS) { amqp10test.Expect[*wire10.Disposition](j.Client) },
		"detach":           func(j *amqp10test.JMS) { j.Leave(2, true) },
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, r *rig) {
				r.fillQueue("a")
				j := r.jms("a")
				j.Coordinate(0)
				j.Produce(1, "out", "queue")
				j.Send(0, &wire10.Attach{
					Name: "k", Handle: 2, Role: wire10.Receiver, Source: sourceAt("/queues/q"),
					Properties: wire10.Map{{Key: wire10.Symbol("rabbitmq:consumer-timeout"), Value: uint32(5000)}},
				})
				amqp10test.Expect[*wire10.Attach](j.Client)
				j.Credit(2, 0, 1)
				j.ExpectBodies("a")
				requeue(j)

				txn := j.Declare(0)
				j.Settle(0, 0, wire10.TransactionalState{TxnID: txn, Outcome: wire10.Accepted{}})
				putTexts(j, 1, txn, "result")
				wantCondition(t, j.Discharge(0, txn, false), wire10.TransactionRollback)
				if in, out := r.ready("q"), r.ready("out"); in != 1 || out != 0 {
					t.Fatalf("%d inputs and %d results, want 1 and 0", in, out)
				}

				wantCondition(t, j.Consume(3, "again", sourceAt("/queues/q")), "")
				txn = j.Declare(0)
				j.Take(3, txn, "a")
				j.Settle(1, 1, wire10.TransactionalState{TxnID: txn, Outcome: wire10.Accepted{}}) // settling the same delivery again is harmless
				wantCondition(t, j.Discharge(0, txn, false), "")
				r.expectQueue(0, 0)
			})
		})
	}
}

func TestAllFramesOfADeliveryMustUseTheSameTransaction(t *testing.T) {
	for _, name := range []string{"joins", "leaves"} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, r *rig) {
				j := r.jms("a")
				j.Coordinate(0)
				j.Produce(1, "q", "queue")
				txn := j.Declare(0)
				first, last := j.Transfer(1), &wire10.Transfer{Handle: 1, State: wire10.TransactionalState{TxnID: txn}}
				if first.More = true; name == "leaves" {
					first.State, last.State = last.State, wire10.Received{}
				}
				message := amqp10test.Data("a")
				j.Send(0, first, message[:2])
				j.Send(0, last, message[2:])
				wantCondition(t, j.Detached(), wire10.InvalidField)
				wantCondition(t, j.Discharge(0, txn, false), wire10.TransactionRollback)
				r.expectQueue(0, 0)
			})
		})
	}
}

// A consumer timeout must detach a JMS link. If the server only released the message, Qpid JMS would still process its prefetched copy,
// without settling it in the transaction. The commit would then succeed, and the message would be processed twice.
func TestConsumerTimeoutDetachesATransactedJMSConsumer(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.fillQueue("a")
		j := r.jms("a")
		j.Coordinate(0)
		j.Send(0, &wire10.Attach{
			Name: "k", Handle: 1, Role: wire10.Receiver, Source: amqp10test.JMSSource("q", "", "queue"),
			Properties: wire10.Map{{Key: wire10.Symbol("rabbitmq:consumer-timeout"), Value: uint32(5000)}},
		})
		amqp10test.Expect[*wire10.Attach](j.Client)
		j.Credit(1, 0, 1)
		j.ExpectBodies("a")
		wantCondition(t, j.Detached(), wire10.PreconditionFailed)
		r.expectQueue(1, 0)
	})
}
