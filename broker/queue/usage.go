package queue

import (
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"slices"

	"github.com/warrenmq/warren/broker/queue/internal/ident"
	"github.com/warrenmq/warren/internal/xmaps"
)

// Usage is the size of the messages that a group stores, as in Queue.Bytes. A message counts once for each queue that holds it.
type Usage struct {
	VHosts map[string]uint64
	Owners map[Owner]uint64
}

// Usage adds up the stored bytes. It visits only the queues that hold messages.
func (s *State) Usage() Usage {
	u := Usage{VHosts: make(map[string]uint64), Owners: make(map[Owner]uint64)}
	for _, q := range s.holding {
		if r := s.relocations[q.id&^copyBit]; q.inTransit && r.Phase == Copying && r.holds == "" { // the source cannot leave yet
			continue
		}
		u.VHosts[q.settings.VHost] += q.Bytes() + q.deadBytes + q.ScheduledBytes()
		u.addOwned(q.list.owned)
		u.addOwned(q.dead.owned)
		u.addOwned(q.streamOrEmpty().archive.Owned())
		if q.schedule.hasOwners() {
			u.addOwned(q.schedule.owners.owned)
		}
	}
	for id, hold := range s.txs.holds {
		if q := s.queues[id]; q != nil && hold.bytes > 0 {
			u.VHosts[q.settings.VHost] += q.ReservedBytes()
		}
	}
	for _, p := range s.txs.prepared {
		for _, section := range p.Sections {
			if p.Owner != 0 {
				u.Owners[p.Owner] += section.Bytes * uint64(len(section.Queues))
			}
		}
	}
	return u
}

func (u *Usage) addOwned(owned ownedBytes) {
	for owner, bytes := range owned {
		u.Owners[owner] += bytes
	}
}

// Owner identifies the user who published a message. It is used to enforce per-user storage quotas. Zero means no owner.
//
// All messages in a run have the same owner, so an owner's usage is the total size of that owner's runs. The total is not persisted, but
// rebuilt from the runs. It drops to zero when the owner's last message is removed.
type Owner = ident.Owner

// extensionOwner holds an Owner as a u64. It requires level 3.
const extensionOwner ExtensionTag = 5

// OwnerOf returns the Owner for a user name.
func OwnerOf(user string) Owner {
	sum := sha256.Sum256([]byte(user))
	return Owner(max(binary.LittleEndian.Uint64(sum[:]), 1))
}

// AppendOwner adds an extension that identifies the message's publishing user, for storage quotas.
func (e Extensions) AppendOwner(o Owner) Extensions {
	return binary.LittleEndian.AppendUint64(append(e, byte(extensionOwner), 8), uint64(o))
}

// Owner returns the user whose storage quota the message counts against, or 0.
func (e Extensions) Owner() Owner {
	if value, _ := e.Get(extensionOwner); len(value) == 8 {
		return Owner(binary.LittleEndian.Uint64(value))
	}
	return 0
}

// readOwners returns the owners of the section's messages. It does not allocate if no message has an owner.
func (l *load) readOwners() column[uint64] {
	if l.ownersRead || !l.section.Extended {
		return l.owners
	}
	l.ownersRead = true
	p, err := openPublish(l.batch)
	if err != nil {
		return nil // not expected: leaders check batches with Verify before proposing them
	}
	var owners column[uint64]
	for i, n := uint32(0), uint32(0); i < l.section.Count; i += n {
		n = p.sameMessage(l.section, i)
		if p.isPlainEntry(l.section.First + i) {
			l.entries += n
			continue
		}
		m, err := p.message(l.section.First + i)
		if m.Extensions.hasStreamEntry() {
			l.entries += n
		}
		if owner := m.Extensions.Owner(); err == nil && owner != 0 {
			owners = fillColumn(owners, l.section.Count, i, i+n, uint64(owner))
		}
	}
	l.owners = newColumn(owners)
	return l.owners
}

// appendByOwner appends messages [i, j) of a section to the queue, starting a new run wherever the publishing user (Owner) changes.
func (q *Queue) appendByOwner(m moment, l *load, i, j uint32) {
	for l.read(); i < j; {
		end, bytes := i, uint64(0)
		for ; end < j && l.owners[end] == l.owners[i]; end++ {
			bytes += uint64(l.sizes.get(end))
		}
		q.appendRun(m, l, i, end, bytes)
		i = end
	}
}

// withOwner records a run's owner in x. The receiver may be nil.
func (x *extra) withOwner(owner, base uint64) *extra {
	if owner == 0 {
		return x
	}
	if x == nil {
		x = &extra{base: base}
	}
	if x.details == nil {
		x.details = &details{}
	}
	x.details.owner = owner
	return x
}

// ownedBytes holds the total size of a list's runs, by owner. The map is nil if no run has an owner.
type ownedBytes map[Owner]uint64

func (o *ownedBytes) add(x *extra, bytes uint32) {
	if owner := Owner(x.detail().owner); owner != 0 && bytes > 0 {
		if *o == nil {
			*o = make(ownedBytes)
		}
		(*o)[owner] += uint64(bytes)
	}
}

func (o *ownedBytes) remove(x *extra, bytes uint32) {
	if owner := Owner(x.detail().owner); owner != 0 && bytes > 0 {
		(*o)[owner] -= uint64(bytes)
		if (*o)[owner] == 0 {
			delete(*o, owner)
		}
		if len(*o) == 0 {
			*o = nil
		}
	}
}

// hasScheduledOwners is a per-queue snapshot flag. If it is set, the queue's encoding ends with the runs in schedule.owners.
const hasScheduledOwners = 32

// recordScheduledOwner records the owner of the most recently added scheduled message.
func (q *Queue) recordScheduledOwner(m moment, ordinal, size uint32, owner uint64) {
	if owner == 0 {
		return
	}
	s := q.schedule
	if s.owners == nil {
		s.owners = &list{groupOpened: sharedRing{ring: q.groupOpened.ring}}
	}
	r := run{index: m.index, at: m.at, first: s.last, ordinal: ordinal, count: 1, live: 1, bytes: size}
	s.owners.extend(r, (*extra)(nil).withOwner(owner, r.first))
}

func (s *schedule) forgetOwners(r Range) {
	if s == nil || s.owners == nil {
		return
	}
	s.owners.settle(r, new(removed))
	if s.owners.messages == 0 {
		s.owners = nil
	}
}

func (s *schedule) hasOwners() bool { return s != nil && s.owners != nil }

func (s *schedule) restoreOwners(r *reader, groupOpened *opened) error {
	s.owners = &list{groupOpened: sharedRing{ring: groupOpened}}
	if _, err := s.owners.restore(r, false); err != nil {
		return err
	}
	if s.owners.messages == 0 {
		return malformed("owners of scheduled messages")
	}
	return nil
}

// Totals are sums over all queues of a group. They are updated with every entry, so reading them takes constant time.
type Totals struct {
	Messages    uint64 // unsettled messages
	Bytes       uint64 // sum of Queue.Bytes
	DeadLetters uint64 // pending dead letters
	Unfinished  uint64 // queues being created (no settings yet) or deleted (sealed)

	Scheduled, ScheduledBytes uint64 // not part of Messages and Bytes

	DeduplicationIDs uint64 // message IDs in all deduplication windows
	HeldIDs          uint64 // sum of HeldIDs
}

func (t *Totals) add(q *Queue) {
	if q.inTransit {
		return
	}
	t.Messages += q.Messages()
	t.Bytes += q.Bytes()
	t.DeduplicationIDs += q.DeduplicationIDs()
	t.HeldIDs += HeldIDs(q)
	t.Scheduled += q.Scheduled()
	t.ScheduledBytes += q.ScheduledBytes()
	t.DeadLetters += q.dead.messages
	if q.unfinished() {
		t.Unfinished++
	}
}

func (t *Totals) remove(q *Queue) {
	if q.inTransit {
		return
	}
	t.Messages -= q.Messages()
	t.Bytes -= q.Bytes()
	t.DeduplicationIDs -= q.DeduplicationIDs()
	t.HeldIDs -= HeldIDs(q)
	t.Scheduled -= q.Scheduled()
	t.ScheduledBytes -= q.ScheduledBytes()
	t.DeadLetters -= q.dead.messages
	if q.unfinished() {
		t.Unfinished--
	}
}

// count adds q to the totals and updates the set of nonempty queues. Call s.totals.remove before changing a queue, and count afterward.
func (s *State) count(q *Queue) {
	s.totals.add(q)
	s.setUnfinished(q.id, q.unfinished() && !q.inTransit)
	if q.Messages()+q.dead.messages+q.Scheduled() > 0 {
		s.holding.add(q)
	} else {
		s.holding.remove(q)
	}
}

// holding is the unordered set of queues with messages or dead letters. It lets scans skip empty queues, which are the majority in a large
// group.
type holding []*Queue

func (h *holding) add(q *Queue) {
	if q.place == 0 {
		*h = append(*h, q)
		q.place = len(*h)
	}
}

func (h *holding) remove(q *Queue) {
	if q.place == 0 {
		return
	}
	last := len(*h) - 1
	(*h)[q.place-1], (*h)[last].place = (*h)[last], q.place
	(*h)[last], q.place = nil, 0
	*h = (*h)[:last]
}

func (q *Queue) unfinished() bool { return q.sealed || q.unconfigured() }

func (s *State) setUnfinished(id ID, unfinished bool) {
	switch {
	case unfinished:
		xmaps.Put(&s.pending, id, struct{}{})
	case s.pending != nil:
		if delete(s.pending, id); len(s.pending) == 0 {
			s.pending = nil // a map never shrinks
		}
	}
}

// Unfinished lists the queues that are being created or deleted, in ascending order. It does not visit other queues.
func (s *State) Unfinished() []ID { return slices.Sorted(maps.Keys(s.pending)) }

// QueueCount returns the number of queues in the group.
func (s *State) QueueCount() int { return len(s.queues) - len(s.transit) }

// Totals returns the sums over the group's queues.
func (s *State) Totals() Totals { return s.totals }

// Applies returns the number of entries applied by this State. If the number is unchanged, the state is also unchanged.
func (s *State) Applies() uint64 { return s.applies }
