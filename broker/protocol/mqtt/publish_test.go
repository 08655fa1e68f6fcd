package mqtt

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	mc "github.com/warrenmq/warren/test/mqttclient"
)

// bindQueue declares the queue "q" and binds it with the given key.
func (r *rig) bindQueue(key string) {
	r.apply(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: "q", Durable: true}},
		topology.Bind{Binding: topology.Binding{VHost: "/", Source: "amq.topic", Destination: "q", RoutingKey: key}})
}

func TestPubackAndPubrecAreSentInOrderAfterTheirMessagesAreConfirmed(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.bindQueue("a")
		r.HoldConfirms()
		c := r.connect(v5, mc.Clean("c"))
		c.send(mc.Publish(7, "a", "", 1), mc.Publish(8, "a", "", 2), mc.Publish(9, "unroutable", "", 1), mc.Publish(10, "a", "", 1), mc.Publish(11, "a", "", 1))
		r.ReleaseConfirms(nil, 2)
		c.expectOnly()
		r.ReleaseConfirms(nil, 1)
		c.expectOnly("PUBACK #7", "PUBREC #8", "PUBACK #9 0x10")
		r.ReleaseConfirms(confirm.ErrRefused, 4)
		r.ReleaseConfirms(confirm.ErrLost, 5)
		c.expectOnly("PUBACK #10 0x97", "PUBACK #11")
		c.send(mc.Publish(8, "a", "", 2), mc.Ack(packet.PUBREL, 8), mc.Ack(packet.PUBREL, 8)).expectOnly("PUBREC #8", "PUBCOMP #8", "PUBCOMP #8 0x92")
		if n := r.stored("q"); n != 4 {
			t.Errorf("the queue has %d messages", n)
		}
	})
}

func TestPublishFailureReturnsAReasonCodeOrDisconnects(t *testing.T) {
	runWithBothStores(t, func(t *testing.T, r *rig) {
		r.bindQueue("a")
		r.Refuse(confirm.ErrRefused)
		r.connect(v3, mc.Clean("")).send(mc.Publish(1, "a", "", 1)).expect(closed)
		r.connect(v3, mc.Persistent("old")).send(mc.Publish(1, "a", "", 2)).expect(closed)
		r.connect(v5, mc.Persistent("new")).send(mc.Publish(1, "a", "", 2)).expectOnly("PUBREC #1 0x97")
		if old, now := r.record("old").Inbound, r.record("new").Inbound; len(old) != 1 || len(now) != 0 {
			t.Errorf("packet IDs in the records: %v after a close, %v after a negative PUBREC", old, now)
		}
		r.Refuse(errors.New("unknown outcome"))
		r.connect(v5, mc.Clean("")).send(mc.Publish(1, "a", "", 1)).expect("DISCONNECT 0x83", closed)
	})
}

func TestResentQoS2MessageKeepsItsProducerSequenceNumber(t *testing.T) {
	runWithBothStores(t, func(t *testing.T, r *rig) {
		var stamps []string
		var skipped uint64 // from level 7, the numbers start at the clock
		r.OnPublish = func(_ context.Context, m *queue.Message) error {
			if len(stamps) == 0 && r.state.Level.Load() >= level.Seventh {
				skipped = m.Stamp.Number - 1
			}
			if record := r.record("c"); m.Stamp.Producer != record.Producer || len(record.Inbound) == 0 {
				t.Error("published before the record has the packet ID")
			}
			stamps = append(stamps, fmt.Sprintf("%s:%d/%d", m.Body, m.Stamp.Number-skipped, m.Stamp.Floor-skipped))
			return nil
		}
		r.bindQueue("t")
		c := r.connect(v3, mc.Persistent("c"))
		c.send(mc.Publish(5, "t", "a", 2), mc.Publish(6, "t", "b", 2)).expect("PUBREC #5", "PUBREC #6")
		c.send(mc.Ack(packet.PUBREL, 5)).expect("PUBCOMP #5")
		c = r.open(v3, mc.Persistent("c"), "CONNACK present")
		c.send(mc.Publish(6, "t", "b", 2), mc.Publish(5, "t", "c", 2), mc.Ack(packet.PUBREL, 5), mc.Ack(packet.PUBREL, 6))
		c.expectOnly("PUBREC #6", "PUBREC #5", "PUBCOMP #5", "PUBCOMP #6")
		if got := strings.Join(stamps, " "); got != "a:1/1 b:2/1 b:2/2 c:3/2" || len(r.record("c").Inbound) != 0 {
			t.Errorf("stamps %s, record %+v", got, r.record("c"))
		}
	})
}

func TestClientCanReuseAPacketIDImmediatelyAfterPubrel(t *testing.T) {
	runWithBothStores(t, func(t *testing.T, r *rig) {
		r.bindQueue("t")
		c := r.connect(v3, mc.Persistent("c"))
		c.send(mc.Publish(1, "t", "a", 2)).expect("PUBREC #1")
		c.send(mc.Ack(packet.PUBREL, 1), mc.Publish(1, "t", "b", 2)).expect("PUBCOMP #1", "PUBREC #1")
		if n := r.stored("q"); n != 2 {
			t.Errorf("the queue has %d messages", n)
		}
	})
}

func TestReceiveMaximumIsEnforced(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c := r.connect(v5, mc.Clean(""))
		for id := range uint16(receiveMaximum) {
			c.send(mc.Publish(id+1, "a", "", 2)).next()
		}
		c.send(mc.Ack(packet.PUBREL, 1), mc.Publish(1, "a", "", 2)).expect("PUBCOMP #1", "PUBREC #1 0x10")
		c.send(mc.Publish(9999, "a", "", 1)).expect("DISCONNECT 0x93", closed)
	})
}

func TestPacketsAreParsedRegardlessOfSizeAndFragmentation(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		sub, pub := r.subscriber(v3, mc.Clean(""), "a", 1), r.connect(v3, mc.Clean(""))
		var stream []byte
		sizes := []int{0, smallBuffer - 5, smallBuffer, 3, largeBuffer - 8, largeBuffer, 1, 1 << 20, 5 * largeBuffer, 2}
		for i, size := range sizes {
			stream = mc.Publish(0, "a", strings.Repeat(fmt.Sprint(i), size), 0).Append(stream, v3)
		}
		for piece := 1; len(stream) > 0; piece *= 2 {
			n := min(piece, len(stream))
			pub.write(stream[:n])
			stream = stream[n:]
			time.Sleep(2 * shrinkAfter)
		}
		for i, size := range sizes {
			if got := sub.next().Payload; !bytes.Equal(got, bytes.Repeat([]byte(fmt.Sprint(i)), size)) {
				t.Fatalf("message %d has %d bytes: %.20s", i, len(got), got)
			}
		}
	})
}

func TestPermissions(t *testing.T) {
	topics := &auth.TopicPermission{Write: `^d\.{client_id}\.`, Read: `^d\.{client_id}\.`}
	run(t, func(t *testing.T, r *rig) {
		r.Topic = topics
		c := r.subscriber(v5, mc.Clean("x.1"), "d/x.1/#", 1)
		c.send(mc.Publish(0, "d/x.1/a", "own", 0)).expect("PUBLISH d/x.1/a=own q0")
		c.send(retained(mc.Publish(1, "d/y/a", "", 1))).expect("DISCONNECT 0x87", closed)
		r.connect(v3, mc.Clean("x")).send(mc.Subscribe("#", 0)).expect("SUBACK #1 0x80", closed)
	})
	run(t, func(t *testing.T, r *rig) {
		r.Topic, r.cfg.DisconnectOnUnauthorized = topics, false
		c := r.connect(v5, mc.Persistent("x"))
		c.send(mc.Publish(0, "a", "", 0), retained(mc.Publish(1, "a", "v", 1)), mc.Publish(2, "a", "", 2), mc.Subscribe("#", 0))
		c.expectOnly("PUBACK #1 0x87", "PUBREC #2 0x87", "SUBACK #1 0x87")
		r.cluster.Store.Read(func(s *mqttstate.State) {
			if s.Stats().RetainedMessages != 0 {
				t.Error("a denied message was retained")
			}
		})
	})
}

func TestRevokedPermissionDisconnectsButKeepsTheSession(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		feed, stored := r.subscriber(v5, mc.Clean(""), "a", 0), r.subscriber(v5, mc.Persistent("p"), "a", 1)
		publisher := r.connect(v5, mc.Clean(""))
		r.Allow("", ".*", "")
		r.broker.Revise("guest")
		feed.expect("DISCONNECT 0x87", closed)
		stored.expect("DISCONNECT 0x87", closed)
		publisher.send(mc.Publish(1, "a", "kept", 1)).expect("PUBACK #1")
		r.open(v5, mc.Persistent("p"), "CONNACK 0x87", closed)
		r.open(v5, mc.Clean("p"), "CONNACK 0x87", closed)
		r.Allow(".*", ".*", ".*")
		r.open(v5, mc.Persistent("p"), "CONNACK present", "PUBLISH #1 a=kept q1")
	})
}

type alarm chan struct{}

func (a alarm) Blocked([]queue.ID) (string, <-chan struct{}, bool) {
	select {
	case <-a:
		return "", nil, false
	default:
		return "low on memory", a, true
	}
}

func TestAlarmBlocksPublishersOnly(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		cleared := make(alarm)
		r.coreCfg.Alarms = cleared
		pub, evicted := r.connect(v5, packet.Connect{KeepAlive: 5}), r.connect(v5, mc.Clean("e"))
		sub := r.subscriber(v5, mc.Clean(""), "a", 0)
		pub.send(mc.Publish(1, "a", "x", 1))
		evicted.send(mc.Publish(1, "a", "y", 1))
		r.connect(v5, mc.Clean("e"))
		evicted.expect("DISCONNECT 0x8E", closed)
		time.Sleep(time.Minute)
		synctest.Wait()
		close(cleared)
		pub.expect("PUBACK #1")
		sub.expectOnly("PUBLISH a=x q0")
	})
}

func TestRetainedMessages(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.state.Limits.RetainedMessages = 3
		r.publish(retained(mc.Publish(1, "r/a", "old", 1)), retained(mc.Publish(1, "r/a", "1", 2)), retained(mc.Publish(0, "r/b", "2", 0)),
			retained(mc.Publish(1, "r/c", "x", 1)), retained(mc.Publish(1, "r/c", "", 1)),
			retained(withProperties(mc.Publish(1, "r/d", "expires", 1), number(packet.MessageExpiry, 5))))
		c := r.connect(v5, mc.Clean(""))
		c.send(retained(mc.Publish(1, "r/e", "too many", 1))).expect("PUBACK #1 0x97")
		time.Sleep(10 * time.Second)
		c.subscribe("r/+", 1|packet.RetainedIfNew).expectOnly("PUBLISH #49153 r/a=1 q1 retain", "PUBLISH r/b=2 q0 retain")
		c.subscribe("r/+", 1|packet.RetainedIfNew).subscribe("r/b", packet.NoRetained).expectOnly()
		c.subscribe("r/a", packet.RetainAsPublished).expectOnly("PUBLISH r/a=1 q0 retain")
		r.publish(retained(mc.Publish(0, "r/a", "3", 0)), retained(mc.Publish(0, "r/b", "4", 0)))
		c.expectOnly("PUBLISH r/a=3 q0 retain", "PUBLISH r/b=4 q0")
	})
}

func TestRetainedDeliveryToDurableSessionSurvivesReconnect(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.publish(retained(mc.Publish(1, "a", "x", 2)))
		r.subscriber(v3, mc.Persistent("c"), "a", 2).expectOnly("PUBLISH #1 a=x q2 retain")
		r.open(v3, mc.Persistent("c"), "CONNACK present", "PUBLISH #1 a=x q2 dup retain")
	})
}

func TestManyRetainedMessagesAreNotDropped(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		const n = 300
		for i := range n {
			m := mqttstate.Message{Topic: fmt.Sprintf("r/%03d", i), QoS: uint8(i % 2), Payload: make([]byte, 20_000)}
			must(r.cluster.Store.Apply(t.Context(), mqttstate.Retain{VHost: "/", Message: m}))
		}
		c := r.subscriber(v3, mc.Clean(""), "r/#", 1)
		for i := range n {
			p := c.next()
			if string(p.Topic) != fmt.Sprintf("r/%03d", i) {
				t.Fatalf("message %d is %s", i, p.Topic)
			}
			if p.QoS == 1 {
				c.send(mc.Ack(packet.PUBACK, p.ID))
			}
		}
	})
}
