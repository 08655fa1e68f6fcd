//go:build system

package sim

import (
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/protocol/amqp10/amqp10test"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/wire10"
)

// receiver10 connects to a node with AMQP 1.0, and attaches handle 0 as a receiving link.
func receiver10(t *testing.T, c *Cluster, machine int, source *wire10.Source, mode wire10.SenderSettleMode) (*amqp10test.Client, *wire10.Source) {
	t.Helper()
	nc, err := c.network.Dialer("receiver")(t.Context(), c.Machines[machine].host+amqpPort)
	if err != nil {
		t.Fatal(err)
	}
	k := amqp10test.New(t, nc).Connect()
	k.Send(0, &wire10.Attach{Name: "receiver", Role: wire10.Receiver, SenderSettleMode: mode, Source: source})
	answer := amqp10test.Expect[*wire10.Attach](k).Source
	if answer == nil {
		t.Fatalf("attach refused: %v", k.Next())
	}
	return k, answer
}

func queueSource10(name string) *wire10.Source {
	return &wire10.Source{Address: wire10.Some("/queues/" + name)}
}

func TestAMQP10DrainSurvivesLeaderFailover(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		durable(c, "q", 1)
		p := c.Publisher("p", c.Machines[2])
		publishNumbered(p, "q", 1, 8)
		k, _ := receiver10(t, c, 0, queueSource10("q"), wire10.SenderUnsettled)

		// The client lowers its link credit, so its node must return the messages beyond that credit to the queue's leader.
		f := k.LinkFlow(0, 0, 6)
		f.IncomingWindow = 2
		k.Send(0, f)
		k.ExpectBodies("1 2")
		f = k.LinkFlow(0, 2, 0)
		f.Echo = true
		k.Send(0, f)
		if f := amqp10test.Expect[*wire10.Flow](k); f.DeliveryCount.Value != 2 || f.Available.Value != 6 {
			t.Fatalf("echo: %+v", f)
		}
		k.Drain(0, 2, 1)
		if d := k.ExpectBodies("3"); !d.Header.FirstAcquirer {
			t.Error("a message that was never sent counts as redelivered")
		}
		k.ExpectDrained(3, 5)

		// The leader receives the drain request, but its responses do not arrive.
		c.Cut(1, 0)
		k.Drain(0, 3, 10)
		time.Sleep(100 * time.Millisecond)
		c.Machines[1].Kill()
		c.Heal(1, 0)
		k.ExpectBodies("4 5 6 7 8")
		k.ExpectDrained(13, 0)

		publishNumbered(p, "q", 9, 9)
		k.ExpectNothing() // the drain has used up the link's credit, so the new leader must not deliver this message
		k.Settle(0, 6, wire10.Accepted{})
		k.Close()
		k, _ = receiver10(t, c, 2, queueSource10("q"), wire10.SenderSettled)
		k.Drain(0, 0, 5)
		k.ExpectBodies("8 9")
		k.ExpectDrained(5, 0)
		k.Close()
		k, _ = receiver10(t, c, 0, queueSource10("q"), wire10.SenderSettled)
		k.Drain(0, 0, 5)
		k.ExpectDrained(5, 0)
		k.Close()
	})
}

func TestAMQP10ConsumersOnOtherNodes(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		p := c.Connect("p", c.Machines[1])
		p.Must(&wire.ConfirmSelect{},
			&wire.QueueDeclare{Queue: "s", Durable: true, Arguments: wire.Table{"x-queue-type": "stream"}},
			&wire.QueueDeclare{Queue: "single", Durable: true, Arguments: wire.Table{"x-single-active-consumer": true}},
			&wire.QueueDeclare{Queue: "requests", Durable: true})
		readFilteredStream10(t, c, p)
		handOverSingleActive10(t, c, p)
		replyDirectly10(t, c, p)
	})
}

func readFilteredStream10(t *testing.T, c *Cluster, p *Script) {
	publishNumbered(p, "s", 1, 12)
	source := queueSource10("s")
	source.Filter = wire10.Map{
		{Key: wire10.Symbol("rabbitmq:stream-offset-spec"), Value: uint64(1)},
		{Key: wire10.Symbol("rabbitmq:stream-filter"), Value: "1"},
	}
	k, _ := receiver10(t, c, 0, source, wire10.SenderSettled)
	f := k.LinkFlow(0, 0, 2)
	f.IncomingWindow = 1
	k.Send(0, f)
	value, _ := k.ExpectBodies("4").Annotations.Lookup("x-stream-offset")
	if offset, _ := value.Int(); offset != 3 {
		t.Errorf("offset %d, want 3", offset)
	}
	k.Credit(0, 1, 0) // revoke the credit; the node must buffer the next message, because a stream never sends a message again
	k.ExpectNothing()
	k.Drain(0, 1, 5)
	k.ExpectBodies("7 10")
	k.ExpectDrained(6, 0)

	// A 1.0 publisher gives the filter value as an annotation.
	k.AttachSender(1, "/queues/s")
	for _, value := range []string{"2", "1"} {
		annotations := wire10.Described{Descriptor: uint64(wire10.CodeMessageAnnotations), Value: wire10.Map{{Key: wire10.Symbol("x-stream-filter-value"), Value: value}}}
		k.Publish(1, append(wire10.AppendValue(nil, annotations), amqp10test.Data("value-"+value)...))
		amqp10test.Expect[*wire10.Disposition](k)
	}
	k.Drain(0, 6, 5)
	k.ExpectBodies("value-1")
	k.ExpectDrained(11, 0)
	k.Close()
}

func handOverSingleActive10(t *testing.T, c *Cluster, p *Script) {
	expectActive := func(k *amqp10test.Client, want bool) {
		t.Helper()
		if got, _ := amqp10test.Expect[*wire10.Flow](k).Properties.Get("rabbitmq:active"); got != want {
			t.Fatalf("rabbitmq:active is %v, want %v", got, want)
		}
	}
	first, _ := receiver10(t, c, 0, queueSource10("single"), wire10.SenderUnsettled)
	second, _ := receiver10(t, c, 2, queueSource10("single"), wire10.SenderUnsettled)
	first.ExpectNothing()
	first.Credit(0, 0, 5)
	expectActive(first, true)
	second.Drain(0, 0, 5)
	expectActive(second, false)
	second.ExpectDrained(5, 0)
	second.Credit(0, 5, 5)
	publishNumbered(p, "single", 1, 1)
	first.ExpectBodies("1")
	first.Close()
	expectActive(second, true)
	second.ExpectBodies("1")
	second.Close()
}

func replyDirectly10(t *testing.T, c *Cluster, p *Script) {
	// From a 0-9-1 responder to a 1.0 requester.
	volatile := &wire10.Source{Dynamic: true, ExpiryPolicy: wire10.ExpiryLinkDetach, Capabilities: []wire10.Symbol{"rabbitmq:volatile-queue"}}
	k, answer := receiver10(t, c, 0, volatile, wire10.SenderSettled)
	k.Credit(0, 0, 1)
	k.ExpectNothing()
	name, err := url.PathUnescape(strings.TrimPrefix(answer.Address.Value, "/queues/"))
	if err != nil {
		t.Fatal(err)
	}
	p.PublishTo(name, "reply")
	k.ExpectBodies("reply")
	k.Close()

	// From a 1.0 responder to a 0-9-1 requester.
	p.Must(&wire.BasicConsume{Queue: "amq.rabbitmq.reply-to", NoAck: true})
	err = p.publish(&wire.BasicPublish{RoutingKey: "requests"}, wire.Properties{ReplyTo: "amq.rabbitmq.reply-to"}, "request")
	if err != nil {
		t.Fatal(err)
	}
	k, _ = receiver10(t, c, 2, queueSource10("requests"), wire10.SenderSettled)
	k.Credit(0, 0, 1)
	replyTo, _ := k.ExpectBodies("request").Properties.ReplyTo.Text()
	k.AttachSender(1, string(replyTo))
	k.Publish(1, amqp10test.Data("response"))
	amqp10test.Expect[*wire10.Disposition](k)
	expectDelivered(p, "direct reply", "response")
	k.Close()
}
