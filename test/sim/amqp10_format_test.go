//go:build system

package sim

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/protocol/amqp10/amqp10test"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/wire10"
	"github.com/warrenmq/warren/cmd/restore"
)

// formatClient is an AMQP 1.0 connection that uses a new link for each message.
type formatClient struct {
	*amqp10test.Client
	t      *testing.T
	handle uint32
}

func dialFormatClient(t *testing.T, c *Cluster, m *Machine) *formatClient {
	t.Helper()
	conn, err := c.network.Dialer("amqp10")(t.Context(), m.host+amqpPort)
	if err != nil {
		t.Fatal(err)
	}
	return &formatClient{Client: amqp10test.New(t, conn).Connect(), t: t}
}

func (f *formatClient) publish(address string, sections ...[]byte) {
	f.t.Helper()
	f.handle++
	f.AttachSender(f.handle, address)
	f.Publish(f.handle, slices.Concat(sections...))
	if state := amqp10test.Expect[*wire10.Disposition](f.Client).State; state != (wire10.Accepted{}) {
		f.t.Fatalf("publish to %s: %#v", address, state)
	}
}

// receive takes the first message of a queue or stream, and settles it.
func (f *formatClient) receive(queue string, outcome wire10.DeliveryState) wire10.Sections {
	f.t.Helper()
	f.handle++
	source := &wire10.Source{Address: wire10.Some("/queues/" + queue)}
	if queue == "stream" {
		const offset = wire10.Symbol("rabbitmq:stream-offset-spec")
		source.Filter = wire10.Map{{Key: offset, Value: wire10.Described{Descriptor: offset, Value: "first"}}}
	}
	f.AttachReceiver(f.handle, source)
	f.Credit(f.handle, 0, 1)
	frame := f.Next()
	transfer, ok := frame.Body.(*wire10.Transfer)
	if !ok {
		f.t.Fatalf("receive from %s: %v", queue, frame)
	}
	sections, err := wire10.ScanMessage(bytes.Clone(frame.Payload))
	if err != nil {
		f.t.Fatal(err)
	}
	f.Send(f.Channel, &wire10.Disposition{Role: wire10.Receiver, First: transfer.DeliveryID.Value, Settled: true, State: outcome})
	f.Send(f.Channel, &wire10.Detach{Handle: f.handle, Closed: true})
	amqp10test.Expect[*wire10.Detach](f.Client)
	return sections
}

func section10(code uint64, value any) []byte {
	return wire10.AppendValue(wire10.AppendDescriptor(nil, code), value)
}

func TestAMQP10BareMessageSurvivesByteForByte(t *testing.T) {
	// AMQP 0-9-1 cannot express these values. The body also uses an unusual encoding, so any re-encoding would change it.
	bare := slices.Concat(
		section10(wire10.CodeProperties, wire10.List{wire10.UUID{1}, nil, "to", "subject"}),
		section10(wire10.CodeApplicationProperties, wire10.Map{{Key: "price", Value: wire10.Decimal64{1}}}),
		[]byte("\x00\x80\x00\x00\x00\x00\x00\x00\x00\x75\xb0\x00\x00\x00\x02hi"))
	footer := section10(wire10.CodeFooter, wire10.Map{{Key: wire10.Symbol("x-sum"), Value: uint32(7)}})
	directed(t, func(t *testing.T, c *Cluster) {
		check := func(after string, got wire10.Sections, annotations ...string) {
			t.Helper()
			if !bytes.Equal(got.Bare, bare) || !bytes.Equal(got.Footer, footer) {
				t.Fatalf("after %s: got %x %x, want %x %x", after, got.Bare, got.Footer, bare, footer)
			}
			for _, name := range annotations {
				if _, ok := wire10.SectionValue(got.MessageAnnotations).Lookup(name); !ok {
					t.Errorf("after %s: the annotation %s is missing", after, name)
				}
			}
		}
		setup := c.Connect("setup", c.Machines[0])
		setup.Must(
			&wire.QueueDeclare{Queue: "q", Durable: true, Arguments: wire.Table{"x-queue-type": "quorum", "x-dead-letter-exchange": "amq.fanout"}},
			&wire.QueueDeclare{Queue: "dead", Durable: true}, &wire.QueueBind{Queue: "dead", Exchange: "amq.fanout"},
			&wire.QueueDeclare{Queue: "stream", Durable: true, Arguments: wire.Table{"x-queue-type": "stream"}}, &wire.QueueBind{Queue: "stream", Exchange: "amq.fanout"})
		setup.Abort()
		leader := c.Leads("q")
		survivor := c.Machines[(leader+1)%3]
		client := dialFormatClient(t, c, survivor)
		client.publish("/queues/q", section10(wire10.CodeHeader, wire10.List{true}), bare, footer)
		check("publishing", client.receive("q", wire10.Released{}), "x-exchange", "x-routing-key")
		check("a requeue", client.receive("q", wire10.Modified{MessageAnnotations: wire10.Map{{Key: wire10.Symbol("x-opt-why"), Value: "busy"}}}))
		client.Close()
		time.Sleep(time.Second) // wait for the outcome to be committed

		c.Machines[leader].Kill()
		time.Sleep(10 * time.Second)
		client = dialFormatClient(t, c, survivor)
		check("a failover", client.receive("q", wire10.Rejected{}), "x-opt-why")
		check("dead-lettering", client.receive("dead", wire10.Released{}), "x-opt-why", "x-opt-deaths")
		check("a stream", client.receive("stream", wire10.Accepted{}), "x-stream-offset")
		client.Close()
		c.Machines[leader].Start()
		c.AwaitReady(time.Minute)

		node := restoreNode{m: survivor}
		file := node.must(t, "GET", "/api/warren/backup", "")
		if r, _, err := node.restore(t, file, restore.Options{Overwrite: true}); err != nil || r.Messages != 2 {
			t.Fatalf("restore: %+v, %v", r, err)
		}
		client = dialFormatClient(t, c, survivor)
		check("a restore", client.receive("dead", wire10.Accepted{}), "x-opt-why", "x-opt-deaths")
		check("a stream's restore", client.receive("stream", wire10.Accepted{}))
		client.Close()
	})
}

func TestAMQP10MessagesWorkWithQueueFeaturesAndOtherProtocols(t *testing.T) {
	onOneNode(t, func(t *testing.T, c *Cluster, node restoreNode, s *Script) {
		message := func(id, region string) []byte {
			return slices.Concat(section10(wire10.CodeProperties, wire10.List{id, nil, nil, nil, nil, nil, nil, nil, nil, nil, id[:1]}),
				section10(wire10.CodeApplicationProperties, wire10.Map{{Key: "region", Value: region}}), amqp10test.Data(id[:1]), amqp10test.Data(id[1:]))
		}
		s.Must(&wire.QueueDeclare{Queue: "q", Durable: true, Arguments: wire.Table{"x-message-deduplication": true, "x-group-key": "group-id"}},
			&wire.QueueBind{Queue: "q", Exchange: "amq.headers", Arguments: wire.Table{"region": "eu"}},
			&wire.QueueDeclare{Queue: "later", Durable: true}, &wire.QueueDeclare{Queue: "back", Durable: true})
		client := dialFormatClient(t, c, c.Machines[0])
		for _, id := range []string{"a1", "a2", "b1", "b1"} {
			client.publish("/exchanges/amq.headers", message(id, "eu"))
		}
		s.publishIDs("", "q", nil, "b1")
		s.AwaitConfirms(time.Second)

		for _, response := range [][]byte{
			node.must(t, "GET", "/api/warren/queues/%2F/q/messages?header=region=eu", ""),
			node.must(t, "POST", "/api/queues/%2F/q/get", `{"count":1,"ackmode":"ack_requeue_true","encoding":"auto"}`),
		} {
			for _, want := range []string{`"payload":"a1"`, `"message_id":"a1"`, `"region":"eu"`, `"app_id":"a"`} {
				if !strings.Contains(string(response), want) {
					t.Errorf("%s is missing in %s", want, response)
				}
			}
		}
		wantReceived(t, "the owner of group a", consumeWith(c, c.Machines[0], "q", 1, nil), "a1*")
		wantReceived(t, "another consumer, without duplicates", consumeWith(c, c.Machines[0], "q", 10, nil), "b1")

		due := wire10.Map{{Key: wire10.Symbol("x-opt-delivery-time"), Value: wire10.Timestamp(time.Now().Add(5 * time.Second).UnixMilli())}}
		client.publish("/queues/later", section10(wire10.CodeMessageAnnotations, due), message("c1", "eu"))
		client.publish("/queues/later", message("d1", "us"))
		client.publish("/queues/later", message("e1", "eu"))
		wantReceived(t, "a filter and a due time", consumeWith(c, c.Machines[0], "later", 10, wire.Table{"x-filter": "region = 'eu'"}), "e1 c1")

		s.publishIDs("", "back", wire.Table{"region": "eu"}, "f1")
		got := client.receive("back", wire10.Accepted{})
		if region, _ := wire10.SectionValue(got.ApplicationProperties).Lookup("region"); !bytes.Equal(region, wire10.AppendString(nil, "eu")) || !bytes.Equal(got.Body, amqp10test.Data("f1")) {
			t.Errorf("a 0-9-1 message arrived as %q", got.Bare)
		}
		client.Close()
	})
}

func annotations10(name string, value any) []byte {
	return section10(wire10.CodeMessageAnnotations, wire10.Map{{Key: wire10.Symbol(name), Value: value}})
}

// bare10 returns an AMQP 1.0 bare message. A conversion to AMQP 0-9-1 would alter this message.
func bare10(id string) []byte {
	return slices.Concat(section10(wire10.CodeProperties, wire10.List{id, []byte("guest"), nil, "subject"}),
		section10(wire10.CodeApplicationProperties, wire10.Map{{Key: "id", Value: wire10.Symbol(id)}}), amqp10test.Data(id))
}

// expect accepts a queue's first message and returns the message's annotations. The message must equal bare10(id).
func (f *formatClient) expect(queue, id string) wire10.Raw {
	f.t.Helper()
	got := f.receive(queue, wire10.Accepted{})
	if !bytes.Equal(got.Bare, bare10(id)) {
		f.t.Fatalf("queue %s delivered %q, want %q", queue, got.Bare, bare10(id))
	}
	return wire10.SectionValue(got.MessageAnnotations)
}

func TestAMQP10MessagesCanBeRoutedAndExpiredAndMovedAndTraced(t *testing.T) {
	onOneNode(t, func(t *testing.T, c *Cluster, node restoreNode, s *Script) {
		s.Must(&wire.QueueDeclare{Queue: "q", Durable: true, Arguments: wire.Table{"x-max-priority": int32(9), "x-dead-letter-exchange": "amq.fanout"}},
			&wire.QueueDeclare{Queue: "other", Durable: true}, &wire.QueueBind{Queue: "other", Exchange: "amq.fanout"})
		client := dialFormatClient(t, c, c.Machines[0])
		defer client.Close()

		client.publish("/queues/q", section10(wire10.CodeHeader, wire10.List{true, nil, uint32(500)}), bare10("expires"))
		time.Sleep(time.Second)
		client.expect("other", "expires")

		client.publish("/queues/q", annotations10("x-cc", wire10.List{"other"}), bare10("copied"))
		client.publish("/queues/q", section10(wire10.CodeHeader, wire10.List{true, uint8(8)}), bare10("urgent"))
		client.expect("q", "urgent")
		client.expect("other", "copied")
		node.must(t, "POST", "/api/warren/queues/%2F/q/messages/move", `{"filter":{"header":"id=copied"},"to":{"queue":"other"}}`)
		client.expect("other", "copied")

		s.Must(&wire.ExchangeDeclare{Exchange: "later", Type: "x-delayed-message", Arguments: wire.Table{"x-delayed-type": "headers"}},
			&wire.QueueBind{Queue: "q", Exchange: "later", Arguments: wire.Table{"id": "delayed"}})
		start := time.Now()
		client.publish("/exchanges/later", annotations10("x-delay", int64(2000)), bare10("delayed"))
		value, _ := client.expect("q", "delayed").Lookup("x-delay")
		if delay, _ := value.Int(); delay != -2000 || time.Since(start) < 2*time.Second {
			t.Errorf("delivered after %v with x-delay %d", time.Since(start), delay)
		}

		hashAlike10(t, c, client, s, "by-header", wire.Table{"hash-header": "id"})
		hashAlike10(t, c, client, s, "by-property", wire.Table{"hash-property": "message_id"})

		s.Must(&wire.QueueBind{Queue: "other", Exchange: "amq.rabbitmq.trace", RoutingKey: "#"})
		node.must(t, "PUT", "/api/warren/vhosts/%2F/tracing", "")
		client.publish("/queues/q", bare10("traced"))
		client.expect("q", "traced")
		time.Sleep(time.Second)
		traces := string(node.must(t, "GET", "/api/warren/queues/%2F/other/messages", ""))
		for _, want := range []string{`"message_id":"traced"`, `"payload":"traced"`, `"id":"traced"`} {
			if strings.Count(traces, want) != 2 {
				t.Errorf("want %s in the traces of the publish and of the delivery: %s", want, traces)
			}
		}
	})
}

// hashAlike10 checks that a consistent hash exchange routes an ID to the same queue over AMQP 1.0 and AMQP 0-9-1.
func hashAlike10(t *testing.T, c *Cluster, client *formatClient, s *Script, exchange string, arguments wire.Table) {
	s.Must(&wire.ExchangeDeclare{Exchange: exchange, Type: "x-consistent-hash", Arguments: arguments})
	queues := []string{exchange + "-1", exchange + "-2"}
	for _, q := range queues {
		s.Must(&wire.QueueDeclare{Queue: q, Durable: true}, &wire.QueueBind{Queue: q, Exchange: exchange, RoutingKey: "10"})
	}
	for _, id := range numbers(1, 8) {
		client.publish("/exchanges/"+exchange, bare10(id))
		s.publishIDs(exchange, "", wire.Table{"id": id}, id)
		s.AwaitConfirms(time.Second)
	}
	for _, q := range queues {
		got := shovelScript{c, t}.drain(q)
		if len(got) == 0 || len(got) != 2*len(slices.Compact(slices.Clone(got))) {
			t.Errorf("queue %s has %v, want pairs", q, got)
		}
	}
}
