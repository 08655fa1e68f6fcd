package membership

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
)

// This file records signs that a node runs although it is not a live member. They serve only the diagnosis.

// beacons holds the arrival time of each member's latest beacon, by ServerID.
type beacons struct{ sync.Map }

// SendBeacon tells a known member that this node runs. A beacon is one small packet without a response, so it crosses a network that works
// in only one direction.
func (m *Membership) SendBeacon(id string) error {
	list := m.list.Load()
	member, known := m.table.member(id)
	if list == nil || !known {
		return fmt.Errorf("no gossip address is known for node %s", id)
	}
	to := memberlist.Address{Addr: member.GossipAddr, Name: nodeName(id, member.Epoch)}
	return list.SendToAddress(to, append([]byte{messageVersion, beaconKind}, m.table.me().ID...))
}

// LastBeacon returns when a member's latest beacon arrived, or the zero time.
func (m *Membership) LastBeacon(id string) time.Time {
	if at, ok := m.table.beacons.Load(id); ok {
		return at.(time.Time)
	}
	return time.Time{}
}

// recordBeacon ignores unknown senders, which bounds the record.
func (t *table) recordBeacon(id string) {
	if _, known := t.member(id); known {
		t.beacons.Store(id, time.Now())
	}
}

// secretMismatch holds the latest gossip that was not encrypted with this node's secret.
type secretMismatch struct{ latest atomic.Pointer[sighting] }

type sighting struct {
	source string
	at     time.Time
}

func (s *secretMismatch) record(source string) { s.latest.Store(&sighting{source, time.Now()}) }

// OtherSecret describes a node that has recently used a different cluster secret, as a noun phrase. It returns "" if there is none.
func (m *Membership) OtherSecret() string {
	if s := m.log.mismatch.latest.Load(); s != nil && time.Since(s.at) < 3*rejoinInterval {
		return s.source
	}
	return ""
}
