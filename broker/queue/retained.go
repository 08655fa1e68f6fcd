package queue

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"strings"
)

// maxRetainedExpiries limits the messages that one command expires.
const maxRetainedExpiries = 4096

// RetainedLedger accounts for every retained message that a group has stored. Stored equals Messages plus the four counts of
// removed messages.
type RetainedLedger struct {
	Messages, Bytes                  uint64 // the current contents
	Stored                           uint64
	Replaced, Deleted, Expired, Lost uint64
}

// RetainedStore is the index of the retained MQTT messages in a group. As in a queue, the bodies stay in the log.
type RetainedStore struct {
	vhosts  []*retainedIndex // sorted by name
	batches []retainedBatch  // each node's latest batch, sorted by node
	serial  uint64
	version uint64
	ledger  RetainedLedger
}

// retainedBatch records the results of a batch, so that a resent batch gets the same results.
type retainedBatch struct {
	RetainedSender
	statuses []RetainedStatus
}

// Retained returns the group's retained messages.
func (s *State) Retained() *RetainedStore { return &s.retained }

// Serial returns the Serial of the latest command. All forwarded changes up to this number have been applied.
func (s *RetainedStore) Serial() uint64 { return s.serial }

// Version returns the log index of the latest ChangeRetained command.
func (s *RetainedStore) Version() uint64 { return s.version }

// Ledger returns the counts of the messages.
func (s *RetainedStore) Ledger() RetainedLedger { return s.ledger }

// Memory estimates the bytes of the index.
func (s *RetainedStore) Memory() (bytes int64) {
	for _, x := range s.vhosts {
		bytes += x.topics.Memory() + x.refs.Memory() + x.deadlines.Memory()
	}
	return bytes
}

// HasExpired reports whether any message has expired by a time in Unix milliseconds.
func (s *RetainedStore) HasExpired(now uint64) bool {
	return slices.ContainsFunc(s.vhosts, func(x *retainedIndex) bool {
		_, expired := x.firstExpired(now)
		return expired
	})
}

// Get returns the message of a topic, even if it has expired.
func (s *RetainedStore) Get(vhost, topic string) (RetainedEntry, bool) {
	if i, found := s.find(vhost); found {
		return s.vhosts[i].get(topic)
	}
	return RetainedEntry{}, false
}

// From iterates in topic order over the messages of a virtual host, including expired ones. It starts at the given topic.
func (s *RetainedStore) From(vhost, from string) iter.Seq2[string, RetainedEntry] {
	return func(yield func(string, RetainedEntry) bool) {
		i, found := s.find(vhost)
		if !found {
			return
		}
		for topic, value := range s.vhosts[i].topics.From(from) {
			if !yield(string(topic), decodeRetainedEntry(value)) {
				return
			}
		}
	}
}

func (s *RetainedStore) find(vhost string) (i int, found bool) {
	return slices.BinarySearchFunc(s.vhosts, vhost, func(x *retainedIndex, name string) int { return strings.Compare(x.vhost, name) })
}

func (s *RetainedStore) apply(index uint64, c *ChangeRetained) Answer {
	at, known := slices.BinarySearchFunc(s.batches, c.Sender.Node, func(b retainedBatch, node string) int { return strings.Compare(b.Node, node) })
	order := 1 // positive for a new batch, 0 for a resent batch, and negative for a batch that a later one has overtaken
	if known {
		order = cmp.Or(cmp.Compare(c.Sender.Epoch, s.batches[at].Epoch), cmp.Compare(c.Sender.Number, s.batches[at].Number))
	}
	if order < 0 || c.Serial < s.serial || index <= s.version || !c.hasAllMessages() {
		return Answer{Status: Stale}
	}
	s.expire(c.ExpireAt)
	next := Ref{Index: index}
	forwarded := s.applyChanges(c, c.Forwarded, &next)
	s.serial, s.version = c.Serial, index
	if len(c.Changes) == 0 {
		return Answer{Status: Applied, Retained: forwarded}
	}
	if !known {
		s.batches = slices.Insert(s.batches, at, retainedBatch{})
	}
	if order > 0 {
		s.batches[at] = retainedBatch{c.Sender, s.applyChanges(c, c.Changes, &next)}
	}
	return Answer{Status: Applied, Retained: append(forwarded, s.batches[at].statuses...)}
}

// applyChanges applies changes, but skips already applied forwards. It advances next even past the message of a skipped change.
func (s *RetainedStore) applyChanges(c *ChangeRetained, changes []RetainedChange, next *Ref) []RetainedStatus {
	statuses := make([]RetainedStatus, len(changes))
	for i := range changes {
		change := &changes[i]
		statuses[i] = RetainedDone
		if change.Serial == 0 || change.Serial > s.serial {
			statuses[i] = s.applyChange(c, change, *next)
		}
		if change.Action.Stores() {
			next.Ordinal++
		}
	}
	return statuses
}

func (s *RetainedStore) applyChange(c *ChangeRetained, change *RetainedChange, ref Ref) RetainedStatus {
	i, found := s.find(change.VHost)
	switch action := change.Action; {
	case action == RetainedRejectFenced:
		return RetainedFenced
	case action == RetainedRejectNoVHost:
		return RetainedNoVHost
	case action.Stores():
		if !found {
			s.vhosts = slices.Insert(s.vhosts, i, &retainedIndex{vhost: change.VHost})
		}
		return s.put(s.vhosts[i], c, change, ref)
	case found && action == RetainedDelete:
		return s.remove(s.vhosts[i], change.Topic, &s.ledger.Deleted)
	case found && action == RetainedDeleteVHost:
		s.countRemoved(s.vhosts[i].messages, s.vhosts[i].bytes, &s.ledger.Deleted)
		s.vhosts = slices.Delete(s.vhosts, i, i+1)
	}
	return RetainedDone
}

// put stores a message. The limits never prevent replacing a message with one that is no larger.
func (s *RetainedStore) put(x *retainedIndex, c *ChangeRetained, change *RetainedChange, ref Ref) RetainedStatus {
	old, exists := x.get(change.Topic)
	switch {
	case change.Action == RetainedMigrate:
	case exists && change.Action == RetainedPutIfAbsent:
		return RetainedExists
	case !exists && s.ledger.Messages >= c.MaxMessages:
		return RetainedTooMany
	case !exists && c.NoMemory:
		return RetainedNoMemory
	case change.Size > old.Size && s.ledger.Bytes+uint64(change.Size-old.Size) > c.MaxBytes:
		if change.Action == RetainedPut {
			s.remove(x, change.Topic, &s.ledger.Deleted)
		}
		return RetainedTooLarge
	}
	if exists {
		x.unlink(change.Topic, old)
		s.countRemoved(1, uint64(old.Size), &s.ledger.Replaced)
	}
	x.set(change.Topic, RetainedEntry{ref, change.Size, change.ExpiresAt})
	s.ledger.Stored++
	s.ledger.Messages++
	s.ledger.Bytes += uint64(change.Size)
	return RetainedDone
}

// remove removes the message of a topic, if there is one, and adds it to a counter of the ledger.
func (s *RetainedStore) remove(x *retainedIndex, topic string, counter *uint64) RetainedStatus {
	old, exists := x.get(topic)
	if !exists {
		return RetainedDone
	}
	x.unlink(topic, old)
	x.topics.Delete(topic)
	s.countRemoved(1, uint64(old.Size), counter)
	return RetainedRemoved
}

func (s *RetainedStore) countRemoved(messages, bytes uint64, counter *uint64) {
	s.ledger.Messages -= messages
	s.ledger.Bytes -= bytes
	*counter += messages
}

func (s *RetainedStore) expire(now uint64) {
	if now == 0 {
		return
	}
	left := maxRetainedExpiries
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

// appendStretches appends a cursor for each virtual host that has a message in the log entries [first, last].
func (s *RetainedStore) appendStretches(found stretches, first, last uint64) stretches {
	for _, x := range s.vhosts {
		if index, ok := x.firstLive(first, last); ok {
			found = append(found, stretch{retained: x, index: index})
		}
	}
	return found
}

// appendLoss appends a LoseRetained command if lost includes any retained messages. See State.Settling for the format of lost.
func (s *RetainedStore) appendLoss(commands []Command, lost map[uint64][]uint32) []Command {
	var c LoseRetained
	for _, index := range slices.Sorted(maps.Keys(lost)) {
		for _, x := range s.vhosts {
			for _, ordinal := range x.appendOrdinals(nil, index) {
				if lost[index] == nil || slices.Contains(lost[index], ordinal) {
					c.Refs = append(c.Refs, Ref{index, ordinal})
				}
			}
		}
	}
	if len(c.Refs) == 0 {
		return commands
	}
	return append(commands, c)
}

// TopicsAt returns the topics of the given messages, by virtual host. It examines every topic, which is acceptable because
// it is only needed when messages are lost.
func (s *RetainedStore) TopicsAt(refs []Ref) map[string][]string {
	wanted := make(map[Ref]bool, len(refs))
	for _, ref := range refs {
		wanted[ref] = true
	}
	topics := make(map[string][]string)
	for _, x := range s.vhosts {
		for topic, value := range x.topics.From("") {
			if wanted[decodeRetainedEntry(value).Ref] {
				topics[x.vhost] = append(topics[x.vhost], string(topic))
			}
		}
	}
	return topics
}

func (s *RetainedStore) lose(c LoseRetained) Answer {
	topics, before := s.TopicsAt(c.Refs), s.ledger.Lost
	for _, x := range s.vhosts {
		for _, topic := range topics[x.vhost] {
			s.remove(x, topic, &s.ledger.Lost)
		}
	}
	return Answer{Status: Applied, Count: s.ledger.Lost - before}
}
