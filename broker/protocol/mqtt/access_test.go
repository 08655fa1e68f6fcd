package mqtt

import (
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	mc "github.com/warrenmq/warren/test/mqttclient"
)

// Ending a session needs configure permission, because it deletes the session's queue and any shared queue that has no other member.
func TestEndingASessionNeedsConfigurePermission(t *testing.T) {
	for filter, queueName := range map[string]string{"a": mqttstate.QueueName("c"), "$share/g/a": mqttstate.ShareQueueName("g", "a")} {
		run(t, func(t *testing.T, r *rig) {
			r.subscriber(v5, mc.Persistent("c"), filter, 1).drop()
			r.publish(mc.Publish(1, "a", "kept", 1))
			r.Allow("", ".*", ".*")
			r.open(v5, mc.Clean("c"), "CONNACK 0x87", closed)
			r.open(v5, packet.Connect{ClientID: "c"}, "CONNACK 0x87", closed) // the default session expiry of 0 would also end the session
			c := r.open(v5, mc.Persistent("c"), "CONNACK present")
			c.next()
			c.send(&packet.Control{Type: packet.DISCONNECT, Properties: number(packet.SessionExpiry, 0)}).expect("DISCONNECT 0x87", closed)
			if r.stored(queueName) != 1 {
				t.Errorf("%s has lost its message", queueName)
			}
		})
	}
}

func TestRefusedClientDoesNotDisplaceAMemberOfASharedSubscription(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		owner := r.subscriber(v5, mc.Persistent("c"), "$share/g/a", 1)
		r.Allow(".*", ".*", "")
		r.open(v5, mc.Persistent("c"), "CONNACK 0x87", closed)
		owner.expectOnly()
	})
}

func TestRevokingWritePermissionCancelsTheWillMessageEvenIfTheNodeFails(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		p := mc.Clean("c")
		p.Will = &packet.Will{Topic: "status", Payload: []byte("gone"), Retain: true}
		r.connect(v5, p)
		r.Allow(".*", "", ".*")
		r.broker.Revise("guest")
		synctest.Wait()
		r.state.Kill("a")
		r.cluster.Store.Read(func(s *mqttstate.State) {
			if stats := s.Stats(); stats != (mqttstate.Stats{}) {
				t.Errorf("the state is %+v", stats)
			}
		})
	})
}

func TestWillMessageRecordsWhetherTheUserIsInternal(t *testing.T) {
	for _, internal := range []bool{true, false} {
		run(t, func(t *testing.T, r *rig) {
			p := login("guest", "guest")
			if !internal {
				r.coreCfg.Authenticator = auth.New(auth.Config{VHost: func(string) bool { return true }, Backends: []auth.Step{{Authenticates: tokens{Backend: r.Checker}}}})
				p.Password = "1h"
			}
			p.Will = &packet.Will{Topic: "status"}
			r.connect(v5, p)
			if got := r.record("c").Will.InternalUser; got != internal {
				t.Errorf("InternalUser is %v, want %v", got, internal)
			}
		})
	}
}
