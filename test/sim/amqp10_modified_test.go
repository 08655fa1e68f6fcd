//go:build system

package sim

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/protocol/amqp10/amqp10test"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/wire10"
	"github.com/warrenmq/warren/cmd/restore"
)

// expectModified receives the message "m" and checks its delivery count and annotations.
func expectModified(t *testing.T, k *amqp10test.Client, failed uint32, annotations wire10.Map) uint32 {
	t.Helper()
	d := k.ExpectBodies("m")
	decoded, _, err := wire10.DecodeValue(d.Annotations)
	got, _ := decoded.(wire10.Map)
	for _, want := range annotations {
		if value, _ := got.Get(string(want.Key.(wire10.Symbol))); value != want.Value {
			t.Fatalf("annotations %v (%v), want %v", got, err, annotations)
		}
	}
	if d.Header.DeliveryCount != failed {
		t.Fatalf("delivery count %d, want %d", d.Header.DeliveryCount, failed)
	}
	return d.DeliveryID.Value
}

func TestAMQP10ModificationsSurviveFailoverRestartAndRestore(t *testing.T) {
	synctest.Test(t, modifyAcrossFailures)
}

func modifyAcrossFailures(t *testing.T) {
	a, b := wire10.Entry{Key: wire10.Symbol("x-a"), Value: "first"}, wire10.Entry{Key: wire10.Symbol("x-b"), Value: int64(2)}
	var file []byte
	inCluster(t, 3, func(c *Cluster) {
		p := c.Connect("p", c.Machines[1])
		p.Must(&wire.ConfirmSelect{},
			&wire.QueueDeclare{Queue: "q", Durable: true, Arguments: wire.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}},
			&wire.QueueDeclare{Queue: "dead", Durable: true})
		p.PublishTo("q", "m")
		p.AwaitConfirms(time.Minute)
		leads := c.Leads("q")
		edge := c.other(leads)
		k, _ := receiver10(t, c, edge, queueSource10("q"), wire10.SenderUnsettled)
		k.Credit(0, 0, 10)
		id := expectModified(t, k, 0, nil)

		// The leader commits the "modified" outcome, but the client's node gets no response and resends the outcome to the next leader.
		due := time.Now().Add(30 * time.Second).Truncate(time.Millisecond)
		delay := wire10.Entry{Key: wire10.Symbol("x-opt-delivery-time"), Value: wire10.Timestamp(due.UnixMilli())}
		c.Cut(leads, edge)
		k.Settle(id, id, wire10.Modified{DeliveryFailed: true, MessageAnnotations: wire10.Map{a, delay}})
		time.Sleep(100 * time.Millisecond)
		c.Machines[leads].Kill()
		c.Heal(leads, edge)
		id = expectModified(t, k, 1, wire10.Map{a})
		if late := time.Since(due); late < 0 || late > time.Second {
			t.Errorf("redelivered %v after the requested time", late)
		}

		k.Credit(0, 2, 0)
		k.Settle(id, id, wire10.Modified{MessageAnnotations: wire10.Map{b}})
		k.Close()
		c.Machines[leads].Start()
		if !c.AwaitReady(time.Minute) || !c.restartAll((*Machine).Crash) {
			return
		}
		k, _ = receiver10(t, c, 0, queueSource10("q"), wire10.SenderUnsettled)
		k.Credit(0, 0, 1)
		expectModified(t, k, 1, wire10.Map{a, b})
		file = restoreNode{m: c.Machines[0]}.must(t, "GET", "/api/warren/backup", "")
	})
	if t.Failed() {
		return
	}
	inCluster(t, 1, func(c *Cluster) {
		if _, _, err := (restoreNode{m: c.Machines[0]}).restore(t, file, restore.Options{}); err != nil {
			t.Fatal(err)
		}
		k, _ := receiver10(t, c, 0, queueSource10("q"), wire10.SenderUnsettled)
		k.Credit(0, 0, 1)
		id := k.ExpectBodies("m").DeliveryID.Value
		a.Value = "last"
		k.Settle(id, id, wire10.Modified{UndeliverableHere: true, MessageAnnotations: wire10.Map{a}})
		k, _ = receiver10(t, c, 0, queueSource10("dead"), wire10.SenderUnsettled)
		k.Credit(0, 0, 1)
		expectModified(t, k, 0, wire10.Map{a, b})
	})
}
