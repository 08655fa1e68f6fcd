//go:build system

package sim

import (
	"crypto/sha512"
	"encoding/base64"
	"time"

	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/statefields"
	mc "github.com/warrenmq/warren/test/mqttclient"
)

// setEveryField gives a nonzero value to each field that a backup or a standby carries, and waits until the state no longer changes.
func (f nodeFields) setEveryField() {
	s := f.cluster.client()
	defer s.Abort()
	f.setDefinitions(s)
	f.setQueues(s)
	f.setShovel(s)
	f.setMQTT()
	time.Sleep(10 * time.Second)
}

func (f nodeFields) put(path, body string) {
	f.cluster.change(f.cluster.Machines[0], "PUT", "/api/"+path, body)
}

func (f nodeFields) id(name string) (id queue.ID) {
	f.meta.View(func(t *topology.Topology) { id = t.Queue("/", name).ID })
	return id
}

func (f nodeFields) commit(batch []byte) {
	done := make(chan error, 1)
	f.group().Propose(batch, func(_ []queue.Result, err error) { done <- err })
	f.check(<-done)
}

func (f nodeFields) define(c topology.Command) {
	_, err := f.meta.Apply(f.Context(), c)
	f.check(err)
}

func (f nodeFields) setDefinitions(s *Script) {
	vhost := statefields.Filled[topology.VHost]()
	vhost.Name, vhost.DefaultQueueType = "v", "quorum"
	f.define(topology.DeclareVHost{VHost: vhost})
	f.put("vhost-limits/v/max-queues", `{"value":9}`)
	hash := base64.StdEncoding.EncodeToString(make([]byte, 4+sha512.Size))
	f.put("users/u", `{"password_hash":"`+hash+`","tags":"monitoring","hashing_algorithm":"rabbit_password_hashing_sha512"}`)
	f.put("user-limits/u/max-channels", `{"value":9}`)
	f.put("permissions/v/u", `{"configure":"c","write":"w","read":"r"}`)
	f.put("topic-permissions/v/u", `{"exchange":"amq.topic","write":"w","read":"r"}`)
	f.put("policies/v/p", `{"pattern":"p","apply-to":"queues","priority":1,"definition":{"max-length":9}}`)
	f.put("operator-policies/v/o", `{"pattern":"o","apply-to":"queues","definition":{"max-length":8}}`)
	s.Must(
		&wire.ExchangeDeclare{Exchange: "delayed", Type: topology.Delayed, Durable: true, Arguments: wire.Table{"x-delayed-type": "fanout"}},
		&wire.ExchangeDeclare{Exchange: "history", Type: topology.RecentHistory, Durable: true, AutoDelete: true, Internal: true},
		&wire.QueueDeclare{Queue: "paused", Durable: true, AutoDelete: true})
	f.define(topology.PauseQueue{VHost: "/", Name: "paused", Paused: true})
	f.define(topology.Bind{Binding: topology.Binding{VHost: "/", Source: "amq.direct", Destination: "history", ToExchange: true,
		RoutingKey: "k", Arguments: topology.Arguments{"d": statefields.Filled[topology.Decimal]()}}})
}

func (f nodeFields) setQueues(s *Script) {
	s.fillQueue("ranked", wire.Table{"x-max-priority": int32(5)}, "requeued", "claimed")
	s.fillQueue("restored", nil)
	s.fillQueue("jobs", uniqueJobs(), "queued")
	s.fillQueue("waiting", waitingJobs(), "ready")
	s.fillQueue("unlimited", nil)
	s.fillQueue("limited", wire.Table{"x-max-length-bytes": int32(999)})
	s.fillQueue("stream", wire.Table{"x-queue-type": "stream"}, "trimmed", "kept")
	s.fillQueue("dead", wire.Table{"x-queue-type": "quorum", "x-overflow": "reject-publish",
		"x-dead-letter-exchange": "amq.fanout", "x-dead-letter-strategy": "at-least-once"}, "unroutable")
	s.Must(&wire.ExchangeDeclare{Exchange: "once", Type: "x-message-deduplication", Durable: true, Arguments: wire.Table{"x-deduplication-header": "id"}},
		&wire.QueueBind{Exchange: "once", Queue: "ranked"})
	s.publishIDs("once", "", wire.Table{"id": "1"}, "first", "duplicate")
	s.publishIDs("", "ranked", wire.Table{"x-deliver-at": time.Now().Add(time.Hour).UnixMilli()}, "scheduled")
	s.publishIDs("", "jobs", wire.Table{"x-deliver-at": time.Now().Add(time.Hour).UnixMilli()}, "scheduled")
	s.AwaitConfirms(time.Minute)

	ranked, stream, dead, first := f.id("ranked"), f.id("stream"), f.id("dead"), []queue.Range{{First: 1, Last: 1}}
	m := queue.Message{Exchange: "x", RoutingKey: "k", Properties: []byte{0, 0}, Body: []byte("body"), TTL: time.Hour,
		Blind: []string{"b"}, Priority: 3, HasPriority: true, Died: true, Hops: 2}
	restored, err := queue.NewRestoreBuilder(queue.Restore{Queue: f.id("restored"), Backup: 7})
	f.check(err)
	f.check(restored.Add(&m, queue.RestoreSpan{At: time.Now().UnixNano(), Delivered: true}))
	f.commit(restored.Seal(true))
	var b queue.Builder
	b.Add([]queue.ID{ranked}, &m)
	for _, size := range []int{10, 90} {
		b.Add([]queue.ID{f.id("unlimited"), f.id("limited")}, &queue.Message{Properties: m.Properties, Body: make([]byte, size), TTL: queue.NoTTL})
	}
	entry := queue.StreamEntry{Publisher: []byte("p"), ID: 4}
	b.Add([]queue.ID{stream}, &queue.Message{Properties: m.Properties, Body: m.Body, TTL: queue.NoTTL, Extensions: entry.AppendTo(nil)})
	f.commit(b.Seal(queue.Session{Incarnation: 1, Epoch: 1}, 1))
	f.commit(queue.EncodeCommands(
		queue.Modify{Queue: ranked, Seq: 1, Annotations: queue.Annotations(nil).Append([]byte("k"), []byte("v")), NotBefore: 1, Uncounted: true},
		queue.Requeue{Queue: ranked, Ranges: first},
		queue.Requeue{Queue: dead, Ranges: first, Failed: true},
		queue.Settle{Queue: dead, Kind: queue.Reject, Ranges: first, Bytes: queue.UnknownBytes},
		queue.Purge{Queue: stream, Through: 1},
		queue.StoreOffsets{Queue: stream, Offsets: []queue.NamedValue{{Name: "c", Value: 1}}}))
	f.commit(queue.EncodeCommands(queue.ChangeFlows{Changes: queue.FlowChanges{
		{Action: queue.FlowClaim, Session: statefields.Filled[queue.FlowSession](), Queue: ranked, Seq: 2}}}))
}

func (f nodeFields) setShovel(s *Script) {
	s.fillQueue("src", nil, "moved")
	shovelScript{f.cluster.Cluster, f.T}.define(`"src-delete-after":9`)
	time.Sleep(5 * time.Second)
	f.put("shovels/vhost/%2F/s/pause", "")
}

func (f nodeFields) setMQTT() {
	apply := func(c mqttstate.Command) mqttstate.Result {
		r, err := f.mqtt.Apply(f.Context(), c)
		f.check(err)
		return r
	}
	key := mqttstate.Key{VHost: "/", ClientID: "sharing"}
	generation := apply(mqttstate.Open{Key: key, Connection: "c", User: "u", Expiry: 3600}).Session.Generation
	apply(mqttstate.Update{Key: key, Generation: generation,
		Join: statefields.Filled[[]mqttstate.Share](), Receive: statefields.Filled[[]mqttstate.Inbound]()})
	apply(mqttstate.Close{Key: key, Generation: generation})
	retained := statefields.Filled[mqttstate.Message]()
	retained.Topic, retained.QoS, retained.Expiry = "a/b", 1, 3600
	apply(mqttstate.Retain{VHost: "/", Message: retained})

	sub := connectMQTT(f.T, f.cluster.Cluster, 0, mc.Persistent("sub"), "CONNACK")
	defer sub.Close()
	pub := connectMQTT(f.T, f.cluster.Cluster, 0, mc.Persistent("pub"), "CONNACK")
	defer pub.Close()
	sub.exchange(mc.Subscribe("t", 2), "SUBACK #1 0x02")
	replayed := mc.Publish(2, "t", "b", 2)
	replayed.Retain = true
	pub.exchange(mc.Publish(1, "t", "a", 2), "PUBREC #1")
	pub.exchange(replayed, "PUBREC #2")
	sub.exchange(nil, "PUBLISH #1 t=a q2", "PUBLISH #2 t=b q2")
	sub.exchange(mc.Ack(packet.PUBREC, 1), "PUBREL #1")
	sub.exchange(mc.Subscribe("t", 1), "SUBACK #1 0x01", "PUBLISH #49153 t=b q1 retain")
	time.Sleep(time.Second)
}
