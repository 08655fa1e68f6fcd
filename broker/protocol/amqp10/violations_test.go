package amqp10_test

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/protocol/amqp10/amqp10test"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire10"
)

// Each case starts with a link to queue q on handle 0 of channel 0, plus an unrelated link (9) and session (9).
func TestProtocolViolationClosesOnlyTheAffectedEndpoint(t *testing.T) {
	type client = *amqp10test.Client
	body := amqp10test.Data("x")
	attach := func(address string, changes ...func(*wire10.Attach)) func(client) {
		return func(c client) {
			a := amqp10test.SenderAttach(1, address)
			for _, change := range changes {
				change(a)
			}
			c.Send(0, a)
		}
	}
	transfer := func(payload []byte, changes ...func(*wire10.Transfer)) func(client) {
		return func(c client) {
			t := c.Transfer(0)
			for _, change := range changes {
				change(t)
				c.Send(0, t, payload)
			}
		}
	}
	more := func(t *wire10.Transfer) { t.More = true }
	publish := func(payload []byte) func(client) { return func(c client) { c.Publish(0, payload) } }
	send := func(channel uint16, p wire10.Performative) func(client) { return func(c client) { c.Send(channel, p) } }
	raw := func(b string) func(client) { return func(c client) { c.Write([]byte(b)) } }
	const link, session, connection = "link", "session", "connection"
	for _, test := range []struct {
		name, scope string
		want        wire10.Symbol
		violate     func(client)
	}{
		{"missing queue", link, wire10.NotFound, attach("/queues/absent")},
		{"missing exchange", link, wire10.NotFound, attach("/exchanges/absent")},
		{"default exchange", link, wire10.InvalidField, attach("/exchanges/amq.default/q")},
		{"bad escape", link, wire10.InvalidField, attach("/queues/%zz")},
		{"unknown address", link, wire10.InvalidField, attach("/other/q")},
		{"internal exchange", link, wire10.UnauthorizedAccess, attach("/exchanges/internal")},
		{"no target", link, wire10.InvalidField, attach("", func(a *wire10.Attach) { a.Target = nil })},
		{"link recovery", link, wire10.NotImplemented, attach("q", func(a *wire10.Attach) { a.IncompleteUnsettled = true })},
		{"settle second", link, wire10.NotImplemented, attach("q", func(a *wire10.Attach) { a.ReceiverSettleMode = wire10.ReceiverSecond })},
		{"no body", link, wire10.DecodeError, publish((&wire10.Header{Durable: true}).Append(nil))},
		{"malformed message", link, wire10.DecodeError, publish(body[:len(body)-1])},
		{"false user-id", link, wire10.UnauthorizedAccess, publish(append((&wire10.Properties{UserID: wire10.AppendBinary(nil, "root")}).Append(nil), body...))},
		{"no delivery-id", link, wire10.InvalidField, transfer(body, func(t *wire10.Transfer) { t.DeliveryID.Set = false })},
		{"changed delivery-id", link, wire10.InvalidField, transfer(body, more, func(t *wire10.Transfer) { t.DeliveryID.Value++ })},
		{"message format", link, wire10.NotImplemented, transfer(body, func(t *wire10.Transfer) { t.MessageFormat.Value = 1 })},
		{"unknown transaction", link, wire10.TransactionUnknownID, transfer(body, func(t *wire10.Transfer) { t.State = wire10.TransactionalState{TxnID: []byte{1}} })},
		{"wrong settled flag", link, wire10.InvalidField, func(c client) {
			attach("/queues/q", func(a *wire10.Attach) { a.SenderSettleMode = wire10.SenderSettled })(c)
			c.Publish(1, body)
		}},
		{"no permission", session, wire10.UnauthorizedAccess, attach("/exchanges/amq.topic")},
		{"large message", session, wire10.MessageSizeExceeded, publish(make([]byte, 1001))},
		{"large partial message", session, wire10.MessageSizeExceeded, transfer(make([]byte, 600), more, more)},
		{"handle in use", session, wire10.HandleInUse, send(0, amqp10test.SenderAttach(0, "q"))},
		{"transfer on unknown handle", session, wire10.UnattachedHandle, send(0, &wire10.Transfer{Handle: 3})},
		{"detach of unknown handle", session, wire10.UnattachedHandle, send(0, &wire10.Detach{Handle: 3})},
		{"flow from the future", session, wire10.WindowViolation, send(0, &wire10.Flow{NextIncomingID: wire10.Some[uint32](1)})},
		{"reversed range", session, wire10.InvalidField, send(0, &wire10.Disposition{Role: wire10.Receiver, First: 2, Last: wire10.Some[uint32](1)})},
		{"too many links", connection, wire10.FramingError, send(0, amqp10test.SenderAttach(256, "q"))},
		{"too many sessions", connection, wire10.FramingError, send(64, &wire10.Begin{})},
		{"channel in use", connection, wire10.IllegalState, send(0, &wire10.Begin{})},
		{"channel without session", connection, wire10.IllegalState, send(1, &wire10.End{})},
		{"second open", connection, wire10.IllegalState, send(0, &wire10.Open{})},
		{"SASL frame", connection, wire10.FramingError, send(0, &wire10.SASLInit{Mechanism: "PLAIN"})},
		{"large frame", connection, wire10.FramingError, raw("\x00\x02\x00\x01\x02\x00\x00\x00")},
		{"no performative", connection, wire10.DecodeError, raw("\x00\x00\x00\x09\x02\x00\x00\x00\x40")},
		{"panic", connection, wire10.InternalError, publish(amqp10test.Data("panic"))},
	} {
		t.Run(test.name, func(t *testing.T) {
			run(t, func(t *testing.T, r *rig) {
				r.coreCfg.MaxMessageBytes = 1000
				r.OnPublish = func(_ context.Context, m *queue.Message) error {
					if string(m.Body) == "panic" {
						panic("a bug")
					}
					return nil
				}
				r.Allow(".*", "^(amq.default|absent|internal)$", ".*")
				r.declare("q")
				must(r.Apply(t.Context(), topology.DeclareExchange{Exchange: topology.Exchange{VHost: "/", Name: "internal", Type: topology.Direct, Internal: true}}))
				c := r.connect()
				c.AttachSender(0, "/queues/q")
				c.AttachSender(9, "/queues/q")
				c.Begin(9)
				c.AttachSender(9, "/queues/q")
				c.Channel = 0
				test.violate(c)

				var scope string
				var got *wire10.Error
				for scope == "" {
					switch p := c.Next().Body.(type) {
					case *wire10.Detach:
						scope, got = link, p.Error
						c.Send(0, &wire10.Detach{Handle: p.Handle, Closed: true})
					case *wire10.End:
						scope, got = session, p.Error
						c.Publish(9, body) // discarded
						c.Send(0, &wire10.End{})
						c.Channel = 9
					case *wire10.Close:
						scope, got = connection, p.Error
						c.ExpectEOF()
						c = r.connect()
						c.AttachSender(9, "/queues/q")
					}
				}
				if scope != test.scope || got == nil || got.Condition != test.want {
					t.Errorf("%s error %v, want %s error %s", scope, got, test.scope, test.want)
				}
				expectOutcome[wire10.Accepted](t, c, c.Publish(9, body))
				if n := r.ready("q"); n != 1 {
					t.Errorf("the queue has %d messages, want only the bystander's", n)
				}
			})
		})
	}
}

// For any input after the handshake, the server must not panic or send an invalid frame. It must also clean up the connection.
func FuzzConnection(f *testing.F) {
	var seed []byte
	source := &wire10.Source{Address: wire10.Some("/queues/q")}
	for _, p := range []wire10.Performative{
		amqp10test.SenderAttach(0, "/queues/q"), amqp10test.SenderAttach(1, ""),
		&wire10.Attach{Name: "r", Handle: 2, Role: wire10.Receiver, Source: source},
		&wire10.Transfer{DeliveryID: wire10.Some[uint32](0), More: true}, &wire10.Transfer{},
		&wire10.Flow{IncomingWindow: 5, Handle: wire10.Some[uint32](2), LinkCredit: wire10.Some[uint32](5), Drain: true},
		&wire10.Disposition{Role: wire10.Receiver, State: wire10.Modified{DeliveryFailed: true}},
		&wire10.Detach{Handle: 2}, &wire10.End{}, &wire10.Close{},
	} {
		var payload []byte
		if _, ok := p.(*wire10.Transfer); ok {
			payload = amqp10test.Data("x")
		}
		seed = wire10.AppendFrame(seed, 0, p, payload)
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, input []byte) {
		run(t, func(t *testing.T, r *rig) {
			r.declare("q")
			c := r.connect()
			go c.Conn.Write(input) // the write fails if the server closes the connection first
			for {
				frame, err := c.Read(10 * time.Minute) // the server's idle timeout closes the connection before this limit
				if err == io.EOF {
					break
				} else if err != nil {
					t.Fatal(err)
				}
				if p, ok := frame.Body.(*wire10.Close); ok && p.Error != nil && p.Error.Condition == wire10.InternalError {
					t.Fatal(p.Error)
				}
			}
			synctest.Wait()
			if r.broker.Open() != 0 {
				t.Error("the connection is still counted")
			}
		})
	})
}
