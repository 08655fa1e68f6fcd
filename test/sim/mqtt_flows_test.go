//go:build system

package sim

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/queue"
	mc "github.com/warrenmq/warren/test/mqttclient"
)

func TestSteadyMQTTQoS2TrafficWritesNothingToTheMetaLog(t *testing.T) {
	runMQTTFlow(t, func(f *mqttFlow) {
		publishAndReadIndex := func(messages int) uint64 {
			f.publish(messages)
			f.verify("without faults")
			time.Sleep(time.Second)
			return f.c.Machines[0].Node().Status().Meta.Applied
		}
		if before, after := publishAndReadIndex(50), publishAndReadIndex(200); after != before {
			t.Errorf("200 messages added %d entries to the meta log", after-before)
		}
	})
}

func flowRecords(c *Cluster) (n int) {
	for _, g := range c.Machines[0].Node().Replicas() {
		g.Locked(func(s *queue.State) { n += s.FlowRecordCount() })
	}
	return n
}

func TestEndedMQTTSessionsLeaveNothingInTheQueueGroups(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		for i, id := range []string{"expires", "deleted", "clean", "loses-queue", "stays"} {
			connect := mc.Persistent(id)
			if id == "expires" {
				connect.Properties = packet.Properties{}.AppendNumber(packet.SessionExpiry, 5)
			}
			s := connectMQTT(t, c, i%3, connect, "CONNACK")
			if id == "loses-queue" {
				s.exchange(mc.Subscribe("other", 2), "SUBACK #1 0x02")
			}
			s.exchange(mc.Publish(1, "t", "x", 2), "PUBREC #1 0x10")
			s.Close()
		}
		m := c.Machines[0]
		listing := m.request(http.MethodGet, "/api/warren/mqtt/sessions/%2F", "").Body.String()
		if strings.Count(listing, `"awaiting_pubrel":1`) != 5 || flowRecords(c) != 5 {
			t.Errorf("the queue groups have %d records, and the sessions are %s", flowRecords(c), listing)
		}
		c.change(m, http.MethodDelete, "/api/warren/mqtt/sessions/%2F/deleted", "")
		c.change(m, http.MethodDelete, "/api/queues/%2F/"+mqttstate.QueueName("loses-queue"), "")
		connectMQTT(t, c, 0, mc.Persistent("loses-queue"), "CONNACK").Close()
		connectMQTT(t, c, 0, mc.Clean("clean"), "CONNACK").Close()
		c.restartAll((*Machine).Crash)
		time.Sleep(20 * time.Second)
		if n := flowRecords(c); n != 1 {
			t.Errorf("the queue groups have %d records, want 1", n)
		}
		s := connectMQTT(t, c, 2, mc.Persistent("stays"), "CONNACK present")
		s.exchange(mc.Ack(packet.PUBREL, 1), "PUBCOMP #1")
		s.Close()
		c.VerifyReplicas()
	}, withMQTT)
}

func TestMQTTQoS2ContinuesAfterAForcedRecovery(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		subscriber, publisher := connectMQTT(t, c, 1, mc.Persistent("s"), "CONNACK"), connectMQTT(t, c, 2, mc.Persistent("p"), "CONNACK")
		subscriber.exchange(mc.Subscribe("t", 2), "SUBACK #1 0x02")
		first := mc.Publish(1, "t", "first", 2)
		publisher.exchange(first, "PUBREC #1")
		subscriber.exchange(nil, "PUBLISH #1 t=first q2")
		subscriber.exchange(mc.Ack(packet.PUBREC, 1), "PUBREL #1")
		subscriber.Close()
		publisher.Close()
		time.Sleep(5 * time.Second)
		c.Machines[1].Crash()
		c.Machines[2].Crash()
		time.Sleep(30 * time.Second)
		survivor := c.Machines[0]
		process := survivor.running()
		process.exitExpected.Store(true)
		if err := survivor.Node().StandAlone(t.Context()); err != nil {
			t.Fatal(err)
		}
		<-process.ended
		survivor.Start()
		c.Await(time.Minute, "the survivor serves clients", func() bool { return survivor.Node() != nil })

		publisher, first.Dup = connectMQTT(t, c, 0, mc.Persistent("p"), "CONNACK present"), true
		publisher.exchange(first, "PUBREC #1")
		publisher.exchange(mc.Publish(2, "t", "second", 2), "PUBREC #2")
		subscriber = connectMQTT(t, c, 0, mc.Persistent("s"), "CONNACK present")
		subscriber.exchange(nil, "PUBREL #1")
		subscriber.exchange(mc.Ack(packet.PUBCOMP, 1))
		if p, err := subscriber.Next(); err != nil || string(p.Payload) != "second" {
			t.Errorf("got %v, %v; want the second message", p, err)
		}
		subscriber.Close()
		publisher.Close()
	}, withMQTT)
}
