package amqp10_test

import (
	"context"
	"net/url"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	amqp "github.com/Azure/go-amqp"

	"github.com/warrenmq/warren/broker/filter"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/protocol/amqp10/amqp10test"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire10"
)

func describedFilter(name string, value any) wire10.Entry {
	return wire10.Entry{Key: wire10.Symbol("key of " + name), Value: wire10.Described{Descriptor: wire10.Symbol(name), Value: value}}
}

func (r *rig) declareStreamS() {
	must(r.Apply(r.t.Context(), topology.DeclareQueue{Queue: topology.Queue{
		VHost: "/", Name: "s", Durable: true, Arguments: topology.Arguments{"x-queue-type": "stream"},
	}}))
}

func TestRefusedSources(t *testing.T) {
	filtered := func(address string, filters ...wire10.Entry) *wire10.Source {
		return &wire10.Source{Address: wire10.Some(address), Filter: filters}
	}
	const offset = "rabbitmq:stream-offset-spec"
	run(t, func(t *testing.T, r *rig) {
		r.fillQueue("")
		r.declareStreamS()
		c, handle := r.connect(), uint32(0)
		for want, sources := range map[wire10.Symbol][]*wire10.Source{
			wire10.NotFound: {nil, sourceAt("/queues/none"), sourceAt("/amq/queue/none"), sourceAt("/exchange/none/key")},
			wire10.InvalidField: {
				{}, sourceAt("/exchanges/amq.direct/key"), sourceAt("/exchange/amq.direct"), sourceAt("/queue"), sourceAt("/queues/amq.rabbitmq.reply-to"),
				{Address: wire10.Some("/queues/q"), DefaultOutcome: wire10.Modified{MessageAnnotations: wire10.Map{{Key: wire10.Symbol("reserved"), Value: true}}}},
				filtered("/queues/s", describedFilter(offset, int64(-1))),
				filtered("/queues/s", describedFilter(offset, "soon")),
				filtered("/queues/s", describedFilter(offset, "first"), wire10.Entry{Key: wire10.Symbol(offset), Value: "last"}),
				filtered("/queues/s", describedFilter("rabbitmq:stream-filter", wire10.List{"a", int32(1)})),
				filtered("/queues/s", describedFilter("rabbitmq:stream-match-unfiltered", "yes")),
			},
			wire10.PreconditionFailed: {filtered("/queues/q", describedFilter(offset, "first"))},
			wire10.NotImplemented: {
				filtered("/queues/s", describedFilter("example:unknown", "x")),
				{Address: wire10.Some("/queues/q"), Outcomes: []wire10.Symbol{"example:outcome"}},
				{Address: wire10.Some("/queues/q"), DistributionMode: "example"},
				{Dynamic: true},
				{Dynamic: true, ExpiryPolicy: wire10.ExpiryLinkDetach, Capabilities: []wire10.Symbol{"rabbitmq:volatile-queue"}}, // refused because the link is not presettled
			},
		} {
			for _, source := range sources {
				if handle++; c.AttachReceiver(handle, source).Source != nil {
					t.Fatalf("source %+v was accepted", source)
				}
				if e := amqp10test.Expect[*wire10.Detach](c).Error; e.Condition != want {
					t.Errorf("source %+v: got %v, want %s", source, e, want)
				}
			}
		}
		r.wantQueueCount(2)
	})
}

func TestVersion1Sources(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c := r.connect()
		for i, pair := range [][2]string{{"plain", "/queues/plain"}, {"/queue/named", "/queues/named"}, {"/topic/a.*", "/topic/a.b"}, {"/exchange/amq.direct/k", "/exchanges/amq.direct/k"}} {
			handle := uint32(2 * i)
			c.AttachReceiver(handle, sourceAt(pair[0]))
			c.AttachSender(handle+1, pair[1])
			c.Publish(handle+1, amqp10test.Data("m"))
			amqp10test.Expect[*wire10.Disposition](c)
			c.Credit(handle, 0, 1)
			c.ExpectBodies("m")
			c.Send(0, &wire10.Detach{Handle: handle, Closed: true})
			amqp10test.Expect[*wire10.Detach](c)
		}
		r.wantQueueCount(2)
	})
}

func TestStreamFiltersAndPriorityReachTheQueue(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		q := r.spyOnQueues()
		r.fillQueue("")
		r.declareStreamS()
		for value, want := range map[any]leader.Start{
			"first": {From: leader.FromFirst}, wire10.Symbol("last"): {From: leader.FromLast}, uint64(7): {From: leader.FromSeq, Seq: 8},
			wire10.Timestamp(1234): {From: leader.FromTime, At: time.UnixMilli(1234)}, "10m": {From: leader.FromTime, At: time.Now().Add(-10 * time.Minute)},
		} {
			filters := wire10.Map{
				describedFilter("rabbitmq:stream-offset-spec", value), describedFilter("rabbitmq:stream-filter", wire10.List{"a", "b"}),
				{Key: wire10.Symbol("rabbitmq:stream-match-unfiltered"), Value: true},
			}
			reply := r.connect().AttachReceiver(0, &wire10.Source{Address: wire10.Some("/queues/s"), Filter: append(filters, wire10.Entry{Key: wire10.Symbol("unset")})})
			if reply.Source == nil || !reflect.DeepEqual(reply.Source.Filter, filters) {
				t.Fatalf("offset %v: the answer has source %+v", value, reply.Source)
			}
			got := q.consumer
			if got.Start.From != want.From || got.Start.Seq != want.Seq || !got.Start.At.Equal(want.At) ||
				!reflect.DeepEqual(got.StreamFilter, &filter.Stream{Values: []string{"a", "b"}, Unfiltered: true}) {
				t.Errorf("offset %v: subscribed as %+v", value, got)
			}
		}
		r.attachConsumer(func(a *wire10.Attach) {
			a.Properties = wire10.Map{{Key: wire10.Symbol("rabbitmq:priority"), Value: int32(-3)}}
		})
		if q.consumer.Priority != -3 {
			t.Errorf("priority %d, want -3", q.consumer.Priority)
		}
	})
}

func TestDynamicNodesAreDeletedWithTheirLinks(t *testing.T) {
	temporary := []wire10.Symbol{"temporary-queue"}
	run(t, func(t *testing.T, r *rig) {
		c := r.connect()
		source := c.AttachReceiver(0, &wire10.Source{Dynamic: true, Capabilities: temporary}).Source
		attach := amqp10test.SenderAttach(1, "")
		attach.Target = &wire10.Target{Dynamic: true, Capabilities: temporary}
		c.Send(0, attach)
		target := amqp10test.Expect[*wire10.Attach](c).Target
		amqp10test.Expect[*wire10.Flow](c)
		if !strings.HasPrefix(source.Address.Value, "/queues/amq.dyn-test-receiver-0-") || !strings.HasPrefix(target.Address.Value, "/queues/amq.dyn-test-sender-1-") {
			t.Fatalf("source %+v and target %+v", source, target)
		}
		c.Publish(1, amqp10test.Data("m"))
		amqp10test.Expect[*wire10.Disposition](c)
		if n := r.ready(must(url.PathUnescape(strings.TrimPrefix(target.Address.Value, "/queues/")))); n != 1 {
			t.Errorf("the target's queue has %d messages, want 1", n)
		}

		other := r.connect()
		other.AttachReceiver(0, sourceAt(source.Address.Value))
		expectCondition(t, amqp10test.Expect[*wire10.Detach](other).Error, wire10.ResourceLocked)

		r.Allow("nothing", ".*", ".*")
		c.Send(0, &wire10.Detach{Handle: 1, Closed: true})
		amqp10test.Expect[*wire10.Detach](c)
		r.wantQueueCount(1)
		c.Send(0, &wire10.Attach{Name: "refused", Handle: 2, Role: wire10.Receiver, Source: &wire10.Source{Dynamic: true, Capabilities: temporary}})
		expectCondition(t, amqp10test.Expect[*wire10.End](c).Error, wire10.UnauthorizedAccess)
		r.wantQueueCount(0)
	})
}

func TestDirectRepliesWithoutCreditAreDropped(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.coreCfg.Stats = new(stats.Node)
		volatile := &wire10.Source{Dynamic: true, ExpiryPolicy: wire10.ExpiryLinkDetach, Capabilities: []wire10.Symbol{"rabbitmq:volatile-queue"}}
		c, reply := r.attachConsumer(presettledLink, func(a *wire10.Attach) { a.Source = volatile })
		address := reply.Source.Address.Value
		c.Send(0, &wire10.Attach{Name: "second", Handle: 1, Role: wire10.Receiver, SenderSettleMode: wire10.SenderSettled, Source: volatile})
		if second := amqp10test.Expect[*wire10.Attach](c).Source.Address.Value; second == address || !strings.HasPrefix(second, "/queues/amq.rabbitmq.reply-to.") {
			t.Fatalf("addresses %q and %q", address, second)
		}
		responder := r.connect()
		responder.AttachSender(0, address)
		respond := func(body string) {
			synctest.Wait()
			responder.Publish(0, amqp10test.Data(body))
			amqp10test.Expect[*wire10.Disposition](responder)
			synctest.Wait()
		}
		respond("early") // this reply arrives before the client has granted any credit
		respond("beyond the first credit")
		c.Credit(0, 0, 1)
		c.ExpectBodies("early")
		respond("dropped")
		c.Credit(0, 1, 5)
		respond("sent")
		c.ExpectBodies("sent")
		if n := r.coreCfg.Stats.Unsent[stats.UnsentNoCredit].Load(); n != 2 {
			t.Errorf("%d replies were counted as unsent, want 2", n)
		}
		c.Drain(0, 2, 4)
		c.ExpectDrained(6, 0)
		c.Send(0, &wire10.End{})
		amqp10test.Expect[*wire10.End](c)
		r.wantQueueCount(0)
	})
}

func TestGoClientConsumesAndReplies(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		r.fillQueue("")
		conn := must(amqp.NewConn(ctx, r.dial(), &amqp.ConnOptions{SASLType: amqp.SASLTypePlain("guest", "guest")}))
		defer conn.Close()
		session := must(conn.NewSession(ctx, nil))
		replies := must(session.NewReceiver(ctx, "", &amqp.ReceiverOptions{
			DynamicAddress: true, SourceCapabilities: []string{"rabbitmq:volatile-queue"}, SourceExpiryPolicy: amqp.ExpiryPolicyLinkDetach,
			RequestedSenderSettleMode: amqp.SenderSettleModeSettled.Ptr(),
		}))
		relay := must(session.NewSender(ctx, "", nil))
		request := amqp.NewMessage([]byte("request"))
		request.Properties = &amqp.MessageProperties{To: new("/queues/q"), ReplyTo: new(replies.Address())}
		check(relay.Send(ctx, request, nil))

		requests := must(session.NewReceiver(ctx, "/queues/q", &amqp.ReceiverOptions{Credit: -1}))
		check(requests.IssueCredit(2))
		check(requests.ModifyMessage(ctx, must(requests.Receive(ctx, nil)), &amqp.ModifyMessageOptions{DeliveryFailed: true, Annotations: amqp.Annotations{"x-try": "again"}}))
		got := must(requests.Receive(ctx, nil))
		if got.Header.DeliveryCount != 1 || got.Annotations["x-try"] != "again" {
			t.Errorf("redelivered with header %+v and annotations %v", got.Header, got.Annotations)
		}
		check(requests.AcceptMessage(ctx, got))
		check(requests.IssueCredit(10))
		check(requests.DrainCredit(ctx, nil))

		response := amqp.NewMessage([]byte("response"))
		response.Properties = &amqp.MessageProperties{To: got.Properties.ReplyTo}
		check(relay.Send(ctx, response, nil))
		if body := must(replies.Receive(ctx, nil)).GetData(); string(body) != "response" {
			t.Errorf("got reply %q", body)
		}

		r.fillQueue("later")
		r.expectQueue(1, 0)
		check(requests.IssueCredit(1))
		if body := must(requests.Receive(ctx, nil)).GetData(); string(body) != "later" {
			t.Errorf("got %q after a drain", body)
		}
	})
}
