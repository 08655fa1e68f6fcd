package mqtt

import (
	"context"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/queue"
	mc "github.com/warrenmq/warren/test/mqttclient"
)

// delayOldValues stores "old1" and "old2" on topic a, and then "new", as if the device had moved to another node. Each call of the result
// routes one old value.
func (r *rig) delayOldValues() (routeNext func()) {
	gates := map[string]chan error{"first": make(chan error), "old2": make(chan error)}
	r.OnPublish = func(_ context.Context, m *queue.Message) error {
		if gate := gates[string(m.Body)]; gate != nil {
			return <-gate
		}
		return nil
	}
	r.bindQueue("first")
	r.connect(v5, mc.Clean("device")).send(
		retained(mc.Publish(1, "first", "first", 1)), retained(mc.Publish(2, "a", "old1", 1)), retained(mc.Publish(3, "a", "old2", 1)))
	r.retain("a", "new", 1)
	order := []string{"first", "old2"}
	return func() {
		if len(order) > 0 {
			close(gates[order[0]])
			order = order[1:]
			time.Sleep(time.Millisecond)
		}
	}
}

func TestLateLiveMessagesDoNotReplaceAnyRead(t *testing.T) {
	forEachSubscriberKind(t, func(r *rig, connect packet.Connect, qos packet.Options) {
		var routeNext func()
		r.afterEachRead(func() error {
			routeNext()
			return nil
		})
		routeNext = r.delayOldValues()
		r.subscriber(v5, connect, "a", qos).expectValues("old1 old2 new*")
	})
}

func TestLateLiveMessageDoesNotReplaceAPageThatWaitsForTheClient(t *testing.T) {
	runReplay(t, func(t *testing.T, r *rig) {
		r.cfg.Prefetch = 1
		routeNext := r.delayOldValues()
		r.subscriber(v5, mc.Clean("watcher"), "a", 0) // binds the feed before the old values are routed
		routeNext()
		r.retain("x/1", "x", 1)
		r.retain("x/2", "y", 1)
		c := r.connect(v5, mc.Clean("c"))
		c.send(&packet.Subscribe{Type: packet.SUBSCRIBE, ID: 1, Filters: []packet.Filter{{Filter: "x/+", Options: 1}, {Filter: "a"}}})
		time.Sleep(time.Second)
		routeNext()
		c.expectValues("x* old2 y* new*")
	})
}

// The late message arrives after the client has received the stored value live.
func TestLateLiveMessageDoesNotReplaceAValueThatWasSentLive(t *testing.T) {
	forEachSubscriberKind(t, func(r *rig, connect packet.Connect, qos packet.Options) {
		read := make(chan error)
		r.afterEachRead(func() error { return <-read })
		routeNext := r.delayOldValues()
		c := r.subscriber(v5, connect, "a", qos)
		routeNext()
		r.publish(retained(mc.Publish(1, "a", "new", 1)))
		routeNext()
		close(read)
		c.expectValues("old1 new old2 new*")
	})
}

func TestBusyPublisherDoesNotStarveAReplay(t *testing.T) {
	for _, wait := range []time.Duration{10 * time.Millisecond, 3 * routedTimeout} {
		for _, period := range []time.Duration{wait / 30, wait / 3} {
			forEachSubscriberKind(t, func(r *rig, connect packet.Connect, qos packet.Options) {
				r.afterEachRead(func() error {
					time.Sleep(time.Millisecond)
					return nil
				})
				r.cluster.AwaitRouted = func(_ context.Context, _ string, _ []string, minAge time.Duration) bool {
					time.Sleep(min(wait, routedTimeout))
					return wait < routedTimeout || minAge > wait
				}
				topics := []string{"a", "b", "c"}
				for _, topic := range topics {
					r.retain(topic, "0", 1)
				}
				publisher, c := r.connect(v5, mc.Clean("device")), r.connect(v5, connect).send(mc.Subscribe("#", qos))
				last, replayed := map[string]int{}, map[string]bool{}
				for i := 1; len(replayed) < len(topics); i++ {
					if i > 1000 {
						r.t.Fatalf("only %v were replayed", replayed)
					}
					publisher.send(retained(mc.Publish(1, topics[i%len(topics)], strconv.Itoa(i), 1))).next()
					for time.Sleep(period); len(c.packets) > 0; {
						p := c.next()
						if p.Type != packet.PUBLISH {
							continue
						}
						topic, value := string(p.Topic), must(strconv.Atoi(string(p.Payload)))
						if value < last[topic] {
							r.t.Fatalf("got %v after %d", p, last[topic])
						}
						last[topic] = value
						if p.Retain {
							replayed[topic] = true
						}
						if p.QoS == 1 {
							c.send(mc.Ack(packet.PUBACK, p.ID))
						}
					}
				}
			})
		}
	}
}

func TestLookupThatDoesNotFitItsPageMovesToTheNext(t *testing.T) {
	forEachSubscriberKind(t, func(r *rig, connect packet.Connect, qos packet.Options) {
		updated := make(chan error)
		r.afterEachRead(func() error { return <-updated })
		r.retain("a", "old", 1)
		r.retain("b", "old", 1)
		c := r.subscriber(v5, connect, "#", qos)
		a, b := strings.Repeat("a", 40<<10), strings.Repeat("b", 40<<10)
		r.publish(retained(mc.Publish(1, "a", a, 1)), retained(mc.Publish(1, "b", b, 1)))
		close(updated)
		c.expectValues(a + " " + b + " " + a + "* " + b + "*")
	})
}

// Every read finds a value that never arrives live, as if a full queue had refused it.
func TestReplayEndsIfEveryLookupIsOvertaken(t *testing.T) {
	forEachSubscriberKind(t, func(r *rig, connect packet.Connect, qos packet.Options) {
		read := make(chan error)
		defer close(read)
		r.afterEachRead(func() error { return <-read })
		r.retain("a", "refused", 1)
		r.retain("b", "later", 1)
		c := r.subscriber(v5, connect, "a", qos)
		for _, value := range []string{"1", "2", "3", "longer than the stored value"} {
			r.publish(retained(mc.Publish(1, "a", value, 1)))
			r.retain("a", "refused", 1)
			read <- nil
			time.Sleep(time.Millisecond)
		}
		c.expectValues("1 2 3 longer than the stored value longer than the stored value*")
		c.send(mc.Subscribe("b", qos))
		read <- nil
		c.expectValues("later*")
	})
}

func TestLookupThatWasSentEarlyIsNotRepeated(t *testing.T) {
	runReplay(t, func(t *testing.T, r *rig) {
		var reads atomic.Int32
		updated := make(chan error)
		r.afterEachRead(func() error {
			reads.Add(1)
			return <-updated
		})
		r.cluster.AwaitRouted = func(_ context.Context, _ string, _ []string, minAge time.Duration) bool {
			if reads.Load() != 2 || minAge > 5*firstHoldLimit { // only the first lookup waits, until its page is released
				return true
			}
			time.Sleep(routedTimeout)
			return false
		}
		r.retain("a", "old", 1)
		c := r.subscriber(v5, mc.Clean("c"), "a", 0)
		r.publish(retained(mc.Publish(1, "a", "1", 1)))
		close(updated)
		time.Sleep(time.Millisecond)
		r.publish(retained(mc.Publish(1, "a", "2", 1)))
		time.Sleep(time.Minute)
		c.expectValues("1 1* 2")
	})
}
