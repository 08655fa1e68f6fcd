package amqp091_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/internal/refusal"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/wire"
)

const timedOutAfterAMinute = "PRECONDITION_FAILED - delivery acknowledgement on channel 1 timed out. Timeout value used: 60000 ms. " +
	"This timeout value can be configured, see consumers doc guide to learn more"

func oneMinuteTimeout(c *amqptest.Config) { c.ConsumerTimeout = time.Minute }

// timeOut lets the consumer "slow" on channel 1 time out with the deliveries 1 and 2. It leaves the queue "q" empty.
func timeOut(t *testing.T, c *amqptest.Client) {
	t.Helper()
	c.Declare(1, &wire.QueueDeclare{Queue: "q"})
	c.Declare(1, &wire.QueueDeclare{Queue: "other"})
	fill(c, 1, "q", 0, 2)
	c.Consume(1, &wire.BasicConsume{Queue: "q", ConsumerTag: "slow"})
	expectDeliveries(t, c, 1, 0, 2, false)
	time.Sleep(time.Minute)
	amqptest.Expect[*wire.BasicCancel](c, 1)
	synctest.Wait()
	c.Send(1, &wire.QueuePurge{Queue: "q"})
	amqptest.Expect[*wire.QueuePurgeOk](c, 1)
}

func ackBoth(c *amqptest.Client) { c.Send(1, &wire.BasicAck{DeliveryTag: 2, Multiple: true}) }

func TestAClientThatIgnoresTheCancelLosesItsChannel(t *testing.T) {
	for name, test := range map[string]struct {
		do    func(c *amqptest.Client)
		after time.Duration
	}{
		"the job hangs": {func(*amqptest.Client) {}, time.Minute},
		"the job ends":  {ackBoth, 10 * time.Second},
		"a prefetched job hangs": {func(c *amqptest.Client) {
			time.Sleep(50 * time.Second)
			c.Send(1, &wire.BasicAck{DeliveryTag: 1})
		}, time.Minute},
		"the library responds with cancel-ok": {func(c *amqptest.Client) {
			c.Send(1, &wire.BasicCancelOk{ConsumerTag: "slow"})
			ackBoth(c)
		}, 10 * time.Second},
		"another consumer works on": {func(c *amqptest.Client) {
			ackBoth(c)
			time.Sleep(4 * time.Second)
			fill(c, 1, "other", 0, 1)
			c.Consume(1, &wire.BasicConsume{Queue: "other"})
			c.Delivery(1)
			c.Send(1, &wire.BasicAck{DeliveryTag: 3})
		}, 6 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, _ *coretest.Broker, b *core.Broker, c *amqptest.Client) {
				timeOut(t, c)
				test.do(c)
				begin := time.Now()
				time.Sleep(test.after - time.Second)
				c.Counts(1, "q") // the channel is still open
				c.ExpectChannelClose(1, 406, timedOutAfterAMinute)
				if passed := time.Since(begin); passed > test.after+time.Second {
					t.Errorf("closed after %v, want %v", passed, test.after)
				}
				expectOneTimeoutOfQ(t, b)
			}, oneMinuteTimeout)
		})
	}
}

func TestAClientThatIsBusyOnAnotherChannelGetsTimeToReact(t *testing.T) {
	bubble(t, func(t *testing.T, _ *coretest.Broker, _ *core.Broker, c *amqptest.Client) {
		c.Declare(1, &wire.QueueDeclare{Queue: "other"})
		fill(c, 1, "other", 0, 1)
		c.Channel(2)
		c.Consume(2, &wire.BasicConsume{Queue: "other", Arguments: wire.Table{"x-consumer-timeout": int64(3600_000)}})
		c.Delivery(2)
		timeOut(t, c)
		ackBoth(c)
		time.Sleep(50 * time.Second)
		c.Send(2, &wire.BasicAck{DeliveryTag: 1})
		time.Sleep(5 * time.Second)
		c.Consume(1, &wire.BasicConsume{Queue: "q"})
		time.Sleep(time.Hour)
		c.Counts(1, "q") // the channel is still open
	}, oneMinuteTimeout)
}

func TestAClientThatHandlesTheCancelKeepsItsChannel(t *testing.T) {
	for name, react := range map[string]func(c *amqptest.Client){
		"consumes again": func(c *amqptest.Client) { c.Consume(1, &wire.BasicConsume{Queue: "q"}) },
		"consumes on another channel": func(c *amqptest.Client) {
			c.Channel(2)
			c.Consume(2, &wire.BasicConsume{Queue: "q"})
		},
		"reuses the tag for another queue": func(c *amqptest.Client) { c.Consume(1, &wire.BasicConsume{Queue: "other", ConsumerTag: "slow"}) },
		"finishes its jobs first": func(c *amqptest.Client) {
			for tag := range uint64(2) {
				time.Sleep(50 * time.Second)
				c.Send(1, &wire.BasicAck{DeliveryTag: tag + 1})
			}
			time.Sleep(5 * time.Second)
			c.Consume(1, &wire.BasicConsume{Queue: "q"})
		},
		"cancels the consumer": func(c *amqptest.Client) {
			c.Send(1, &wire.BasicCancel{ConsumerTag: "slow"})
			amqptest.Expect[*wire.BasicCancelOk](c, 1)
		},
		"polls": func(c *amqptest.Client) {
			c.Send(1, &wire.BasicGet{Queue: "q"})
			amqptest.Expect[*wire.BasicGetEmpty](c, 1)
		},
		"reopens the channel": func(c *amqptest.Client) {
			c.Send(1, &wire.ChannelClose{})
			amqptest.Expect[*wire.ChannelCloseOk](c, 1)
			c.Channel(1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, _ *coretest.Broker, _ *core.Broker, c *amqptest.Client) {
				timeOut(t, c)
				react(c)
				time.Sleep(2 * time.Minute)
				c.Counts(1, "q")
			}, oneMinuteTimeout)
		})
	}
}

// Two workers share a connection and a queue. The return of the first one is no reaction of the second one.
func TestEachTimedOutConsumerNeedsItsOwnReaction(t *testing.T) {
	bubble(t, func(t *testing.T, _ *coretest.Broker, _ *core.Broker, c *amqptest.Client) {
		c.Channel(2)
		c.Declare(1, &wire.QueueDeclare{Queue: "q"})
		for id := range uint16(2) {
			c.Send(id+1, &wire.BasicQos{PrefetchCount: 1})
			amqptest.Expect[*wire.BasicQosOk](c, id+1)
			fill(c, 1, "q", 0, 1)
			c.Consume(id+1, &wire.BasicConsume{Queue: "q"})
			c.Delivery(id + 1)
			time.Sleep(time.Second)
		}
		time.Sleep(time.Minute)
		amqptest.Expect[*wire.BasicCancel](c, 1)
		amqptest.Expect[*wire.BasicCancel](c, 2)
		c.Send(2, &wire.QueuePurge{Queue: "q"})
		amqptest.Expect[*wire.QueuePurgeOk](c, 2)
		c.Send(2, &wire.ChannelClose{})
		amqptest.Expect[*wire.ChannelCloseOk](c, 2)
		c.Channel(2)
		c.Consume(2, &wire.BasicConsume{Queue: "q"})
		time.Sleep(time.Minute)
		c.ExpectChannelClose(1, 406, timedOutAfterAMinute)
	}, oneMinuteTimeout)
}

func TestATimeoutThatClosesTheChannelIsRecordedWithItsQueue(t *testing.T) {
	bubble(t, func(t *testing.T, _ *coretest.Broker, b *core.Broker, c *amqptest.Client) {
		c.Declare(1, &wire.QueueDeclare{Queue: "q"})
		fill(c, 1, "q", 0, 1)
		c.Send(1, &wire.BasicGet{Queue: "q"})
		amqptest.Expect[*wire.BasicGetOk](c, 1)
		c.Message()
		time.Sleep(time.Minute)
		c.ExpectChannelClose(1, 406, timedOutAfterAMinute)
		expectOneTimeoutOfQ(t, b)
	}, oneMinuteTimeout)
}

func expectOneTimeoutOfQ(t *testing.T, b *core.Broker) {
	t.Helper()
	recent := b.Config().Stats.Refusals.Recent()
	if len(recent) != 1 || recent[0].Reason != refusal.AckTimeout || recent[0].Queue != "q" || recent[0].Count != 1 {
		t.Errorf("refusals: %+v, want one timeout of the queue q", recent)
	}
}
