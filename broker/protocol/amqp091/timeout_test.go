package amqp091_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/wire"
)

// On an acknowledgement timeout, overdue deliveries are requeued and the consumer is canceled. Newer deliveries stay
// unacknowledged, and late acknowledgements are accepted (compatibility row H11).
func TestH11ConsumerTimeout(t *testing.T) {
	bubble(t, func(t *testing.T, b *coretest.Broker, _ *core.Broker, c *amqptest.Client) {
		c.Declare(1, &wire.QueueDeclare{Queue: "q"})
		tag := c.Consume(1, &wire.BasicConsume{Queue: "q"})
		fill(c, 1, "q", 0, 2)
		expectDeliveries(t, c, 1, 0, 2, false)
		time.Sleep(29 * time.Minute)
		fill(c, 1, "q", 2, 3)
		last := expectDeliveries(t, c, 1, 2, 3, false)
		begin := time.Now()
		c.Conn.SetReadDeadline(time.Time{})
		f, err := c.Frame()
		for err != nil { // the client's read timeout is shorter than the consumer timeout
			f, err = c.Frame()
		}
		if m, _ := wire.ParseMethod(f.Payload); m == nil || m.Name() != "basic.cancel" || m.(*wire.BasicCancel).ConsumerTag != tag {
			t.Fatalf("got %+v, want basic.cancel", m)
		}
		if passed := time.Since(begin); passed < 59*time.Second || passed > 61*time.Second {
			t.Errorf("cancelled %v after the 29th minute", passed)
		}
		synctest.Wait()
		if ready, consumers := c.Counts(1, "q"); ready != 2 || consumers != 0 || b.Held("/", "q") != 1 {
			t.Errorf("%d ready, %d consumers, %d held; want 2, 0, 1", ready, consumers, b.Held("/", "q"))
		}
		c.Send(1, &wire.BasicAck{DeliveryTag: last, Multiple: true})
		if ready, _ := c.Counts(1, "q"); ready != 2 || b.Held("/", "q") != 0 {
			t.Errorf("%d ready, %d held; want 2, 0", ready, b.Held("/", "q"))
		}
		c.Consume(1, &wire.BasicConsume{Queue: "q"})
		expectDeliveries(t, c, 1, 0, 2, true)
	})
}

// A delivery whose acknowledgement is rolled back keeps its original deadline (compatibility row H11).
func TestH11RollbackKeepsTheOriginalAckDeadline(t *testing.T) {
	bubble(t, func(t *testing.T, _ *coretest.Broker, _ *core.Broker, c *amqptest.Client) {
		c.Declare(1, &wire.QueueDeclare{Queue: "q"})
		tag := c.Consume(1, &wire.BasicConsume{Queue: "q"})
		fill(c, 1, "q", 0, 1)
		last := expectDeliveries(t, c, 1, 0, 1, false)
		c.Send(1, &wire.TxSelect{}, &wire.BasicAck{DeliveryTag: last})
		amqptest.Expect[*wire.TxSelectOk](c, 1)
		time.Sleep(31 * time.Minute)
		c.Conn.SetDeadline(time.Now().Add(5 * time.Minute))
		c.Send(1, &wire.TxRollback{})
		amqptest.Expect[*wire.TxRollbackOk](c, 1)
		if m := amqptest.Expect[*wire.BasicCancel](c, 1); m.ConsumerTag != tag {
			t.Errorf("cancelled %q, want %q", m.ConsumerTag, tag)
		}
	})
}

// A consumer's timeout overrides the queue's, which overrides the node's. A timeout closes the channel if the delivery came from basic.get,
// its consumer is already canceled, or the client lacks consumer_cancel_notify (compatibility rows H7, H11).
func TestH11ChannelIsClosedAfterTheMostSpecificConsumerTimeout(t *testing.T) {
	const text = "PRECONDITION_FAILED - delivery acknowledgement on channel 1 timed out. Timeout value used: "
	const more = " ms. This timeout value can be configured, see consumers doc guide to learn more"
	tests := []struct {
		name string
		do   func(c *amqptest.Client)
		used string
	}{
		{"the node's default", func(c *amqptest.Client) {
			c.Declare(1, &wire.QueueDeclare{Queue: "q"})
			fill(c, 1, "q", 0, 1)
			c.Send(1, &wire.BasicGet{Queue: "q"})
			amqptest.Expect[*wire.BasicGetOk](c, 1)
			c.Message()
		}, "9000"},
		{"the queue's argument", func(c *amqptest.Client) {
			c.Declare(1, &wire.QueueDeclare{Queue: "q", Arguments: wire.Table{"x-consumer-timeout": int32(5000)}})
			fill(c, 1, "q", 0, 1)
			c.Send(1, &wire.BasicGet{Queue: "q"})
			amqptest.Expect[*wire.BasicGetOk](c, 1)
			c.Message()
		}, "5000"},
		{"the consumer's argument", func(c *amqptest.Client) {
			c.Declare(1, &wire.QueueDeclare{Queue: "q", Arguments: wire.Table{"x-consumer-timeout": int32(5000)}})
			fill(c, 1, "q", 0, 1)
			tag := c.Consume(1, &wire.BasicConsume{Queue: "q", Arguments: wire.Table{"x-consumer-timeout": int64(7000)}})
			c.Delivery(1)
			c.Send(1, &wire.BasicCancel{ConsumerTag: tag})
			amqptest.Expect[*wire.BasicCancelOk](c, 1)
		}, "7000"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			bubble(t, func(t *testing.T, b *coretest.Broker, _ *core.Broker, c *amqptest.Client) {
				test.do(c)
				c.ExpectChannelClose(1, 406, text+test.used+more)
				synctest.Wait()
				if held := b.Held("/", "q"); held != 0 {
					t.Errorf("%d held", held)
				}
				c.Channel(1)
			}, func(c *amqptest.Config) { c.ConsumerTimeout = 9 * time.Second })
		})
	}
	t.Run("a client that does not know of cancellation", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			b := coretest.New(t)
			ln := newPipeListener()
			cfg := amqptest.NewConfig(b)
			cfg.ConsumerTimeout = 3 * time.Second
			_, stop := amqptest.Run(t, ln, cfg)
			defer stop()
			c := amqptest.NewClient(t, ln.dial())
			startOk := amqptest.DefaultStartOk()
			startOk.ClientProperties = nil
			c.Login(startOk)
			c.OpenVHost("/")
			c.Channel(1)
			c.Declare(1, &wire.QueueDeclare{Queue: "q"})
			fill(c, 1, "q", 0, 1)
			c.Consume(1, &wire.BasicConsume{Queue: "q"})
			c.Delivery(1)
			c.ExpectChannelClose(1, 406, text+"3000"+more)
		})
	})
}

// Handling consumer timeouts does not count as client activity for heartbeats (compatibility row A11).
func TestA11ConsumerTimeoutsDoNotMaskMissedHeartbeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := coretest.New(t)
		ln, l, stop := servePipes(t, amqptest.NewConfig(b))
		defer stop()
		c := amqptest.NewClient(t, ln.dial())
		c.Login(amqptest.DefaultStartOk())
		c.Send(0, &wire.ConnectionTuneOk{ChannelMax: 1, FrameMax: 4096, Heartbeat: 10}, &wire.ConnectionOpen{VirtualHost: "/"})
		amqptest.Expect[*wire.ConnectionOpenOk](c, 0)
		c.Channel(1)
		c.Declare(1, &wire.QueueDeclare{Queue: "q"})
		fill(c, 1, "q", 0, 1)
		for i := range 30 { // the deliveries time out one second apart
			c.Send(1, &wire.BasicConsume{Queue: "q", Arguments: wire.Table{"x-consumer-timeout": int64(1000 * (i + 1))}})
		}
		go func() {
			for {
				if _, err := c.Frame(); err != nil {
					return
				}
			}
		}()
		time.Sleep(24 * time.Second)
		if l.Open() != 1 {
			t.Error("dropped before two intervals")
		}
		time.Sleep(3 * time.Second)
		synctest.Wait()
		if l.Open() != 0 {
			t.Error("a silent client is not dropped")
		}
	})
}
