package amqp091_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
)

func fill(c *amqptest.Client, channel uint16, queue string, from, to int) {
	for i := from; i < to; i++ {
		c.Publish(channel, &wire.BasicPublish{RoutingKey: queue}, wire.Properties{}, fmt.Sprint(i))
	}
}

// expectDeliveries reads the messages numbered [from, to) in order and returns the last delivery tag.
func expectDeliveries(t *testing.T, c *amqptest.Client, channel uint16, from, to int, redelivered bool) (tag uint64) {
	t.Helper()
	for i := from; i < to; i++ {
		d, body := c.Delivery(channel)
		if body != fmt.Sprint(i) || d.Redelivered != redelivered {
			t.Fatalf("delivery %+v %q, want %d, redelivered %v", d, body, i, redelivered)
		}
		tag = d.DeliveryTag
	}
	return tag
}

// expectNoDelivery makes a round trip to the broker, and fails the test if a delivery arrives before the response.
func expectNoDelivery(c *amqptest.Client, channel uint16, queue string) { c.Counts(channel, queue) }

// A consumer gets at most its prefetch count, and each acknowledgement allows one more delivery (compatibility rows
// H14, H15).
func TestH14Prefetch(t *testing.T) {
	b, c := open(t)
	c.Declare(1, &wire.QueueDeclare{Queue: "q"})
	fill(c, 1, "q", 0, 10)
	c.Send(1, &wire.BasicQos{PrefetchCount: 3})
	amqptest.Expect[*wire.BasicQosOk](c, 1)
	c.Consume(1, &wire.BasicConsume{Queue: "q"})
	tag := expectDeliveries(t, c, 1, 0, 3, false)
	expectNoDelivery(c, 1, "q")
	c.Send(1, &wire.BasicAck{DeliveryTag: tag - 1})
	expectDeliveries(t, c, 1, 3, 4, false)
	expectNoDelivery(c, 1, "q")
	c.Send(1, &wire.BasicAck{Multiple: true}) // tag 0 acknowledges everything (compatibility row H17)
	expectDeliveries(t, c, 1, 4, 7, false)
	expectNoDelivery(c, 1, "q")
	if held := b.Held("/", "q"); held != 3 {
		t.Errorf("%d held, want 3", held)
	}
}

// With global=true all consumers of the channel share the prefetch (compatibility row Q3).
func TestQ3GlobalPrefetch(t *testing.T) {
	b, c := open(t)
	c.Channel(2)
	for _, name := range []string{"a", "b", "c"} {
		c.Declare(1, &wire.QueueDeclare{Queue: name})
		fill(c, 1, name, 0, 20)
	}
	c.Send(1, &wire.BasicQos{PrefetchCount: 2, Global: true})
	amqptest.Expect[*wire.BasicQosOk](c, 1)
	for _, name := range []string{"a", "b", "c"} {
		c.Send(1, &wire.BasicConsume{Queue: name, ConsumerTag: name})
	}
	next := make(map[string]int)
	outstanding, oks, last := 0, 0, uint64(0)
	for got := 0; got < 60; {
		if outstanding == 2 && oks == 3 {
			c.Send(1, &wire.BasicAck{DeliveryTag: last, Multiple: true})
			outstanding = 0
		}
		channel, m := c.Method()
		if _, ok := m.(*wire.BasicConsumeOk); ok {
			oks++
			continue
		}
		d, ok := m.(*wire.BasicDeliver)
		if !ok || channel != 1 {
			t.Fatalf("got %s %+v", m.Name(), m)
		}
		_, body := c.Message()
		if body != fmt.Sprint(next[d.ConsumerTag]) || d.Redelivered {
			t.Fatalf("consumer %s got %q %v, want %d", d.ConsumerTag, body, d.Redelivered, next[d.ConsumerTag])
		}
		next[d.ConsumerTag]++
		got++
		last = d.DeliveryTag
		if outstanding++; outstanding > 2 {
			t.Fatalf("%d outstanding", outstanding)
		}
	}
	c.Send(1, &wire.BasicAck{Multiple: true})
	for _, name := range []string{"a", "b", "c"} {
		c.Counts(1, name)
		if held := b.Held("/", name); held != 0 {
			t.Errorf("%d of %s held", held, name)
		}
	}
}

// A single consumer can use the whole global prefetch limit. Changing the limit takes effect immediately (compatibility row Q3).
func TestQ3OneConsumerCanUseTheWholeGlobalPrefetch(t *testing.T) {
	_, c := open(t)
	c.Declare(1, &wire.QueueDeclare{Queue: "q"})
	fill(c, 1, "q", 0, 50)
	c.Send(1, &wire.BasicQos{PrefetchCount: 5, Global: true})
	amqptest.Expect[*wire.BasicQosOk](c, 1)
	c.Consume(1, &wire.BasicConsume{Queue: "q"})
	expectDeliveries(t, c, 1, 0, 5, false)
	expectNoDelivery(c, 1, "q")
	c.Send(1, &wire.BasicQos{PrefetchCount: 8, Global: true})
	amqptest.Expect[*wire.BasicQosOk](c, 1)
	tag := expectDeliveries(t, c, 1, 5, 8, false)
	expectNoDelivery(c, 1, "q")
	c.Send(1, &wire.BasicQos{Global: true}, &wire.BasicAck{DeliveryTag: tag, Multiple: true})
	amqptest.Expect[*wire.BasicQosOk](c, 1)
	expectDeliveries(t, c, 1, 8, 50, false)
}

// Under a global prefetch limit, a queue delivers to its consumers in order, round-robin and without requeues. Each acknowledgement allows
// another delivery, even while older messages remain unacknowledged (compatibility row Q3).
func TestQ3ConsumersOfOneQueueShareTheGlobalPrefetch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := coretest.New(t)
		ln, _, stop := servePipes(t, amqptest.NewConfig(b))
		defer stop()
		c := amqptest.NewClient(t, ln.dial())
		c.Login(amqptest.DefaultStartOk())
		c.OpenVHost("/")
		c.Channel(1)
		c.Declare(1, &wire.QueueDeclare{Queue: "q"})
		c.Send(1, &wire.BasicQos{PrefetchCount: 3, Global: true})
		amqptest.Expect[*wire.BasicQosOk](c, 1)
		for _, tag := range []string{"one", "two"} {
			c.Consume(1, &wire.BasicConsume{Queue: "q", ConsumerTag: tag})
		}
		fill(c, 1, "q", 0, 40)
		got := make(map[string]int)
		for i := range 40 {
			d, body := c.Delivery(1)
			if body != fmt.Sprint(i) || d.Redelivered {
				t.Fatalf("got %q, redelivered %v, want %d", body, d.Redelivered, i)
			}
			got[d.ConsumerTag]++
			synctest.Wait() // an ack can free credit before it reaches the queue
			if held := b.Held("/", "q"); held > 3 {
				t.Fatalf("%d handed out", held)
			}
			if i >= 1 && i != 20 {
				c.Send(1, &wire.BasicAck{DeliveryTag: d.DeliveryTag})
			}
		}
		if got["one"] < 10 || got["two"] < 10 {
			t.Errorf("shared out as %v", got)
		}
	})
}

// When a consumer is canceled, the other consumers get its credit (compatibility row Q3).
func TestQ3GlobalPrefetchCreditIsRedistributedOnCancel(t *testing.T) {
	_, c := open(t)
	c.Declare(1, &wire.QueueDeclare{Queue: "q"})
	c.Send(1, &wire.BasicQos{PrefetchCount: 2, Global: true})
	amqptest.Expect[*wire.BasicQosOk](c, 1)
	c.Consume(1, &wire.BasicConsume{Queue: "q", ConsumerTag: "one"})
	c.Consume(1, &wire.BasicConsume{Queue: "q", ConsumerTag: "two"})
	c.Send(1, &wire.BasicCancel{ConsumerTag: "one"})
	amqptest.Expect[*wire.BasicCancelOk](c, 1)
	fill(c, 1, "q", 0, 2)
	expectDeliveries(t, c, 1, 0, 2, false)
}

// Requeued messages keep their positions and are marked redelivered (compatibility rows H18, H19).
func TestH18NackRequeues(t *testing.T) {
	_, c := open(t)
	c.Declare(1, &wire.QueueDeclare{Queue: "q"})
	fill(c, 1, "q", 0, 6)
	c.Send(1, &wire.BasicQos{PrefetchCount: 3})
	amqptest.Expect[*wire.BasicQosOk](c, 1)
	c.Consume(1, &wire.BasicConsume{Queue: "q"})
	tag := expectDeliveries(t, c, 1, 0, 3, false)
	c.Send(1, &wire.BasicNack{DeliveryTag: tag, Multiple: true, Requeue: true})
	tag = expectDeliveries(t, c, 1, 0, 3, true)
	c.Send(1, &wire.BasicReject{DeliveryTag: tag - 2}) // without Requeue, the message is dropped
	expectDeliveries(t, c, 1, 3, 4, false)
	c.Send(1, &wire.BasicReject{DeliveryTag: tag - 1, Requeue: true})
	expectDeliveries(t, c, 1, 1, 2, true)
}

// basic.recover requeues all unacknowledged messages (compatibility row H20).
func TestH20Recover(t *testing.T) {
	_, c := open(t)
	c.Declare(1, &wire.QueueDeclare{Queue: "q"})
	fill(c, 1, "q", 0, 2)
	c.Consume(1, &wire.BasicConsume{Queue: "q"})
	expectDeliveries(t, c, 1, 0, 2, false)
	c.Send(1, &wire.BasicRecover{Requeue: true})
	var bodies []string
	for recovered := false; !recovered || len(bodies) < 2; {
		switch _, m := c.Method(); m := m.(type) {
		case *wire.BasicRecoverOk:
			recovered = true
		case *wire.BasicDeliver:
			_, body := c.Message()
			bodies = append(bodies, body)
			if !m.Redelivered {
				t.Errorf("%q is not flagged", body)
			}
		}
	}
	if got := strings.Join(bodies, " "); got != "0 1" {
		t.Errorf("redelivered %s", got)
	}
	c.Send(1, &wire.BasicRecoverAsync{})
	expectDeliveries(t, c, 1, 0, 2, true)
}

// When a queue is deleted, its consumers get basic.cancel if the client supports it (compatibility row H12).
func TestH12ConsumerCancelNotification(t *testing.T) {
	_, address := start(t)
	for _, able := range []bool{true, false} {
		c := amqptest.Dial(t, address)
		m := amqptest.DefaultStartOk()
		m.ClientProperties["capabilities"] = wire.Table{"consumer_cancel_notify": able}
		c.Login(m)
		c.OpenVHost("/")
		c.Channel(1)
		c.Declare(1, &wire.QueueDeclare{Queue: "q"})
		tag := c.Consume(1, &wire.BasicConsume{Queue: "q"})
		if !strings.HasPrefix(tag, "amq.ctag-") || len(tag) != len("amq.ctag-")+22 {
			t.Errorf("H1 consumer tag %q", tag)
		}
		c.Send(1, &wire.QueueDelete{Queue: "q"})
		oks := 0
		for want := map[bool]int{true: 2, false: 1}[able]; oks < want; oks++ {
			switch _, m := c.Method(); m := m.(type) {
			case *wire.QueueDeleteOk:
			case *wire.BasicCancel:
				if !able || m.ConsumerTag != tag || !m.NoWait {
					t.Errorf("capability %v: got %+v", able, m)
				}
			}
		}
		c.Send(1, &wire.BasicCancel{ConsumerTag: tag}) // the tag is no longer known (compatibility row H13)
		amqptest.Expect[*wire.BasicCancelOk](c, 1)
	}
}

// releasing wraps the fake queues and counts how many subscriptions are released.
type releasing struct {
	core.Queues
	released *atomic.Int64
}

type releasable struct {
	core.Subscription
	released *atomic.Int64
}

func (r releasing) Subscribe(ctx context.Context, q queue.ID, c leader.Consumer, sink core.Deliveries) (core.Subscription, error) {
	sub, err := r.Queues.Subscribe(ctx, q, c, sink)
	return releasable{sub, r.released}, err
}

func (r releasable) Release(held leader.Outcome) {
	r.released.Add(1)
	r.Subscription.Release(held)
}

func TestChannelReleasesConsumersCanceledByTheBroker(t *testing.T) {
	var released atomic.Int64
	_, c := open(t, func(cfg *amqptest.Config) { cfg.Queues = releasing{cfg.Queues, &released} })
	for ended := range int64(3) {
		c.Declare(1, &wire.QueueDeclare{Queue: "q"})
		c.Consume(1, &wire.BasicConsume{Queue: "q"})
		if got := released.Load(); got != ended {
			t.Fatalf("%d of %d are released at the next basic.consume", got, ended)
		}
		c.Send(1, &wire.QueueDelete{Queue: "q", NoWait: true})
		amqptest.Expect[*wire.BasicCancel](c, 1)
	}
}

// failingCounts injects errors into Counts. Each error that the test supplies fails one call.
type failingCounts struct {
	core.Queues
	errs chan error
}

func (f failingCounts) Counts(ctx context.Context, q queue.ID) (uint64, int, error) {
	select {
	case err := <-f.errs:
		return 0, 0, err
	default:
		return f.Queues.Counts(ctx, q)
	}
}

// A declaration must succeed even if the leader has already deleted the queue while this node's definitions still list it.
func TestDeclareSucceedsDuringQueueDeletion(t *testing.T) {
	errs := make(chan error, 2)
	_, c := open(t, func(cfg *amqptest.Config) { cfg.Queues = failingCounts{cfg.Queues, errs} })
	c.Declare(1, &wire.QueueDeclare{Queue: "q", AutoDelete: true})
	errs <- leader.ErrDeleting
	errs <- leader.ErrNoQueue
	c.Declare(1, &wire.QueueDeclare{Queue: "q", AutoDelete: true})
}

// A canceled consumer's unacknowledged messages stay with the channel (compatibility row H13).
func TestH13Cancel(t *testing.T) {
	b, c := open(t)
	c.Declare(1, &wire.QueueDeclare{Queue: "q"})
	fill(c, 1, "q", 0, 3)
	tag := c.Consume(1, &wire.BasicConsume{Queue: "q"})
	last := expectDeliveries(t, c, 1, 0, 3, false)
	c.Send(1, &wire.BasicCancel{ConsumerTag: tag})
	amqptest.Expect[*wire.BasicCancelOk](c, 1)
	if held := b.Held("/", "q"); held != 3 {
		t.Errorf("%d held, want 3", held)
	}
	fill(c, 1, "q", 3, 4)
	if ready, consumers := c.Counts(1, "q"); ready != 1 || consumers != 0 {
		t.Errorf("%d ready, %d consumers, want 1, 0", ready, consumers)
	}
	c.Send(1, &wire.BasicAck{DeliveryTag: last, Multiple: true})
	c.Counts(1, "q")
	if held := b.Held("/", "q"); held != 0 {
		t.Errorf("%d held, want none", held)
	}
}

// A paused channel receives no messages. After resuming, it receives all messages in order (compatibility row C2).
func TestC2Flow(t *testing.T) {
	_, c := open(t)
	c.Declare(1, &wire.QueueDeclare{Queue: "q"})
	c.Consume(1, &wire.BasicConsume{Queue: "q"})
	c.Send(1, &wire.ChannelFlow{Active: false})
	if m := amqptest.Expect[*wire.ChannelFlowOk](c, 1); m.Active {
		t.Error("flow-ok says active")
	}
	fill(c, 1, "q", 0, 5)
	if ready, _ := c.Counts(1, "q"); ready != 5 {
		t.Errorf("%d ready, want 5", ready)
	}
	c.Channel(2) // while channel 1 is paused, other channels can consume the messages (compatibility row C2)
	c.Consume(2, &wire.BasicConsume{Queue: "q"})
	expectDeliveries(t, c, 2, 0, 5, false)
	c.Send(2, &wire.ChannelClose{})
	amqptest.Expect[*wire.ChannelCloseOk](c, 2)
	c.Declare(1, &wire.QueueDeclare{Queue: "r"})
	c.Consume(1, &wire.BasicConsume{Queue: "r", NoAck: true}) // a no-ack consumer is paused too
	fill(c, 1, "r", 5, 10)
	if ready, _ := c.Counts(1, "r"); ready != 5 {
		t.Errorf("%d ready, want 5", ready)
	}
	c.Send(1, &wire.ChannelFlow{Active: false}, &wire.ChannelFlow{Active: false}) // pausing twice is harmless
	amqptest.Expect[*wire.ChannelFlowOk](c, 1)
	amqptest.Expect[*wire.ChannelFlowOk](c, 1)
	c.Send(1, &wire.QueuePurge{Queue: "r"}, &wire.ChannelFlow{Active: true})
	amqptest.Expect[*wire.QueuePurgeOk](c, 1)
	amqptest.Expect[*wire.ChannelFlowOk](c, 1)
	expectDeliveries(t, c, 1, 0, 5, true)
	c.Send(1, &wire.ChannelFlow{Active: true})
	amqptest.Expect[*wire.ChannelFlowOk](c, 1)
	fill(c, 1, "r", 0, 5)
	expectDeliveries(t, c, 1, 0, 5, false)
}

// Deliveries buffered on a paused channel are requeued when their consumer is canceled (compatibility rows C2, H13).
func TestC2CancelWhilePaused(t *testing.T) {
	b, c := open(t)
	c.Declare(1, &wire.QueueDeclare{Queue: "q"})
	tag := c.Consume(1, &wire.BasicConsume{Queue: "q"})
	c.Send(1, &wire.ChannelFlow{Active: false})
	amqptest.Expect[*wire.ChannelFlowOk](c, 1)
	fill(c, 1, "q", 0, 5)
	expectNoDelivery(c, 1, "q")
	c.Send(1, &wire.BasicCancel{ConsumerTag: tag})
	amqptest.Expect[*wire.BasicCancelOk](c, 1)
	if ready, _ := c.Counts(1, "q"); ready != 5 || b.Held("/", "q") != 0 {
		t.Errorf("%d ready, %d held", ready, b.Held("/", "q"))
	}
	c.Send(1, &wire.ChannelFlow{Active: true})
	amqptest.Expect[*wire.ChannelFlowOk](c, 1)
	c.Consume(1, &wire.BasicConsume{Queue: "q"})
	expectDeliveries(t, c, 1, 0, 5, false)
}

// No-ack deliveries may be in flight when a channel pauses. They cannot be requeued, so they are sent before cancel-ok (compatibility rows
// C2, H13).
func TestC2CancelingANoAckConsumerOnAPausedChannelLosesNoMessages(t *testing.T) {
	_, c := open(t)
	c.Declare(1, &wire.QueueDeclare{Queue: "q"})
	for range 100 {
		tag := c.Consume(1, &wire.BasicConsume{Queue: "q", NoAck: true})
		fill(c, 1, "q", 0, 5)
		c.Send(1, &wire.ChannelFlow{Active: false}, &wire.BasicCancel{ConsumerTag: tag})
		came := 0
		for over := false; !over; {
			switch _, m := c.Method(); m.(type) {
			case *wire.BasicDeliver:
				c.Message()
				came++
			case *wire.BasicCancelOk:
				over = true
			}
		}
		if ready, _ := c.Counts(1, "q"); came+int(ready) != 5 {
			t.Fatalf("%d came and %d are left of 5", came, ready)
		}
		c.Send(1, &wire.QueuePurge{Queue: "q"}, &wire.ChannelFlow{Active: true})
		amqptest.Expect[*wire.QueuePurgeOk](c, 1)
		amqptest.Expect[*wire.ChannelFlowOk](c, 1)
	}
}

// Closing a channel or connection requeues its unacknowledged messages (compatibility rows C3, B24).
func TestC3CloseRequeues(t *testing.T) {
	b, address := start(t)
	holder, c := amqptest.Open(t, address), amqptest.Open(t, address)
	holder.Channel(1)
	holder.Declare(1, &wire.QueueDeclare{Queue: "q"})
	fill(holder, 1, "q", 0, 4)
	holder.Consume(1, &wire.BasicConsume{Queue: "q"})
	expectDeliveries(t, holder, 1, 0, 4, false)
	holder.Send(1, &wire.ChannelClose{ReplyCode: 200})
	amqptest.Expect[*wire.ChannelCloseOk](holder, 1)
	holder.Channel(1) // reopening the channel waits until the broker has finished closing the old one
	if held := b.Held("/", "q"); held != 0 {
		t.Errorf("%d held", held)
	}
	holder.Consume(1, &wire.BasicConsume{Queue: "q"})
	expectDeliveries(t, holder, 1, 0, 4, true)
	c.Channel(1)
	c.Consume(1, &wire.BasicConsume{Queue: "q"})
	holder.Conn.Close()
	expectDeliveries(t, c, 1, 0, 4, true)
}

// An exclusive queue is deleted when its connection closes. An auto-delete queue is deleted when its last consumer is canceled
// (compatibility rows E3, E4, B24).
func TestE3ExclusiveQueues(t *testing.T) {
	_, address := start(t)
	owner, other := amqptest.Open(t, address), amqptest.Open(t, address)
	owner.Channel(1)
	name := owner.Declare(1, &wire.QueueDeclare{Exclusive: true}).Queue
	if !strings.HasPrefix(name, "amq.gen-") || len(name) != len("amq.gen-")+22 { // compatibility row E7
		t.Errorf("E7 queue name %q", name)
	}
	owner.Declare(1, &wire.QueueDeclare{Queue: "auto", AutoDelete: true})
	tag := owner.Consume(1, &wire.BasicConsume{Queue: "auto"})
	other.Channel(1)
	locked := fmt.Sprintf("RESOURCE_LOCKED - cannot obtain exclusive access to locked queue '%s' in vhost '/'. It could be originally declared on another connection or the exclusive property value does not match that of the original declaration.", name)
	for _, m := range []wire.Method{
		&wire.QueueDeclare{Queue: name, Passive: true}, &wire.BasicConsume{Queue: name},
		&wire.BasicGet{Queue: name}, &wire.QueuePurge{Queue: name}, &wire.QueueDelete{Queue: name}, &wire.QueueBind{Queue: name, Exchange: "amq.topic"},
	} {
		other.Send(1, m)
		other.ExpectChannelClose(1, 405, locked)
		other.Channel(1)
	}
	owner.Send(1, &wire.BasicCancel{ConsumerTag: tag})
	amqptest.Expect[*wire.BasicCancelOk](owner, 1)
	owner.Send(1, &wire.QueueDeclare{Queue: "auto", Passive: true})
	owner.ExpectChannelClose(1, 404, "NOT_FOUND - no queue 'auto' in vhost '/'")
	owner.Send(0, &wire.ConnectionClose{ReplyCode: 200})
	amqptest.Expect[*wire.ConnectionCloseOk](owner, 0)
	owner.HangUp()
	for range 1000 { // poll, because nothing notifies other connections of the deletion
		other.Send(1, &wire.QueueDeclare{Queue: name, Passive: true})
		m := amqptest.Expect[*wire.ChannelClose](other, 1)
		other.Send(1, &wire.ChannelCloseOk{})
		if m.ReplyCode == 404 {
			return
		}
		other.Channel(1)
	}
	t.Error("the exclusive queue outlives its connection")
}

// An empty queue name means the last declared queue. If the binding key is empty too, it defaults to that queue's name
// (compatibility row E8).
func TestE8EmptyNameMeansLastDeclaredQueue(t *testing.T) {
	_, c := open(t)
	name := c.Declare(1, &wire.QueueDeclare{Exclusive: true}).Queue
	c.Send(1, &wire.QueueBind{Exchange: "amq.direct"})
	amqptest.Expect[*wire.QueueBindOk](c, 1)
	c.Publish(1, &wire.BasicPublish{Exchange: "amq.direct", RoutingKey: name}, wire.Properties{}, "m")
	c.Send(1, &wire.BasicGet{NoAck: true})
	amqptest.Expect[*wire.BasicGetOk](c, 1)
	c.Message()
	c.Send(1, &wire.QueuePurge{})
	amqptest.Expect[*wire.QueuePurgeOk](c, 1)
	c.Send(1, &wire.QueueUnbind{Exchange: "amq.direct"})
	amqptest.Expect[*wire.QueueUnbindOk](c, 1)
	c.Send(1, &wire.QueueDelete{})
	amqptest.Expect[*wire.QueueDeleteOk](c, 1)
	c.Send(1, &wire.QueueDelete{}) // deleting a missing queue succeeds (compatibility row F6)
	amqptest.Expect[*wire.QueueDeleteOk](c, 1)
}

// basic.get works on empty and nonempty queues, and its messages are acknowledged like deliveries (compatibility row
// H16).
func TestH16Get(t *testing.T) {
	_, c := open(t)
	c.Declare(1, &wire.QueueDeclare{Queue: "q"})
	c.Send(1, &wire.BasicGet{Queue: "q"})
	amqptest.Expect[*wire.BasicGetEmpty](c, 1)
	fill(c, 1, "q", 0, 3)
	c.Send(1, &wire.BasicGet{Queue: "q"})
	m := amqptest.Expect[*wire.BasicGetOk](c, 1)
	if _, body := c.Message(); body != "0" || m.DeliveryTag != 1 || m.MessageCount != 2 || m.Redelivered || m.RoutingKey != "q" {
		t.Errorf("got %+v %q", m, body)
	}
	c.Send(1, &wire.BasicReject{DeliveryTag: 1, Requeue: true}, &wire.BasicGet{Queue: "q"})
	m = amqptest.Expect[*wire.BasicGetOk](c, 1)
	if _, body := c.Message(); body != "0" || m.DeliveryTag != 2 || !m.Redelivered {
		t.Errorf("got %+v %q", m, body)
	}
	c.Send(1, &wire.BasicAck{DeliveryTag: 2})
	if ready, _ := c.Counts(1, "q"); ready != 2 {
		t.Errorf("%d ready, want 2", ready)
	}
	c.Send(1, &wire.QueuePurge{Queue: "q"}) // compatibility row F5
	if m := amqptest.Expect[*wire.QueuePurgeOk](c, 1); m.MessageCount != 2 {
		t.Errorf("purged %d, want 2", m.MessageCount)
	}
}

// Byte credit limits the in-flight messages of a no-ack consumer without prefetch. Every message still arrives (compatibility row H15).
func TestH15ByteCreditIsGivenBack(t *testing.T) {
	_, c := open(t, func(c *amqptest.Config) { c.DeliveryWindow, c.DeliveryBudget = 1000, 1000 })
	c.Declare(1, &wire.QueueDeclare{Queue: "q"})
	fill(c, 1, "q", 0, 5000)
	c.Consume(1, &wire.BasicConsume{Queue: "q", NoAck: true})
	expectDeliveries(t, c, 1, 0, 5000, false)
	c.Channel(2)
	fill(c, 2, "q", 5000, 10_000)
	expectDeliveries(t, c, 1, 5000, 10_000, false)
}

// Consumers of one queue take turns (compatibility row H22).
func TestH22RoundRobin(t *testing.T) {
	_, c := open(t)
	c.Declare(1, &wire.QueueDeclare{Queue: "q"})
	for i := range 3 {
		c.Consume(1, &wire.BasicConsume{Queue: "q", ConsumerTag: fmt.Sprint(i)})
	}
	fill(c, 1, "q", 0, 9)
	seen := make(map[string]int)
	for range 9 {
		d, _ := c.Delivery(1)
		seen[d.ConsumerTag]++
	}
	if seen["0"] != 3 || seen["1"] != 3 || seen["2"] != 3 {
		t.Errorf("deliveries %v, want 3 each", seen)
	}
}

// The broker accepts obsolete methods and unsolicited replies from clients.
func TestC4ObsoleteMethods(t *testing.T) {
	_, c := open(t)
	c.Send(1, &wire.AccessRequest{Realm: "/data"})
	if m := amqptest.Expect[*wire.AccessRequestOk](c, 1); m.Ticket != 1 {
		t.Errorf("ticket %d", m.Ticket)
	}
	c.Send(1, &wire.BasicCancelOk{}, &wire.ChannelFlowOk{})
	c.Channel(2)
}
