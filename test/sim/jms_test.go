//go:build system

package sim

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/protocol/amqp10/amqp10test"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/wire10"
)

func dialJMS(t *testing.T, c *Cluster, machine int) *amqp10test.Client {
	t.Helper()
	nc, err := c.network.Dialer("jms")(t.Context(), c.Machines[machine].host+amqpPort)
	if err != nil {
		t.Fatal(err)
	}
	return amqp10test.New(t, nc)
}

func TestJMSClientSurvivesNodeFailure(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		succeeds := func(condition wire10.Symbol) {
			t.Helper()
			if condition != "" {
				t.Fatal(condition)
			}
		}
		subscription := amqp10test.Durable(amqp10test.JMSSource("orders", "JMSType LIKE 'eu%'", "topic"))
		j := dialJMS(t, c, 0).ConnectJMS("billing")
		succeeds(j.Consume(1, "europe", subscription))
		j.Produce(2, "invoices", "queue")

		twin := dialJMS(t, c, 1)
		if failed, _ := twin.OpenJMS("billing").Properties.Get("amqp:connection-establishment-failed"); failed != true {
			t.Fatal("a second node accepts the client ID")
		}
		if field, _ := amqp10test.Expect[*wire10.Close](twin).Error.Info.Get("invalid-field"); field != wire10.Symbol("container-id") {
			t.Fatalf("the invalid field is %v", field)
		}
		twin.Conn.Close()

		p := dialJMS(t, c, 1).ConnectJMS("shop")
		p.Produce(0, "orders", "topic")
		for _, text := range []string{"eu1", "us1", "eu2"} {
			p.Put(0, nil, amqp10test.JMSMessage(text, "orders"))
		}
		j.Coordinate(0)
		txn := j.Declare(0)
		j.Take(1, txn, "eu1 eu2")
		j.Put(2, txn, amqp10test.JMSMessage("uncommitted", ""))
		c.Machines[0].Kill()
		time.Sleep(30 * time.Second)

		j = dialJMS(t, c, 2).ConnectJMS("billing")
		succeeds(j.Consume(1, "europe", subscription))
		j.Coordinate(0)
		j.Produce(2, "invoices", "queue")
		txn = j.Declare(0)
		j.Take(1, txn, "eu1! eu2!")
		due := wire10.Entry{Key: wire10.Symbol("x-opt-delivery-time"), Value: time.Now().Add(10 * time.Second).UnixMilli()}
		j.Put(2, txn, amqp10test.JMSMessage("reminder", "", due))
		j.Put(2, txn, amqp10test.JMSMessage("a", ""))
		j.Put(2, txn, amqp10test.JMSMessage("b", ""))
		succeeds(j.Discharge(0, txn, false))
		succeeds(j.Leave(1, false))
		succeeds(j.Consume(1, "europe", subscription))
		j.Take(1, nil, "")
		succeeds(j.Leave(1, true))

		browser := amqp10test.JMSSource("invoices", "", "queue")
		browser.DistributionMode = wire10.DistributionCopy
		succeeds(p.Consume(1, "browser", browser))
		p.Take(1, nil, "a b")
		selective := amqp10test.JMSSource("invoices", "JMSMessageID <> 'ID:a'", "queue")
		selective.Filter = append(selective.Filter,
			wire10.Entry{Key: wire10.Symbol("sql-filter"), Value: wire10.Described{Descriptor: uint64(0x120), Value: "UTC() > 0"}},
			wire10.Entry{Key: wire10.Symbol("p"), Value: wire10.Described{
				Descriptor: wire10.Symbol("amqp:properties-filter"), Value: wire10.Map{{Key: wire10.Symbol("message-id"), Value: "&p:ID:"}},
			}})
		succeeds(p.Consume(2, "selective", selective))
		p.Take(2, nil, "b")
		time.Sleep(11 * time.Second)
		p.Take(2, nil, "reminder")

		// A full queue aborts the transaction, so the transaction's acknowledgement has no effect.
		c.Connect("setup", c.Machines[1]).Must(&wire.QueueDeclare{
			Queue: "full", Durable: true, Arguments: wire.Table{"x-max-length": int32(1), "x-overflow": "reject-publish"},
		})
		j.Produce(3, "full", "queue")
		j.Put(3, nil, amqp10test.JMSMessage("first", ""))
		succeeds(j.Consume(1, "rest", amqp10test.JMSSource("invoices", "", "queue")))
		txn = j.Declare(0)
		j.Take(1, txn, "a")
		j.Put(3, txn, amqp10test.JMSMessage("second", ""))
		j.Put(3, txn, amqp10test.JMSMessage("third", ""))
		if got := j.Discharge(0, txn, false); got != wire10.TransactionRollback {
			t.Fatalf("commit to a full queue: %q", got)
		}
		j.Take(1, nil, "a!")
		p.Close()
		j.Close()
	})
}

// The leader commits a transaction, but its responses to the client's node are lost. The transaction uses only one queue group. With
// several groups, the lost responses would abort the transaction before it could commit.
func TestJMSCommitWithAnUnknownResult(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		durable(c, "q", 1)
		j := dialJMS(t, c, 0).ConnectJMS("worker")
		j.Coordinate(0)
		j.Produce(1, "q", "queue")
		j.Put(1, nil, amqp10test.JMSMessage("job", ""))
		succeeds10(t, j.Consume(3, "k", amqp10test.JMSSource("q", "", "queue")))
		txn := j.Declare(0)
		j.Take(3, txn, "job")
		j.Put(1, txn, amqp10test.JMSMessage("result", ""))

		c.Cut(1, 0)
		c.Cut(2, 0)
		j.Publish(0, (&wire10.Discharge{TxnID: txn}).Append(wire10.AppendDescriptor(nil, wire10.CodeValue)))
		j.Begin(1) // the connection still works
		j.Channel = 0
		if got := j.Detached(); got != wire10.InternalError {
			t.Fatalf("the coordinator was detached with %q", got)
		}
		c.Heal(1, 0)
		c.Heal(2, 0)
		time.Sleep(15 * time.Second)
		j.Conn.Close()

		j = dialJMS(t, c, 2).ConnectJMS("auditor")
		succeeds10(t, j.Consume(0, "q", amqp10test.JMSSource("q", "", "queue")))
		j.Take(0, nil, "result")
		j.Close()
	})
}
