package mqtt

import (
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	mc "github.com/warrenmq/warren/test/mqttclient"
)

// currentSys returns the values that a new subscription to all of $SYS gets.
func currentSys(c *client) map[string]string {
	c.t.Helper()
	values := make(map[string]string)
	for c.subscribe("$SYS/#", 0); len(c.packets) > 0; {
		p := c.next()
		if !p.Retain {
			c.t.Errorf("%v lacks the retain flag", p)
		}
		values[strings.TrimPrefix(string(p.Topic), "$SYS/broker/")] = string(p.Payload)
	}
	return values
}

func TestSysCountsOnlyTheClientsVirtualHost(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.cluster.Version = "1.2.3"
		r.coreCfg.Authenticator = auth.New(auth.Config{
			VHost: func(string) bool { return true },
			User: func(name string) (auth.User, bool) {
				return auth.User{Name: name, PasswordHash: auth.HashPassword("guest", [4]byte{})}, true
			},
			Permission: func(string, string) (auth.Permission, bool) {
				return auth.Permission{Configure: ".*", Write: ".*", Read: ".*"}, true
			},
		})
		r.apply(topology.DeclareVHost{VHost: topology.VHost{Name: "other"}})
		r.subscriber(v3, mc.Persistent("offline"), "a", 1).drop()
		r.subscriber(v3, mc.Persistent("online"), "a", 0).send(retained(mc.Publish(0, "a", "12345", 0))).expect("PUBLISH a=12345 q0")
		time.Sleep(3 * time.Second)
		own, other := currentSys(r.connect(v3, mc.Clean("c"))), currentSys(r.connect(v3, login("other:guest", "guest")))
		for name, want := range map[string][2]string{
			"version": {"Warren version 1.2.3", "Warren version 1.2.3"}, "uptime": {"3 seconds", "3 seconds"},
			"clients/connected": {"2", "1"}, "clients/disconnected": {"1", "0"}, "clients/total": {"3", "1"},
			"subscriptions/count": {"2", "1"}, "retained messages/count": {"1", "0"}, "messages/received": {"7", "2"},
			"publish/messages/received": {"1", "0"}, "publish/messages/sent": {"1", "0"},
			"publish/bytes/received": {"5", "0"}, "publish/bytes/sent": {"5", "0"},
		} {
			if got := [2]string{own[name], other[name]}; got != want {
				t.Errorf("%s is %q, want %q", name, got, want)
			}
		}
	})
}

func TestSysSendsChangesUntilTheClientUnsubscribes(t *testing.T) {
	const topic = "$SYS/broker/clients/connected"
	run(t, func(t *testing.T, r *rig) {
		c := r.subscriber(v5, mc.Clean("c"), topic, 1)
		c.expectOnly("PUBLISH " + topic + "=1 q0 retain")
		if keys := r.bindings(); len(keys) > 0 || r.Queue("/", mqttstate.QueueName("c")) != nil {
			t.Errorf("the subscription has a queue or the bindings %q", keys)
		}
		wild := r.subscriber(v5, mc.Clean("wild"), "#", 0).subscribe("+/broker/#", 1)
		c.expect("PUBLISH " + topic + "=2 q0")
		time.Sleep(2 * sysInterval)
		c.send(mc.Unsubscribe(topic)).expectOnly("UNSUBACK #1")
		wild.expectOnly()
		wild.drop()
		time.Sleep(2 * sysInterval)
		c.subscribe(topic, packet.NoRetained|packet.RetainAsPublished).expectOnly()
		c.expect("PUBLISH " + topic + "=1 q0 retain")
		c.send(mc.Subscribe("$share/g/"+topic, 0)).expectOnly("SUBACK #1 0x8F")
		r.Topic = &auth.TopicPermission{Read: "^a"}
		r.connect(v5, mc.Clean("")).send(mc.Subscribe(topic, 0)).expect("SUBACK #1 0x87", "DISCONNECT 0x87", closed)
	})
}

func TestSysIsReadOnly(t *testing.T) {
	const topic = "$SYS/broker/version"
	run(t, func(t *testing.T, r *rig) {
		r.cluster.Version = "1"
		r.subscriber(v5, mc.Persistent("c"), topic, 1).drop()
		for _, connect := range []packet.Connect{mc.Clean("p"), mc.Persistent("p")} {
			for v, code := range map[packet.Version]string{v3: "", v5: " 0x87"} {
				c := r.connect(v, withWill(mc.Clean("p"), topic))
				c.drop()
				c = r.connect(v, connect).send(retained(mc.Publish(0, topic, "x", 0)), retained(mc.Publish(1, topic, "x", 1)), mc.Publish(2, topic, "x", 2))
				c.expectOnly("PUBACK #1"+code, "PUBREC #2"+code)
				if v == v3 {
					c.send(mc.Ack(packet.PUBREL, 2)).expect("PUBCOMP #2")
				}
			}
		}
		queued := r.stored(mqttstate.QueueName("c"))
		r.cluster.Store.Read(func(s *mqttstate.State) {
			if stats := s.Stats(); stats.PendingWills+int(stats.RetainedMessages)+queued > 0 {
				t.Errorf("a message was stored; the state is %+v", stats)
			}
		})
		forged := &queue.Message{Exchange: "amq.topic", RoutingKey: "$SYS.broker.version", Properties: []byte{0, 0}, Body: []byte("forged")}
		if err := r.Publish(t.Context(), []queue.ID{r.Queue("/", mqttstate.QueueName("c")).ID}, forged, confirm.Receipt{}); err != nil {
			t.Fatal(err)
		}
		c := r.open(v5, mc.Persistent("c"), "CONNACK present")
		c.expectOnly("PUBLISH " + topic + "=Warren version 1 q0")

		c.subscribe("$aws/#", 0).subscribe("$SYSTEM", 0).send(mc.Publish(0, "$aws/things", "1", 0), mc.Publish(0, "$SYSTEM", "2", 0))
		c.expectOnly("PUBLISH $aws/things=1 q0", "PUBLISH $SYSTEM=2 q0")
	})
}
