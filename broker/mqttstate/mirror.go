package mqttstate

import (
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
)

// MirrorSessions stores and deletes a standby's copies of its primary's sessions. It deletes no queue, publishes no will and ignores
// the limit on sessions. It skips a session whose virtual host does not exist. It needs cluster level 5.
//
// A copy has no owner and no will, and holds its flows in its own record. It keeps the producer ID, because the standby's queues have
// the primary's stamps. Its Disconnected is zero if the session is connected on the primary.
type MirrorSessions struct {
	Put    []*Session
	Delete []Key
}

func (m MirrorSessions) apply(c *change) (Result, error) {
	if err := level.Require("copying MQTT sessions to a standby", level.Fifth, c.level); err != nil {
		return Result{}, err
	}
	for _, s := range m.Put {
		if err := s.validateCopy(c.level); err != nil {
			return Result{}, err
		}
	}
	deletions := c.effects.Delete
	for _, k := range m.Delete {
		c.discard(k)
	}
	for _, s := range m.Put {
		if !c.hasVHost(s.VHost) {
			continue
		}
		c.discard(s.Key)
		c.insert(s.Clone())
		c.serial = max(c.serial, s.Generation)
	}
	c.effects.Delete = deletions
	return Result{}, nil
}

// discard ends a session, if it exists, without publishing its will.
func (c *change) discard(k Key) {
	if s := c.find(k); s != nil {
		c.evict(s, Removed)
		c.dropWill(s)
		c.end(s)
	}
}

func (s *State) insert(session *Session) {
	s.sessions.ReplaceOrInsert(session)
	s.countRecord(session.Key, 1)
	s.index(session)
	for _, sub := range session.Shares {
		s.join(session.VHost, sub)
	}
}

func (s *Session) validateCopy(clusterLevel uint64) error {
	const maxCounter = restoredNumber / 2
	valid := s.ClientID != "" && len(s.ClientID) <= MaxClientIDLength &&
		!s.Connected() && s.Will == nil && s.Flows == FlowLocation{} &&
		s.Generation > 0 && s.Generation < maxCounter && s.NextNumber > 0 && s.NextNumber < maxCounter &&
		len(s.Shares) <= MaxShares && len(s.Inbound)+len(s.Released)+len(s.Pinned)+len(s.Replay) <= queue.MaxFlows &&
		ascending(s.Shares, Share.compare) && ascending(s.Inbound, byPacketID) &&
		ascending(s.Released, Delivery.compare) && ascending(s.Pinned, byDelivery) &&
		!slices.ContainsFunc(s.Pinned, func(p Pinned) bool { return p.QoS > 2 })
	if !valid {
		return fmt.Errorf("%w: the copy of the session of client %.300q is malformed", ErrInvalid, s.ClientID)
	}
	return Update{Join: s.Shares}.validateShares(clusterLevel)
}

func ascending[T any](list []T, compare func(a, b T) int) bool {
	for i := 1; i < len(list); i++ {
		if compare(list[i-1], list[i]) >= 0 {
			return false
		}
	}
	return true
}

// Promotion describes how a standby or a fenced cluster becomes the primary.
type Promotion struct {
	At     time.Time
	Forced bool // clients may have used another cluster since this state was current
	Copied bool // the state is a copy of another cluster's
	// RecoveryEpoch returns the recovery epoch of a queue group.
	RecoveryEpoch func(group uint64) uint64
}

// Promote prepares the state to serve clients, and returns the evicted connections. All sessions are disconnected, and their expiry
// intervals start over. No earlier will is published.
//
// Publish numbers and generations jump, because the queues know stamps that the other cluster derived from them. A forced promotion also
// forgets the unfinished QoS flows, so a resent message may be duplicated. A stale inbound flow would drop a new message that reuses
// its packet ID.
func (s *State) Promote(p Promotion) []Eviction {
	if s.serial == 0 {
		return nil
	}
	s.revision++
	s.serial += recoveryJump
	c := change{State: s}
	s.sessions.Ascend(func(session *Session) bool {
		c.evict(session, Abandoned)
		s.modify(session, func() { session.promote(&p) })
		return true
	})
	for _, w := range slices.Collect(s.PendingWills(0)) {
		s.removeWill(w.ID)
	}
	forwards := s.moved.forwards
	s.moved.forwards = nil
	for _, f := range forwards {
		s.addWillBytes(f.VHost, -f.willBytes())
		if isWill := f.willBytes() > 0; !isWill && !p.Copied { // a forward would overwrite the copied messages
			s.addForward(f)
		}
	}
	return c.effects.Evictions
}

func (s *Session) promote(p *Promotion) {
	if s.Flows.Group != 0 { // the session is no copy, so the promotion is forced; the group's leader deletes the abandoned record
		s.LoadFlows(&queue.FlowRecord{Epoch: p.RecoveryEpoch(s.Flows.Group)})
	}
	s.Owner, s.Will, s.Flows, s.Disconnected = Owner{}, nil, FlowLocation{}, time.UnixMilli(p.At.UnixMilli())
	s.NextNumber += recoveryJump
	if p.Forced {
		s.Inbound, s.Released, s.Pinned = nil, nil, nil
	}
}

// Revision returns a number that increases whenever this State value may have changed. It is not replicated.
func (s *State) Revision() uint64 { return s.revision }

// AllSessions is like Sessions, but continues with the following virtual hosts.
func (s *State) AllSessions(from Key) iter.Seq[*Session] {
	return func(yield func(*Session) bool) { s.sessions.AscendGreaterOrEqual(&Session{Key: from}, yield) }
}

// Encode encodes the record as a snapshot does.
func (s *Session) Encode() []byte { return encode(s, (*coder).session) }

// DecodeSession reverses Session.Encode. The result does not alias buf.
func DecodeSession(buf []byte) (*Session, error) { return decode(buf, (*coder).session) }

func (c *coder) mirrorSessions(v *MirrorSessions) {
	list(c, &v.Put, func(c *coder, v **Session) { required(c, v, (*coder).session) })
	list(c, &v.Delete, (*coder).key)
}
