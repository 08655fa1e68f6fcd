package queue

// Usage is the size of the message bodies that a group stores. A message counts once for each queue that holds it.
type Usage struct {
	VHosts map[string]uint64
	Owners map[Owner]uint64
}

// Usage adds up the stored bytes. It visits only the queues that hold messages.
func (s *State) Usage() Usage {
	u := Usage{VHosts: make(map[string]uint64), Owners: make(map[Owner]uint64)}
	for _, q := range s.holding {
		u.VHosts[q.settings.VHost] += q.Bytes() + q.deadBytes + q.ScheduledBytes()
		u.addOwned(q.list.owned)
		u.addOwned(q.dead.owned)
		u.addOwned(q.streamOrEmpty().archive.owned)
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
