package amqp091_test

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
)

// gate is a fake Admission that limits connections and a user's channels.
type gate struct {
	mu       sync.Mutex
	free     int
	channels int
	seen     core.Info
}

func (g *gate) Admit(_ context.Context, c core.Info) (func(), error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.seen = c
	if g.free == 0 {
		return nil, &auth.Error{Kind: auth.ErrNotAllowed, Text: "connection refused for user 'guest': user connection limit (1) is reached"}
	}
	g.free--
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.free++
	}, nil
}

func (g *gate) MaxChannels(string) (int, bool) { return g.channels, true }

// Admission receives the client's details so that it can check vhost and user limits. Every admitted connection eventually releases its
// slot (compatibility row B16).
func TestB16Admission(t *testing.T) {
	g := &gate{free: 1, channels: 2}
	_, address := start(t, func(c *amqptest.Config) { c.Admission = g })
	first := amqptest.Open(t, address)
	g.mu.Lock()
	if s := &g.seen; s.User != "guest" || s.VHost != "/" || s.Mechanism != "PLAIN" || s.FrameMax == 0 || s.Peer == nil {
		t.Errorf("Admission sees %+v", s)
	}
	g.mu.Unlock()
	second := amqptest.Dial(t, address)
	second.Login(amqptest.DefaultStartOk())
	second.Send(0, &wire.ConnectionTuneOk{ChannelMax: 1, FrameMax: 4096}, &wire.ConnectionOpen{VirtualHost: "/"})
	second.ExpectClose(530, "NOT_ALLOWED - connection refused for user 'guest': user connection limit (1) is reached")
	first.Send(0, &wire.ConnectionClose{ReplyCode: 200})
	amqptest.Expect[*wire.ConnectionCloseOk](first, 0)
	first.HangUp()
	amqptest.Open(t, address)
}

// The channel limits for a user and for the node apply across all connections (compatibility row B17).
func TestB17UserAndNodeLimits(t *testing.T) {
	g := &gate{free: 10, channels: 2}
	_, address := start(t, func(c *amqptest.Config) { c.Admission = g })
	first, second := amqptest.Open(t, address), amqptest.Open(t, address)
	first.Channel(1)
	first.Channel(2)
	second.Send(1, &wire.ChannelOpen{})
	second.ExpectClose(530, "NOT_ALLOWED - number of channels opened for user 'guest' has reached the maximum allowed user limit of 2")
	first.Send(1, &wire.ChannelClose{ReplyCode: 200})
	amqptest.Expect[*wire.ChannelCloseOk](first, 1)
	amqptest.Open(t, address).Channel(9)

	_, address = start(t, func(c *amqptest.Config) { c.MaxChannels, c.Node = 1, "n1" })
	first = amqptest.Open(t, address)
	first.Channel(1)
	first.Send(2, &wire.ChannelOpen{})
	first.ExpectClose(530, "NOT_ALLOWED - number of channels opened on node 'n1' has reached the maximum allowed limit of 1")
	amqptest.Open(t, address).Channel(1) // a closed connection frees its channels
}

// A channel enforces the consumer limit and starts with the default prefetch (compatibility rows H3, H15).
func TestH3ConsumerLimitAndDefaultPrefetch(t *testing.T) {
	b, c := open(t, func(c *amqptest.Config) { c.MaxConsumers, c.Prefetch = 2, 3 })
	c.Declare(1, &wire.QueueDeclare{Queue: "q"})
	fill(c, 1, "q", 0, 10)
	c.Consume(1, &wire.BasicConsume{Queue: "q"})
	expectDeliveries(t, c, 1, 0, 3, false)
	expectNoDelivery(c, 1, "q")
	if held := b.Held("/", "q"); held != 3 {
		t.Errorf("%d held, want the default prefetch", held)
	}
	c.Declare(1, &wire.QueueDeclare{Queue: "r"})
	tag := c.Consume(1, &wire.BasicConsume{Queue: "r"})
	c.Send(1, &wire.BasicCancel{ConsumerTag: tag})
	amqptest.Expect[*wire.BasicCancelOk](c, 1)
	c.Consume(1, &wire.BasicConsume{Queue: "r"})
	c.Send(1, &wire.BasicConsume{Queue: "r"})
	c.ExpectClose(530, "NOT_ALLOWED - reached maximum (2) of consumers per channel")
}

// A publisher that never waits for confirms uses no more memory than the connection's read buffer (compatibility row
// G15).
func TestG15PublisherThatIgnoresConfirmsUsesBoundedMemory(t *testing.T) {
	bubble(t, func(t *testing.T, b *coretest.Broker, _ *core.Broker, c *amqptest.Client) {
		c.Declare(1, &wire.QueueDeclare{Queue: "q"})
		c.Send(1, &wire.ConfirmSelect{})
		amqptest.Expect[*wire.ConfirmSelectOk](c, 1)
		b.OnPublish = func(ctx context.Context, _ *queue.Message) error { // simulates a full window of unconfirmed bytes
			<-ctx.Done()
			return ctx.Err()
		}
		c.Conn.SetDeadline(time.Time{})
		frames := wire.AppendMethodFrame(nil, 1, &wire.BasicPublish{RoutingKey: "q"})
		frames = wire.AppendContent(frames, 1, 131072, wire.ClassBasic, []byte{0, 0}, make([]byte, 10_000))
		var written atomic.Int64
		go func() {
			for range 10_000 {
				if _, err := c.Conn.Write(frames); err != nil {
					return
				}
				written.Add(int64(len(frames)))
			}
		}()
		synctest.Wait()
		if n := written.Load(); n > 256<<10 {
			t.Errorf("%d bytes were read from a blocked publisher", n)
		}
		c.Conn.Close()
	})
}

// Consumers without a prefetch limit stop acknowledging and reading. The bytes in flight must stay within each consumer's window and the
// connection's budget (compatibility row H15).
func TestH15ConsumersThatNeverAcknowledge(t *testing.T) {
	bubble(t, func(t *testing.T, b *coretest.Broker, _ *core.Broker, c *amqptest.Client) {
		const size, consumers = 10_000, 40
		c.Declare(1, &wire.QueueDeclare{Queue: "q"})
		body := strings.Repeat("x", size)
		for range 3000 { // 30 MB
			b.Put("/", "q", body)
		}
		for range consumers {
			c.Send(1, &wire.BasicConsume{Queue: "q", NoWait: true})
		}
		synctest.Wait()
		held := b.Held("/", "q") * size
		if bound := 16<<20 + consumers*(64<<10+2*size); held > bound || held < 1<<20 {
			t.Errorf("%d bytes on their way, want at most %d", held, bound)
		}
		c.Conn.Close()
	})
}

// This test covers topic permissions, the impersonator tag and permission revocation (compatibility rows K12, G8, K14).
func TestK12TopicPermissions(t *testing.T) {
	b := coretest.New(t)
	b.Tags = []string{"impersonator"}
	b.Topic = &auth.TopicPermission{Write: "^{username}\\.", Read: "^news"}
	c := amqptest.Open(t, amqptest.Serve(t, amqptest.NewConfig(b)))
	c.Channel(1)
	c.Declare(1, &wire.QueueDeclare{Queue: "q"})
	c.Send(1, &wire.QueueBind{Queue: "q", Exchange: "amq.topic", RoutingKey: "news.#"}, &wire.QueueBind{Queue: "q", Exchange: "amq.direct", RoutingKey: "guest.a"})
	amqptest.Expect[*wire.QueueBindOk](c, 1)
	amqptest.Expect[*wire.QueueBindOk](c, 1)
	c.Publish(1, &wire.BasicPublish{Exchange: "amq.topic", RoutingKey: "guest.a"}, wire.Properties{UserID: "anna"}, "")
	c.Publish(1, &wire.BasicPublish{Exchange: "amq.direct", RoutingKey: "guest.a"}, wire.Properties{}, "")
	if ready, _ := c.Counts(1, "q"); ready != 1 {
		t.Errorf("%d ready, want 1", ready)
	}
	c.Publish(1, &wire.BasicPublish{Exchange: "amq.topic", RoutingKey: "guest.a"}, wire.Properties{Headers: wire.Table{"CC": []any{"news"}}}, "")
	c.ExpectChannelClose(1, 403, "ACCESS_REFUSED - write access to topic 'news' in exchange 'amq.topic' in vhost '/' refused for user 'guest'")
	c.Channel(1)
	c.Send(1, &wire.QueueUnbind{Queue: "q", Exchange: "amq.topic", RoutingKey: "sport"})
	c.ExpectChannelClose(1, 403, "ACCESS_REFUSED - read access to topic 'sport' in exchange 'amq.topic' in vhost '/' refused for user 'guest'")
	c.Channel(1)
	fill(c, 1, "q", 0, 1)
	c.Counts(1, "q")
	b.Allow(".*", "^none", ".*")
	fill(c, 1, "q", 0, 1)
	c.ExpectChannelClose(1, 403, "ACCESS_REFUSED - write access to exchange 'amq.default' in vhost '/' refused for user 'guest'")
}

// Renewing a secret cancels any consumer that is no longer authorized (compatibility row B19).
func TestB19RenewalReauthorizesConsumers(t *testing.T) {
	b, c := open(t)
	for _, name := range []string{"mine", "theirs"} {
		c.Declare(1, &wire.QueueDeclare{Queue: name})
		c.Consume(1, &wire.BasicConsume{Queue: name, ConsumerTag: name})
	}
	b.Allow(".*", ".*", "^mine")
	c.Send(0, &wire.ConnectionUpdateSecret{NewSecret: "guest"})
	amqptest.Expect[*wire.ConnectionUpdateSecretOk](c, 0)
	if m := amqptest.Expect[*wire.BasicCancel](c, 1); m.ConsumerTag != "theirs" {
		t.Errorf("consumer %s is cancelled", m.ConsumerTag)
	}
	if _, consumers := c.Counts(1, "mine"); consumers != 1 {
		t.Error("the other consumer is gone, too")
	}
}
