package mqtt

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
	mc "github.com/warrenmq/warren/test/mqttclient"
)

func TestTopicFiltersUseMQTTRatherThanAMQPMatchingRules(t *testing.T) {
	topics := []string{"a/b", "a.b", "a.b/c", "a/b/c", "a/*", "$aws/c", "/c", "a"}
	for filter, want := range map[string]string{
		"a/b": "a/b", "a.b": "a.b", "+/c": "a.b/c /c", "a/*": "a/*", "a/#": "a/b a/b/c a/* a", "+": "a.b a",
		"#": "a/b a.b a.b/c a/b/c a/* /c a", "$aws/#": "$aws/c", "a.b/+": "a.b/c",
	} {
		run(t, func(t *testing.T, r *rig) {
			r.subscriber(v3, mc.Persistent("stored"), filter, 1).drop()
			clients := []*client{r.subscriber(v3, mc.Clean(""), filter, 0), r.subscriber(v3, mc.Clean(""), "$share/g/"+filter, 0)}
			for _, topic := range topics {
				r.publish(mc.Publish(0, topic, "", 0))
			}
			for _, c := range append(clients, r.open(v3, mc.Persistent("stored"), "CONNACK present")) {
				var lines []string
				for topic := range strings.FieldsSeq(want) {
					lines = append(lines, "PUBLISH "+topic+"= q0")
				}
				c.expectOnly(lines...)
			}
		})
	}
}

func TestOverlappingSubscriptionsGetOneCopy(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c := r.connect(v5, mc.Clean("c"))
		for i := range maxUnindexed {
			c.subscribe(fmt.Sprint("unrelated/", i), 0)
		}
		for i, f := range []packet.Filter{{Filter: "a/+"}, {Filter: "a/#"}, {Filter: "a/b", Options: 2}, {Filter: "+/b", Options: 1 | packet.NoLocal}} {
			c.send(&packet.Subscribe{Type: packet.SUBSCRIBE, ID: 1, Filters: []packet.Filter{f}, Properties: number(packet.SubscriptionIdentifier, uint32(i+1))}).next()
		}
		check := func(want string, wantIDs ...uint32) {
			t.Helper()
			var ids []uint32
			for p := range c.expect(want).Properties.All() {
				ids = append(ids, p.Number)
			}
			slices.Sort(ids)
			if !slices.Equal(ids, wantIDs) {
				t.Errorf("%s has the identifiers %v, want %v", want, ids, wantIDs)
			}
			c.expectOnly()
		}
		r.publish(mc.Publish(1, "a/b", "x", 2))
		check("PUBLISH #1 a/b=x q2", 1, 2, 3, 4)
		r.publish(mc.Publish(1, "a/c", "y", 2))
		check("PUBLISH a/c=y q0", 1, 2)
		c.send(mc.Unsubscribe("a/b"), mc.Unsubscribe("a/b")).expect("UNSUBACK #1", "UNSUBACK #1 0x11")
		c.send(mc.Publish(0, "a/b", "own", 0))
		check("PUBLISH a/b=own q0", 1, 2)
	})
}

func TestDeliveriesKeepPropertiesAndHonorTopicAliasAndPacketSizeLimits(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		p := mc.Persistent("c")
		p.Properties = p.Properties.AppendNumber(packet.TopicAliasMaximum, 1).AppendNumber(packet.MaximumPacketSize, 100)
		r.subscriber(v5, p, "#", 1).drop()
		user := packet.Properties{}.AppendUser("k", "2").AppendUser("k", "1").AppendNumber(packet.PayloadFormat, 1)
		r.publish(
			withProperties(mc.Publish(0, "first", "1", 0), slices.Concat(number(packet.MessageExpiry, 60), user, number(packet.TopicAlias, 3))),
			withProperties(mc.Publish(0, "", "2", 0), number(packet.TopicAlias, 3)),
			withProperties(mc.Publish(1, "expired", "", 1), number(packet.MessageExpiry, 5)),
			mc.Publish(1, "large", strings.Repeat("x", 89), 1), mc.Publish(1, "fits", strings.Repeat("x", 89), 1))
		time.Sleep(10 * time.Second)
		c := r.open(v5, p, "CONNACK present")
		want := slices.Concat(user, number(packet.MessageExpiry, 50), number(packet.TopicAlias, 1))
		if got := c.expect("PUBLISH first=1 q0").Properties; !bytes.Equal(got, want) {
			t.Errorf("properties %x, want %x", got, want)
		}
		c.expectOnly("PUBLISH =2 q0", "PUBLISH #5 fits="+strings.Repeat("x", 64)+" q1")
	})
}

func TestClientReceiveMaximumLimitsInFlightDeliveries(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c := r.subscriber(v5, packet.Connect{ClientID: "c", Properties: number(packet.ReceiveMaximum, 2)}, "a", 2)
		r.publish(mc.Publish(1, "a", "1", 2), mc.Publish(1, "a", "2", 1), mc.Publish(1, "a", "3", 2), mc.Publish(1, "a", "4", 1))
		c.expectOnly("PUBLISH #1 a=1 q2", "PUBLISH #2 a=2 q1")
		c.send(mc.Ack(packet.PUBREC, 1)).expectOnly("PUBREL #1")
		c.send(mc.Ack(packet.PUBCOMP, 1)).expectOnly("PUBLISH #3 a=3 q2")
		c.send(&packet.Ack{Type: packet.PUBREC, ID: 3, Reason: packet.UnspecifiedError}).expectOnly("PUBLISH #4 a=4 q1")
		if n := r.stored(mqttstate.QueueName("c")); n != 2 {
			t.Errorf("the queue has %d messages", n)
		}
		c.send(mc.Ack(packet.PUBREC, 2)).expect("DISCONNECT 0x82", closed)
	})
}

func TestResumedSessionCompletesUnfinishedQoS1AndQoS2Deliveries(t *testing.T) {
	runWithBothStores(t, func(t *testing.T, r *rig) {
		c := r.subscriber(v3, mc.Persistent("c"), "a", 2)
		r.publish(mc.Publish(1, "a", "1", 2), mc.Publish(1, "a", "2", 2), mc.Publish(1, "a", "3", 2), mc.Publish(1, "a", "4", 1))
		c.expect("PUBLISH #1 a=1 q2", "PUBLISH #2 a=2 q2", "PUBLISH #3 a=3 q2", "PUBLISH #4 a=4 q1")
		c.send(mc.Ack(packet.PUBREC, 1), mc.Ack(packet.PUBREC, 2)).expect("PUBREL #1", "PUBREL #2")
		c.send(mc.Ack(packet.PUBCOMP, 1)).drop()
		r.publish(mc.Publish(1, "a", "5", 1))
		c = r.open(v5, mc.Persistent("c"), "CONNACK present")
		c.expectOnly("PUBREL #2", "PUBLISH #3 a=3 q2 dup", "PUBLISH #4 a=4 q1 dup", "PUBLISH #5 a=5 q1")
		c.send(mc.Ack(packet.PUBCOMP, 2), mc.Ack(packet.PUBREC, 3), mc.Ack(packet.PUBACK, 4), mc.Ack(packet.PUBACK, 5)).expect("PUBREL #3")
		c.send(mc.Ack(packet.PUBCOMP, 3)).expectOnly()
		if n, record := r.stored(mqttstate.QueueName("c")), r.record("c"); n != 0 || len(record.Released) != 0 {
			t.Errorf("%d messages are left, and the record is %+v", n, record)
		}
		r.connect(v3, mc.Clean("c"))
		if r.record("c") != nil || len(r.bindings()) != 0 {
			t.Error("a clean start has left the session")
		}
	})
}

func TestMessageInFlightOutlivesItsSubscription(t *testing.T) {
	for name, change := range map[string]mc.Encodable{"unsubscribe": mc.Unsubscribe("a"), "downgrade": mc.Subscribe("a", 0)} {
		t.Run(name, func(t *testing.T) {
			runWithBothStores(t, func(t *testing.T, r *rig) {
				c := r.subscriber(v3, mc.Persistent("c"), "a", 2)
				r.publish(mc.Publish(1, "a", "x", 2))
				c.expect("PUBLISH #1 a=x q2")
				c.send(change).next()
				c = r.open(v3, mc.Persistent("c"), "CONNACK present", "PUBLISH #1 a=x q2 dup")
				c.send(mc.Ack(packet.PUBREC, 1)).expect("PUBREL #1")
				c.send(mc.Ack(packet.PUBCOMP, 1)).expectOnly()
				if record := r.record("c"); len(record.Pinned)+len(record.Released) != 0 || len(r.bindings()) > 1 {
					t.Errorf("the record is %+v, and the bindings are %v", record, r.bindings())
				}
			})
		})
	}
}

func TestPacketIDIsReusedOnlyAfterItsMessageIsSettled(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c := r.subscriber(v3, mc.Persistent("c"), "a", 1)
		r.publish(mc.Publish(1, "a", "first", 1))
		c.expect("PUBLISH #1 a=first q1")
		to := []queue.ID{r.Queue("/", mqttstate.QueueName("c")).ID}
		for range queueIDs - 1 { // publish unmatched messages until the packet ID wraps around to 1
			if err := r.Publish(t.Context(), to, &queue.Message{Exchange: "amq.topic", RoutingKey: "b", Properties: []byte{0, 0}}, confirm.Receipt{}); err != nil {
				t.Fatal(err)
			}
		}
		r.publish(mc.Publish(1, "a", "second", 1))
		c.expectOnly()
		committed := make(chan struct{})
		r.OnSettled = func(context.Context) error { <-committed; return nil }
		c.send(mc.Ack(packet.PUBACK, 1)).expectOnly()
		close(committed)
		c.expectOnly("PUBLISH #1 a=second q1")
	})
}

func TestSessionExpiry(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c := r.subscriber(v5, mc.Persistent("c"), "a", 1)
		c.send(&packet.Control{Type: packet.DISCONNECT, Properties: number(packet.SessionExpiry, 5)}).expect(closed)
		time.Sleep(4 * time.Second)
		r.open(v5, packet.Connect{ClientID: "c"}, "CONNACK present").drop() // resume with the default session expiry of 0
		if r.record("c") != nil || r.Queue("/", mqttstate.QueueName("c")) != nil {
			t.Error("the session has outlived its connection")
		}
	})
}

func TestClientResumesItsSessionFromImportedRabbitMQQueues(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		for name, key := range map[string]string{"mqtt-subscription-cqos0": "zero.*", "mqtt-subscription-cqos1": "one.#"} {
			r.apply(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: name, Durable: true, Arguments: topology.Arguments{"x-expires": int64(1000000)}}},
				topology.Bind{Binding: topology.Binding{VHost: "/", Source: "amq.topic", Destination: name, RoutingKey: key}})
		}
		r.publish(mc.Publish(1, "one/a", "waiting", 2))
		c := r.open(v3, mc.Persistent("c"), "CONNACK present", "PUBLISH #1 one/a=waiting q1")
		r.publish(mc.Publish(1, "zero/a", "x", 1))
		c.expectOnly("PUBLISH zero/a=x q0")
		c.send(mc.Unsubscribe("one/#")).expect("UNSUBACK #1")
		if keys := r.bindings(); !slices.Equal(keys, []string{"zero.*"}) {
			t.Errorf("the bindings are %v", keys)
		}
	})
}

func TestSharedSubscription(t *testing.T) {
	runWithBothStores(t, func(t *testing.T, r *rig) {
		a, b := r.subscriber(v3, mc.Clean("a"), "$share/g/t", 1), r.subscriber(v5, mc.Persistent("b"), "$share/g/t", 2)
		r.publish(mc.Publish(1, "t", "1", 1), mc.Publish(1, "t", "2", 2))
		a.expectOnly("PUBLISH #49153 t=1 q1")
		b.expectOnly("PUBLISH #1 t=2 q2")
		a.drop()
		b.expectOnly("PUBLISH #49153 t=1 q1")
		b.send(mc.Ack(packet.PUBACK, 49153)).drop()

		a = r.subscriber(v3, mc.Clean("a"), "$share/g/t", 2)
		a.expectOnly() // the unfinished QoS 2 message stays with its session
		b = r.open(v5, mc.Persistent("b"), "CONNACK present", "PUBLISH #1 t=2 q2 dup")
		b.send(mc.Unsubscribe("$share/g/t")).expect("UNSUBACK #1")
		r.publish(mc.Publish(1, "t", "3", 2))
		a.expectOnly("PUBLISH #49153 t=3 q2")
		a.send(mc.Unsubscribe("$share/g/t"), mc.Ack(packet.PUBREC, 49153)).expectOnly("UNSUBACK #1", "PUBREL #49153")
		if r.Queue("/", mqttstate.ShareQueueName("g", "t")) != nil {
			t.Error("the queue has outlived the last member")
		}
	})
}

func TestQoS0BindingsAreMergedIntoWildcardsAndRemovedAfterADelay(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		var clients []*client
		for i := range 2 * widenWordAt {
			clients = append(clients, r.subscriber(v3, mc.Clean(""), fmt.Sprintf("d/%d/cmd", i), 0))
		}
		if keys := r.bindings(); len(keys) != widenWordAt+1 || !slices.Contains(keys, "d.*.cmd") {
			t.Errorf("the bindings are %v", keys)
		}
		r.publish(mc.Publish(0, "d/0/cmd", "x", 0), mc.Publish(0, "d/20/cmd", "y", 0))
		clients[0].expectOnly("PUBLISH d/0/cmd=x q0")
		clients[20].expectOnly("PUBLISH d/20/cmd=y q0")
		clients[21].expectOnly()
		for _, c := range clients[1:] {
			c.drop()
		}
		if len(r.bindings()) != widenWordAt+1 {
			t.Error("bindings were removed at once")
		}
		time.Sleep(2 * bindingLinger)
		if keys := r.bindings(); !slices.Equal(keys, []string{"d.0.cmd"}) {
			t.Errorf("the bindings are %v", keys)
		}
		r.apply(topology.DeleteOwned{Owner: r.server.feeds.byVHost["/"].queue.Owner})
		clients[0].expect(closed)
		c := r.subscriber(v3, mc.Clean(""), "d/0/cmd", 0)
		r.publish(mc.Publish(0, "d/0/cmd", "z", 0))
		c.expect("PUBLISH d/0/cmd=z q0")
	})
}

func TestSlowSubscriberLosesQoS0MessagesWithoutDelayingOthers(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.cfg.MailboxSoftLimit = 5
		slow := r.dialRaw(v3)
		must(slow.Connect(mc.Clean("slow")))
		if err := slow.Send(mc.Subscribe("a", 0)); err != nil {
			t.Fatal(err)
		}
		fast, pub := r.subscriber(v3, mc.Clean(""), "a", 0), r.connect(v3, mc.Clean(""))
		for range 100 {
			pub.send(mc.Publish(0, "a", strings.Repeat("x", 100_000), 0))
			fast.next()
			time.Sleep(busyAfter)
		}
		synctest.Wait()
		if r.server.node.Stats.DeadLetters(stats.MQTTQoS0, stats.Disabled, stats.MaxLen) == 0 {
			t.Error("nothing was dropped")
		}
	})
}
