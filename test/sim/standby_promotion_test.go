//go:build system

package sim

import (
	"net/http"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/test/chaos/promotion"
	mc "github.com/warrenmq/warren/test/mqttclient"
	sc "github.com/warrenmq/warren/test/streamclient"
)

// acrossPromotions builds state on east, and checks it on west after a switchover and, separately, after a forced promotion.
func acrossPromotions(t *testing.T, build func(pairTest, *Script) (verify func(forced bool))) {
	for name, forced := range map[string]bool{"switchover": false, "forced": true} {
		t.Run(name, func(t *testing.T) {
			withStandby(t, func(p pairTest, s *Script) {
				verify := build(p, s)
				if forced {
					p.catchUp()
					p.east.kill()
					p.promote()
				} else {
					p.check(p.west.site.Switchover(p.Context()))
				}
				verify(forced)
			})
		})
	}
}

func TestAPromotionKeepsWindowsDueTimesAndCounts(t *testing.T) {
	acrossPromotions(t, func(p pairTest, s *Script) func(bool) {
		s.fillQueue("unique", wire.Table{"x-message-deduplication": true, "x-cache-ttl": time.Hour.Milliseconds()}, "consumed", "waiting")
		s.publishIDs("", "orders", wire.Table{"x-deliver-at": time.Now().Add(time.Hour).UnixMilli()}, "scheduled")
		s.AwaitConfirms(time.Second)
		p.catchUp() // so that the following changes reach messages that are already copied
		s.Must(&wire.BasicGet{Queue: "unique", NoAck: true}, &wire.BasicGet{Queue: "orders"})
		p.check(s.Send(&wire.BasicReject{DeliveryTag: 2, Requeue: true}))
		later := map[string]int64{"deliver_at": time.Now().Add(2 * time.Hour).UnixMilli()}
		p.expectStatus(p.east, http.MethodPut, "/api/queues/%2F/orders/scheduled/scheduled", later, http.StatusOK)
		time.Sleep(time.Second)
		want := p.contents(p.east, "")
		if orders := want["orders"]; len(orders) != 4 || orders[0].Returned != 1 || orders[3].Due != later["deliver_at"] {
			p.Fatalf("the primary holds %+v", want)
		}
		return func(forced bool) {
			if got := p.contents(p.west, ""); !reflect.DeepEqual(got, want) {
				p.Errorf("the new primary holds\n%+v, want\n%+v", got, want)
			}
			s := p.west.client()
			s.publishIDs("", "unique", nil, "consumed", "waiting", "new")
			s.AwaitConfirms(10 * time.Second)
			p.expectQueue(p.west, "unique", "waiting new")
			s.Must(&wire.BasicConsume{Queue: "orders"})
			if got := s.Deliveries(3, 10*time.Second); got != "1* 2* 3*" && (forced || got != "1* 2 3") {
				p.Errorf("the new primary delivers %q, where an asterisk marks a redelivery", got)
			}
		}
	})
}

func TestAPromotionKeepsAStreamsOffsetsAndPublishingIDs(t *testing.T) {
	const entries = 61 // enough for segment files
	acrossPromotions(t, func(p pairTest, _ *Script) func(bool) {
		s := openStreamSession(p.T, p.east.Cluster, p.east.Machines[0])
		defer s.Close()
		s.do(sc.Create, "events", sc.Map{})
		s.do(sc.DeclarePublisher, uint8(0), "p", "events")
		for id := range uint64(entries) {
			s.publish(id + 1)
		}
		s.check(s.Send(sc.StoreOffset, "reader", "events", uint64(7)))
		s.do(sc.QueryOffset, "reader", "events")
		want := s.replay(entries)
		return func(bool) {
			s := openStreamSession(p.T, p.west.Cluster, p.west.Machines[1])
			defer s.Close()
			if got := s.do(sc.QueryOffset, "reader", "events").Uint64(); got != 7 {
				p.Errorf("the stored offset is %d, want 7", got)
			}
			s.do(sc.DeclarePublisher, uint8(0), "p", "events")
			s.expectSequence(entries)
			before := len(p.contents(p.west, "")["events"])
			s.publish(entries) // a resend
			s.publish(entries + 2)
			if after := len(p.contents(p.west, "")["events"]); after != before+1 {
				p.Fatalf("a resend and a new entry took the stream from %d to %d entries", before, after)
			}
			if got := s.replay(entries + 1); !slices.Equal(got[:entries], want) {
				p.Errorf("the new primary replays\n%v, want\n%v", got, want)
			}
		}
	})
}

func TestAPromotionKeepsMQTTSessionsAndRetainedMessages(t *testing.T) {
	acrossPromotions(t, func(p pairTest, s *Script) func(bool) {
		device := connectMQTT(p.T, p.east.Cluster, 0, mc.Persistent("device"), "CONNACK")
		device.exchange(mc.Subscribe("commands", 1), "SUBACK #1 0x01")
		device.exchange(retainedPublish("cleared", "old"), "PUBACK #1 0x10")
		p.catchUp()
		device.exchange(retainedPublish("cleared", ""), "PUBACK #1 0x10")
		device.exchange(retainedPublish("state", "switched-on"), "PUBACK #1 0x10")
		device.Close()
		time.Sleep(time.Second)
		s.publishIDs("amq.topic", "commands", nil, "before")
		s.AwaitConfirms(time.Second)
		return func(bool) {
			expectRetainedCount(p.T, p.west.Machines[0], "%2F", "switched-on", 1)
			expectRetainedCount(p.T, p.west.Machines[0], "%2F", "cleared", 0)
			s := p.west.client()
			s.publishIDs("amq.topic", "commands", nil, "after")
			s.AwaitConfirms(10 * time.Second)
			p.expectResumedSession("device", "before", "after")
		}
	})
}

func (p pairTest) expectResumedSession(id string, payloads ...string) {
	nc, err := p.west.site.Dial(p.Context(), p.west.site.Nodes[1].MQTT)
	p.check(err)
	defer nc.Close()
	p.check(nc.SetDeadline(time.Now().Add(time.Minute)))
	device := mc.New(nc, packet.V5)
	if connack, err := device.Connect(mc.Persistent(id)); err != nil || !connack.SessionPresent {
		p.Fatalf("the session is not present: %v, error %v", connack, err)
	}
	for _, want := range payloads {
		got, err := device.Next()
		if err != nil || string(got.Payload) != want {
			p.Fatalf("the session receives %v, error %v; want %q", got, err, want)
		}
		p.check(device.Send(mc.Ack(packet.PUBACK, got.ID)))
	}
}

// splitBrain promotes west during a partition, in which east confirms the messages 4 and 5, and west the message 6.
func (p pairTest) splitBrain(s *Script) (heal func()) {
	heal = p.cutLink()
	s.fillQueue("orders", nil, "4")
	p.promote()
	s.fillQueue("orders", nil, "5")
	s.fillQueue("late", nil, "undeclared")
	p.west.client().fillQueue("orders", nil, "6")
	return heal
}

func TestTheOldPrimaryIsFencedAfterAPartitionAndFailsBack(t *testing.T) {
	withStandby(t, func(p pairTest, s *Script) {
		p.splitBrain(s)()
		time.Sleep(5 * time.Second)
		if status := p.status(p.east); status.Role != "fenced" || !s.endedBy(time.Now()) {
			p.Fatalf("5 s after the partition, east reports %s; client closed: %t", promotion.Describe(status), s.endedBy(time.Now()))
		}
		heal := p.cutLink()
		p.east.kill()
		p.check(p.awaitWhole())
		p.expectNoLogin(p.east, "after a restart without its peer")
		heal()

		p.expectQueue(p.east, "orders", "1 2 3 4 5")
		missing := p.contents(p.east, "?unreplicated=true")
		if storedIDs(missing["orders"]) != "4 5" || storedIDs(missing["late"]) != "undeclared" {
			p.Errorf("the unreplicated messages are %+v, want 4 and 5 in orders and one in late", missing)
		}
		request := p.east.site.FollowRequest(p.west.site)
		p.expectRefusal(p.east, "following without overwriting", http.MethodPut, "/api/standby", request, "overwrite")
		p.check(p.east.site.Follow(p.Context(), p.west.site, true))
		p.check(p.east.site.Switchover(p.Context()))
		if got := p.contents(p.east, ""); len(got) != 1 || storedIDs(got["orders"]) != "1 2 3 6" {
			p.Errorf("after failing back, east holds %+v, want only 1, 2, 3 and 6 in orders", got)
		}
	})
}

func TestARestartedOldPrimaryAdmitsNoClient(t *testing.T) {
	withStandby(t, func(p pairTest, s *Script) {
		heal := p.splitBrain(s)
		restart := p.east.kill()
		heal()
		restart()
		p.east.Await(time.Minute, "east is ready", func() bool {
			p.expectNoLogin(p.east, "while it starts")
			return !slices.ContainsFunc(p.east.Machines, func(m *Machine) bool { return m.Node() == nil })
		})
		for began := time.Now(); time.Since(began) < 5*time.Second && !p.Failed(); time.Sleep(250 * time.Millisecond) {
			p.expectNoLogin(p.east, "after its start")
		}
		if status := p.status(p.east); status.Role != "fenced" {
			p.Errorf("5 s after its start, east reports %s", promotion.Describe(status))
		}
	})
}
