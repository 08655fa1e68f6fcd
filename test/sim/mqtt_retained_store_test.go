//go:build system

package sim

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/queue"
	mc "github.com/warrenmq/warren/test/mqttclient"
)

func retainedPublish(topic, payload string) *packet.Publish {
	p := mc.Publish(1, topic, payload, 1)
	p.Retain = true
	return p
}

func retainedLedger(m *Machine) (ledger queue.RetainedLedger) {
	for _, g := range m.Node().Replicas() {
		g.Locked(func(s *queue.State) {
			if s.Retained().Version() > 0 {
				ledger = s.Retained().Ledger()
			}
		})
	}
	return ledger
}

// retainInMeta stores a message in the meta group, as an earlier release does.
func retainInMeta(t *testing.T, m *Machine, vhost, topic string, size int) {
	retain := mqttstate.Retain{VHost: vhost, Message: mqttstate.Message{Topic: topic, Payload: []byte(strings.Repeat("o", size))}}
	store := m.Node().MQTTState().(interface{ MetaStore() mqttstate.Store }).MetaStore()
	store.Submit(retain, func(_ mqttstate.Result, err error) {
		if err != nil {
			t.Error(err)
		}
	})
}

func expectRetainedCount(t *testing.T, m *Machine, vhost, text string, want int) {
	t.Helper()
	response := m.request(http.MethodGet, "/api/warren/mqtt/retained/"+vhost, "")
	if got := strings.Count(response.Body.String(), text); response.Code != http.StatusOK || got != want {
		t.Errorf("%s lists %s %d times, want %d: %.300s", m.Name, text, got, want, response.Body)
	}
}

func TestRetainedMessagesMoveOutOfTheMetaGroupDespiteAPowerLoss(t *testing.T) {
	const messages = 8 // Two of them fill a log entry.
	for stored := uint64(2); stored <= messages; stored += 2 {
		directed(t, func(t *testing.T, c *Cluster) {
			m := c.Machines[0]
			time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(1100 * time.Millisecond))) // A move starts at a full second.
			for i := range messages {
				retainInMeta(t, m, "/", fmt.Sprint("t/", i), 70_000)
			}
			for _, machine := range c.Machines {
				machine.SlowDisk(20 * time.Millisecond)
			}
			for end := time.Now().Add(time.Minute); retainedLedger(m).Stored < stored && time.Now().Before(end); {
				time.Sleep(10 * time.Millisecond)
			}
			if got := retainedLedger(m).Stored; got != stored {
				t.Fatalf("%d messages have moved before the power loss, want %d", got, stored)
			}
			c.restartAll((*Machine).Crash)

			client := connectMQTT(t, c, 1, mc.Clean("c"), "CONNACK")
			defer client.Close()
			client.exchange(retainedPublish("t/7", "new"), "PUBACK #1 0x10")
			client.exchange(retainedPublish("t/6", ""), "PUBACK #1 0x10")
			c.Await(time.Minute, "the meta group has dropped its copies", func() (done bool) {
				m.Node().MQTTState().Read(func(s *mqttstate.State) { done = len(s.ForwardsAfter(0)) == 0 })
				return done
			})
			expectRetainedCount(t, c.Machines[2], "%2F", `"payload_bytes":70000`, messages-2)
			client.exchange(mc.Subscribe("t/7", 0), "SUBACK #1 0x00", "PUBLISH t/7=new q0 retain")
			c.VerifyReplicas()
			if got := retainedLedger(m); got.Stored != messages+1 {
				t.Errorf("the ledger is %+v, want %d stored messages", got, messages+1)
			}
		}, withMQTT)
	}
}

func TestRetainedMessagesInAQueueGroup(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		m := c.Machines[0]
		c.change(m, http.MethodPut, "/api/vhosts/other", "")
		retainInMeta(t, m, "other", "t", 1)
		connect := mc.Clean("device")
		connect.Will = &packet.Will{Topic: "status", Payload: []byte("offline"), Retain: true}
		device := connectMQTT(t, c, 0, connect, "CONNACK")
		device.exchange(retainedPublish("status", "online"), "PUBACK #1 0x10")

		time.Sleep(3 * time.Second)
		before := m.Node().Status().Meta.Applied
		large := retainedPublish("large", strings.Repeat("x", 1_100_000))
		large.Properties = packet.Properties{}.AppendNumber(packet.MessageExpiry, 2)
		device.exchange(large, "PUBACK #1 0x10")
		expectRetainedCount(t, c.Machines[1], "%2F", `"payload_bytes":1100000`, 1)
		c.Await(5*time.Second, "the large message expires", func() bool { return retainedLedger(m).Expired == 1 })
		if after := m.Node().Status().Meta.Applied; after != before {
			t.Errorf("a retained message added %d entries to the meta log", after-before)
		}

		if got := slices.Collect(mqttstate.MatchRetained(m.Node().MQTTState(), "other", "#", time.Now())); len(got) != 1 {
			t.Errorf("MatchRetained found %d messages, want 1", len(got))
		}
		c.change(m, http.MethodDelete, "/api/vhosts/other", "")
		c.change(m, http.MethodPut, "/api/vhosts/other", "")
		expectRetainedCount(t, m, "other", `"topic"`, 0)

		successor := connectMQTT(t, c, 1, connect, "CONNACK")
		defer successor.Close()
		device.Close()
		expectRetainedCount(t, c.Machines[2], "%2F", "offline", 1)
		successor.exchange(retainedPublish("status", "online"), "PUBACK #1 0x10")
		time.Sleep(2 * time.Second)
		expectRetainedCount(t, m, "%2F", "online", 1)
		c.change(m, http.MethodDelete, "/api/warren/mqtt/retained/%2F/status", "")
		expectRetainedCount(t, c.Machines[1], "%2F", `"topic"`, 0)

		setDiskLimit := func(limit string) {
			for _, machine := range c.Machines {
				c.change(machine, http.MethodPut, "/api/warren/nodes/"+machine.Name+"/limits/disk", `{"value":"`+limit+`"}`)
			}
			time.Sleep(2 * time.Second)
		}
		setDiskLimit("9999GB")
		successor.exchange(retainedPublish("status", ""), "PUBACK #1 0x10")
		successor.exchange(retainedPublish("status", "blocked"))
		time.Sleep(time.Second)
		expectRetainedCount(t, m, "%2F", "blocked", 0)
		setDiskLimit("1MB")
		successor.exchange(nil, "PUBACK #1 0x10")
	}, withMQTT)
}

func TestRetainedMessagesSurviveASnapshotTransferAndAForcedRecovery(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		survivor := c.Machines[0]
		survivor.Stop()
		client := connectMQTT(t, c, 1, mc.Clean("c"), "CONNACK")
		client.exchange(retainedPublish("kept", "early"), "PUBACK #1 0x10")
		for range 70 {
			client.exchange(retainedPublish("picture", strings.Repeat("x", 1_000_000)), "PUBACK #1 0x10")
		}
		client.Close()
		time.Sleep(30 * time.Second)
		survivor.Start()
		c.Await(time.Minute, "the node catches up", func() bool { return survivor.Node() != nil && retainedLedger(survivor).Stored == 71 })
		c.VerifyReplicas()

		c.Machines[1].Crash()
		c.Machines[2].Crash()
		time.Sleep(30 * time.Second)
		process := survivor.running()
		process.exitExpected.Store(true)
		if err := survivor.Node().StandAlone(t.Context()); err != nil {
			t.Fatal(err)
		}
		<-process.ended
		survivor.Start()
		c.Await(time.Minute, "the survivor serves clients", func() bool { return survivor.Node() != nil })
		client = connectMQTT(t, c, 0, mc.Clean("c"), "CONNACK")
		defer client.Close()
		client.exchange(retainedPublish("picture", "new"), "PUBACK #1 0x10")
		client.exchange(mc.Subscribe("+", 0), "SUBACK #1 0x00", "PUBLISH kept=early q0 retain", "PUBLISH picture=new q0 retain")
	}, withMQTT)
}
