package cluster

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
)

func TestNewLeaderWaitsForNodesThatMayStillHoldDeliveries(t *testing.T) {
	self, b1, b2 := leader.EdgeID{Node: "a", Epoch: 2}, leader.EdgeID{Node: "b", Epoch: 1}, leader.EdgeID{Node: "b", Epoch: 2}
	up, down := []Peer{{b1, true}}, []Peer{{b1, false}}
	for name, c := range map[string]struct {
		gossip, meta []Peer
		connected    bool
		event        func(*Liveness)
		want         []leader.EdgeID
		exited       bool // whether process b1 has exited
	}{
		"healthy":                    {gossip: up, meta: up, want: []leader.EdgeID{b1}},
		"dead in gossip only":        {gossip: down, meta: up, want: []leader.EdgeID{b1}},
		"unknown to gossip":          {meta: up, want: []leader.EdgeID{b1}},
		"not registered yet":         {gossip: up, want: []leader.EdgeID{b1}},
		"given up":                   {gossip: down, meta: down},
		"given up, back in gossip":   {gossip: up, meta: down, want: []leader.EdgeID{b1}},
		"given up, connected again":  {gossip: down, meta: down, connected: true, want: []leader.EdgeID{b1}},
		"forgotten":                  {gossip: down},
		"killed":                     {gossip: up, meta: up, event: func(l *Liveness) { l.Dead("b") }, exited: true},
		"mistaken for killed":        {gossip: up, meta: up, event: func(l *Liveness) { l.Dead("b"); l.Up("b") }, want: []leader.EdgeID{b1}},
		"shut down":                  {gossip: down, meta: up, event: func(l *Liveness) { l.Left(b1) }, exited: true},
		"restarted, gossip is ahead": {gossip: []Peer{{b2, true}}, meta: down, want: []leader.EdgeID{b2}, exited: true},
		"restarted, meta is ahead":   {gossip: down, meta: []Peer{{b2, true}}, want: []leader.EdgeID{b2}},
	} {
		l := &Liveness{
			Self:       self,
			Peers:      func() []Peer { return c.gossip },
			Registered: func() []Peer { return append([]Peer{{leader.EdgeID{Node: "a", Epoch: 1}, true}}, c.meta...) },
			Connected:  func(string) bool { return c.connected },
		}
		if c.event != nil {
			c.event(l)
		}
		if got, want := l.Holders(), append([]leader.EdgeID{self}, c.want...); !slices.Equal(got, want) {
			t.Errorf("%s: Holders() = %v, want %v", name, got, want)
		}
		if got := l.Exited(b1); got != c.exited {
			t.Errorf("%s: Exited(%v) = %v", name, b1, got)
		}
	}
}

func TestNetworkIsBrieflyConsideredUnstableAfterAPeerConnects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l Liveness
		l.Up("b")
		if l.Stable() {
			t.Error("stable right after a link came up")
		}
		time.Sleep(recoveryTime)
		if !l.Stable() {
			t.Errorf("not stable after %v", recoveryTime)
		}
	})
}
