package mqtt

import (
	"context"
	"fmt"
	"testing"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/internal/budget"
	mc "github.com/warrenmq/warren/test/mqttclient"
)

// otherNode returns a rig for a second server that shares the definitions and the sessions of r.
func (r *rig) otherNode() *rig {
	other := &rig{Broker: r.Broker, t: r.t, state: r.state, cfg: r.cfg, coreCfg: r.coreCfg, cluster: r.cluster, accept: r.accept}
	other.cluster.Store = r.state.Node("b")
	other.cluster.TakeOver = func(ctx context.Context, vhost, clientID string, rank uint64) bool {
		return r.server.Yield(ctx, vhost, clientID, rank)
	}
	return other
}

func withWill(p packet.Connect, topic string) packet.Connect {
	p.Will = &packet.Will{Topic: topic, Payload: []byte("gone")}
	return p
}

func TestRefusedClientDisplacesNobody(t *testing.T) {
	const denied, limited, shared = "CONNACK 0x87", "CONNACK 0x97", "$share/g/a"
	clean, persistent := mc.Clean("c"), mc.Persistent("c")
	tiny := packet.Connect{ClientID: "c", Properties: number(packet.MaximumPacketSize, 8)}
	allow := func(configure, write, read string) func(*rig) {
		return func(r *rig) { r.Allow(configure, write, read) }
	}
	denyTopics := func(r *rig) { r.Topic = &auth.TopicPermission{Write: ".*", Read: "^news"} }
	fillSessions := func(r *rig) {
		r.connect(v5, mc.Persistent("other"))
		r.state.Limits.Sessions = 1
	}
	fillMemory := func(r *rig) { // leave room for the connection, but not for its consumer
		r.coreCfg.Memory.Account(budget.Definitions, "/").Charge(64 << 20)
		for account := r.coreCfg.Memory.Account(budget.Connections, "/"); account.CheckFit(18<<10) == nil; {
			account.Charge(1 << 10)
		}
	}
	limitWills := func(r *rig) { r.state.Limits.WillBytes = 1 }
	for _, tc := range []struct {
		name            string
		owner, newcomer packet.Connect
		filter          string
		qos             packet.Options
		restrict        func(*rig)
		want            string
	}{
		{"password", persistent, login("guest", "wrong"), "a", 1, func(*rig) {}, "CONNACK 0x86"},
		{"read on the queue", persistent, persistent, "a", 1, allow(".*", ".*", "^amq"), denied},
		{"read on the exchange", persistent, persistent, "a", 1, allow(".*", ".*", "^mqtt"), denied},
		{"read on the exchange, shared", persistent, persistent, shared, 1, allow(".*", ".*", "^mqtt"), denied},
		{"topic", persistent, persistent, "a", 1, denyTopics, denied},
		{"topic, QoS 0", persistent, persistent, "a", 0, denyTopics, denied},
		{"topic, shared", persistent, persistent, shared, 2, denyTopics, denied},
		{"write on the shared queue", persistent, persistent, shared, 1, allow(".*", "^amq", ".*"), denied},
		{"configure, clean start", persistent, clean, "a", 1, allow("", ".*", ".*"), denied},
		{"configure, clean owner", clean, clean, "a", 1, allow("", ".*", ".*"), denied},
		{"configure, clean owner, resume", clean, persistent, "a", 1, allow("", ".*", ".*"), denied},
		{"configure, clean owner, shared", clean, persistent, shared, 1, allow("", ".*", ".*"), denied},
		{"session limit", clean, persistent, "a", 0, fillSessions, limited},
		{"session limit, will", clean, withWill(clean, "w"), "a", 1, fillSessions, limited},
		{"session limit, owner's will", withWill(clean, "w"), persistent, "a", 0, fillSessions, limited},
		{"will limit", persistent, withWill(persistent, "w"), "a", 1, limitWills, limited},
		{"will limit, clean", clean, withWill(clean, "w"), "a", 0, limitWills, limited},
		{"memory", persistent, persistent, "a", 1, fillMemory, limited},
		{"Maximum Packet Size", persistent, tiny, "a", 1, func(*rig) {}, "CONNACK 0x95"},
	} {
		for _, remote := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/remote=%t", tc.name, remote), func(t *testing.T) {
				run(t, func(t *testing.T, r *rig) {
					r.coreCfg.Memory = budget.New(64 << 20)
					owner, node := r.subscriber(v5, tc.owner, tc.filter, tc.qos), r
					before := r.record("c")
					if remote {
						node = r.otherNode()
					}
					tc.restrict(r)
					node.open(v5, tc.newcomer, tc.want, closed)
					owner.expectOnly()
					if before != nil && r.record("c").Generation != before.Generation {
						t.Error("the session record has a new owner")
					}
				})
			})
		}
	}
}

func TestSessionLimitAllowsATakeoverThatAddsNoRecord(t *testing.T) {
	for _, connect := range []packet.Connect{mc.Clean("c"), mc.Persistent("c")} {
		run(t, func(t *testing.T, r *rig) {
			r.state.Limits.Sessions = 1
			owner := r.subscriber(v5, connect, "$share/g/a", 1)
			r.otherNode().connect(v5, withWill(mc.Clean("c"), "w"))
			owner.expect("DISCONNECT 0x8E", closed)
		})
	}
}

func TestRefusedClientLeavesAnOfflineSessionUnchanged(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		p := withWill(mc.Persistent("c"), "w")
		p.Will.Properties = number(packet.WillDelay, 60)
		r.subscriber(v5, p, "a", 1).drop()
		r.Topic = &auth.TopicPermission{Write: ".*", Read: "^news"}
		r.open(v5, mc.Persistent("c"), "CONNACK 0x87", closed)
		if r.record("c").Will == nil || r.Queue("/", mqttstate.QueueName("c")) == nil {
			t.Error("the session has lost its delayed will or its queue")
		}
	})
}
