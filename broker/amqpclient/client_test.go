package amqpclient

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// script plays the server's side of a connection. A test drives it frame by frame.
type script struct {
	t      *testing.T
	socket net.Conn
	frames *wire.Reader
}

func dialerOf(socket net.Conn) Dialer {
	return DialFunc(func(context.Context, string, string) (net.Conn, error) { return socket, nil })
}

func newScript(t *testing.T, socket net.Conn) *script {
	return &script{t, socket, wire.NewReader(socket, 1<<20)}
}

func (s *script) send(channel uint16, m wire.Method) {
	s.write(wire.AppendMethodFrame(nil, channel, m))
}

func (s *script) write(frames []byte) {
	if _, err := s.socket.Write(frames); err != nil {
		s.t.Error(err)
	}
}

func withContent(m wire.Method, properties, body []byte) []byte {
	return wire.AppendContent(wire.AppendMethodFrame(nil, 1, m), 1, 4096, wire.ClassBasic, properties, body)
}

// expect reads frames from the client until a method of type M arrives, and returns that method.
func expect[M wire.Method](s *script) (none M) {
	for {
		f, err := s.frames.ReadFrame()
		if err != nil {
			s.t.Errorf("waiting for %T: %v", none, err)
			return none
		}
		parsed, _ := parseMethod(f)
		if m, ok := parsed.(M); ok {
			return m
		}
	}
}

// greet runs the handshake and returns the client's connection.start-ok.
func (s *script) greet() *wire.ConnectionStartOk {
	if _, err := s.frames.ReadGreeting(); err != nil {
		return nil
	}
	s.send(0, &wire.ConnectionStart{Mechanisms: "EXTERNAL PLAIN"})
	login := expect[*wire.ConnectionStartOk](s)
	s.send(0, &wire.ConnectionTune{FrameMax: 4096, Heartbeat: 60})
	expect[*wire.ConnectionOpen](s)
	s.send(0, &wire.ConnectionOpenOk{})
	return login
}

// answer waits in the background for the client's next method of type M, and then sends reply.
func answer[M wire.Method](s *script, reply wire.Method) {
	go func() {
		expect[M](s)
		s.send(1, reply)
	}()
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// scripted runs test in virtual time against a scripted server, with channel 1 already open.
func scripted(t *testing.T, test func(*testing.T, *script, *Channel)) {
	synctest.Test(t, func(t *testing.T) {
		client, server := net.Pipe()
		s := newScript(t, server)
		go s.greet()
		conn := must(Dial(t.Context(), mustParse(t, "amqp://host"), Config{Dialer: dialerOf(client), MessageSizeMax: 2 << 20}))
		defer conn.Abort()
		answer[*wire.ChannelOpen](s, &wire.ChannelOpenOk{})
		test(t, s, must(conn.Channel(t.Context())))
	})
}

func (s *script) enableConfirms(ch *Channel) *Inbox[Confirm] {
	answer[*wire.ConfirmSelect](s, &wire.ConfirmSelectOk{})
	return must(ch.EnableConfirms(s.t.Context()))
}

func (s *script) consume(ch *Channel) *Consumer {
	answer[*wire.BasicConsume](s, &wire.BasicConsumeOk{ConsumerTag: "c"})
	return must(ch.Consume(s.t.Context(), wire.BasicConsume{ConsumerTag: "c"}))
}

var noProperties = []byte{0, 0}

func TestEachPublishGetsOneConfirm(t *testing.T) {
	scripted(t, func(t *testing.T, s *script, ch *Channel) {
		confirms := s.enableConfirms(ch)
		for range 6 {
			must(ch.Publish(t.Context(), Message{}, false))
		}
		s.send(1, &wire.BasicNack{DeliveryTag: 2})
		s.send(1, &wire.BasicAck{DeliveryTag: 3, Multiple: true})
		s.send(1, &wire.BasicAck{DeliveryTag: 2})
		s.send(1, &wire.BasicAck{DeliveryTag: 5})
		s.send(1, &wire.BasicNack{Multiple: true})
		s.send(1, &wire.BasicAck{DeliveryTag: 7})
		<-ch.Done()
		want := []Confirm{{Seq: 2}, {Seq: 1, Ack: true}, {Seq: 3, Ack: true}, {Seq: 5, Ack: true}, {Seq: 4}, {Seq: 6}}
		if got := must(confirms.Poll(nil)); !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
		if _, err := confirms.Receive(t.Context(), nil); err == nil || !strings.Contains(err.Error(), "message 7, which was not published") {
			t.Errorf("got %v", err)
		}
	})
}

func TestReturnsAreMatchedToTheirPublishes(t *testing.T) {
	message := func(key, body string, headers wire.Table) Message {
		return Message{RoutingKey: key, Body: []byte(body), Properties: must(wire.Properties{Headers: headers}.Append(nil))}
	}
	a, b := message("k", "a", nil), message("k", "b", nil)
	tagged, hidden := message("k", "a", wire.Table{"h": true}), message("k", "a", wire.Table{"BCC": []any{"q"}})
	ordered := func(first, second string) Message {
		p := must(wire.SplitProperties(noProperties))
		p.SetHeader(first, []byte{'t', 1})
		p.SetHeader(second, []byte{'t', 1})
		return Message{RoutingKey: "k", Properties: must(p.Join(nil))}
	}
	sorted, unsorted, other := ordered("a", "b"), ordered("b", "a"), ordered("c", "a")
	stamped := message("k", "a", wire.Table{"x-routed-by": "node", "timestamp_in_ms": int64(1)})
	for name, c := range map[string]struct {
		published []Message
		returned  Message
		want      []bool
	}{
		"by body":                       {[]Message{a, b}, b, []bool{false, true}},
		"by routing key":                {[]Message{message("other", "a", nil), a}, a, []bool{false, true}},
		"by properties":                 {[]Message{a, tagged}, tagged, []bool{false, true}},
		"all that are identical":        {[]Message{a, b, a}, a, []bool{true, false, true}},
		"the server has added a header": {[]Message{b, a}, tagged, []bool{false, true}},
		"the server has removed BCC":    {[]Message{hidden, a, b}, a, []bool{true, true, false}},
		"the server has sorted headers": {[]Message{unsorted, sorted, other}, sorted, []bool{true, true, false}},
		"an interceptor has stamped it": {[]Message{a, stamped, tagged}, stamped, []bool{true, true, false}},
		"all if none fits":              {[]Message{a, b}, message("k", "c", nil), []bool{true, true}},
	} {
		scripted(t, func(t *testing.T, s *script, ch *Channel) {
			confirms := s.enableConfirms(ch)
			for _, m := range c.published {
				must(ch.Publish(t.Context(), m, true))
			}
			s.write(withContent(&wire.BasicReturn{RoutingKey: c.returned.RoutingKey}, c.returned.Properties, c.returned.Body))
			s.send(1, &wire.BasicAck{Multiple: true})
			synctest.Wait()
			var got []bool
			for _, confirm := range must(confirms.Poll(nil)) {
				got = append(got, confirm.Returned)
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("%s: got %v, want %v", name, got, c.want)
			}
		})
	}
}

func TestCanceledConsumerStillReceivesInFlightDeliveries(t *testing.T) {
	scripted(t, func(t *testing.T, s *script, ch *Channel) {
		consumer := s.consume(ch)
		if err := consumer.Cancel(); err != nil {
			t.Fatal(err)
		}
		expect[*wire.BasicCancel](s)
		want := Delivery{Message{"x", "k", must(wire.Properties{AppID: "app"}.Append(nil)), bytes.Repeat([]byte("abc"), 500_000)}, 1, true}
		s.write(withContent(&wire.BasicDeliver{ConsumerTag: "c", DeliveryTag: 1, Redelivered: true, Exchange: "x", RoutingKey: "k"}, want.Properties, want.Body))
		s.send(1, &wire.BasicCancelOk{ConsumerTag: "c"})
		s.write(withContent(&wire.BasicDeliver{ConsumerTag: "c", DeliveryTag: 2}, noProperties, nil))
		if m := expect[*wire.BasicReject](s); m.DeliveryTag != 2 || !m.Requeue {
			t.Errorf("a delivery after cancel-ok got %+v", m)
		}
		if got := must(consumer.Receive(t.Context(), nil)); !reflect.DeepEqual(got, []Delivery{want}) {
			t.Error("the delivery differs from the message")
		}
		if _, err := consumer.Receive(t.Context(), nil); !errors.Is(err, ErrCanceled) {
			t.Errorf("got %v", err)
		}
		consumer = s.consume(ch)
		s.send(1, &wire.BasicCancel{ConsumerTag: "c"})
		if _, err := consumer.Receive(t.Context(), nil); !errors.Is(err, ErrCanceledByServer) {
			t.Errorf("got %v", err)
		}
	})
}

func TestReadingPausesWhileDeliveryBacklogIsFull(t *testing.T) {
	scripted(t, func(t *testing.T, s *script, ch *Channel) {
		consumer := s.consume(ch)
		frames := withContent(&wire.BasicDeliver{ConsumerTag: "c"}, noProperties, make([]byte, 1<<20))
		go func() {
			for range 18 {
				s.write(frames)
			}
		}()
		for _, want := range []int{16, 2} {
			synctest.Wait()
			if got := len(must(consumer.Poll(nil))); got != want {
				t.Errorf("%d deliveries were waiting, want %d", got, want)
			}
		}
	})
}

func TestUnreadDeliveriesOfACanceledConsumerDoNotPauseReading(t *testing.T) {
	scripted(t, func(t *testing.T, s *script, ch *Channel) {
		frames := withContent(&wire.BasicDeliver{ConsumerTag: "c"}, noProperties, make([]byte, 1<<20))
		consumer := s.consume(ch)
		s.write(frames)
		s.send(1, &wire.BasicCancel{ConsumerTag: "c"})
		synctest.Wait()
		unread := ch.conn.backlog.Load()
		if got := len(must(consumer.Poll(nil))); got != 1 || unread != 0 || ch.conn.backlog.Load() != 0 {
			t.Errorf("got %d deliveries, and a backlog of %d before and %d after reading them", got, unread, ch.conn.backlog.Load())
		}
	})
}

func TestBlockedConnectionStallsPublishesButStillReceivesConfirms(t *testing.T) {
	scripted(t, func(t *testing.T, s *script, ch *Channel) {
		confirms := s.enableConfirms(ch)
		_, changed := ch.Conn().Blocked()
		s.send(0, &wire.ConnectionBlocked{})
		<-changed
		if blocked, _ := ch.Conn().Blocked(); !blocked {
			t.Error("the connection is not blocked")
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		var err error
		for sent := 0; err == nil; sent++ {
			if _, err = ch.Publish(ctx, Message{Body: make([]byte, publishBytesMax)}, false); sent > 2 {
				t.Fatal("the buffer has no limit")
			}
		}
		if flushErr := ch.Conn().Flush(ctx); !errors.Is(err, context.DeadlineExceeded) || !errors.Is(flushErr, context.DeadlineExceeded) {
			t.Errorf("publish: %v, flush: %v", err, flushErr)
		}
		s.send(1, &wire.BasicAck{DeliveryTag: 1})
		if err := ch.Ack(1, false); err != nil || len(must(confirms.Receive(t.Context(), nil))) != 1 {
			t.Errorf("no confirm, or the ack failed: %v", err)
		}
		start := time.Now()
		if err := ch.Conn().Close(); err == nil || time.Since(start) != closeTimeout {
			t.Errorf("Close returned %v after %v", err, time.Since(start))
		}
	})
}

func TestASilentServerIsDetected(t *testing.T) {
	scripted(t, func(t *testing.T, s *script, ch *Channel) {
		start := time.Now()
		if f := must(s.frames.ReadFrame()); f.Type != wire.FrameHeartbeat || time.Since(start) != defaultHeartbeat/2 {
			t.Errorf("frame of type %d after %v", f.Type, time.Since(start))
		}
		if err := ch.Do(t.Context(), &wire.BasicQos{}); err == nil || !strings.Contains(err.Error(), "no data or heartbeat from the server for 20s") {
			t.Errorf("got %v", err)
		}
	})
}

func TestChannelIsClosedWhenARequestTimesOut(t *testing.T) {
	scripted(t, func(t *testing.T, s *script, ch *Channel) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := ch.Do(ctx, &wire.BasicQos{}); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v", err)
		}
		expect[*wire.ChannelClose](s)
		s.send(1, &wire.BasicQosOk{})
		s.send(1, &wire.ChannelCloseOk{})
		if ch.Close(t.Context()) == nil || ch.Conn().Err() != nil {
			t.Errorf("channel: %v, connection: %v", ch.Err(), ch.Conn().Err())
		}
	})
}

func TestCloseReportsASimultaneousServerError(t *testing.T) {
	for name, closeIt := range map[string]func(*Channel) error{
		"channel":    func(ch *Channel) error { return ch.Close(context.Background()) },
		"connection": func(ch *Channel) error { return ch.Conn().Close() },
	} {
		scripted(t, func(t *testing.T, s *script, ch *Channel) {
			answer[wire.Method](s, &wire.ChannelClose{ReplyCode: wire.PreconditionFailed})
			if err := closeIt(ch); !HasCode(err, wire.PreconditionFailed) {
				t.Errorf("%s: got %v", name, err)
			}
		})
	}
}

func TestServerCloseIsAnsweredWithCloseOk(t *testing.T) {
	scripted(t, func(t *testing.T, s *script, ch *Channel) {
		s.send(0, &wire.ConnectionClose{ReplyCode: wire.ConnectionForced})
		expect[*wire.ConnectionCloseOk](s)
		if err := ch.Conn().Close(); !HasCode(err, wire.ConnectionForced) || !HasCode(ch.Err(), wire.ConnectionForced) {
			t.Errorf("connection: %v, channel: %v", err, ch.Err())
		}
	})
}

func TestOversizedMessageIsRejectedBeforeItsBodyIsRead(t *testing.T) {
	scripted(t, func(t *testing.T, s *script, ch *Channel) {
		consumer := s.consume(ch)
		s.write(withContent(&wire.BasicDeliver{ConsumerTag: "c"}, noProperties, make([]byte, 2<<20+1))[:100])
		if _, err := consumer.Receive(t.Context(), nil); err == nil || !strings.Contains(err.Error(), "exceeds the limit of 2097152") {
			t.Errorf("got %v", err)
		}
	})
}

func TestDialFailures(t *testing.T) {
	for response, want := range map[string]string{
		"":                        "no response within 2s",
		"SSH-2.0-secret-banner\n": "no AMQP 0-9-1 greeting (unexpected response)",
		string(wire.AppendMethodFrame(nil, 0, &wire.ConnectionStart{Mechanisms: "EXTERNAL"})): "but not PLAIN or AMQPLAIN",
	} {
		synctest.Test(t, func(t *testing.T) {
			client, server := net.Pipe()
			go io.Copy(io.Discard, server)
			go io.WriteString(server, response)
			_, err := Dial(t.Context(), mustParse(t, "amqp://ann:secret@host?connection_timeout=2000"), Config{Dialer: dialerOf(client)})
			if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
				t.Errorf("got %v, want %q", err, want)
			}
		})
	}
}

// FuzzServer checks that the client never panics or hangs on arbitrary bytes from a server.
func FuzzServer(f *testing.F) {
	var handshake []byte
	for _, m := range []wire.Method{&wire.ConnectionStart{Mechanisms: "PLAIN"}, &wire.ConnectionTune{}, &wire.ConnectionOpenOk{}} {
		handshake = wire.AppendMethodFrame(handshake, 0, m)
	}
	f.Add(handshake, slices.Concat(
		withContent(&wire.BasicDeliver{ConsumerTag: "c", DeliveryTag: 1}, noProperties, []byte("body")),
		withContent(&wire.BasicReturn{}, noProperties, nil), wire.AppendAck(nil, 1, 2, true),
		withContent(&wire.BasicGetOk{}, noProperties, []byte("body")),
		wire.AppendMethodFrame(nil, 1, &wire.ChannelClose{}), wire.AppendMethodFrame(nil, 1, &wire.ChannelCloseOk{}),
		wire.AppendMethodFrame(nil, 0, &wire.ConnectionClose{}),
	))
	f.Fuzz(func(t *testing.T, handshake, session []byte) {
		synctest.Test(t, func(t *testing.T) {
			client, server := net.Pipe()
			defer server.Close()
			go io.Copy(io.Discard, server)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			go func() {
				server.Write(handshake)
				for _, frames := range [][]byte{
					wire.AppendMethodFrame(nil, 1, &wire.ChannelOpenOk{}), wire.AppendMethodFrame(nil, 1, &wire.ConfirmSelectOk{}),
					wire.AppendMethodFrame(nil, 1, &wire.BasicConsumeOk{}), session,
				} {
					time.Sleep(time.Second) // wait until the client has sent its request
					server.Write(frames)
				}
			}()
			if useConnection(ctx, client) == nil {
				t.Error("the connection has outlived its server")
			}
			<-ctx.Done()
		})
	})
}

func useConnection(ctx context.Context, socket net.Conn) error {
	conn, err := Dial(ctx, must(ParseURI("amqp://host")), Config{Dialer: dialerOf(socket)})
	if err != nil {
		return err
	}
	defer conn.Close()
	ch, err := conn.Channel(ctx)
	if err != nil {
		return err
	}
	_, err = ch.EnableConfirms(ctx)
	_, consumeErr := ch.Consume(ctx, wire.BasicConsume{ConsumerTag: "c"})
	for err = errors.Join(err, consumeErr); err == nil; _, _, err = ch.Get(ctx, "q", false) {
		_, first := ch.Publish(ctx, Message{}, true)
		if _, second := ch.Publish(ctx, Message{}, false); first != nil || second != nil {
			return errors.Join(first, second)
		}
	}
	return err
}
