//go:build system

package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	mc "github.com/warrenmq/warren/test/mqttclient"
)

// mqttFlow consists of a QoS 2 publisher, an ordinary subscriber, and two members of a shared subscription.
type mqttFlow struct {
	t                     *testing.T
	c                     *Cluster
	publisher, subscriber *mqttDevice
	members               [2]*mqttDevice
	published             int
}

func runMQTTFlow(t *testing.T, test func(*mqttFlow)) {
	directed(t, func(t *testing.T, c *Cluster) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		test(&mqttFlow{
			t: t, c: c, publisher: c.startDevice(ctx, "publisher", 0, ""), subscriber: c.startDevice(ctx, "subscriber", 1, "t/#"),
			members: [2]*mqttDevice{c.startDevice(ctx, "member1", 2, "$share/g/t/#"), c.startDevice(ctx, "member2", 1, "$share/g/t/#")},
		})
	}, withMQTT)
}

func (f *mqttFlow) publish(n int) {
	for range n {
		f.publisher.publish("t/x", f.published)
		f.published++
	}
}

// verify checks that the subscriber got every message once and in order. Each message must also have reached exactly one member of the
// shared subscription.
func (f *mqttFlow) verify(when string) {
	f.t.Helper()
	var plain, shared []string
	f.c.Await(2*time.Minute, when+": all exchanges complete", func() bool {
		var idle [4]bool
		var first, second []string
		_, idle[0] = f.publisher.state()
		plain, idle[1] = f.subscriber.state()
		first, idle[2] = f.members[0].state()
		second, idle[3] = f.members[1].state()
		shared = append(first, second...)
		return !slices.Contains(idle[:], false) && min(len(plain), len(shared)) >= f.published
	})
	want := make([]string, f.published)
	for i := range want {
		want[i] = strconv.Itoa(i)
	}
	if !slices.Equal(plain, want) {
		f.t.Fatalf("%s: of %d messages, the subscriber has %v", when, f.published, plain)
	}
	slices.Sort(shared)
	slices.Sort(want)
	if !slices.Equal(shared, want) {
		f.t.Fatalf("%s: of %d messages, the members have %v", when, f.published, shared)
	}
}

func TestMQTTQoS2SurvivesAKillAtEveryStep(t *testing.T) {
	runMQTTFlow(t, func(f *mqttFlow) {
		for _, step := range []struct {
			device *mqttDevice
			packet packet.Type
		}{
			{f.publisher, packet.PUBREC}, {f.publisher, packet.PUBCOMP},
			{f.subscriber, packet.PUBLISH}, {f.subscriber, packet.PUBREL}, {f.members[0], packet.PUBLISH},
		} {
			for _, lost := range []bool{false, true} {
				d, killed := step.device, make(chan *Machine, 1)
				d.locked(func() {
					d.step = func(at *Machine, p mc.Packet) bool {
						if p.Type != step.packet {
							return false
						}
						d.locked(func() { d.step = nil })
						at.Kill()
						killed <- at
						return lost
					}
				})
				when := fmt.Sprintf("kill at %v of %s, lost %v", step.packet, d.id, lost)
				f.c.Await(time.Minute, when, func() bool { f.publish(4); return len(killed) > 0 })
				f.verify(when)
				(<-killed).Start()
				f.c.AwaitReady(time.Minute)
			}
		}
		f.publish(4)
		time.Sleep(time.Second)
		f.verify("at the end")
	})
}

func TestMQTTQoS2UnderFaults(t *testing.T) {
	runMQTTFlow(t, func(f *mqttFlow) {
		c, rng := f.c, rand.New(rand.NewPCG(*seed, 0))
		for _, fault := range []string{"isolate", "crash", "pause", "stop"} {
			f.publish(20)
			time.Sleep(time.Duration(rng.IntN(10_000)) * time.Microsecond)
			i := rng.IntN(len(c.Machines))
			m := c.Machines[i]
			repair := m.Start
			switch fault {
			case "isolate":
				repair = c.Isolate(i)
			case "pause":
				repair = c.Pause(i)
			case "crash":
				m.Crash()
			case "stop":
				m.Stop()
			}
			repaired := make(chan struct{})
			time.AfterFunc(time.Duration(3+rng.IntN(12))*time.Second, func() { repair(); close(repaired) })
			f.publish(20)
			<-repaired
			c.AwaitReady(time.Minute)
			f.publish(10)
			f.verify(fault)
		}
		time.Sleep(20 * time.Second)
		f.verify("at the end")
	})
}

// mqttScript is an MQTT 5.0 connection that a test drives step by step.
type mqttScript struct {
	*mc.Client
	t *testing.T
}

func connectMQTT(t *testing.T, c *Cluster, at int, p packet.Connect, connack string) mqttScript {
	t.Helper()
	nc, err := c.network.Dialer("device")(t.Context(), c.Machines[at].host+mqttPort)
	if err != nil {
		t.Fatal(err)
	}
	s := mqttScript{mc.New(nc, packet.V5), t}
	if got, err := s.Connect(p); err != nil || got.String() != connack {
		t.Fatalf("got %v, %v; want %s", got, err, connack)
	}
	return s
}

// exchange sends p, unless p is nil. It then reads one packet per element of want, and compares the packet's String with that element.
func (s mqttScript) exchange(p mc.Encodable, want ...string) {
	s.t.Helper()
	if p != nil {
		if err := s.Send(p); err != nil {
			s.t.Fatal(err)
		}
	}
	for _, w := range want {
		s.SetReadDeadline(time.Now().Add(time.Minute))
		if got, err := s.Next(); err != nil || got.String() != w {
			s.t.Fatalf("got %v, %v; want %s", got, err, w)
		}
	}
}

func TestMQTTAcrossNodes(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		withWill := mc.Clean("c")
		withWill.Will = &packet.Will{Topic: "status", Payload: []byte("offline"), Retain: true}
		watcher := connectMQTT(t, c, 2, mc.Clean("watcher"), "CONNACK")
		watcher.exchange(mc.Subscribe("status", 0), "SUBACK #1 0x00")

		first := connectMQTT(t, c, 0, mc.Clean("c"), "CONNACK")
		first.exchange(mc.Subscribe("a", 1), "SUBACK #1 0x01")
		second := connectMQTT(t, c, 1, withWill, "CONNACK")
		first.exchange(nil, "DISCONNECT 0x8E")
		second.exchange(mc.Subscribe("a", 1), "SUBACK #1 0x01")
		third := connectMQTT(t, c, 0, mc.Persistent("c"), "CONNACK")
		second.exchange(nil, "DISCONNECT 0x8E")
		watcher.exchange(nil, "PUBLISH status=offline q0")
		third.exchange(mc.Subscribe("#", 1), "SUBACK #1 0x01", "PUBLISH status=offline q0 retain")

		// When the queue's leader changes, a connected client must not receive any message again.
		leader := c.Leads(mqttstate.QueueName("c"))
		third = connectMQTT(t, c, c.other(leader), mc.Persistent("c"), "CONNACK present")
		third.exchange(mc.Publish(1, "a", "1", 0), "PUBLISH a=1 q0")
		publisher := connectMQTT(t, c, c.other(leader), mc.Clean(""), "CONNACK")
		publisher.exchange(mc.Publish(1, "a", "2", 1), "PUBACK #1")
		third.exchange(nil, "PUBLISH #2 a=2 q1")
		// The client's node is partitioned, so the queue's leader requeues its messages. Even then, the client must get no duplicate.
		publisher.exchange(mc.Publish(1, "a", "acknowledged late", 1), "PUBACK #1")
		third.exchange(nil, "PUBLISH #3 a=acknowledged late q1")
		heal := c.Isolate(c.other(leader))
		time.Sleep(5 * time.Second)
		third.exchange(mc.Ack(packet.PUBACK, 3))
		heal()
		time.Sleep(10 * time.Second)
		leader = c.Leads(mqttstate.QueueName("c"))
		exitExpected := connectMQTT(t, c, leader, mc.Clean(""), "CONNACK")
		exitExpected.exchange(mc.Subscribe("a", 0), "SUBACK #1 0x00")
		c.Machines[leader].Crash()
		publisher.exchange(mc.Publish(2, "a", "3", 1), "PUBACK #2") // succeeds even though a subscriber's node is down
		third.exchange(nil, "PUBLISH #4 a=3 q1")
		c.Machines[leader].Start()
		c.AwaitReady(time.Minute)
		for _, s := range []mqttScript{watcher, first, second, third, publisher, exitExpected} {
			s.Close()
		}
	}, withMQTT)
}
