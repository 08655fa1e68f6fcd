package mqtt

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/mqttstate/memstore"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/queue"
	mc "github.com/warrenmq/warren/test/mqttclient"
)

// memoryFlows is a FlowStore with one queue group's state machine.
type memoryFlows struct {
	meta *memstore.Cluster

	mu      sync.Mutex
	state   *queue.State
	epoch   uint64
	term    uint64
	changes int
	latency time.Duration // delays the responses
	err     error         // error to return after applying a change
}

// withFlows gives the rig a FlowStore, at the given cluster level.
func (r *rig) withFlows(clusterLevel uint64) *memoryFlows {
	f := &memoryFlows{meta: r.state, state: queue.NewState()}
	r.cluster.Flows = f
	r.state.Level.Store(clusterLevel)
	return f
}

// runWithBothStores runs a test with the QoS 2 steps in the meta group, and with them in a queue group.
func runWithBothStores(t *testing.T, test func(*testing.T, *rig)) {
	t.Run("meta group", func(t *testing.T) { run(t, test) })
	for name, clusterLevel := range map[string]uint64{"queue group": level.Fourth, "queue group with digests": level.Seventh} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, r *rig) {
				r.withFlows(clusterLevel)
				test(t, r)
			})
		})
	}
}

func (f *memoryFlows) Enabled() bool { return f.meta.Level.Load() >= level.Fourth }

func (f *memoryFlows) Place(uint64) (uint64, bool) { return 1, true }

func (f *memoryFlows) Submit(_ uint64, c queue.FlowChange, done func(queue.FlowResult, error)) {
	f.locked(func() {
		f.changes++
		commands := []queue.Command{queue.Configure{Queue: max(c.Queue, 1)}, queue.ChangeFlows{Epoch: f.epoch, Changes: queue.FlowChanges{c}}}
		answers, _ := f.state.Apply(queue.Entry{Term: f.term, Commands: commands})
		result, err := answers[1].Flows[0], f.err
		if f.latency == 0 {
			done(result, err)
		} else {
			time.AfterFunc(f.latency, func() { done(result, err) })
		}
	})
}

func (f *memoryFlows) Unfinished(context.Context, uint64) (records []queue.FlowRecord, _ error) {
	f.locked(func() { records = f.state.UnfinishedFlows(queue.ProducerID{}, queue.MaxFlows).Records })
	return records, nil
}

func (f *memoryFlows) locked(do func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	do()
}

// addFlows loads a session's flows from the queue group into record. The record may be nil.
func (r *rig) addFlows(record *mqttstate.Session) *mqttstate.Session {
	if record != nil && record.Flows.Group != 0 {
		for _, stored := range must(r.cluster.Flows.Unfinished(r.t.Context(), record.Flows.Group)) {
			if stored.Producer == record.Producer {
				record.LoadFlows(&stored)
			}
		}
	}
	return record
}

// watchStamps returns a function that checks the bodies and stamp numbers of all messages that were published.
func (r *rig) watchStamps() (expect func(want string)) {
	var got []string
	r.bindQueue("t")
	r.OnPublish = func(_ context.Context, m *queue.Message) error {
		if m.Stamp != nil {
			got = append(got, fmt.Sprintf("%s:%x", m.Body, m.Stamp.Number))
		}
		return nil
	}
	return func(want string) {
		r.t.Helper()
		if strings.Join(got, " ") != want {
			r.t.Errorf("published %v, want %s", got, want)
		}
	}
}

func resent(p *packet.Publish) *packet.Publish {
	p.Dup = true
	return p
}

func TestInFlightQoS2StateMovesToAQueueGroupAtClusterLevel4(t *testing.T) {
	for _, client := range []string{"connected", "offline", "interrupted during the move"} {
		t.Run(client, func(t *testing.T) {
			run(t, func(t *testing.T, r *rig) {
				flows, expectStamps := r.withFlows(level.Third), r.watchStamps()
				c := r.subscriber(v5, mc.Persistent("c"), "out", 2)
				r.publish(mc.Publish(1, "out", "x", 2))
				c.expect("PUBLISH #1 out=x q2")
				c.send(mc.Ack(packet.PUBREC, 1), mc.Publish(5, "t", "a", 2)).expect("PUBREL #1", "PUBREC #5")
				if client == "offline" {
					c.drop()
				}
				r.state.Level.Store(level.Fourth)
				if client == "interrupted during the move" {
					flows.locked(func() { flows.err = leader.ErrUnavailable })
					c.send(mc.Publish(6, "t", "b", 2)).expect("DISCONNECT 0x89", closed)
					flows.locked(func() { flows.err = nil })
				}
				if client != "connected" {
					c = r.open(v5, mc.Persistent("c"), "CONNACK present", "PUBREL #1")
				}
				c.send(mc.Publish(6, "t", "b", 2)).expect("PUBREC #6")

				c = r.open(v5, mc.Persistent("c"), "CONNACK present", "PUBREL #1")
				c.send(resent(mc.Publish(5, "t", "a", 2)), resent(mc.Publish(6, "t", "b", 2))).expect("PUBREC #5", "PUBREC #6")
				c.send(mc.Ack(packet.PUBCOMP, 1), mc.Ack(packet.PUBREL, 5), mc.Ack(packet.PUBREL, 6)).expectOnly("PUBCOMP #5", "PUBCOMP #6")
				expectStamps("a:1 b:2 a:1 b:2")
				if record := r.record("c"); record.Flows.Group == 0 || record.Exchanges() != nil {
					t.Errorf("the flows have not moved or not finished: %+v", record)
				}
			})
		})
	}
}

func TestClaimOnASharedMessageSurvivesTheUpgradeToLevel4(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.withFlows(level.Third)
		winner := r.subscriber(v5, mc.Persistent("winner"), "$share/g/t", 2)
		record, first := r.record("winner"), mqttstate.Delivery{Queue: r.Queue("/", mqttstate.ShareQueueName("g", "t")).ID, Seq: 1}
		must(r.cluster.Store.Apply(t.Context(), mqttstate.Claim{Key: record.Key, Generation: record.Generation, Name: "g", Filter: "t", Delivery: first}))
		winner.drop()
		r.state.Level.Store(level.Fourth)
		other := r.subscriber(v5, mc.Persistent("other"), "$share/g/t", 2)
		r.publish(mc.Publish(1, "t", "claimed", 2), mc.Publish(2, "t", "new", 2))
		other.expectOnly("PUBLISH #1 t=new q2")
		r.open(v5, mc.Persistent("winner"), "CONNACK present").expectOnly("PUBLISH #1 t=claimed q2")
		r.cluster.Store.Read(func(s *mqttstate.State) {
			if s.HasClaim("/", "g", "t", first) {
				t.Error("the claim is still in the meta group")
			}
		})
	})
}

// laggingFlows is the FlowStore of a node that has not learned of the new cluster level yet.
type laggingFlows struct{ *memoryFlows }

func (laggingFlows) Enabled() bool { return false }

func TestLaggingNodeStoresSharedMessageClaimsInTheQueueGroup(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		flows := r.withFlows(level.Fourth)
		r.cluster.Flows = laggingFlows{flows}
		c := r.subscriber(v5, mc.Persistent("c"), "$share/g/t", 2)
		r.publish(mc.Publish(1, "t", "x", 2))
		c.expectOnly("PUBLISH #1 t=x q2")
		flows.locked(func() {
			if flows.changes != 2 {
				t.Errorf("the queue group got %d changes, want a claim and its removal", flows.changes)
			}
		})
	})
}

// removedFlows reports the first message of every shared queue as removed.
type removedFlows struct{ *memoryFlows }

func (f removedFlows) Submit(group uint64, c queue.FlowChange, done func(queue.FlowResult, error)) {
	if c.Action == queue.FlowClaim && c.Seq == 1 {
		done(queue.FlowResult{Status: queue.FlowApplied}, nil)
		return
	}
	f.memoryFlows.Submit(group, c, done)
}

func TestASharedMessageThatHasLeftItsQueueIsNotMovedAgain(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.cluster.Flows = removedFlows{r.withFlows(level.Fourth)}
		c := r.subscriber(v5, mc.Persistent("c"), "$share/g/t", 2)
		r.publish(mc.Publish(1, "t", "removed", 2), mc.Publish(2, "t", "new", 2))
		c.expectOnly("PUBLISH #1 t=new q2")
	})
}

func TestSessionWithoutQoS2WritesNoHandshakeState(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		flows := r.withFlows(level.Fourth)
		r.subscriber(v5, mc.Persistent("c"), "t", 1).drop()
		r.publish(mc.Publish(1, "t", "x", 2))
		r.open(v5, mc.Persistent("c"), "CONNACK present", "PUBLISH #1 t=x q1").send(mc.Ack(packet.PUBACK, 1), mc.Publish(1, "u", "y", 1)).drop()
		if flows.changes != 0 {
			t.Errorf("the queue group got %d changes", flows.changes)
		}
	})
}

func TestQoS2SequenceNumbersAreNotReusedAfterAForcedRecovery(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		flows, expectStamps := r.withFlows(level.Fourth), r.watchStamps()
		c := r.connect(v5, mc.Persistent("c"))
		c.send(mc.Publish(1, "t", "a", 2), mc.Publish(2, "t", "b", 2)).expect("PUBREC #1", "PUBREC #2")
		survivor := must(queue.RestoreState(flows.state.AppendSnapshot(nil)))
		c.send(mc.Ack(packet.PUBREL, 1), mc.Publish(3, "t", "c", 2)).expect("PUBREC #3", "PUBCOMP #1")
		flows.locked(func() { flows.state, flows.epoch = survivor, 1 })
		c.send(mc.Ack(packet.PUBREL, 3)).expect("DISCONNECT 0x89", closed)

		c = r.open(v5, mc.Persistent("c"), "CONNACK present")
		c.send(resent(mc.Publish(2, "t", "b", 2)), mc.Publish(1, "t", "d", 2)).expect("PUBREC #2", "PUBREC #1")
		expectStamps("a:1 b:2 c:3 b:2 d:10000000001")
	})
}

func TestOnlyHandshakesFromBeforeAForcedRecoveryAreStale(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		flows := r.withFlows(level.Seventh)
		flows.state.Apply(queue.Entry{Commands: []queue.Command{queue.Level{Level: level.Seventh}}})
		var numbers []uint64
		r.bindQueue("t")
		r.OnPublish = func(_ context.Context, m *queue.Message) error {
			numbers = append(numbers, m.Stamp.Number)
			return nil
		}
		c := r.connect(v5, mc.Persistent("c"))
		for range 3 { // always without DUP
			c.send(mc.Publish(1, "t", "a", 2)).expect("PUBREC #1")
			c.drop()
			flows.locked(func() { flows.state, flows.epoch = must(queue.RestoreState(flows.state.AppendSnapshot(nil))), 1 })
			time.Sleep(time.Second)
			c = r.open(v5, mc.Persistent("c"), "CONNACK present")
		}
		if len(numbers) != 3 || numbers[1] <= numbers[0] || numbers[2] != numbers[1] {
			t.Errorf("the numbers are %v; want a new one after the recovery, and the same one after the next reconnect", numbers)
		}
	})
}

// The receiving queue is in another group, and remembers the stamps of the abandoned history.
func TestQoS2NumbersAreNotReusedAfterTheirGroupGoesBack(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		flows := r.withFlows(level.Seventh)
		var last uint64
		r.bindQueue("t")
		r.OnPublish = func(_ context.Context, m *queue.Message) error {
			if m.Stamp.Number <= last {
				t.Errorf("message %s has the number %d, but %d was used already", m.Body, m.Stamp.Number, last)
			}
			last = m.Stamp.Number
			return nil
		}
		publish := func(c *client, body string) {
			c.send(mc.Publish(1, "t", body, 2)).expect("PUBREC #1")
			c.send(mc.Ack(packet.PUBREL, 1)).expect("PUBCOMP #1")
		}
		c := r.connect(v5, mc.Persistent("c"))
		publish(c, "a")
		snapshot := flows.state.AppendSnapshot(nil)
		publish(c, "b")
		for _, body := range []string{"c", "d"} {
			c.drop()
			flows.locked(func() { flows.state = must(queue.RestoreState(snapshot)) })
			time.Sleep(time.Second)
			c = r.open(v5, mc.Persistent("c"), "CONNACK present")
			publish(c, body)
		}
	})
}

// The handshake of packet ID 1 is open in the snapshot, and has since been completed.
func TestAHandshakeThatARevertRevivesDropsNoNewMessage(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		flows := r.withFlows(level.Seventh)
		numbers := map[string]uint64{}
		r.bindQueue("t")
		r.OnPublish = func(_ context.Context, m *queue.Message) error {
			numbers[string(m.Body)] = m.Stamp.Number
			return nil
		}
		c := r.connect(v5, mc.Persistent("c"))
		c.send(mc.Publish(1, "t", "old", 2)).expect("PUBREC #1")
		snapshot := flows.state.AppendSnapshot(nil)
		c.send(mc.Ack(packet.PUBREL, 1)).expect("PUBCOMP #1")
		c.drop()
		flows.locked(func() { flows.state = must(queue.RestoreState(snapshot)) })
		time.Sleep(time.Second)
		c = r.open(v5, mc.Persistent("c"), "CONNACK present")
		c.send(mc.Publish(2, "t", "first", 2)).expect("PUBREC #2")
		c.send(mc.Publish(1, "t", "second", 2)).expect("PUBREC #1")
		if numbers["second"] <= numbers["first"] {
			t.Errorf("the messages have the numbers %v, so a queue would drop the second as a duplicate", numbers)
		}
	})
}

func TestARevivedHandshakeMatchesOnlyItsOwnMessage(t *testing.T) {
	for _, test := range []struct {
		topic, payload string
		dup, isNew     bool
	}{{"t", "old", false, false}, {"t", "old", true, false}, {"t", "new", false, true}, {"t", "new", true, true}, {"u", "old", true, true}} {
		run(t, func(t *testing.T, r *rig) {
			flows := r.withFlows(level.Seventh)
			var numbers []uint64
			r.bindQueue("*")
			r.OnPublish = func(_ context.Context, m *queue.Message) error {
				numbers = append(numbers, m.Stamp.Number)
				return nil
			}
			c := r.connect(v5, mc.Persistent("c"))
			c.send(mc.Publish(1, "t", "old", 2)).expect("PUBREC #1")
			c.drop()
			next := mc.Publish(1, test.topic, test.payload, 2)
			next.Dup = test.dup
			c = r.open(v5, mc.Persistent("c"), "CONNACK present")
			c.send(next).expect("PUBREC #1")
			if len(numbers) != 2 || (numbers[1] > numbers[0]) != test.isNew {
				t.Errorf("%+v: the messages have the numbers %v", test, numbers)
			}
			c.send(mc.Ack(packet.PUBREL, 1)).expect("PUBCOMP #1")
			if left := must(flows.Unfinished(t.Context(), 1)); len(left) > 0 {
				t.Errorf("the record still has %v", left)
			}
		})
	}
}

// A new process of a client starts with the same packet ID, and often sends the same reading.
func TestOnlyDUPMatchesAHandshakeFromBeforeAPossibleRevert(t *testing.T) {
	const nextTerm, skippedTerm = 1, 1000
	for _, test := range []struct {
		level, term uint64
		id          uint16
		dup, isNew  bool
	}{
		{level.Seventh, nextTerm, 1, false, false},
		{level.Seventh, skippedTerm, 1, true, false},
		{level.Seventh, skippedTerm, 1, false, true},
		{level.Seventh, skippedTerm, 40000, false, false},
		{level.Third, nextTerm, 1, true, false}, // the handshake has no digest, as on a standby
		{level.Third, nextTerm, 1, false, true},
	} {
		run(t, func(t *testing.T, r *rig) {
			flows := r.withFlows(test.level)
			var numbers []uint64
			r.bindQueue("t")
			r.OnPublish = func(_ context.Context, m *queue.Message) error {
				numbers = append(numbers, m.Stamp.Number)
				return nil
			}
			c := r.connect(v5, mc.Persistent("c"))
			next := mc.Publish(test.id, "t", "on", 2)
			c.send(next).expect(fmt.Sprint("PUBREC #", test.id))
			next.Dup = test.dup
			flows.meta.Level.Store(level.Seventh)
			for range 2 {
				c.drop()
				flows.locked(func() { flows.state, flows.term = must(queue.RestoreState(flows.state.AppendSnapshot(nil))), test.term })
				c = r.open(v5, mc.Persistent("c"), "CONNACK present")
				c.send(next).expect(fmt.Sprint("PUBREC #", test.id))
			}
			if len(numbers) != 3 || (numbers[1] > numbers[0]) != test.isNew || numbers[2] != numbers[1] {
				t.Errorf("%+v: the messages have the numbers %v", test, numbers)
			}
		})
	}
}

// The session's queue has gone back without the group of its flows, and has given the number of a released message to a new one.
func TestAReleasedNumberDoesNotHideANewMessage(t *testing.T) {
	for _, completed := range []bool{false, true} {
		run(t, func(t *testing.T, r *rig) {
			flows := r.withFlows(level.Seventh)
			queues := r.withLaggingQueues()
			r.releaseAndDrop()
			record := must(flows.Unfinished(t.Context(), 1))[0]
			record.Flows[0].Value++ // the digest of another message
			flows.locked(func() { flows.state = queue.NewState() })
			flows.Submit(1, queue.FlowChange{Action: queue.FlowCreate, Session: record.FlowSession, Add: record.Flows}, func(queue.FlowResult, error) {})

			queues.unattached.Store(completed)
			c := r.open(v5, mc.Persistent("c"), "CONNACK present")
			c.expectOnly("PUBREL #1")
			c.send(mc.Ack(packet.PUBCOMP, 1))
			time.Sleep(time.Second)
			queues.unattached.Store(false)
			c.expect("PUBLISH #1 a=x q2 dup")
			c.send(mc.Ack(packet.PUBREC, 1)).expect("PUBREL #1")
			c.send(mc.Ack(packet.PUBCOMP, 1)).expectOnly()
			r.expectNothingLeft()
		})
	}
}

func TestPacketsThatArriveDuringACommitShareTheNextCommit(t *testing.T) {
	for _, test := range []struct{ messages, size, commits int }{{200, 1 << 10, 2}, {4, readAheadBytes, 4}} {
		messages, size, wantCommits := test.messages, test.size, test.commits
		run(t, func(t *testing.T, r *rig) {
			flows, published := r.withFlows(level.Fourth), 0
			body := func(i int) string { return strings.Repeat(fmt.Sprintf("%4d", i), size/4) }
			r.bindQueue("t")
			c := r.connect(v5, mc.Persistent("c"))
			c.send(mc.Publish(999, "t", "moves the flows", 2)).expect("PUBREC #999")
			flows.locked(func() { flows.latency, flows.changes = 100*time.Millisecond, 0 })
			r.OnPublish = func(_ context.Context, m *queue.Message) error {
				if string(m.Body) != body(published) {
					t.Errorf("message %d has the body %.20q", published, m.Body)
				}
				published++
				return nil
			}
			for i := range messages {
				c.send(mc.Publish(uint16(i+1), "t", body(i), 2))
			}
			c.send(mc.Publish(0, "t", body(messages), 0)) // this message must not overtake the earlier messages
			for i := range messages {
				c.expect(fmt.Sprint("PUBREC #", i+1))
			}
			c.expectOnly()
			c.drop()
			if flows.changes != wantCommits || published != messages+1 {
				t.Errorf("%d messages of %d bytes took %d commits, want %d", published, size, flows.changes, wantCommits)
			}
		})
	}
}

func TestBufferedPacketsAreProcessedEvenIfTheConnectionEnds(t *testing.T) {
	for _, end := range []func(*rig, *client){func(_ *rig, c *client) { c.drop() }, func(r *rig, _ *client) { r.stop() }} {
		run(t, func(t *testing.T, r *rig) {
			flows, expectStamps := r.withFlows(level.Fourth), r.watchStamps()
			c := r.connect(v5, mc.Persistent("c"))
			c.send(mc.Publish(1, "t", "a", 2)).expect("PUBREC #1")
			flows.locked(func() { flows.latency = 100 * time.Millisecond })
			end(r, c.send(mc.Publish(2, "t", "b", 2)).send(mc.Publish(3, "t", "c", 2)))
			time.Sleep(time.Second)
			r.stop()
			expectStamps("a:1 b:2 c:3")
		})
	}
}
