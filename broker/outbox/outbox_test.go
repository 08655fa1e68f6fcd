package outbox

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/events"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
)

const maxBytes = 4096

func binding(kind topology.ChangeKind, vhost, exchange string) []topology.Change {
	return []topology.Change{{Kind: kind, VHost: vhost, Binding: &topology.Binding{VHost: vhost, Source: exchange}}}
}

func wantedEvents() *Events {
	e := NewEvents("/", maxBytes)
	e.SetEnabled(true)
	e.Changed(binding(topology.BindingAdded, "/", topology.EventExchange))
	return e
}

func wantedFirehose() *Firehose {
	f := NewFirehose("n1", maxBytes)
	f.SetTracing("/", true)
	f.Changed(binding(topology.BindingAdded, "/", topology.TraceExchange))
	return f
}

func (b *buffer) keys() (keys []string) {
	for _, p := range b.waiting {
		keys = append(keys, p.message.RoutingKey)
	}
	return keys
}

func (b *buffer) headers(i int) map[string]any {
	return message.Stored(b.waiting[i].message.Properties).Headers()
}

func TestEventsAndTracesAreProducedOnlyIfEnabledAndABindingExists(t *testing.T) {
	e, f := NewEvents("/", maxBytes), NewFirehose("n1", maxBytes)
	changed := func(kind topology.ChangeKind, vhost string) func() {
		return func() {
			e.Changed(binding(kind, vhost, topology.EventExchange))
			f.Changed(binding(kind, vhost, topology.TraceExchange))
		}
	}
	set := func(on bool) func() {
		return func() {
			e.SetEnabled(on)
			f.SetTracing("/", on)
		}
	}
	for i, step := range []struct {
		do   func()
		want bool
	}{
		{set(true), false},
		{changed(topology.BindingAdded, "other"), false},
		{changed(topology.BindingAdded, "/"), true},
		{set(false), false},
		{set(true), true},
		{changed(topology.BindingRemoved, "/"), false},
		{changed(topology.BindingAdded, "/"), true},
		{changed(topology.Reset, ""), false},
	} {
		step.do()
		if e.Wanted() != step.want || f.Wants("/") != step.want || f.Wants("other") {
			t.Errorf("step %d: events %v, traces %v, want %v", i, e.Wanted(), f.Wants("/"), step.want)
		}
	}
	if f.Tracing("/") {
		t.Error("a virtual host that a snapshot lacks is still traced")
	}
}

func TestAnOversizedEventIsShortened(t *testing.T) {
	e := wantedEvents()
	e.Publish("k", events.Fields{"user": "u", "name": strings.Repeat("n", maxBytes), "client_properties": []string{"p"}})
	if h := e.headers(0); h["truncated"] != true || h["user"] != "u" || len(h["name"].(string)) != shortenedBytes || h["client_properties"] != nil {
		t.Errorf("got %v", h)
	}
}

type publisherFunc func(context.Context, confirm.Receipt) error

func (f publisherFunc) Publish(ctx context.Context, _ []queue.ID, _ *queue.Message, r confirm.Receipt) error {
	return f(ctx, r)
}

func TestEveryMessageIsPublishedOrCountedAsDropped(t *testing.T) {
	const sent, fit = 10, 3
	for name, c := range map[string]struct {
		publish   publisherFunc
		blocked   bool
		published uint64
	}{
		"confirmed": {func(_ context.Context, r confirm.Receipt) error { r.Notify(nil); return nil }, false, fit},
		"nacked":    {func(_ context.Context, r confirm.Receipt) error { r.Notify(errors.New("full")); return nil }, false, 0},
		"congested": {func(ctx context.Context, _ confirm.Receipt) error { <-ctx.Done(); return ctx.Err() }, false, 0},
		"alarm":     {nil, true, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := &wantedEvents().buffer
			for range sent {
				b.add("/", bufferBytes/(fit+1), func() (queue.Message, bool) { return queue.Message{}, true })
			}
			if len(b.waiting) != fit {
				t.Errorf("%s: %d messages are buffered", name, len(b.waiting))
			}
			stop := coretest.Go(t, func(ctx context.Context) error {
				return b.Run(ctx, Target{
					Route: func(string, *queue.Message) []queue.ID { return []queue.ID{1} }, Publisher: c.publish, Blocked: func([]queue.ID) bool { return c.blocked },
				})
			})
			defer stop()
			time.Sleep(batchTimeout)
			synctest.Wait()
			if published, dropped := b.Counts(); published != c.published || published+dropped != sent || b.bytes.Load() != 0 {
				t.Errorf("%s: %d published, %d dropped, %d bytes left", name, published, dropped, b.bytes.Load())
			}
		})
	}
}

func TestUntraceableMessages(t *testing.T) {
	f, client := wantedFirehose(), &core.Info{VHost: "/"}
	f.Delivered(client, 1, &queue.Message{Exchange: topology.TraceExchange}, "q", false)
	f.Published(client, 1, &queue.Message{}, []string{strings.Repeat("q", maxBytes)})
	f.Delivered(client, 1, &queue.Message{}, strings.Repeat("q", 255), false)
	if _, dropped := f.Counts(); dropped != 1 || len(f.waiting) != 1 || len(f.keys()[0]) != 255 {
		t.Errorf("%d dropped, and buffered: %q", dropped, f.keys())
	}
}

type sink chan core.Delivery

func (s sink) Cancelled(*core.Consumer, error) {}

func (s sink) Deliver(ds []core.Delivery) {
	for _, d := range ds {
		s <- d
	}
}

// A client that calls package core directly, as the STOMP and XMPP front ends do, produces events and firehose traces.
func TestCoreClientProducesEventsAndTraces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		cfg, e, f := coretest.New(t).Config(), wantedEvents(), wantedFirehose()
		cfg.Node, cfg.Events, cfg.Firehose = "n1", ClientEvents{e, "n1"}, f
		cfg.Interceptors = message.Interceptors{RoutingNode: message.Keep, SentTime: true}
		client, ctx := coretest.Connect(t, coretest.Run(t, cfg), coretest.Conn{})
		s, err := client.NewSession(ctx, core.SessionOptions{Channel: 1})
		check(err)
		_, err = s.DeclareQueue(ctx, core.QueueSpec{Name: "q", Durable: true})
		check(err)
		_, err = cfg.Definitions.Apply(ctx, topology.Bind{Binding: topology.Binding{
			VHost: "/", Source: "amq.match", Destination: "q", Arguments: topology.Arguments{"x-match": "all-with-x", "x-routed-by": "n1"},
		}})
		check(err)
		deliveries := make(sink, 1)
		k, err := s.Consume(ctx, "q", core.ConsumeOptions{NoAck: true}, deliveries)
		check(err)
		k.Start()
		p := core.Publication{Message: queue.Message{Exchange: "amq.match", Properties: []byte{0, 0}, Body: []byte("body")}}
		check(s.Route(ctx, &p))
		check(s.Publish(ctx, &p, 0))
		copy(p.Message.Body, "gone") // overwrite the body, to check that the trace has its own copy

		h := message.Stored((<-deliveries).Message.Properties).Headers()
		if h["x-routed-by"] != "n1" || h["x-opt-rabbitmq-sent-time"] != time.Now().UnixMilli() {
			t.Errorf("the delivery has the headers %v", h)
		}
		trace := f.headers(0)
		if got := fmt.Sprintf("%v %v %v %s", f.keys(), trace["routed_queues"], trace["properties"].(wire.Table)["headers"], f.waiting[0].message.Body); got != "[publish.amq.match deliver.q] [q] map[x-routed-by:n1] body" {
			t.Errorf("the traces are %s", got)
		}
		k.Close(leader.Requeue)
		s.Close()
		if got := fmt.Sprint(e.keys()); got != "[user.authentication.success connection.created channel.created consumer.created consumer.deleted channel.closed]" {
			t.Errorf("the events are %s", got)
		}
	})
}

func TestAddressesAreErlangTuples(t *testing.T) {
	for host, want := range map[string]string{"10.0.0.1": "{10,0,0,1}", "::ffff:10.0.0.1": "{10,0,0,1}", "fe80::1": "{65152,0,0,0,0,0,0,1}", "local": "local"} {
		if got := addressTerm(host); got != want {
			t.Errorf("%s: got %s, want %s", host, got, want)
		}
	}
}
