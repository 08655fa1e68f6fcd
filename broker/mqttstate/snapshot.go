package mqttstate

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/queue"
)

// snapshot is the state without its indexes. All lists are sorted.
type snapshot struct {
	serial       uint64
	willProducer queue.ProducerID
	sessions     []*Session
	shares       []shareEntry
	wills        []*PendingWill
	retained     []retainedEntry
	moved        retainedMove
}

type shareEntry struct {
	shareKey
	share
}

type retainedEntry struct {
	vhost    string
	messages []*Retained
}

// Snapshot encodes the state deterministically. The result is empty if the state has never been used.
func (s *State) Snapshot() []byte { return s.PrepareSnapshot()() }

// PrepareSnapshot copies the state, and returns a function that encodes the copy as Snapshot would. The function may run while the state
// changes. Wills and retained messages are immutable, so the copy shares them with the state.
func (s *State) PrepareSnapshot() (encode func() []byte) {
	if s.serial == 0 && s.retainedCount == 0 {
		return func() []byte { return nil }
	}
	snap := snapshot{serial: s.serial, willProducer: s.willProducer, moved: s.moved, wills: slices.Collect(s.PendingWills(0))}
	s.sessions.Ascend(func(session *Session) bool {
		snap.sessions = append(snap.sessions, session.Clone())
		return true
	})
	for key, sh := range s.shares {
		entry := shareEntry{key, *sh}
		entry.claims = slices.Clone(sh.claims)
		snap.shares = append(snap.shares, entry)
	}
	slices.SortFunc(snap.shares, func(a, b shareEntry) int {
		return cmp.Or(strings.Compare(a.vhost, b.vhost), strings.Compare(a.name, b.name), strings.Compare(a.filter, b.filter))
	})
	for _, vhost := range slices.Sorted(maps.Keys(s.retained)) {
		snap.retained = append(snap.retained, retainedEntry{vhost, slices.Collect(s.Retained(vhost, ""))})
	}
	// Preallocate the estimated size, to avoid most reallocations.
	size := s.retainedBytes + s.willBytes + 20*s.retainedCount + 128*int64(s.sessions.Len())
	return func() []byte {
		c := coder{buf: make([]byte, 0, size)}
		c.snapshot(&snap)
		return c.buf
	}
}

// Restore decodes a snapshot. The result does not alias buf.
func Restore(buf []byte) (*State, error) {
	s := New()
	if len(buf) == 0 {
		return s, nil
	}
	snap, err := decode(buf, (*coder).snapshot)
	if err != nil {
		return nil, err
	}
	s.serial, s.willProducer = snap.serial, snap.willProducer
	for _, e := range snap.shares {
		s.shares[e.shareKey] = &e.share
	}
	for _, session := range snap.sessions {
		if s.sessions.Has(session) {
			return nil, errEncoding
		}
		s.insert(session)
	}
	s.moved.group = snap.moved.group
	for _, f := range snap.moved.forwards {
		s.addForward(f)
	}
	for _, w := range snap.wills {
		s.addWill(w)
	}
	for _, e := range snap.retained {
		for _, r := range e.messages {
			if s.findRetained(e.vhost, r.Topic) != nil {
				return nil, errEncoding
			}
			s.addRetained(e.vhost, r)
		}
	}
	return s, nil
}

func (c *coder) snapshot(v *snapshot) {
	c.version()
	number(c, &v.serial)
	c.producer(&v.willProducer)
	list(c, &v.sessions, func(c *coder, v **Session) { required(c, v, (*coder).session) })
	list(c, &v.shares, (*coder).share)
	list(c, &v.wills, func(c *coder, v **PendingWill) { required(c, v, (*coder).pendingWill) })
	list(c, &v.retained, func(c *coder, v *retainedEntry) {
		text(c, &v.vhost)
		list(c, &v.messages, func(c *coder, v **Retained) { required(c, v, (*coder).retained) })
	})
	c.retainedMove(&v.moved)
}

func (c *coder) producer(v *queue.ProducerID) { c.id((*[16]byte)(v)) }

func (c *coder) session(v *Session) {
	c.key(&v.Key)
	number(c, &v.Generation)
	c.producer(&v.Producer)
	c.process(&v.Owner.Process)
	text(c, &v.Owner.Connection)
	text(c, &v.User)
	number(c, &v.Expiry)
	c.time(&v.Disconnected)
	optional(c, &v.Will, (*coder).will)
	c.sessionFlags(v)
	number(c, &v.NextNumber)
	list(c, &v.Inbound, (*coder).inbound)
	list(c, &v.Released, (*coder).delivery)
	list(c, &v.Pinned, (*coder).pinned)
	list(c, &v.Shares, (*coder).subscription)
}

func (c *coder) share(v *shareEntry) {
	text(c, &v.vhost)
	text(c, &v.name)
	text(c, &v.filter)
	c.producer(&v.producer)
	number(c, &v.issued)
	list(c, &v.claims, func(c *coder, v *claim) {
		c.delivery(&v.delivery)
		text(c, &v.clientID)
		c.producer(&v.session)
		c.producer(&v.stamp.Producer)
		number(c, &v.stamp.Number)
		number(c, &v.stamp.Floor)
	})
}

func (c *coder) pendingWill(v *PendingWill) {
	c.key(&v.Key)
	number(c, &v.ID)
	text(c, &v.User)
	required(c, &v.Will, (*coder).will)
	c.flag(&v.NotRetained)
}

func (c *coder) retained(v *Retained) {
	c.message(&v.Message)
	c.time(&v.Stored)
}
