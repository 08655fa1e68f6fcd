package amqp091_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
)

// Confirm tags start at 1, and outcomes that arrive together are sent together (compatibility rows I1, I2).
func TestI1Confirms(t *testing.T) {
	bubble(t, func(t *testing.T, b *coretest.Broker, _ *core.Broker, c *amqptest.Client) {
		c.Declare(1, &wire.QueueDeclare{Queue: "q"})
		c.Send(1, &wire.ConfirmSelect{})
		amqptest.Expect[*wire.ConfirmSelectOk](c, 1)
		b.HoldConfirms()
		for range 5 {
			c.Publish(1, &wire.BasicPublish{RoutingKey: "q"}, wire.Properties{}, "m")
		}
		c.Counts(1, "q")
		b.ReleaseConfirms(nil, 3)
		if m := amqptest.Expect[*wire.BasicAck](c, 1); m.DeliveryTag != 3 || m.Multiple {
			t.Errorf("got %+v, want 3 alone", m)
		}
		b.ReleaseConfirms(errors.New("queue is full"), 4) // compatibility row I3
		if m := amqptest.Expect[*wire.BasicNack](c, 1); m.DeliveryTag != 4 || m.Multiple {
			t.Errorf("got %+v, want 4 alone", m)
		}
		b.ReleaseConfirms(nil, 1, 2, 5)
		var last uint64
		for last < 5 {
			m := amqptest.Expect[*wire.BasicAck](c, 1)
			if m.DeliveryTag == 3 || m.DeliveryTag == 4 || m.DeliveryTag <= last {
				t.Errorf("got %+v after %d", m, last)
			}
			last = m.DeliveryTag
		}
	})
}

// A rejected publish is nacked, and the channel stays open (compatibility row I3).
func TestI3RefusedPublish(t *testing.T) {
	b, c := open(t)
	c.Declare(1, &wire.QueueDeclare{Queue: "q"})
	c.Send(1, &wire.ConfirmSelect{})
	amqptest.Expect[*wire.ConfirmSelectOk](c, 1)
	b.Refuse(errors.New("full"))
	c.Publish(1, &wire.BasicPublish{RoutingKey: "q"}, wire.Properties{}, "m")
	if m := amqptest.Expect[*wire.BasicNack](c, 1); m.DeliveryTag != 1 {
		t.Errorf("got %+v", m)
	}
	b.Refuse(nil)
	c.Publish(1, &wire.BasicPublish{RoutingKey: "q"}, wire.Properties{}, "m")
	if m := amqptest.Expect[*wire.BasicAck](c, 1); m.DeliveryTag != 2 {
		t.Errorf("got %+v", m)
	}
}

// Rejected publishes do not flood the log.
func TestRejectedPublishLoggingIsRateLimited(t *testing.T) {
	const publishes = 1000
	log := make(lines, 2*publishes)
	b, c := open(t, func(cfg *amqptest.Config) { cfg.Logger = slog.New(slog.NewTextHandler(log, nil)) })
	c.Declare(1, &wire.QueueDeclare{Queue: "q"})
	c.Send(1, &wire.ConfirmSelect{})
	amqptest.Expect[*wire.ConfirmSelectOk](c, 1)
	b.OnPublish = func(context.Context, *queue.Message) error { return errors.New("the node is stopping") }
	for range publishes {
		c.Publish(1, &wire.BasicPublish{RoutingKey: "q"}, wire.Properties{}, "m")
	}
	for amqptest.Expect[*wire.BasicNack](c, 1).DeliveryTag < publishes {
	}
	if n := len(log); n == 0 || n > publishes/2 {
		t.Errorf("%d lines for %d refused publishes", n, publishes)
	}
}

// An unroutable mandatory message is returned before it is confirmed (compatibility row G2).
func TestG2MandatoryReturnsBeforeConfirm(t *testing.T) {
	_, c := open(t)
	c.Send(1, &wire.ConfirmSelect{})
	amqptest.Expect[*wire.ConfirmSelectOk](c, 1)
	for tag := range uint64(100) {
		c.Publish(1, &wire.BasicPublish{Exchange: "amq.topic", RoutingKey: "k", Mandatory: true}, wire.Properties{MessageID: "id"}, "body")
		c.Publish(1, &wire.BasicPublish{Exchange: "amq.topic", RoutingKey: "k"}, wire.Properties{}, "")
		m := amqptest.Expect[*wire.BasicReturn](c, 1)
		if m.ReplyCode != 312 || m.ReplyText != "NO_ROUTE" || m.Exchange != "amq.topic" || m.RoutingKey != "k" {
			t.Fatalf("got %+v", m)
		}
		if p, body := c.Message(); p.MessageID != "id" || body != "body" {
			t.Fatalf("returned %+v %q", p, body)
		}
		last := uint64(0)
		for last < 2*tag+2 {
			last = amqptest.Expect[*wire.BasicAck](c, 1).DeliveryTag
		}
	}
}

// An oversized message is rejected as soon as its content header arrives (compatibility row G4).
func TestG4MessageSize(t *testing.T) {
	_, c := open(t, func(c *amqptest.Config) { c.MaxMessageBytes = 1000 })
	c.Declare(1, &wire.QueueDeclare{Queue: "q", Exclusive: true})
	c.Publish(1, &wire.BasicPublish{RoutingKey: "q"}, wire.Properties{}, strings.Repeat("x", 1000))
	if ready, _ := c.Counts(1, "q"); ready != 1 {
		t.Errorf("%d messages, want 1", ready)
	}
	c.Publish(1, &wire.BasicPublish{RoutingKey: "q"}, wire.Properties{}, strings.Repeat("x", 1001))
	c.ExpectChannelClose(1, 406, "PRECONDITION_FAILED - message size 1001 is larger than configured max size 1000")
}

// The limit on partial messages applies across all channels of a connection (compatibility row A9).
func TestA9PartialMessageBufferIsBounded(t *testing.T) {
	_, c := open(t, func(c *amqptest.Config) { c.MaxMessageBytes, c.AssemblyBytes = 100_000, 150_000 })
	c.Channel(2)
	part := make([]byte, 90_000)
	for channel := range uint16(2) {
		b := wire.AppendMethodFrame(nil, channel+1, &wire.BasicPublish{RoutingKey: "q"})
		b = wire.AppendFrame(b, wire.FrameHeader, channel+1, []byte{0, 60, 0, 0, 0, 0, 0, 0, 0, 1, 0x86, 0xA0, 0, 0})
		c.Write(wire.AppendFrame(b, wire.FrameBody, channel+1, part))
	}
	c.ExpectClose(506, "RESOURCE_ERROR - more than 150000 bytes of unfinished messages on one connection; use smaller transactions or raise partial_message_buffer")
}

// Properties and bodies of any size are delivered unchanged (compatibility row G5).
func TestG5PropertiesAndBodyAreDeliveredUnchanged(t *testing.T) {
	_, c := open(t)
	c.Declare(1, &wire.QueueDeclare{Queue: "q", Exclusive: true})
	c.Consume(1, &wire.BasicConsume{Queue: "q", NoAck: true})
	p := wire.Properties{ContentType: "text/plain", Headers: wire.Table{"x-unknown": []any{int64(1), nil}}, DeliveryMode: 2, Priority: 3,
		CorrelationID: "c", ReplyTo: "r", Expiration: "60000", MessageID: "m", Type: "t", UserID: "guest", AppID: "a", ClusterID: "z"}
	for _, size := range []int{0, 1, 131064, 131065, 32 << 10, 1 << 20} {
		body := strings.Repeat("0123456789abcdef", size/16+1)[:size]
		c.Publish(1, &wire.BasicPublish{RoutingKey: "q"}, p, body)
		amqptest.Expect[*wire.BasicDeliver](c, 1)
		got, gotBody := c.Message()
		if gotBody != body || got.ContentType != "text/plain" || got.ReplyTo != "r" || got.ClusterID != "z" || len(got.Headers["x-unknown"].([]any)) != 2 {
			t.Errorf("size %d came back as %d octets with %+v", size, len(gotBody), got)
		}
	}
}

// CC and BCC add routing keys, and BCC is removed before delivery (compatibility row G9).
func TestG9SenderSelectedDistribution(t *testing.T) {
	_, c := open(t)
	for _, name := range []string{"a", "b", "c"} {
		c.Declare(1, &wire.QueueDeclare{Queue: name, Exclusive: true})
	}
	headers := wire.Table{"CC": []any{"b", "a"}, "BCC": []any{"c"}, "other": int64(1)}
	c.Publish(1, &wire.BasicPublish{RoutingKey: "a"}, wire.Properties{Headers: headers}, "m")
	for _, name := range []string{"a", "b", "c"} {
		c.Send(1, &wire.BasicGet{Queue: name, NoAck: true})
		if m := amqptest.Expect[*wire.BasicGetOk](c, 1); m.MessageCount != 0 {
			t.Errorf("queue %s has %d more", name, m.MessageCount)
		}
		p, _ := c.Message()
		if _, ok := p.Headers["BCC"]; ok || p.Headers["CC"] == nil || p.Headers["other"] == nil {
			t.Errorf("headers in %s: %v", name, p.Headers)
		}
	}
}

// Backpressure from the Publisher blocks the reader, and shutdown unblocks it (compatibility row G15).
func TestG15ShutdownUnblocksPublishers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := coretest.New(t)
		waiting := make(chan struct{})
		b.OnPublish = func(ctx context.Context, _ *queue.Message) error {
			close(waiting)
			<-ctx.Done()
			return ctx.Err()
		}
		ln, _, stop := servePipes(t, amqptest.NewConfig(b))
		c := amqptest.NewClient(t, ln.dial())
		c.Login(amqptest.DefaultStartOk())
		c.OpenVHost("/")
		c.Channel(1)
		c.Declare(1, &wire.QueueDeclare{Queue: "q"})
		c.Publish(1, &wire.BasicPublish{RoutingKey: "q"}, wire.Properties{}, "m")
		<-waiting
		done := make(chan struct{})
		go func() {
			stop()
			close(done)
		}()
		c.ExpectClose(320, "CONNECTION_FORCED - broker forced connection closure with reason 'shutdown'")
		<-done
	})
}

// A connection's state is "flow" while a publish waits for the queue's leader. Brief waits do not count (compatibility row L2).
func TestL2FlowStateIsReported(t *testing.T) {
	bubble(t, func(t *testing.T, b *coretest.Broker, l *core.Broker, c *amqptest.Client) {
		b.OnPublish = func(ctx context.Context, _ *queue.Message) error {
			wait, began := confirm.WaitOf(ctx), time.Now()
			wait.Begin(&began)
			defer wait.End()
			time.Sleep(time.Second)
			return nil
		}
		c.Declare(1, &wire.QueueDeclare{Queue: "q"})
		go fill(c, 1, "q", 0, 1) // in a goroutine, because the pipe is unbuffered
		for _, want := range []string{"running", "flow", "running"} {
			time.Sleep(400 * time.Millisecond)
			if state := l.Connections("")[0].State; state != want {
				t.Errorf("state %q, want %q", state, want)
			}
		}
	})
}

// A blocked publish must not delay earlier acknowledgements, which may free the space that the publish needs.
func TestBlockedPublishDoesNotDelayEarlierAcks(t *testing.T) {
	bubble(t, func(t *testing.T, b *coretest.Broker, _ *core.Broker, c *amqptest.Client) {
		c.Declare(1, &wire.QueueDeclare{Queue: "q"})
		c.Consume(1, &wire.BasicConsume{Queue: "q"})
		fill(c, 1, "q", 0, 1)
		tag := expectDeliveries(t, c, 1, 0, 1, false)
		room := make(chan struct{})
		b.OnPublish = func(ctx context.Context, _ *queue.Message) error {
			wait, began := confirm.WaitOf(ctx), time.Now()
			wait.Begin(&began)
			defer wait.End()
			<-room
			return nil
		}
		frames := wire.AppendMethodFrame(nil, 1, &wire.BasicAck{DeliveryTag: tag})
		frames = wire.AppendMethodFrame(frames, 1, &wire.BasicPublish{RoutingKey: "q"})
		c.Write(wire.AppendContent(frames, 1, 4096, wire.ClassBasic, []byte{0, 0}, []byte("m")))
		synctest.Wait()
		if held := b.Held("/", "q"); held != 0 {
			t.Errorf("%d held while the publish waits, want none", held)
		}
		close(room)
	})
}

// Permissions are enforced. The write permission check precedes the existence check (compatibility rows K10, K11).
func TestK11Permissions(t *testing.T) {
	b := coretest.New(t)
	b.Permission.Write, b.Permission.Read, b.Permission.Configure = "^ok", "^ok", "^ok"
	address := amqptest.Serve(t, amqptest.NewConfig(b))
	c := amqptest.Open(t, address)
	refused := func(text string, methods ...wire.Method) {
		t.Helper()
		c.Channel(1)
		c.Send(1, methods...)
		c.ExpectChannelClose(1, 403, "ACCESS_REFUSED - "+text+" refused for user 'guest'")
	}
	c.Channel(2)
	c.Declare(2, &wire.QueueDeclare{Queue: "ok"})
	refused("configure access to queue 'q' in vhost '/'", &wire.QueueDeclare{Queue: "q"})
	refused("configure access to queue 'q' in vhost '/'", &wire.QueueDeclare{Queue: "q", Passive: true})
	refused("configure access to exchange 'x' in vhost '/'", &wire.ExchangeDeclare{Exchange: "x", Passive: true})
	c.Send(2, &wire.ExchangeDeclare{Exchange: "amq.direct", Passive: true}) // a common health check
	amqptest.Expect[*wire.ExchangeDeclareOk](c, 2)
	refused("configure access to queue 'q' in vhost '/'", &wire.QueueDelete{Queue: "q"})
	refused("read access to queue 'q' in vhost '/'", &wire.BasicGet{Queue: "q"})
	refused("read access to queue 'q' in vhost '/'", &wire.BasicConsume{Queue: "q"})
	refused("read access to queue 'q' in vhost '/'", &wire.QueuePurge{Queue: "q"})
	refused("read access to exchange 'amq.topic' in vhost '/'", &wire.QueueBind{Queue: "ok", Exchange: "amq.topic"})
	refused("write access to queue 'q' in vhost '/'", &wire.QueueBind{Queue: "q", Exchange: "ok"})
	refused("configure access to exchange 'x' in vhost '/'", &wire.ExchangeDeclare{Exchange: "x", Type: "direct"})
	refused("write access to exchange 'dlx' in vhost '/'", &wire.QueueDeclare{Queue: "ok2", Arguments: wire.Table{"x-dead-letter-exchange": "dlx"}})
	refused("write access to exchange 'ae' in vhost '/'", &wire.ExchangeDeclare{Exchange: "ok", Type: "direct", Arguments: wire.Table{"alternate-exchange": "ae"}})
	c.Channel(1)
	c.Publish(1, &wire.BasicPublish{Exchange: "missing"}, wire.Properties{}, "m")
	c.ExpectChannelClose(1, 403, "ACCESS_REFUSED - write access to exchange 'missing' in vhost '/' refused for user 'guest'")
	c.Channel(1)
	c.Publish(1, &wire.BasicPublish{RoutingKey: "ok"}, wire.Properties{}, "m")
	c.ExpectChannelClose(1, 403, "ACCESS_REFUSED - write access to exchange 'amq.default' in vhost '/' refused for user 'guest'")
}

// Without a quorum, a declaration closes the connection with 541 (compatibility rows E37, Q7).
func TestE37NoMajority(t *testing.T) {
	b, address := start(t)
	b.OnApply = func(context.Context, topology.Command) error { return leader.ErrUnavailable }
	c := amqptest.Open(t, address)
	c.Channel(1)
	c.Send(1, &wire.QueueDeclare{Queue: "q"})
	c.ExpectClose(541, "INTERNAL_ERROR - failed to perform operation on queue 'q' in vhost '/' due to timeout")
}

// Publishes and acknowledgements take effect on commit, and rollback discards them (compatibility row I6).
func TestI6Transactions(t *testing.T) {
	b, c := open(t)
	c.Declare(1, &wire.QueueDeclare{Queue: "q", Exclusive: true})
	c.Channel(2)
	commit := func() {
		c.Send(1, &wire.TxCommit{})
		amqptest.Expect[*wire.TxCommitOk](c, 1)
	}
	rollback := func() {
		c.Send(1, &wire.TxRollback{})
		amqptest.Expect[*wire.TxRollbackOk](c, 1)
	}
	ready := func(want uint32) {
		t.Helper()
		if got, _ := c.Counts(2, "q"); got != want {
			t.Errorf("%d ready, want %d", got, want)
		}
	}
	c.Send(1, &wire.TxSelect{})
	amqptest.Expect[*wire.TxSelectOk](c, 1)
	for range 3 {
		c.Publish(1, &wire.BasicPublish{RoutingKey: "q"}, wire.Properties{}, "m")
	}
	ready(0)
	rollback()
	ready(0)
	for range 3 {
		c.Publish(1, &wire.BasicPublish{RoutingKey: "q"}, wire.Properties{}, "m")
	}
	commit()
	ready(3)
	c.Publish(1, &wire.BasicPublish{Exchange: "amq.topic", RoutingKey: "k", Mandatory: true}, wire.Properties{}, "m")
	c.Send(1, &wire.TxCommit{})
	amqptest.Expect[*wire.BasicReturn](c, 1)
	c.Message()
	amqptest.Expect[*wire.TxCommitOk](c, 1)

	c.Send(1, &wire.BasicGet{Queue: "q"}) // compatibility row I7
	tag := amqptest.Expect[*wire.BasicGetOk](c, 1).DeliveryTag
	c.Message()
	c.Send(1, &wire.BasicAck{DeliveryTag: tag})
	rollback()
	if held := b.Held("/", "q"); held != 1 {
		t.Errorf("%d held after rollback, want 1", held)
	}
	c.Send(1, &wire.BasicAck{DeliveryTag: tag})
	commit()
	if held := b.Held("/", "q"); held != 0 {
		t.Errorf("%d held after commit, want 0", held)
	}
	b.Refuse(errors.New("full"))
	c.Publish(1, &wire.BasicPublish{RoutingKey: "q"}, wire.Properties{}, "m")
	c.Send(1, &wire.TxCommit{})
	c.ExpectChannelClose(1, 406, "PRECONDITION_FAILED - partial tx completion")
}

// A client that inspects a queue sees its own earlier publishes, with or without confirms. The wait for slow publishes is bounded
// (compatibility row C5).
func TestC5ClientSeesItsOwnPublishes(t *testing.T) {
	bubble(t, func(t *testing.T, b *coretest.Broker, _ *core.Broker, c *amqptest.Client) {
		c.Declare(1, &wire.QueueDeclare{Queue: "q"})
		look := func(want time.Duration) {
			t.Helper()
			begin := time.Now()
			c.Counts(1, "q")
			if passed := time.Since(begin); passed != want {
				t.Errorf("looked after %v, want %v", passed, want)
			}
		}
		publish := func(exchange string) {
			c.Publish(1, &wire.BasicPublish{Exchange: exchange, RoutingKey: "q"}, wire.Properties{}, "m")
		}
		publish("")
		publish("amq.topic") // unroutable
		look(0)
		b.HoldConfirms()
		publish("")
		time.AfterFunc(100*time.Millisecond, func() { b.ReleaseConfirms(nil, 3) })
		look(100 * time.Millisecond)
		c.Send(1, &wire.ConfirmSelect{})
		amqptest.Expect[*wire.ConfirmSelectOk](c, 1)
		publish("")
		c.Send(1, &wire.QueueDeclare{Queue: "q", Passive: true})
		time.AfterFunc(100*time.Millisecond, func() { b.ReleaseConfirms(nil, 1) })
		begin := time.Now()
		for range 2 { // ack and declare-ok, in either order
			if _, m := c.Method(); m.Name() == "queue.declare-ok" && time.Since(begin) != 100*time.Millisecond {
				t.Errorf("looked after %v", time.Since(begin))
			}
		}
		publish("")
		look(3 * time.Second)
	})
}

// Nothing is lost if a client breaks the protocol by using the channel before it receives tx.commit-ok (compatibility row
// I6).
func TestI6UsingAChannelBeforeTxCommitOkArrivesLosesNoMessages(t *testing.T) {
	for _, tt := range []struct {
		name    string
		channel uint16
		next    wire.Method
		refused bool
	}{
		{"a method of the channel", 1, &wire.QueueDeclare{Queue: "q", Passive: true}, true},
		{"the end of the channel", 1, &wire.ChannelClose{}, false},
		{"another channel's method", 2, &wire.QueueDeclare{Queue: "q", Passive: true}, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			bubble(t, func(t *testing.T, b *coretest.Broker, _ *core.Broker, c *amqptest.Client) {
				c.Channel(2)
				c.Declare(1, &wire.QueueDeclare{Queue: "q"})
				b.Put("/", "q", "taken")
				c.Send(1, &wire.BasicGet{Queue: "q"})
				tag := amqptest.Expect[*wire.BasicGetOk](c, 1).DeliveryTag
				c.Message()
				c.Send(1, &wire.TxSelect{})
				amqptest.Expect[*wire.TxSelectOk](c, 1)
				c.Publish(1, &wire.BasicPublish{RoutingKey: "q"}, wire.Properties{}, "m")
				b.HoldConfirms()
				c.Send(1, &wire.BasicAck{DeliveryTag: tag}, &wire.TxCommit{})
				synctest.Wait()
				c.Send(tt.channel, tt.next)
				synctest.Wait()
				b.ReleaseConfirms(nil, 1)
				if tt.refused {
					if m := c.ExpectClose(504, "CHANNEL_ERROR - unexpected command while processing 'tx.commit'"); m.ClassID != 50 || m.MethodID != 10 {
						t.Errorf("for method %d of class %d", m.MethodID, m.ClassID)
					}
				} else {
					amqptest.Expect[*wire.TxCommitOk](c, 1)
					c.Method()
				}
				synctest.Wait()
				ready, _, err := b.Counts(t.Context(), b.Queue("/", "q").ID)
				if held := b.Held("/", "q"); ready != 1 || held != 0 || err != nil {
					t.Errorf("%d ready, %d held, %v; want the one that was published", ready, held, err)
				}
			})
		})
	}
}

// A transaction's acknowledgements are applied before commit-ok. If that fails, the commit is reported as partial
// (compatibility row I6).
func TestI6CommitWaitsForItsAcks(t *testing.T) {
	b := coretest.New(t)
	var failing atomic.Bool
	applied := make(chan struct{})
	b.OnSettled = func(ctx context.Context) error {
		if failing.Load() {
			return leader.ErrUnavailable
		}
		select {
		case <-applied:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	c := amqptest.Open(t, amqptest.Serve(t, amqptest.NewConfig(b)))
	c.Channel(1)
	c.Channel(2)
	c.Declare(1, &wire.QueueDeclare{Queue: "q"})
	fill(c, 1, "q", 0, 2)
	take := func() uint64 {
		c.Send(1, &wire.BasicGet{Queue: "q"})
		ok := amqptest.Expect[*wire.BasicGetOk](c, 1)
		c.Message()
		return ok.DeliveryTag
	}
	c.Send(1, &wire.TxSelect{})
	amqptest.Expect[*wire.TxSelectOk](c, 1)
	c.Send(1, &wire.BasicNack{DeliveryTag: take(), Requeue: true}, &wire.TxCommit{})
	close(applied)
	amqptest.Expect[*wire.TxCommitOk](c, 1)

	failing.Store(true)
	c.Send(1, &wire.BasicAck{DeliveryTag: take()}, &wire.TxCommit{})
	c.ExpectChannelClose(1, 406, "PRECONDITION_FAILED - partial tx completion")
}

// A delayed message stays in the exchange's hidden queue until its x-delay elapses. It is confirmed as soon as that queue stores it
// (compatibility row D18).
func TestD18DelayedPublish(t *testing.T) {
	b := coretest.New(t)
	ttls := make(chan time.Duration, 10)
	b.OnPublish = func(_ context.Context, m *queue.Message) error {
		ttls <- m.TTL
		return nil
	}
	c := amqptest.Open(t, amqptest.Serve(t, amqptest.NewConfig(b)))
	c.Channel(1)
	c.Send(1, &wire.ExchangeDeclare{Exchange: "later", Type: "x-delayed-message", Arguments: wire.Table{"x-delayed-type": "fanout"}},
		&wire.ExchangeDeclare{Exchange: "both", Type: "fanout"}, &wire.ExchangeBind{Source: "both", Destination: "later"})
	amqptest.Expect[*wire.ExchangeDeclareOk](c, 1)
	amqptest.Expect[*wire.ExchangeDeclareOk](c, 1)
	amqptest.Expect[*wire.ExchangeBindOk](c, 1)
	c.Declare(1, &wire.QueueDeclare{Queue: "q"})
	c.Send(1, &wire.QueueBind{Queue: "q", Exchange: "both"}, &wire.ConfirmSelect{})
	amqptest.Expect[*wire.QueueBindOk](c, 1)
	amqptest.Expect[*wire.ConfirmSelectOk](c, 1)
	for tag, exchange := range []string{"later", "both"} {
		c.Publish(1, &wire.BasicPublish{Exchange: exchange, Mandatory: true}, wire.Properties{Expiration: "7", Headers: wire.Table{"x-delay": int32(5000)}}, "m")
		if ack := amqptest.Expect[*wire.BasicAck](c, 1); ack.DeliveryTag != uint64(tag)+1 {
			t.Errorf("confirmed %d", ack.DeliveryTag)
		}
		if ttl := <-ttls; ttl != 5*time.Second {
			t.Errorf("%s: waits %v", exchange, ttl)
		}
	}
	if ttl := <-ttls; ttl != 7*time.Millisecond { // an undelayed message keeps its own expiration
		t.Errorf("lives %v", ttl)
	}
	if len(ttls) > 0 {
		t.Error("published once more")
	}
}
