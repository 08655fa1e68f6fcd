//go:build system

package sim

import (
	"fmt"
	"testing"

	"github.com/warrenmq/warren/broker/protocol/amqp10/amqp10test"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/wire10"
)

func succeeds10(t *testing.T, condition wire10.Symbol) {
	t.Helper()
	if condition != "" {
		t.Fatal(condition)
	}
}

// numbered10 returns a message with the body n, the subject "odd.N" or "even.N", and the application property n.
func numbered10(n int) []byte {
	subject := fmt.Sprint([]string{"even.", "odd."}[n%2], n)
	b := wire10.AppendValue(wire10.AppendDescriptor(nil, wire10.CodeProperties), wire10.List{nil, nil, nil, subject})
	b = wire10.AppendValue(wire10.AppendDescriptor(b, wire10.CodeApplicationProperties), wire10.Map{{Key: "n", Value: int32(n)}})
	return append(b, amqp10test.Data(fmt.Sprint(n))...)
}

func filter10(code uint64, value any) wire10.Entry {
	return wire10.Entry{Key: wire10.Symbol(fmt.Sprint("filter-", code)), Value: wire10.Described{Descriptor: code, Value: value}}
}

func TestAMQP10FiltersAndDrains(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		p := dialJMS(t, c, 1).ConnectJMS("producer")
		setup := c.Connect("setup", c.Machines[1])
		for handle, kind := range []string{"classic", "quorum", "stream"} {
			setup.Must(&wire.QueueDeclare{Queue: kind, Durable: true, Arguments: wire.Table{"x-queue-type": kind}})
			p.Produce(uint32(handle), "/queues/"+kind, "queue")
			for n := 1; n <= 8; n++ {
				p.Put(uint32(handle), nil, numbered10(n))
			}
			applyFilters10(t, dialJMS(t, c, 0).ConnectJMS(kind), kind)
		}
		drainWithSelector10(t, c)
		p.Close()
	})
}

// applyFilters10 browses and then consumes a queue with each type of filter. Each filter selects different messages.
func applyFilters10(t *testing.T, j *amqp10test.JMS, queue string) {
	for _, test := range []struct {
		filter wire10.Entry
		want   string
	}{
		{filter10(0x173, wire10.Map{{Key: wire10.Symbol("subject"), Value: "&s:.7"}}), "7"},
		{filter10(0x174, wire10.Map{{Key: "n", Value: int32(3)}}), "3"},
		{filter10(0x120, "p.subject LIKE 'even.%' AND n % 4 = 0"), "4 8"},
		{filter10(0x468C00000004, "n between 1 and 2"), "1 2"},
		{filter10(0x120, "missing > 0"), ""},
	} {
		for _, mode := range []wire10.Symbol{wire10.DistributionCopy, ""} {
			source := amqp10test.JMSSource("/queues/"+queue, "", "queue")
			source.Filter, source.DistributionMode = wire10.Map{test.filter}, mode
			if queue == "stream" {
				source.Filter = append(source.Filter, wire10.Entry{Key: wire10.Symbol("rabbitmq:stream-offset-spec"), Value: "first"})
			}
			succeeds10(t, j.Consume(0, "k", source))
			j.Take(0, nil, test.want)
			j.Take(0, nil, "")
			succeeds10(t, j.Leave(0, true))
		}
	}
	if queue != "stream" {
		succeeds10(t, j.Consume(0, "k", amqp10test.JMSSource("/queues/"+queue, "", "queue")))
		j.Take(0, nil, "5 6")
	}
	j.Close()
}

// drainWithSelector10 imitates a Qpid JMS consumer without prefetch. For each message, it grants one credit with the drain flag set.
func drainWithSelector10(t *testing.T, c *Cluster) {
	const selector = "n = 300 OR n = 301"
	browser := amqp10test.JMSSource("many", selector, "queue")
	browser.DistributionMode = wire10.DistributionCopy
	// A filter that reads the clock makes the topic subscription also store messages that do not match its selector.
	topic := amqp10test.JMSSource("news", selector, "topic")
	topic.Filter = append(topic.Filter, wire10.Entry{Key: wire10.Symbol("sql"), Value: wire10.Described{Descriptor: uint64(0x120), Value: "UTC() > 0"}})
	var consumers []*amqp10test.Client
	for _, source := range []*wire10.Source{browser, amqp10test.JMSSource("many", selector, "queue"), topic} {
		k, _ := receiver10(t, c, 2, source, wire10.SenderSettled)
		consumers = append(consumers, k)
	}
	old := c.Publisher("publisher", c.Machines[0])
	for _, to := range []*wire.BasicPublish{{RoutingKey: "many"}, {Exchange: "amq.topic", RoutingKey: "news"}} {
		publishNumberedTo(old, to, 1, 320)
	}
	for _, k := range consumers {
		for count, body := range []string{"300", "301"} {
			k.Drain(0, uint32(count), 1)
			k.ExpectBodies(body)
			amqp10test.Expect[*wire10.Flow](k)
		}
		k.Drain(0, 2, 1)
		if f := amqp10test.Expect[*wire10.Flow](k); f.DeliveryCount.Value != 3 || f.LinkCredit.Value != 0 {
			t.Fatalf("response to a drain: %+v", f)
		}
		k.Close()
	}
}
