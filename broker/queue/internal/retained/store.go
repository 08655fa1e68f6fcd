package retained

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/queue/internal/ident"
	"github.com/warrenmq/warren/internal/xmaps"
	"github.com/warrenmq/warren/internal/xslices"
)

// maxExpiries limits the messages that one command expires.
const maxExpiries = 4096

// Store holds the retained messages of a group. Its zero value is empty.
type Store struct{ View }

// View is the read-only part of a Store.
type View struct {
	vhosts  []*Index      // sorted by name
	batches []batchResult // each node's latest batch, sorted by node
	serial  uint64
	version uint64
	ledger  Ledger
}

// batchResult records the results of a batch, so that a resent batch gets the same results.
type batchResult struct {
	Sender
	statuses []Status
}

// Serial returns the Serial of the latest command. All forwarded changes up to this number have been applied.
func (s *View) Serial() uint64 { return s.serial }

// Version returns the log index of the latest applied batch.
func (s *View) Version() uint64 { return s.version }

// Ledger returns the counts of the messages.
func (s *View) Ledger() Ledger { return s.ledger }

// Memory estimates the bytes of the index.
func (s *View) Memory() (bytes int64) {
	for _, x := range s.vhosts {
		bytes += x.topics.Memory() + x.refs.Memory() + x.deadlines.Memory()
	}
	return bytes
}

// HasExpired reports whether any message has expired by a time in Unix milliseconds.
func (s *View) HasExpired(now uint64) bool {
	return slices.ContainsFunc(s.vhosts, func(x *Index) bool {
		_, expired := x.firstExpired(now)
		return expired
	})
}

// Count returns the number of a virtual host's retained messages.
func (s *View) Count(vhost string) uint64 {
	if i, found := s.find(vhost); found {
		return s.vhosts[i].messages
	}
	return 0
}

// VHosts returns the sorted names of the virtual hosts that may have retained messages.
func (s *View) VHosts() []string {
	return xslices.Map(s.vhosts, func(x *Index) string { return x.vhost })
}

// Get returns the message of a topic, even if it has expired.
func (s *View) Get(vhost, topic string) (Entry, bool) {
	if i, found := s.find(vhost); found {
		return s.vhosts[i].get(topic)
	}
	return Entry{}, false
}

// From iterates in topic order over the messages of a virtual host, including expired ones. It starts at the given topic.
func (s *View) From(vhost, from string) iter.Seq2[string, Entry] {
	return func(yield func(string, Entry) bool) {
		i, found := s.find(vhost)
		if !found {
			return
		}
		for topic, value := range s.vhosts[i].topics.From(from) {
			if !yield(string(topic), decodeEntry(value)) {
				return
			}
		}
	}
}

func (s *View) find(vhost string) (i int, found bool) {
	return slices.BinarySearchFunc(s.vhosts, vhost, func(x *Index, name string) int { return strings.Compare(x.vhost, name) })
}

// Apply applies the batch of the log entry with the given index, and returns the status of each change. It returns false, and changes
// nothing, if the batch is stale.
func (s *Store) Apply(index uint64, c *Batch) (statuses []Status, ok bool) {
	at, known := slices.BinarySearchFunc(s.batches, c.Sender.Node, func(b batchResult, node string) int {
		return strings.Compare(b.Node, node)
	})
	order := 1 // positive for a new batch, 0 for a resent batch, and negative for a batch that a later one has overtaken
	if known {
		order = cmp.Or(cmp.Compare(c.Sender.Epoch, s.batches[at].Epoch), cmp.Compare(c.Sender.Number, s.batches[at].Number))
	}
	if order < 0 || c.Serial < s.serial || index <= s.version {
		return nil, false
	}
	s.expire(c.ExpireAt)
	next := ident.Ref{Index: index}
	forwarded := s.applyChanges(c, c.Forwarded, &next)
	s.serial, s.version = c.Serial, index
	if len(c.Changes) == 0 {
		return forwarded, true
	}
	if !known {
		s.batches = slices.Insert(s.batches, at, batchResult{})
	}
	if order > 0 {
		s.batches[at] = batchResult{c.Sender, s.applyChanges(c, c.Changes, &next)}
	}
	return append(forwarded, s.batches[at].statuses...), true
}

// applyChanges applies changes, but skips already applied forwards. It advances next even past the message of a skipped change.
func (s *Store) applyChanges(c *Batch, changes []Change, next *ident.Ref) []Status {
	statuses := make([]Status, len(changes))
	for i := range changes {
		change := &changes[i]
		statuses[i] = Done
		if change.Serial == 0 || change.Serial > s.serial {
			statuses[i] = s.applyChange(c, change, *next)
		}
		if change.Action.Stores() {
			next.Ordinal++
		}
	}
	return statuses
}

func (s *Store) applyChange(c *Batch, change *Change, ref ident.Ref) Status {
	i, found := s.find(change.VHost)
	switch action := change.Action; {
	case action == RejectFenced:
		return Fenced
	case action == RejectNoVHost:
		return NoVHost
	case action.Stores():
		if !found {
			s.vhosts = slices.Insert(s.vhosts, i, &Index{vhost: change.VHost})
		}
		return s.put(s.vhosts[i], c, change, ref)
	case found && action == Delete:
		return s.remove(s.vhosts[i], change.Topic, &s.ledger.Deleted)
	case found && action == DeleteVHost:
		s.countRemoved(s.vhosts[i].messages, s.vhosts[i].bytes, &s.ledger.Deleted)
		s.vhosts = slices.Delete(s.vhosts, i, i+1)
	}
	return Done
}

// put stores a message. The limits never prevent replacing a message with one that is no larger.
func (s *Store) put(x *Index, c *Batch, change *Change, ref ident.Ref) Status {
	old, exists := x.get(change.Topic)
	switch {
	case change.Action == Migrate:
	case exists && change.Action == PutIfAbsent:
		return Exists
	case !exists && s.ledger.Messages >= c.MaxMessages:
		return TooMany
	case !exists && c.NoMemory:
		return NoMemory
	case change.Size > old.Size && s.ledger.Bytes+uint64(change.Size-old.Size) > c.MaxBytes:
		if change.Action == Put {
			s.remove(x, change.Topic, &s.ledger.Deleted)
		}
		return TooLarge
	}
	if exists {
		x.unlink(change.Topic, old)
		s.countRemoved(1, uint64(old.Size), &s.ledger.Replaced)
	}
	x.set(change.Topic, Entry{ref, change.Size, change.ExpiresAt})
	s.ledger.Stored++
	s.ledger.Messages++
	s.ledger.Bytes += uint64(change.Size)
	return Done
}

// remove removes the message of a topic, if there is one, and adds it to a counter of the ledger.
func (s *Store) remove(x *Index, topic string, counter *uint64) Status {
	old, exists := x.get(topic)
	if !exists {
		return Done
	}
	x.unlink(topic, old)
	x.topics.Delete(topic)
	s.countRemoved(1, uint64(old.Size), counter)
	return Removed
}

func (s *Store) countRemoved(messages, bytes uint64, counter *uint64) {
	s.ledger.Messages -= messages
	s.ledger.Bytes -= bytes
	*counter += messages
}

func (s *Store) expire(now uint64) {
	if now == 0 {
		return
	}
	left := maxExpiries
	for _, x := range s.vhosts {
		for ; left > 0; left-- {
			topic, expired := x.firstExpired(now)
			if !expired {
				break
			}
			s.remove(x, topic, &s.ledger.Expired)
		}
	}
}

// Indexes returns the index of each virtual host. The caller must not modify the slice.
func (s *Store) Indexes() []*Index { return s.vhosts }

// RefsIn returns the messages that lost includes. It maps log indexes to ordinals, where nil stands for the whole entry.
func (s *Store) RefsIn(lost map[uint64][]uint32) (refs []ident.Ref) {
	for _, index := range slices.Sorted(maps.Keys(lost)) {
		for _, x := range s.vhosts {
			for _, ordinal := range x.AppendOrdinals(nil, index) {
				if lost[index] == nil || slices.Contains(lost[index], ordinal) {
					refs = append(refs, ident.Ref{Index: index, Ordinal: ordinal})
				}
			}
		}
	}
	return refs
}

// TopicsAt returns the topics of the given messages, by virtual host. It examines every topic, which is acceptable because
// it is only needed when messages are lost.
func (s *View) TopicsAt(refs []ident.Ref) map[string][]string {
	wanted := xmaps.SetOf(refs)
	topics := make(map[string][]string)
	for _, x := range s.vhosts {
		for topic, value := range x.topics.From("") {
			if wanted[decodeEntry(value).Ref] {
				topics[x.vhost] = append(topics[x.vhost], string(topic))
			}
		}
	}
	return topics
}

// Lose removes the given messages, and returns how many it found.
func (s *Store) Lose(refs []ident.Ref) uint64 {
	topics, before := s.TopicsAt(refs), s.ledger.Lost
	for _, x := range s.vhosts {
		for _, topic := range topics[x.vhost] {
			s.remove(x, topic, &s.ledger.Lost)
		}
	}
	return s.ledger.Lost - before
}
