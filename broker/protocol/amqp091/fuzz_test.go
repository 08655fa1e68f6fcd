package amqp091_test

import (
	"context"
	"io"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
)

// alarm is a log handler that detects the log records that client input must never trigger.
type alarm struct {
	slog.Handler
	rung *atomic.Bool
}

func (a alarm) Handle(_ context.Context, r slog.Record) error {
	if r.Level >= slog.LevelError {
		a.rung.Store(true)
	}
	return nil
}
func (a alarm) Enabled(context.Context, slog.Level) bool { return true }
func (a alarm) WithAttrs([]slog.Attr) slog.Handler       { return a }

// FuzzConnection sends its input to an open connection, either raw or split into frames. Nothing may panic, the
// connection must end when the client disconnects, and all deliveries must be requeued.
func FuzzConnection(f *testing.F) {
	frames := func(channel uint16, methods ...wire.Method) (b []byte) {
		for _, m := range methods {
			b = wire.AppendMethodFrame(b, channel, m)
		}
		return b
	}
	content := wire.AppendContent(nil, 1, 4096, wire.ClassBasic, []byte{0, 0}, []byte("body"))
	f.Add(false, append(frames(1, &wire.ChannelOpen{}, &wire.QueueDeclare{Queue: "q"}, &wire.ConfirmSelect{}, &wire.BasicPublish{RoutingKey: "q", Mandatory: true}), content...))
	f.Add(false, frames(1, &wire.ChannelOpen{}, &wire.BasicQos{PrefetchCount: 1, Global: true}, &wire.BasicConsume{Queue: "full", ConsumerTag: "t"},
		&wire.BasicAck{DeliveryTag: 1, Multiple: true}, &wire.BasicCancel{ConsumerTag: "t"}, &wire.BasicNack{Multiple: true, Requeue: true}, &wire.ChannelClose{}))
	f.Add(false, frames(1, &wire.ChannelOpen{}, &wire.TxSelect{}, &wire.BasicGet{Queue: "full"}, &wire.BasicAck{DeliveryTag: 1}, &wire.TxRollback{}, &wire.TxCommit{}))
	f.Add(false, frames(1, &wire.ChannelOpen{}, &wire.ChannelFlow{}, &wire.BasicConsume{Queue: "full"}, &wire.QueueDelete{Queue: "full"}, &wire.BasicRecover{}, &wire.ChannelFlow{Active: true}))
	publish := func(exchange, key string, p wire.Properties) []byte {
		properties, err := p.Append(nil)
		if err != nil {
			f.Fatal(err)
		}
		return wire.AppendContent(frames(1, &wire.BasicPublish{Exchange: exchange, RoutingKey: key}), 1, 4096, wire.ClassBasic, properties, []byte("body"))
	}
	opened := frames(1, &wire.ChannelOpen{})
	f.Add(false, slices.Concat(opened, publish("", "full", wire.Properties{Expiration: "1", UserID: "guest", Headers: wire.Table{"CC": []any{"a"}, "BCC": []any{"full"}}}),
		frames(1, &wire.BasicGet{Queue: "full"}, &wire.ChannelClose{}, &wire.ChannelOpen{}), frames(0, &wire.ConnectionClose{}), content))
	f.Add(false, slices.Concat(opened, frames(1, &wire.ExchangeDeclare{Exchange: "x", Type: "headers"}, &wire.ExchangeBind{Destination: "amq.topic", Source: "x"},
		&wire.QueueBind{Queue: "full", Exchange: "x", Arguments: wire.Table{"x-match": "any", "k": true}}), publish("x", "a.b", wire.Properties{Headers: wire.Table{"k": true}}),
		frames(1, &wire.QueuePurge{Queue: "full"}, &wire.QueueUnbind{Queue: "full", Exchange: "x"}, &wire.ExchangeDelete{Exchange: "x"})))
	f.Add(false, slices.Concat(opened, frames(1, &wire.BasicConsume{Queue: topology.ReplyTo, NoAck: true}), publish("", "full", wire.Properties{ReplyTo: topology.ReplyTo}),
		frames(0, &wire.ConnectionUpdateSecret{NewSecret: "guest"})))
	f.Add(false, frames(1, &wire.ChannelOpen{}, &wire.BasicQos{PrefetchCount: 1, Global: true}, &wire.BasicConsume{Queue: "full"}, &wire.BasicConsume{Queue: "full", NoAck: true},
		&wire.QueueDeclare{Exclusive: true, AutoDelete: true, Arguments: wire.Table{"x-max-priority": int32(3)}}, &wire.BasicConsume{}, &wire.BasicReject{DeliveryTag: 1}))
	f.Add(true, []byte{1, 1, 4, 0, 20, 0, 10, 2, 1, 14, 0, 60, 0, 0})
	f.Fuzz(func(t *testing.T, cut bool, in []byte) {
		b := coretest.New(t)
		var rung atomic.Bool
		cfg := amqptest.NewConfig(b)
		cfg.Logger = slog.New(alarm{rung: &rung})
		cfg.CloseTimeout, cfg.ShutdownTimeout = time.Second, time.Second
		cfg.HandshakeTimeout, cfg.WriteTimeout = time.Minute, time.Minute
		ln, l, stop := servePipes(t, cfg)
		c := amqptest.NewClient(t, ln.dial())
		c.Login(amqptest.DefaultStartOk())
		c.OpenVHost("/")
		c.Channel(9)
		c.Declare(9, &wire.QueueDeclare{Queue: "full"})
		for range 3 {
			c.Publish(9, &wire.BasicPublish{RoutingKey: "full"}, wire.Properties{}, "m")
		}
		c.Conn.SetDeadline(time.Time{})
		hungUp := make(chan struct{})
		go func() {
			io.Copy(io.Discard, c.Conn)
			close(hungUp)
		}()
		if cut {
			in = asFrames(in)
		}
		c.Conn.SetWriteDeadline(time.Now().Add(5 * time.Second))
		c.Conn.Write(in)
		c.Conn.Close()
		<-hungUp
		stop()
		if rung.Load() {
			t.Error("the log has an error")
		}
		if n := l.Open(); n != 0 {
			t.Errorf("%d connections are left", n)
		}
		if held := b.Held("/", "full"); held != 0 {
			t.Errorf("%d deliveries were not requeued", held)
		}
	})
}

// asFrames turns arbitrary bytes into well-formed frames.
func asFrames(in []byte) (out []byte) {
	for len(in) >= 3 {
		kind, channel, size := in[0]%4, uint16(in[1]%4), min(int(in[2]), len(in)-3)
		if kind == 0 {
			kind = wire.FrameHeartbeat
		}
		out = wire.AppendFrame(out, kind, channel, in[3:3+size])
		in = in[3+size:]
	}
	return out
}
