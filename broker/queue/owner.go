package queue

import (
	"crypto/sha256"
	"encoding/binary"
)

// Owner identifies the user who published a message. It is used to enforce per-user storage quotas. Zero means no owner.
//
// All messages in a run have the same owner, so an owner's usage is the total size of that owner's runs. The total is not persisted, but
// rebuilt from the runs. It drops to zero when the owner's last message is removed.
type Owner uint64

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
			continue
		}
		m, err := p.message(l.section.First + i)
		if owner := m.Extensions.Owner(); err == nil && owner != 0 {
			owners = owners.fill(l.section.Count, i, i+n, uint64(owner))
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

// recordOwner records the owner of the most recently added scheduled message.
func (s *schedule) recordOwner(m moment, ordinal, size uint32, owner uint64) {
	if owner == 0 {
		return
	}
	if s.owners == nil {
		s.owners = new(list)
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

func (s *schedule) restoreOwners(r *reader) error {
	s.owners = new(list)
	if _, err := s.owners.restore(r, false); err != nil {
		return err
	}
	if s.owners.messages == 0 {
		return malformed("owners of scheduled messages")
	}
	return nil
}
