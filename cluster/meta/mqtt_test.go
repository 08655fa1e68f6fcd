package meta

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/topology"
	pb "github.com/warrenmq/warren/proto"
)

var device = mqttstate.Key{VHost: "/", ClientID: "device"}

// mqttCluster starts three nodes that have the virtual host "/".
func mqttCluster(c *simCluster, change func(*Config)) []*simNode {
	nodes := c.startThreeVoters(change)
	if _, err := nodes[0].running().Apply(c.t.Context(), topology.DeclareVHost{VHost: topology.VHost{Name: "/"}}); err != nil {
		c.t.Fatal(err)
	}
	return nodes
}

// withLatency delays requests until end is called. The end function waits for the delayed requests, so that they do not outlive the test.
func withLatency(c *simCluster) (end func()) {
	c.setLatency(5 * time.Millisecond)
	return func() {
		c.setLatency(0)
		time.Sleep(time.Second)
	}
}

func (n *simNode) mqtt(c mqttstate.Command) mqttstate.Result {
	n.c.t.Helper()
	r, err := n.running().MQTT().Apply(n.c.t.Context(), c)
	if err != nil {
		n.c.t.Fatalf("%T through %s: %v", c, n.id(), err)
	}
	return r
}

func (n *simNode) mqttStats() (stats mqttstate.Stats) {
	n.running().MQTT().Read(func(s *mqttstate.State) { stats = s.Stats() })
	return stats
}

func (n *simNode) evictions() <-chan mqttstate.Eviction {
	evictions := make(chan mqttstate.Eviction, 16)
	n.running().MQTT().Watch(func(e mqttstate.Eviction) { evictions <- e })
	return evictions
}

func nextEviction(t *testing.T, evictions <-chan mqttstate.Eviction) mqttstate.Eviction {
	t.Helper()
	eventually(t, time.Minute, "a connection is evicted", func() bool { return len(evictions) > 0 })
	return <-evictions
}

func (n *simNode) declareAll(names ...string) {
	for _, name := range names {
		if _, err := n.running().Apply(n.c.t.Context(), declare(name)); err != nil {
			n.c.t.Fatal(err)
		}
	}
}

func openWithWill(expiry, delay uint32) mqttstate.Open {
	will := &mqttstate.Will{Message: mqttstate.Message{Topic: "status", Payload: []byte("offline")}, Delay: delay}
	return mqttstate.Open{Key: device, Connection: "first", Expiry: expiry, Will: will}
}

func TestMQTTSessionUpdatesAreBatchedAndAppliedInOrder(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		mqttCluster(c, nil)
		defer withLatency(c)()
		n := c.follower()
		m := n.running()
		var watched atomic.Int32
		m.Watch(func([]topology.Change) { watched.Add(1) })
		generation := n.mqtt(mqttstate.Open{Key: device, Connection: "c", Expiry: 60}).Session.Generation

		const updates = 2000
		before := m.Status().Applied
		var completed []uint64
		for i := range uint64(updates) {
			m.MQTT().Submit(mqttstate.Update{Key: device, Generation: generation, Receive: []mqttstate.Inbound{{PacketID: 1, Number: i}}}, func(_ mqttstate.Result, err error) {
				if completed = append(completed, i); err != nil {
					t.Error(err)
				}
			})
			time.Sleep(50 * time.Microsecond)
		}
		s := n.mqtt(mqttstate.Open{Key: device, Connection: "d", Expiry: 60}).Session
		if len(completed) != updates || !slices.IsSorted(completed) || s.Inbound[0].Number != updates-1 {
			t.Errorf("%d updates completed, session %+v", len(completed), s)
		}
		if entries := m.Status().Applied - before; entries > updates/10 || watched.Load() != 1 {
			t.Errorf("%d log entries and %d calls of the topology watcher", entries, watched.Load())
		}
	})
}

func TestMQTTRetainedMessagesAreVisibleEverywhereAndSurviveSnapshots(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		nodes := mqttCluster(c, func(cfg *Config) { cfg.SnapshotBytes, cfg.MQTTLimits.RetainedMessages = 1000, 10 })
		defer withLatency(c)()
		retain := func(i, size int) mqttstate.Retain {
			return mqttstate.Retain{VHost: "/", Message: mqttstate.Message{Topic: fmt.Sprint(i), Payload: make([]byte, size)}}
		}
		for i := range 10 {
			nodes[i%3].mqtt(retain(i, 1))
			for _, n := range nodes {
				if got := n.mqttStats().RetainedMessages; got != int64(i+1) {
					t.Fatalf("%s shows %d of %d retained messages", n.id(), got, i+1)
				}
			}
		}
		c.follower().mqtt(retain(0, mqttstate.MaxMessageBytes-1))
		for _, bad := range []struct {
			command mqttstate.Retain
			want    error
		}{{retain(10, 1), mqttstate.ErrRetainedLimit}, {retain(0, mqttstate.MaxMessageBytes), mqttstate.ErrTooLarge}, {retain(0, 2<<20), mqttstate.ErrTooLarge}} {
			if _, err := nodes[0].running().MQTT().Apply(t.Context(), bad.command); !errors.Is(err, bad.want) {
				t.Errorf("got %v, want %v", err, bad.want)
			}
		}
		time.Sleep(3 * time.Second)
		c.stopAll()
		for _, n := range nodes {
			n.start()
		}
		c.awaitReady(20 * time.Second)
		if got := nodes[1].mqttStats(); got.RetainedMessages != 10 || got.RetainedBytes != mqttstate.MaxMessageBytes+18 {
			t.Errorf("after a restart: %+v", got)
		}

		evictions := nodes[1].evictions()
		nodes[1].mqtt(openWithWill(60, 0))
		if _, err := nodes[0].running().Apply(t.Context(), topology.DeleteVHost{Name: "/"}); err != nil {
			t.Fatal(err)
		}
		if e := nextEviction(t, evictions); e.Reason != mqttstate.Removed || nodes[1].mqttStats() != (mqttstate.Stats{}) {
			t.Errorf("after deleting the virtual host: %+v, %+v", e, nodes[1].mqttStats())
		}
	})
}

func TestMQTTSessionsOfAFailedNodeDisconnectAndExpire(t *testing.T) {
	for name, fail := range map[string]func(*simCluster, *simNode){
		"killed":      func(_ *simCluster, n *simNode) { n.stop(); n.sawEnd() },
		"restarted":   func(_ *simCluster, n *simNode) { n.stop(); n.start() },
		"partitioned": func(c *simCluster, n *simNode) { c.isolate(n) },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, c *simCluster) {
				mqttCluster(c, nil)
				owner, other := c.leader(), c.follower()
				generation := owner.mqtt(openWithWill(20, 5)).Session.Generation
				owner.mqtt(mqttstate.Update{Key: device, Generation: generation, Join: []mqttstate.Share{{Name: "g", Filter: "f"}}})
				queues := []string{mqttstate.QueueName(device.ClientID), mqttstate.ShareQueueName("g", "f")}
				owner.declareAll(queues...)

				fail(c, owner)
				eventually(t, 20*time.Second, "the session is disconnected", func() bool { return other.mqttStats().Connected == 0 })
				time.Sleep(4 * time.Second)
				if other.mqttStats().PendingWills != 0 {
					t.Error("the will was released before its delay")
				}
				eventually(t, 3*time.Second, "the will is released", func() bool { return other.mqttStats().PendingWills == 1 })
				time.Sleep(12 * time.Second)
				if !other.has(queues[0]) || !other.has(queues[1]) {
					t.Error("a queue was deleted before the session expired")
				}
				eventually(t, 5*time.Second, "the session expires", func() bool { return other.mqttStats().Sessions == 0 })
				if other.has(queues[0]) || other.has(queues[1]) {
					t.Error("a queue outlived its session")
				}
			})
		})
	}
}

func TestNodeLearnsOfEvictedMQTTSessionsAfterAPartition(t *testing.T) {
	for name, snapshotBytes := range map[string]int{"from the log": 0, "from a snapshot": 1} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, c *simCluster) {
				mqttCluster(c, func(cfg *Config) { cfg.SnapshotBytes, cfg.TrailingEntries = snapshotBytes, 1 })
				owner, other := c.follower(), c.leader()
				evictions, elsewhere := owner.evictions(), other.evictions()
				generation := owner.mqtt(openWithWill(600, 0)).Session.Generation
				c.isolate(owner)
				time.Sleep(15 * time.Second)
				for range 3 { // grow the log beyond the last snapshot's size, to trigger another snapshot
					other.mqtt(mqttstate.Retain{VHost: "/", Message: mqttstate.Message{Topic: "t", Payload: make([]byte, 1<<16)}})
				}
				time.Sleep(3 * time.Second)
				c.isolate()
				if e := nextEviction(t, evictions); e.Key != device || e.Connection != "first" || e.Reason != mqttstate.Abandoned || len(elsewhere) > 0 {
					t.Errorf("eviction %+v, and %d on another node", e, len(elsewhere))
				}
				if _, err := owner.running().MQTT().Apply(t.Context(), mqttstate.Update{Key: device, Generation: generation}); !errors.Is(err, mqttstate.ErrFenced) {
					t.Errorf("an update by the old owner: %v", err)
				}
			})
		})
	}
}

// A session must end up disconnected even if its Close command is lost. The same applies if the result of its Open command is lost.
func TestMQTTSessionsCloseDespiteTimeouts(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		mqttCluster(c, func(cfg *Config) { cfg.DropAfter = time.Hour })
		n := c.follower()
		store := n.running().MQTT()
		generation := n.mqtt(openWithWill(600, 0)).Session.Generation

		c.isolate(n)
		store.Submit(mqttstate.Close{Key: device, Generation: generation, DropWill: true}, nil)
		late := mqttstate.Open{Key: mqttstate.Key{VHost: "/", ClientID: "late"}, Connection: "late"}
		if _, err := store.Apply(t.Context(), late); !errors.Is(err, mqttstate.ErrUnavailable) {
			t.Fatalf("an Open without a majority: %v", err)
		}
		if err := store.Sync(t.Context()); !errors.Is(err, mqttstate.ErrUnavailable) {
			t.Fatalf("Sync without a majority: %v", err)
		}
		c.isolate()
		eventually(t, 30*time.Second, "the Close is applied", func() bool { return n.mqttStats() == mqttstate.Stats{Sessions: 1} })

		defer withLatency(c)()
		canceled, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := store.Apply(canceled, openWithWill(600, 0)); !errors.Is(err, mqttstate.ErrUnavailable) {
			t.Fatalf("a canceled Open: %v", err)
		}
		time.Sleep(5 * time.Second)
		synctest.Wait()
		if got := n.mqttStats(); got != (mqttstate.Stats{Sessions: 1}) {
			t.Errorf("after a canceled Open: %+v", got)
		}
	})
}

func TestMQTTIsRefusedAtLevelOne(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		nodes := mqttCluster(c, func(cfg *Config) { cfg.Self.Level = level.First })
		before := nodes[0].running().Status().Last
		if _, err := nodes[0].running().MQTT().Apply(t.Context(), openWithWill(0, 0)); !errors.Is(err, mqttstate.ErrUnsupported) {
			t.Errorf("got %v", err)
		}
		if nodes[0].running().Status().Last != before {
			t.Error("the command reached the log")
		}
	})
}

func TestMQTTStateMachineRules(t *testing.T) {
	s := newState()
	apply := func(number uint64, c mqttstate.Command) error {
		batch := mqttstate.AppendCommand(mqttstate.AppendHeader(nil, mqttstate.Header{Now: time.UnixMilli(1), Limits: mqttstate.Limits{}.WithDefaults()}), c)
		commands := []*pb.MetaCommand{{Number: number, Body: &pb.MetaCommand_Mqtt{Mqtt: batch}}}
		return s.apply(s.applied+1, &pb.MetaEntry{Batches: []*pb.MetaBatch{{Origin: "a", Epoch: 1, Commands: commands}}}, nil).results[0].err
	}
	exclusive := topology.Queue{VHost: "/", Name: mqttstate.QueueName(device.ClientID), Exclusive: true, Owner: "newer"}
	for _, c := range []topology.Command{topology.DeclareVHost{VHost: topology.VHost{Name: "/"}}, topology.DeclareQueue{Queue: exclusive}} {
		if _, err := s.topology.Apply(c); err != nil {
			t.Fatal(err)
		}
	}
	if err := apply(1, openWithWill(60, 0)); !errors.Is(err, mqttstate.ErrUnsupported) || s.mqtt.Snapshot() != nil {
		t.Errorf("at level 1: %v", err)
	}
	s.level = level.Second
	if err := apply(3, mqttstate.Remove{Key: device}); err != nil || s.topology.Queue("/", exclusive.Name) == nil {
		t.Errorf("removing a session must leave an exclusive queue: %v", err)
	}
	snapshot, err := s.snapshot()
	if s, _ = restoreState(snapshot, level.Known); err != nil || s == nil {
		t.Fatalf("snapshot: %v", err)
	}
	if err := apply(2, openWithWill(60, 0)); !errors.Is(err, errOvertaken) || s.mqtt.Has(device) {
		t.Errorf("a batch that arrives after a later one: %v", err)
	}
	must(t, apply(4, openWithWill(60, 0)))
	if _, err := s.standAlone(&pb.MetaStand{ClusterId: "recovered"}); err != nil {
		t.Fatal(err)
	}
	if session, _ := s.mqtt.Session(device); session.NextNumber < 1<<32 {
		t.Errorf("publish numbers continue at %d after a forced recovery", session.NextNumber)
	}
}

// Each session has one update in flight, and the sessions are spread over three nodes. The benchmark uses a real BoltDB with fsync, and an
// in-memory network.
func BenchmarkMQTTUpdates(b *testing.B) {
	for _, sessions := range []int{1, 1000} {
		b.Run(fmt.Sprintf("sessions=%d", sessions), func(b *testing.B) {
			c := newSimCluster(b)
			defer c.stopAll()
			nodes := mqttCluster(c, onDisk(b))
			var next atomic.Int64
			var opened, finished sync.WaitGroup
			start := make(chan struct{})
			for i := range sessions {
				opened.Add(1)
				finished.Go(func() {
					n, key := nodes[i%3], mqttstate.Key{VHost: "/", ClientID: fmt.Sprint("client-", i)}
					u := mqttstate.Update{Key: key, Generation: n.mqtt(mqttstate.Open{Key: key, Connection: key.ClientID}).Session.Generation}
					opened.Done()
					for <-start; next.Add(1) <= int64(b.N); {
						u.Receive = []mqttstate.Inbound{{PacketID: 1, Number: uint64(next.Load())}}
						n.mqtt(u)
					}
				})
			}
			opened.Wait()
			b.ResetTimer()
			close(start)
			finished.Wait()
			b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "updates/s")
		})
	}
}
