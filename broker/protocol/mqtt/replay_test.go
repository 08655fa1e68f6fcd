package mqtt

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/budget"
	mc "github.com/warrenmq/warren/test/mqttclient"
)

// runReplay runs a test at cluster level 4, and checks that its replays return their memory.
func runReplay(t *testing.T, test func(*testing.T, *rig)) {
	run(t, func(t *testing.T, r *rig) {
		r.withFlows(level.Fourth)
		r.coreCfg.Memory = budget.New(64 << 20)
		test(t, r)
		r.stop()
		if held, updates := r.replayBytes(), len(r.server.unrouted.latest)+len(r.server.unrouted.replaced); held != 0 || updates != 0 {
			t.Errorf("%d bytes and %d unrouted updates are left", held, updates)
		}
	})
}

func (r *rig) replayBytes() int64 { return r.coreCfg.Memory.Status().Uses[budget.Replaying].Bytes }

// retain stores a message without routing it.
func (r *rig) retain(topic, payload string, qos uint8) {
	must(r.cluster.Store.Apply(r.t.Context(), mqttstate.Retain{VHost: "/", Message: mqttstate.Message{Topic: topic, QoS: qos, Payload: []byte(payload)}}))
}

// hookedReader calls a function after each read.
type hookedReader struct {
	mqttstate.StateReader
	after func() error
}

func (h hookedReader) ReadRetained(ctx context.Context, q mqttstate.RetainedQuery) (mqttstate.RetainedPage, error) {
	page, err := h.StateReader.ReadRetained(ctx, q)
	return page, errors.Join(err, h.after())
}

func (r *rig) afterEachRead(after func() error) {
	r.cluster.Retained = hookedReader{mqttstate.StateReader{Store: r.cluster.Store, Now: time.Now}, after}
}

// expectValues acknowledges QoS 1 messages until none arrives, and checks the payloads. An asterisk marks the retain flag.
func (c *client) expectValues(want string) {
	c.t.Helper()
	var got []string
	for time.Sleep(5 * time.Second); len(c.packets) > 0; {
		p := c.next()
		if p.Type == packet.PUBLISH {
			got = append(got, string(p.Payload)+map[bool]string{true: "*"}[p.Retain])
		}
		if p.QoS == 1 {
			c.send(mc.Ack(packet.PUBACK, p.ID))
		}
	}
	if strings.Join(got, " ") != want {
		c.t.Errorf("got %v, want [%s]", got, want)
	}
}

func forEachSubscriberKind(t *testing.T, test func(*rig, packet.Connect, packet.Options)) {
	for _, connect := range []packet.Connect{mc.Clean("clean"), mc.Persistent("persistent")} {
		for qos := range packet.Options(2) {
			t.Run(fmt.Sprint(connect.ClientID, qos), func(t *testing.T) {
				runReplay(t, func(_ *testing.T, r *rig) { test(r, connect, qos) })
			})
		}
	}
}

func TestUpdateAfterTheReadReplacesTheRetainedMessage(t *testing.T) {
	forEachSubscriberKind(t, func(r *rig, connect packet.Connect, qos packet.Options) {
		updated := make(chan error)
		r.afterEachRead(func() error { return <-updated })
		r.retain("a", "old", 1)
		r.retain("b", "cleared", 1)
		c := r.connect(v5, connect).send(mc.Subscribe("#", qos))
		r.publish(retained(mc.Publish(1, "b", "", 1)), retained(mc.Publish(1, "a", "new", 1)))
		close(updated)
		c.expectValues(" new new*")
	})
}

// The newer value stands for one that the device has published through another node after a reconnect.
func TestLateLiveMessageDoesNotReplaceANewerRetainedMessage(t *testing.T) {
	forEachSubscriberKind(t, func(r *rig, connect packet.Connect, qos packet.Options) {
		routed, read := make(chan error), make(chan error)
		r.OnPublish = func(context.Context, *queue.Message) error { return <-routed }
		r.afterEachRead(func() error { return <-read })
		r.bindQueue("first")
		r.connect(v5, mc.Clean("device")).send(retained(mc.Publish(1, "first", "x", 1)), retained(mc.Publish(2, "a", "old", 1)))
		r.retain("a", "new", 1)
		c := r.subscriber(v5, connect, "a", qos)
		close(routed)
		synctest.Wait()
		close(read)
		c.expectValues("old new*")
	})
}

func TestReplayWaitsForValuesThatAreStoredButNotRouted(t *testing.T) {
	forEachSubscriberKind(t, func(r *rig, connect packet.Connect, qos packet.Options) {
		routed := make(chan error)
		r.OnPublish = func(context.Context, *queue.Message) error { return <-routed }
		r.bindQueue("first")
		r.connect(v5, mc.Clean("device")).send(
			retained(mc.Publish(0, "first", "x", 0)), retained(mc.Publish(0, "a", "1", 0)), retained(mc.Publish(1, "a", "2", 1)))
		c := r.subscriber(v5, connect, "a", qos)
		c.expectOnly()
		close(routed)
		if p := c.next(); string(p.Payload) != "1" {
			r.t.Errorf("the first message is %v", p)
		}
	})
}

func TestReplayWaitsForAStuckPublisherWhileLiveMessagesContinue(t *testing.T) {
	forEachSubscriberKind(t, func(r *rig, connect packet.Connect, qos packet.Options) {
		routed, latestRouted := make(chan error), make(chan error)
		r.OnPublish = func(_ context.Context, m *queue.Message) error {
			switch string(m.Body) {
			case "stuck":
				return <-routed
			case "2":
				return <-latestRouted
			}
			return nil
		}
		r.bindQueue("first")
		r.connect(v5, mc.Clean("device")).send(
			retained(mc.Publish(1, "first", "stuck", 1)), retained(mc.Publish(2, "t/a", "1", 1)), retained(mc.Publish(3, "t/a", "2", 1)))
		time.Sleep(2 * time.Minute)
		c := r.subscriber(v5, connect, "t/+", qos)
		r.publish(mc.Publish(1, "t/b", "live", 1))
		c.expectValues("live")
		time.Sleep(2 * time.Minute)
		c.expectValues("")
		if held := r.replayBytes(); held != 0 {
			r.t.Errorf("the waiting replay holds %d bytes", held)
		}
		// The replay waits for the replaced value, but not for the latest one.
		close(routed)
		c.expectValues("1 2*")
		close(latestRouted)
		c.expectValues("2")
	})
}

// unchangedReader reports the same store version for every read.
type unchangedReader struct{ mqttstate.StateReader }

func (u unchangedReader) ReadRetained(ctx context.Context, q mqttstate.RetainedQuery) (mqttstate.RetainedPage, error) {
	page, err := u.StateReader.ReadRetained(ctx, q)
	page.Version, page.Newest = 1, 1
	return page, err
}

func TestReplayDoesNotWaitForUpdatesThatFollowItsRead(t *testing.T) {
	runReplay(t, func(t *testing.T, r *rig) {
		r.cluster.Retained = unchangedReader{mqttstate.StateReader{Store: r.cluster.Store, Now: time.Now}}
		var other Server
		r.cluster.AwaitRouted = other.AwaitRouted
		update := func() *unroutedUpdate { return other.unrouted.add(topicKey{"/", "a"}) }
		first, second := update(), update()
		r.retain("a", "2", 0)
		c := r.subscriber(v5, mc.Clean("c"), "a", 0)
		c.expectValues("")
		update()
		update()
		first.finish()
		second.finish()
		c.expectValues("2*")
	})
}

func TestReplayFinishesBehindAPublisherThatIsAlwaysLate(t *testing.T) {
	runReplay(t, func(t *testing.T, r *rig) {
		const delay = 20 * time.Second
		r.cluster.AwaitRouted = func(_ context.Context, _ string, _ []string, minAge time.Duration) bool {
			time.Sleep(routedTimeout)
			r.retain("a", "new", 0)
			return minAge > delay
		}
		r.retain("a", "old", 0)
		c := r.subscriber(v5, mc.Clean("c"), "a", 0)
		time.Sleep(delay * 3 / 2)
		c.expectValues("") // the second read has found a newer value, which needs its own wait
		time.Sleep(3 * delay)
		c.expectValues("new*")
	})
}

func TestUnsubscribeEndsTheWaitForAStuckPublisher(t *testing.T) {
	runReplay(t, func(t *testing.T, r *rig) {
		r.cluster.AwaitRouted = func(_ context.Context, _ string, filters []string, _ time.Duration) bool {
			time.Sleep(routedTimeout)
			return filters[0] != "a"
		}
		r.retain("a", "1", 0)
		r.retain("b", "2", 0)
		c := r.subscriber(v5, mc.Clean("c"), "a", 0)
		c.send(mc.Subscribe("b", 0), mc.Unsubscribe("a"))
		c.expectValues("2*")
	})
}

func TestBacklogPrecedesTheReplayAndDoesNotReplaceIt(t *testing.T) {
	runReplay(t, func(t *testing.T, r *rig) {
		r.cfg.Prefetch = 1
		c := r.subscriber(v5, mc.Persistent("c"), "a", 1)
		for i := range 5 {
			r.publish(retained(mc.Publish(1, "a", fmt.Sprint(i), 1)))
		}
		r.retain("a", "5", 1)
		c.send(mc.Subscribe("a", 1))
		c.expectValues("0 1 2 3 4 5*")
	})
}

func TestReplayFollowsTheClientAcrossReconnects(t *testing.T) {
	runReplay(t, func(t *testing.T, r *rig) {
		const n = 2*journaledPageMessages + 1
		for i := range n {
			r.retain(fmt.Sprintf("%03d", i), "x", 1)
		}
		c := r.subscriber(v5, mc.Persistent("c"), "#", 1)
		if queued, held := r.stored(mqttstate.QueueName("c")), r.replayBytes(); queued != 0 || held == 0 || held > pageBytes {
			t.Errorf("the queue has %d messages, and the replay holds %d bytes", queued, held)
		}
		for i := range n {
			p := c.next()
			if i%50 == 0 {
				c.drop()
				p.Dup = true
				c = r.open(v5, mc.Persistent("c"), "CONNACK present", p.String())
			}
			if string(p.Topic) != fmt.Sprintf("%03d", i) {
				t.Fatalf("message %d is %v", i, p)
			}
			c.send(mc.Ack(packet.PUBACK, p.ID))
		}
		c.expectOnly()
		if notes := r.record("c").Replay; len(notes) > 0 {
			t.Errorf("%d notes are left", len(notes))
		}
	})
}

func TestQoS2ReplayResumesAtEachStep(t *testing.T) {
	for _, restore := range []bool{false, true} {
		runReplay(t, func(t *testing.T, r *rig) {
			r.coreCfg.Alarms = make(alarm) // an alarm does not lower the QoS
			for _, topic := range []string{"a", "b", "c", "d"} {
				r.retain(topic, "x", 2)
			}
			c := r.subscriber(v5, mc.Persistent("c"), "#", 2)
			c.send(mc.Ack(packet.PUBREC, 49153), mc.Ack(packet.PUBREC, 49154)).send(mc.Ack(packet.PUBCOMP, 49153)).drop()
			if s := r.record("c"); restore {
				must(r.cluster.Store.Apply(t.Context(), mqttstate.RestoreSession{Key: s.Key, Expiry: 60, HasQueue: true, Overwrite: true, Exchanges: s.Exchanges()}))
			}
			c = r.open(v5, mc.Persistent("c"), "CONNACK present", "PUBREL #49154", "PUBLISH #49155 c=x q2 dup retain", "PUBLISH #49156 d=x q2 dup retain")
			c.send(mc.Ack(packet.PUBCOMP, 49154), mc.Ack(packet.PUBREC, 49155)).drop()
			r.retain("d", "y", 2)
			r.open(v5, mc.Persistent("c"), "CONNACK present").expectOnly("PUBREL #49155", "PUBREL #49156", "PUBLISH #49153 d=y q2 retain")
		})
	}
}

func TestResentRetainedMessageKeepsItsPositionAmongLiveMessages(t *testing.T) {
	runReplay(t, func(t *testing.T, r *rig) {
		r.retain("b", "2", 1)
		c := r.subscriber(v5, mc.Persistent("c"), "a", 1)
		r.publish(mc.Publish(1, "a", "1", 1))
		c.send(mc.Subscribe("b", 1))
		r.publish(mc.Publish(1, "a", "3", 1))
		c.drop()
		r.open(v5, mc.Persistent("c"), "CONNACK present").expectValues("1 2* 3")
	})
}

func TestUnsubscribeEndsAReplay(t *testing.T) {
	runReplay(t, func(t *testing.T, r *rig) {
		r.cfg.Prefetch = 1
		for i := range journaledPageMessages + 1 {
			r.retain(fmt.Sprint(i), "x", 1)
		}
		c := r.subscriber(v5, mc.Persistent("c"), "#", 1)
		c.send(&packet.Subscribe{Type: packet.UNSUBSCRIBE, ID: 1, Filters: []packet.Filter{{Filter: "#"}}}).expectValues("x*")
		r.open(v5, mc.Persistent("c"), "CONNACK present").expectOnly()
	})
}

func TestLiveMessagesContinueWhileAReplayWaits(t *testing.T) {
	runReplay(t, func(t *testing.T, r *rig) {
		var available atomic.Bool
		r.afterEachRead(func() error {
			if available.Load() {
				return nil
			}
			return mqttstate.ErrUnavailable
		})
		large := strings.Repeat("x", 2*pageBytes)
		r.retain("a", large, 1)
		other := r.coreCfg.Memory.Account(budget.Replaying, "/")
		other.Charge(60 << 20)
		c := r.subscriber(v5, mc.Persistent("c"), "#", 1)
		for _, endWait := range []func(){other.Close, func() { available.Store(true) }} {
			r.publish(mc.Publish(1, "b", "live", 1))
			c.expectValues("live")
			endWait()
		}
		c.expectValues(large + "*")
	})
}

func TestFiltersOfOnePacketShareTheirCommits(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		const commit = time.Second
		r.OnApply = func(context.Context, topology.Command) error {
			time.Sleep(commit)
			return nil
		}
		p := &packet.Subscribe{ID: 1}
		for i := range 20 {
			p.Filters = append(p.Filters, packet.Filter{Filter: fmt.Sprint(i)}, packet.Filter{Filter: fmt.Sprint("$share/g/", i)})
		}
		p.Filters = append(p.Filters, p.Filters[0])
		c, began := r.connect(v5, mc.Persistent("c")), time.Now()
		p.Type = packet.SUBSCRIBE
		c.send(p).expect("SUBACK #1" + strings.Repeat(" 0x00", 41))
		bound := len(r.bindings())
		r.OnApply = func(_ context.Context, c topology.Command) error {
			if _, ok := c.(topology.Unbind); ok {
				time.Sleep(commit)
			}
			return nil
		}
		p.Type = packet.UNSUBSCRIBE
		c.send(p).expect("UNSUBACK #1" + strings.Repeat(" 0x00", 40) + " 0x11")
		if commits := time.Since(began) / commit; commits > 4 || bound != 40 || len(r.bindings()) != 0 {
			t.Errorf("%d bindings took %d commits in a row, and %v are left", bound, commits, r.bindings())
		}
	})
}

func TestSubscriptionThatDoesNotFitKeepsTheConnection(t *testing.T) {
	forEachSubscriberKind(t, func(r *rig, connect packet.Connect, qos packet.Options) {
		r.OnApply = func(_ context.Context, c topology.Command) error {
			if b, ok := c.(topology.Bind); ok && b.Binding.RoutingKey == "refused" {
				return &topology.Error{Kind: errors.Join(topology.ErrPreconditionFailed, budget.ErrFull), Text: "not enough memory"}
			}
			return nil
		}
		c := r.connect(v5, connect)
		c.send(mc.Subscribe("refused", qos)).expect("SUBACK #1 0x97")
		c.subscribe("a", qos)
	})
}

func TestFeedSubscriptionsAreChargedToTheBudget(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.coreCfg.Memory = budget.New(256 << 10)
		p := &packet.Subscribe{Type: packet.SUBSCRIBE, ID: 1}
		for i := range 400 {
			p.Filters = append(p.Filters, packet.Filter{Filter: fmt.Sprint("a/", i)})
		}
		charged := func() int64 { return r.coreCfg.Memory.Status().Uses[budget.Connections].Bytes }
		c := r.connect(v5, mc.Clean("c"))
		before := charged()
		if reasons := c.send(p).next().Reasons; reasons[0] != packet.Success || reasons[399] != packet.QuotaExceeded {
			t.Errorf("SUBACK has %v", reasons)
		}
		p.Type = packet.UNSUBSCRIBE
		c.send(p).next()
		if charged() != before {
			t.Errorf("%d bytes are charged, want %d", charged(), before)
		}
	})
}

func TestSubscriptionMissesTheClientsEarlierPublish(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.subscriber(v5, mc.Clean("watcher"), "a", 0)
		for range 10 {
			c := r.connect(v5, mc.Clean(""))
			c.send(retained(mc.Publish(0, "a", "x", 0)), mc.Subscribe("a", packet.NoRetained)).expectOnly("SUBACK #1 0x00")
			c.Close()
			synctest.Wait()
		}
	})
}

func FuzzReplayNote(f *testing.F) {
	f.Add((&replayNote{kind: noteSearch, filter: "#"}).encode())
	f.Add((&replayNote{kind: noteSent, options: 2, subscriptionID: 7, filter: "a/+", topic: "a/b", packetID: queueIDs + 1, after: 3, digest: 4}).encode())
	f.Fuzz(func(t *testing.T, data string) {
		n, err := decodeNote(mqttstate.ReplayNote{Number: 1, Data: data})
		if err == nil && n.encode() != data {
			t.Fatalf("%q came back as %q", data, n.encode())
		}
	})
}

// deliveryTraces is a firehose that records deliveries.
type deliveryTraces chan string

func (deliveryTraces) Wants(string) bool                                      { return true }
func (deliveryTraces) Published(*core.Info, uint16, *queue.Message, []string) {}
func (d deliveryTraces) Delivered(_ *core.Info, _ uint16, m *queue.Message, queue string, redelivered bool) {
	d <- fmt.Sprintf("%s %s=%s %v", queue, m.RoutingKey, m.Body, redelivered)
}

func TestReplayToAPersistentSessionIsTraced(t *testing.T) {
	runReplay(t, func(t *testing.T, r *rig) {
		traces := make(deliveryTraces, 8)
		r.coreCfg.Firehose = traces
		r.retain("a/0", "x", 0)
		r.retain("a/1", "y", 1)
		c := r.subscriber(v5, mc.Persistent("c"), "#", 1)
		c.next()
		c.next()
		c.drop()
		r.open(v5, mc.Persistent("c"), "CONNACK present").expectValues("y*")
		if len(traces) != 2 {
			t.Fatalf("%d deliveries were traced, want 2", len(traces))
		}
		for _, redelivered := range []string{"false", "true"} {
			got, want := <-traces, mqttstate.QueueName("c")+" a.1=y "+redelivered
			if got != want {
				t.Errorf("trace %q, want %q", got, want)
			}
		}
	})
}
