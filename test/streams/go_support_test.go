//go:build system

package streams

import (
	"crypto/tls"
	"fmt"
	"strconv"
	"testing"

	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/amqp"
	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/message"
	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/stream"
)

var (
	at    stream.OffsetSpecification
	codec stream.Compression
)

// goClient is the official Go client, and the stream that a test uses.
type goClient struct {
	*stream.Environment
	t    *testing.T
	name string
}

func connect(t *testing.T, r route, name string) goClient {
	o := stream.NewEnvironmentOptions().SetHost(r.host).SetPort(r.port).SetReadBuffer(1 << 20).SetWriteBuffer(1 << 20).SetRPCTimeout(timeout)
	if r.roots != nil {
		o.IsTLS(true).SetTLSConfig(&tls.Config{RootCAs: r.roots, ServerName: r.host})
	}
	if r.resolver {
		o.SetAddressResolver(stream.AddressResolver{Host: r.host, Port: r.port})
	}
	env, err := stream.NewEnvironment(o)
	check(t, err)
	t.Cleanup(func() { env.Close() })
	return goClient{env, t, name}
}

// declare connects and creates a stream that is named after the test.
func declare(t *testing.T, r route) goClient {
	c := connect(t, r, unique(t))
	check(t, c.DeclareStream(c.name, nil))
	return c
}

// numbered returns the messages from first up to but excluding end. A message's body, message ID and publishing ID are its number.
func numbered(first, end int) (messages []message.StreamMessage) {
	for i := first; i < end; i++ {
		m := amqp.NewMessage([]byte(strconv.Itoa(i)))
		m.Properties = &amqp.MessageProperties{MessageID: fmt.Sprint("id-", i)}
		m.SetPublishingId(int64(i))
		messages = append(messages, m)
	}
	return messages
}

// publish sends messages through a new producer, and waits for their confirms.
func (c goClient) publish(o *stream.ProducerOptions, messages []message.StreamMessage) {
	c.t.Helper()
	if o == nil {
		o = stream.NewProducerOptions()
	}
	p, err := c.NewProducer(c.name, o.SetConfirmationTimeOut(timeout))
	check(c.t, err)
	confirms := p.NotifyPublishConfirmation()
	sent := make(chan error, 1)
	go func() { sent <- p.BatchSend(messages) }()
	for confirmed := 0; confirmed < len(messages); {
		for _, status := range take(c.t, "a confirm", confirms) {
			if !status.IsConfirmed() {
				c.t.Fatalf("message %d is not confirmed: %v", status.GetPublishingId(), status.GetError())
			}
			confirmed++
		}
	}
	check(c.t, <-sent)
	check(c.t, p.Close())
}

func subBatches(compression stream.Compression) *stream.ProducerOptions {
	return stream.NewProducerOptions().SetSubEntrySize(10).SetCompression(compression)
}

// delivery is a message that the Go client has received.
type delivery struct {
	*amqp.Message
	stream string
	offset int64
}

// inbox collects deliveries.
type inbox chan delivery

func newInbox() inbox { return make(inbox, 100_000) }

func (in inbox) handle(c stream.ConsumerContext, m *amqp.Message) {
	in <- delivery{m, c.Consumer.GetStreamName(), c.Consumer.GetOffset()}
}

// expect checks that the next deliveries are numbered(first, end), each at the offset of its number.
func (in inbox) expect(t *testing.T, first, end int) {
	t.Helper()
	for i := first; i < end; i++ {
		d := take(t, fmt.Sprint("message ", i), in)
		if d.offset != int64(i) || string(d.GetData()) != strconv.Itoa(i) {
			t.Fatalf("got %q at offset %d, want message %d", d.GetData(), d.offset, i)
		}
	}
}

func from(start stream.OffsetSpecification) *stream.ConsumerOptions {
	return stream.NewConsumerOptions().SetOffset(start).SetCRCCheck(true)
}

func (c goClient) consume(o *stream.ConsumerOptions) (*stream.Consumer, inbox) {
	c.t.Helper()
	in := newInbox()
	consumer, err := c.NewConsumer(c.name, in.handle, o)
	check(c.t, err)
	return consumer, in
}

// awaitOffset waits for a stored offset, because storing has no response.
func (c goClient) awaitOffset(consumer string, want int64) {
	c.t.Helper()
	await(c.t, fmt.Sprint("offset ", want, " is stored"), func() bool {
		got, err := c.QueryOffset(consumer, c.name)
		return err == nil && got == want
	})
}
