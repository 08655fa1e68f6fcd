package mqttstate

import (
	"errors"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
)

func (m *machine) applyAt(clusterLevel uint64, c Command) error {
	batch := &Batch{Header: m.header, Commands: []Command{c}, Level: clusterLevel}
	outcomes, _ := m.Apply(batch, func(name string) bool { return name != "missing" })
	return outcomes[0].Err
}

func TestMirrorSessionsChecksTheLevelAndTheRecords(t *testing.T) {
	m := newMachine(t)
	valid := &Session{Key: alice, Generation: 1, NextNumber: 1, Expiry: 1}
	if err := m.applyAt(level.Fourth, MirrorSessions{Put: []*Session{valid}}); err == nil {
		t.Error("level 4 accepted the command")
	}
	for name, edit := range map[string]func(*Session){
		"an owner":           func(s *Session) { s.Owner.Connection = "c" },
		"a will":             func(s *Session) { s.Will = new(Will) },
		"flows in a group":   func(s *Session) { s.Flows.Group = 1 },
		"a huge generation":  func(s *Session) { s.Generation = 1 << 63 },
		"a repeated share":   func(s *Session) { s.Shares = []Share{{Name: "a", Filter: "#"}, {Name: "a", Filter: "#"}} },
		"an invalid filter":  func(s *Session) { s.Shares = []Share{{Name: "a", Filter: "#/#"}} },
		"unsorted handshake": func(s *Session) { s.Inbound = []Inbound{{2, 1}, {1, 2}} },
	} {
		invalid := valid.Clone()
		edit(invalid)
		if err := m.applyAt(level.Fifth, MirrorSessions{Put: []*Session{valid, invalid}}); !errors.Is(err, ErrInvalid) || m.Has(alice) {
			t.Errorf("%s: got %v, and %d sessions", name, err, m.Stats().Sessions)
		}
	}
	orphan := &Session{Key: Key{"missing", "a"}, Generation: 1, NextNumber: 1}
	if err := m.applyAt(level.Fifth, MirrorSessions{Put: []*Session{valid, orphan}}); err != nil || m.Stats().Sessions != 1 {
		t.Fatalf("got %v, and %d sessions", err, m.Stats().Sessions)
	}
	if m.Due(m.header.Now.Add(time.Hour)) {
		t.Error("a session that is connected on the primary expires")
	}
}

func TestAPromotionRestartsExpiryAndDropsWills(t *testing.T) {
	for _, copied := range []bool{false, true} {
		m := newMachine(t)
		if err := m.applyAt(level.Fourth, MoveRetained{Group: 1}); err != nil {
			t.Fatal(err)
		}
		will := &Will{Message: Message{Topic: "t", Payload: []byte("gone")}, Retain: true}
		m.open(Open{Key: alice, Expiry: 10, Will: will})
		m.do(Close{Key: bob, Generation: m.open(Open{Key: bob, Expiry: 10, Will: will}).Generation})
		m.DeleteVHost("other")

		at := m.header.Now.Add(time.Hour)
		evictions := m.Promote(Promotion{At: at, Forced: true, Copied: copied})
		if stats := m.Stats(); len(evictions) != 1 || stats.Connected+stats.PendingWills != 0 || m.willBytes != 0 {
			t.Errorf("evictions %v, stats %+v, and %d bytes of wills", evictions, stats, m.willBytes)
		}
		if forwards := m.ForwardsAfter(0); copied != (len(forwards) == 0) || (!copied && forwards[0].Action != queue.RetainedDeleteVHost) {
			t.Errorf("copied %t: the forwards are %+v", copied, forwards)
		}
		if m.Due(at.Add(9 * time.Second)) {
			t.Error("a session expires because of the time before the promotion")
		}
		m.header.Now = at.Add(10 * time.Second)
		m.do(Expire{})
		if stats := m.Stats(); stats.Sessions+stats.PendingWills != 0 {
			t.Errorf("after the expiry interval: %+v", stats)
		}
	}
}

func TestAFencedClustersPromotionSkipsThePublishNumbersOfItsQueueGroups(t *testing.T) {
	m := newMachine(t)
	before := m.open(Open{Key: alice, Expiry: 10})
	if err := m.applyAt(level.Fourth, MoveFlows{Key: alice, Generation: before.Generation, To: FlowLocation{Group: 1, Epoch: 1}}); err != nil {
		t.Fatal(err)
	}
	m.Promote(Promotion{At: m.header.Now, Forced: true, RecoveryEpoch: func(uint64) uint64 { return 3 }})
	if after, _ := m.Session(alice); after.NextNumber != 1+3*recoveryJump || m.NeedsFlows(1, before.FlowSession()) {
		t.Errorf("the session is %+v", after)
	}
}
