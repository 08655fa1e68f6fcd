//go:build system

package sim

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/internal/standby"
	mc "github.com/warrenmq/warren/test/mqttclient"
)

// withSingleNodes calls f with two running clusters of one node that are not paired yet. The changes apply before the nodes start.
func withSingleNodes(t *testing.T, f func(pairTest), changes ...func(*regions)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := pairTest{t, newRegions(t, 1, 1)}
		defer p.close(*seed != 0)
		p.east.Machines, p.east.site.Nodes, p.east.groupsPerNode = p.east.Machines[:1], p.east.site.Nodes[:1], p.west.groupsPerNode
		p.east.limits, p.west.limits = shortLogs, shortLogs
		for _, change := range changes {
			change(p.regions)
		}
		p.check(p.awaitWhole())
		p.check(p.east.site.AddLinkUser(t.Context()))
		f(p)
	})
}

// followWithShift makes west a standby that has had queues of its own, so that its queue IDs differ from those of east.
func (p pairTest) followWithShift() {
	p.Helper()
	s := p.west.client()
	for i := range 7 {
		s.fillQueue(fmt.Sprint("earlier-", i), nil, "overwritten")
	}
	s.Abort()
	p.east.client().fillQueue("shifted", nil)
	p.check(p.west.site.Follow(p.Context(), p.east.site, true))
	id := func(c region) uint64 {
		queues := c.Machines[0].Node().Status().Queues
		return queues[slices.IndexFunc(queues, func(q control.Queue) bool { return q.Name == "shifted" })].ID
	}
	if id(p.east) == id(p.west) {
		p.Fatal("the queue IDs are not shifted")
	}
}

// switchTo switches over, and waits until the old primary follows.
func (p pairTest) switchTo(next, old region) {
	p.Helper()
	p.check(next.site.Switchover(p.Context()))
	p.check(old.site.CatchUp(p.Context()))
}

func (p pairTest) awaitState(c region, want standby.Condition) {
	p.Helper()
	p.check(c.site.Await(p.Context(), "is "+string(want), func(s standby.Status) bool { return s.State == want }))
}

// shovelSources are the queues that two shovels read. Each shovel has the name of its source, and moves to that name with "-moved".
var shovelSources = map[string]wire.Table{"stream": {"x-queue-type": "stream"}, "queue": nil}

func (p pairTest) feedShovels(c region, first, last int) {
	s := c.client()
	defer s.Abort()
	for name, arguments := range shovelSources {
		s.fillQueue(name, arguments, numbers(first, last)...)
	}
}

// startShovels lets the shovels on east move the messages 1 to 3, and waits until west has their checkpoints.
func (p pairTest) startShovels() {
	p.feedShovels(p.east, 1, 3)
	for name, keys := range map[string]string{"stream": `,"src-consumer-args":{"x-stream-offset":"first"}`, "queue": ""} {
		p.east.change(p.east.Machines[0], http.MethodPut, "/api/parameters/shovel/%2F/"+name, fmt.Sprintf(
			`{"value":{"src-uri":"amqp://","src-queue":%q,"dest-uri":"amqp://","dest-queue":"%s-moved"%s}}`, name, name, keys))
	}
	p.expectShoveled(p.east, 3)
	p.catchUp()
}

func (p pairTest) shovelsIn(c region, state string) int {
	var list []shovelStatus
	p.check(c.site.JSON(p.Context(), 0, http.MethodGet, "/api/shovels", nil, &list))
	return len(slices.DeleteFunc(list, func(s shovelStatus) bool { return s.State != state }))
}

// expectShoveled gives the shovels time to run, and checks that each has moved the messages from 1 to last exactly once.
func (p pairTest) expectShoveled(c region, last int) {
	p.Helper()
	time.Sleep(10 * time.Second)
	for name := range shovelSources {
		p.expectQueue(c, name+"-moved", strings.Join(numbers(1, last), " "))
	}
}

func TestShovelsRunOnlyOnThePrimaryAndContinueAfterASwitchover(t *testing.T) {
	for name, follow := range map[string]func(pairTest){"new standby": pairTest.follow, "shifted IDs": pairTest.followWithShift} {
		t.Run(name, func(t *testing.T) {
			withSingleNodes(t, func(p pairTest) {
				follow(p)
				p.startShovels()
				primary, other := p.east, p.west
				for last := 3; last < 9; last += 3 { // there and back
					p.expectShoveled(other, last)
					if here, there := p.shovelsIn(primary, "running"), p.shovelsIn(other, "running"); here != 2 || there != 0 {
						p.Errorf("%d shovels run on the primary and %d on the standby, want 2 and 0", here, there)
					}
					primary, other = other, primary
					p.check(primary.site.Switchover(p.Context()))
					p.feedShovels(primary, last+1, last+3)
					p.expectShoveled(primary, last+3)
				}
			})
		})
	}
}

func TestAForcedPromotionPausesShovelsUntilTheyAreResumed(t *testing.T) {
	withSingleNodes(t, func(p pairTest) {
		p.followWithShift()
		p.startShovels()
		p.east.kill()
		p.promote()
		p.feedShovels(p.west, 4, 6)
		p.expectShoveled(p.west, 3)
		if n := p.shovelsIn(p.west, "paused"); n != 2 {
			p.Errorf("%d shovels are paused, want 2", n)
		}
		for name := range shovelSources {
			p.west.change(p.west.Machines[0], http.MethodPut, "/api/shovels/vhost/%2F/"+name+"/resume", "")
		}
		p.expectShoveled(p.west, 6)
	})
}

// abortSwitchover keeps east closed for the given time, and then aborts the attempt.
func (p pairTest) abortSwitchover(closedFor time.Duration) {
	result := make(chan error, 1)
	go func() {
		result <- p.west.site.JSON(p.Context(), 0, http.MethodPost, "/api/standby/switchover", standby.SwitchoverRequest{}, nil)
	}()
	p.east.pollPeriod = 5 * time.Millisecond // less than the link's latency
	p.east.Await(10*time.Second, "east closes", func() bool {
		var status standby.Status
		p.check(json.Unmarshal(p.east.Machines[0].request(http.MethodGet, "/api/standby", "").Body.Bytes(), &status))
		return !status.Serving
	})
	heal := p.cutLink()
	time.Sleep(closedFor)
	p.check(p.west.site.JSON(p.Context(), 0, http.MethodDelete, "/api/standby/switchover", nil, nil))
	heal()
	if <-result == nil {
		p.Fatal("the aborted switchover has succeeded")
	}
	p.check(p.east.site.Await(p.Context(), "serves", func(s standby.Status) bool { return s.Serving }))
}

func TestASwitchoverDisconnectsClientsWithoutSideEffects(t *testing.T) {
	const expires = 30 * time.Second
	for name, aborted := range map[string]bool{"completed": false, "aborted": true} {
		t.Run(name, func(t *testing.T) {
			withSingleNodes(t, func(p pairTest) {
				p.follow()
				s := p.east.client()
				s.Must(&wire.QueueDeclare{Queue: "auto", Durable: true, AutoDelete: true})
				s.Must(&wire.QueueDeclare{Queue: "wills", Durable: true},
					&wire.QueueBind{Queue: "wills", Exchange: "amq.topic", RoutingKey: "#"})
				s.PublishTo("auto", "1", "2", "3")
				s.fillQueue("expires", wire.Table{"x-expires": expires.Milliseconds()}, "4")
				s.Must(&wire.BasicConsume{Queue: "auto", ConsumerTag: "a"})
				s.Deliveries(3, time.Second)
				s.Must(&wire.BasicConsume{Queue: "expires", ConsumerTag: "e"})
				connect := mc.Persistent("device")
				connect.Will = &packet.Will{Topic: "status", QoS: 1, Payload: []byte("gone")}
				defer connectMQTT(p.T, p.east.Cluster, 0, connect, "CONNACK").Close()
				time.Sleep(expires + 5*time.Second) // only its consumer keeps the queue
				if stats := mqttStats(p.east.Machines[0]); stats.Connected != 1 {
					p.Fatalf("the device is not connected: %+v", stats)
				}

				p.check(s.Send(&wire.BasicAck{DeliveryTag: 2, Multiple: true}))
				primary := p.east
				if aborted {
					p.abortSwitchover(expires + 5*time.Second)
				} else {
					primary = p.west
					p.switchTo(p.west, p.east)
				}
				time.Sleep(expires / 2)
				for _, c := range []region{p.east, p.west} {
					p.expectQueue(c, "auto", "3")
					p.expectQueue(c, "expires", "4")
					p.expectQueue(c, "wills", "")
				}

				s = primary.client()
				s.Must(&wire.BasicConsume{Queue: "auto", ConsumerTag: "a"})
				if got := s.Deliveries(2, time.Second); got != "3*" {
					p.Errorf("the primary delivers %q, want only 3 as a redelivery", got)
				}
				s.Must(&wire.BasicCancel{ConsumerTag: "a"})
				time.Sleep(expires)
				left := p.contents(primary, "")
				for _, queue := range []string{"auto", "expires"} {
					if _, exists := left[queue]; exists {
						p.Errorf("the unused queue %s is not deleted", queue)
					}
				}
			})
		})
	}
}

func TestUnfinishedQoS2HandshakesContinueAfterASwitchover(t *testing.T) {
	withSingleNodes(t, func(p pairTest) {
		p.followWithShift()
		connect := func(c region, id, connack string) mqttScript {
			return connectMQTT(p.T, c.Cluster, 0, mc.Persistent(id), connack)
		}
		subscriber, publisher := connect(p.east, "s", "CONNACK"), connect(p.east, "p", "CONNACK")
		subscriber.exchange(mc.Subscribe("t", 2), "SUBACK #1 0x02")
		first, second := mc.Publish(1, "t", "first", 2), mc.Publish(2, "t", "second", 2)
		publisher.exchange(first, "PUBREC #1")
		subscriber.exchange(nil, "PUBLISH #1 t=first q2")
		subscriber.exchange(mc.Ack(packet.PUBREC, 1), "PUBREL #1")
		publisher.exchange(second, "PUBREC #2")
		subscriber.exchange(nil, "PUBLISH #2 t=second q2")
		defer subscriber.Close()
		defer publisher.Close()

		for _, c := range [][2]region{{p.west, p.east}, {p.east, p.west}, {p.west, p.east}} {
			p.switchTo(c[0], c[1])
			publisher, first.Dup, second.Dup = connect(c[0], "p", "CONNACK present"), true, true
			defer publisher.Close()
			publisher.exchange(first, "PUBREC #1")
			publisher.exchange(second, "PUBREC #2")
			subscriber = connect(c[0], "s", "CONNACK present")
			defer subscriber.Close()
			subscriber.exchange(nil, "PUBREL #1", "PUBLISH #2 t=second q2 dup")
		}
		subscriber.exchange(mc.Ack(packet.PUBCOMP, 1))
		subscriber.exchange(mc.Ack(packet.PUBREC, 2), "PUBREL #2")
		publisher.exchange(mc.Ack(packet.PUBREL, 1), "PUBCOMP #1")
		publisher.exchange(mc.Publish(1, "t", "third", 2), "PUBREC #1")
		if got, err := subscriber.Next(); err != nil || string(got.Payload) != "third" {
			p.Errorf("the subscriber receives %v, error %v; want the third message", got, err)
		}
	})
}

func TestBothClustersReportACutLinkAsUnhealthy(t *testing.T) {
	withSingleNodes(t, func(p pairTest) {
		expect := func(findings string) {
			for _, c := range []region{p.east, p.west} {
				awaitFindings(p.T, c.Cluster, findings, 0)
			}
		}
		p.east.client().fillQueue("orders", nil, "1")
		p.follow()
		expect("")
		heal := p.cutLink()
		expect("standby_not_following")
		heal()
		p.catchUp()
		expect("")
	})
}
