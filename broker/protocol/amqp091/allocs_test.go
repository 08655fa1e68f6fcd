package amqp091_test

import (
	"context"
	"testing"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
)

// burst is the number of messages per run of an allocation test.
const burst = 16 * confirmEvery

// checkAllocations fails the test if f allocates for every message. It tolerates allocations per read, write or batch.
func checkAllocations(t *testing.T, f func()) {
	t.Helper()
	n := testing.AllocsPerRun(10, f)
	t.Logf("%v allocations for %d messages", n, burst)
	if limit := burst / 4; n > float64(limit) {
		t.Errorf("more than %d allocations", limit)
	}
}

func nextFrame(t *testing.T, c *amqptest.Client) wire.Frame {
	f, err := c.Frame()
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func TestAllocationsOfPublishAndConfirm(t *testing.T) {
	for name, publish := range map[string]wire.BasicPublish{
		"default exchange": {RoutingKey: "orders"},
		"topic exchange":   {Exchange: "amq.topic", RoutingKey: "orders.new"},
	} {
		t.Run(name, func(t *testing.T) {
			s := &sinkhole{Broker: coretest.New(t)}
			cfg := amqptest.NewConfig(s.Broker)
			cfg.Publisher, cfg.Alarms = s, newAlarms()
			c := amqptest.Open(t, amqptest.Serve(t, cfg))
			c.Channel(1)
			c.Declare(1, &wire.QueueDeclare{Queue: "orders"})
			c.Send(1, &wire.QueueBind{Queue: "orders", Exchange: "amq.topic", RoutingKey: "orders.*", NoWait: true}, &wire.ConfirmSelect{})
			amqptest.Expect[*wire.ConfirmSelectOk](c, 1)
			var frames []byte
			for range burst {
				frames = wire.AppendMethodFrame(frames, 1, &publish)
				frames = wire.AppendContent(frames, 1, 131072, wire.ClassBasic, []byte{0x10, 0, 2}, make([]byte, 12))
			}
			var published uint64
			var ack wire.BasicAck
			checkAllocations(t, func() {
				c.Write(frames)
				for published += burst; ack.DeliveryTag < published; {
					if err := ack.Decode(nextFrame(t, c).Payload); err != nil {
						t.Fatal(err)
					}
				}
			})
			if got := -s.left.Load(); got != int64(published) {
				t.Errorf("%d messages were routed, want %d", got, published)
			}
		})
	}
}

// manualQueue is a fake queue whose deliveries are made by the test. It signals when a whole burst is settled.
type manualQueue struct {
	fountain
	sinks   chan core.Deliveries
	settled chan struct{}
}

func (q *manualQueue) Subscribe(_ context.Context, _ queue.ID, _ leader.Consumer, sink core.Deliveries) (core.Subscription, error) {
	q.sinks <- sink
	return q, nil
}

func (q *manualQueue) Credit(int, int64) {}

func (q *manualQueue) Settle(_ leader.Outcome, ranges []queue.Range) {
	if ranges[len(ranges)-1].Last%burst == 0 {
		q.settled <- struct{}{}
	}
}

func TestAllocationsOfDeliverAndAcknowledge(t *testing.T) {
	q := &manualQueue{sinks: make(chan core.Deliveries, 1), settled: make(chan struct{}, 1)}
	q.Broker = coretest.New(t)
	cfg := amqptest.NewConfig(q.Broker)
	cfg.Queues = q
	c := amqptest.Open(t, amqptest.Serve(t, cfg))
	c.Channel(1)
	c.Declare(1, &wire.QueueDeclare{Queue: "orders"})
	c.Consume(1, &wire.BasicConsume{Queue: "orders"})
	sink := <-q.sinks
	list := make([]leader.Delivery, burst)
	message := queue.Message{RoutingKey: "orders", Properties: []byte{0x10, 0, 2}, Body: make([]byte, 12)}
	var seq uint64
	var acks []byte
	checkAllocations(t, func() {
		acks = acks[:0]
		for i := range list {
			seq++
			list[i] = leader.Delivery{Seq: seq, Message: message}
			acks = wire.AppendAck(acks, 1, seq, false)
		}
		sink.Deliver(list)
		for range 3 * burst { // method, header and body
			nextFrame(t, c)
		}
		c.Write(acks)
		<-q.settled
	})
}
