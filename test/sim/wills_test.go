//go:build system

package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/wire"
)

// byMetaRole returns two machines: the meta group's leader and one of its followers.
func byMetaRole(c *Cluster) (leader, follower *Machine) {
	i := slices.IndexFunc(c.Machines, func(m *Machine) bool {
		s := m.Node().Status()
		return s.Meta.Leader == s.ID
	})
	return c.Machines[i], c.Machines[c.other(i)]
}

// subscribeToWills subscribes to all MQTT topics, using a queue led by m.
func subscribeToWills(c *Cluster, m *Machine) *Script {
	s := c.Connect("subscriber", m)
	s.Must(&wire.QueueDeclare{Queue: "wills", Durable: true}, &wire.QueueBind{Queue: "wills", Exchange: "amq.topic", RoutingKey: "#"},
		&wire.BasicConsume{Queue: "wills", ConsumerTag: "c"})
	return s
}

// openWithWill opens an MQTT session with a 30-second expiry and a Will Message. The Will's payload is the client ID.
func openWithWill(t *testing.T, m *Machine, clientID string, delay uint32) mqttstate.Result {
	t.Helper()
	will := &mqttstate.Will{Message: mqttstate.Message{Topic: "status/" + clientID, QoS: 1, Payload: []byte(clientID)}, Delay: delay}
	r, err := m.Node().MQTTState().Apply(t.Context(), mqttstate.Open{Key: mqttstate.Key{VHost: "/", ClientID: clientID}, Connection: clientID, Expiry: 30, Will: will})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func mqttStats(m *Machine) (stats mqttstate.Stats) {
	m.Node().MQTTState().Read(func(s *mqttstate.State) { stats = s.Stats() })
	return stats
}

func TestWillsOfAKilledNode(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		owner, survivor := byMetaRole(c)
		subscriber := subscribeToWills(c, survivor)
		openWithWill(t, owner, "immediate", 0)
		openWithWill(t, owner, "delayed", 15)
		openWithWill(t, owner, "returning", 15)
		owner.Kill()
		if got := subscriber.Deliveries(1, 15*time.Second); got != "immediate" {
			t.Fatalf("after the kill: %q", got)
		}
		if !openWithWill(t, survivor, "returning", 15).Resumed {
			t.Error("the session was not resumed")
		}
		if got := subscriber.Deliveries(2, 10*time.Second); got != "immediate" {
			t.Errorf("during the delay: %q", got)
		}
		if got := subscriber.Deliveries(3, 25*time.Second); got != "immediate delayed" {
			t.Errorf("after the delay: %q", got)
		}
		if got := mqttStats(survivor); got != (mqttstate.Stats{Sessions: 1, Connected: 1}) {
			t.Errorf("after the expiry: %+v", got)
		}
	})
}

// A full queue rejects the Will Message, so the Will is still pending when the meta leader fails. Both the old and the new leader then
// publish the Will, but it must be stored only once.
func TestWillMessageIsNotDuplicatedWhenTheMetaLeaderFails(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		leader, survivor := byMetaRole(c)
		subscriber := subscribeToWills(c, survivor)
		subscriber.Must(&wire.QueueDeclare{Queue: "full", Durable: true, Arguments: wire.Table{"x-max-length": int32(1), "x-overflow": "reject-publish"}},
			&wire.QueueBind{Queue: "full", Exchange: "amq.topic", RoutingKey: "#"})
		subscriber.PublishTo("full", "filler")
		session := openWithWill(t, survivor, "device", 0).Session
		time.Sleep(time.Second)
		survivor.Node().MQTTState().Submit(mqttstate.Close{Key: session.Key, Generation: session.Generation}, nil)
		time.Sleep(3 * time.Second)
		leader.Kill()
		time.Sleep(4 * time.Second)
		if mqttStats(survivor).PendingWills != 1 {
			t.Fatal("the will was removed before all queues had it")
		}
		subscriber.Must(&wire.QueuePurge{Queue: "full"}, &wire.BasicConsume{Queue: "full", ConsumerTag: "full"})
		if got := subscriber.Deliveries(3, 5*time.Second); got != "device device" || mqttStats(survivor).PendingWills != 0 {
			t.Errorf("the two queues delivered %q; %+v", got, mqttStats(survivor))
		}
	})
}

func TestDelayedWillOfADeletedUserIsDropped(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		m := c.Machines[0]
		subscriber, store := subscribeToWills(c, m), m.Node().MQTTState()
		for _, user := range []string{"deleted", "guest"} {
			will := &mqttstate.Will{Message: mqttstate.Message{Topic: "status", Payload: []byte(user)}, Delay: 2, InternalUser: true}
			r, err := store.Apply(t.Context(), mqttstate.Open{Key: mqttstate.Key{VHost: "/", ClientID: user}, Connection: user, User: user, Expiry: 30, Will: will})
			if err != nil {
				t.Fatal(err)
			}
			store.Submit(mqttstate.Close{Key: r.Session.Key, Generation: r.Session.Generation}, nil)
		}
		if got := subscriber.Deliveries(2, 6*time.Second); got != "guest" || mqttStats(m).PendingWills != 0 {
			t.Errorf("delivered %q; %+v", got, mqttStats(m))
		}
	})
}
