package queue

import (
	"math"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue/internal/retained"
)

// The types of retained MQTT messages. Package internal/retained has the details.
type (
	RetainedStore  = retained.View   // the index of a group's retained messages
	RetainedEntry  = retained.Entry  // describes a message, whose body is in the log
	RetainedLedger = retained.Ledger // accounts for every message that a group has stored
	RetainedChange = retained.Change // changes the message of a topic
	RetainedAction = retained.Action // the kind of a RetainedChange
	RetainedStatus = retained.Status // the result of a RetainedChange
	RetainedSender = retained.Sender // identifies a batch of changes
)

// The values of RetainedAction and RetainedStatus.
const (
	RetainedPut           = retained.Put
	RetainedOverwrite     = retained.Overwrite
	RetainedPutIfAbsent   = retained.PutIfAbsent
	RetainedMigrate       = retained.Migrate
	RetainedDelete        = retained.Delete
	RetainedDeleteVHost   = retained.DeleteVHost
	RetainedRejectFenced  = retained.RejectFenced
	RetainedRejectNoVHost = retained.RejectNoVHost

	RetainedDone     = retained.Done
	RetainedRemoved  = retained.Removed
	RetainedExists   = retained.Exists
	RetainedTooMany  = retained.TooMany
	RetainedTooLarge = retained.TooLarge
	RetainedNoMemory = retained.NoMemory
	RetainedFenced   = retained.Fenced
	RetainedNoVHost  = retained.NoVHost
)

// retainedID fills the places where the encoding of a command or a message requires a queue ID.
const retainedID ID = math.MaxUint64

// ChangeRetained applies the changes in Forwarded and then those in Changes. Each change that stores a message uses the next
// message of the mixed batch. Result.Retained has one status for each change, in the same order.
//
// A change takes effect only once, however often it is sent.
type ChangeRetained struct {
	// Serial is the meta group's MQTT serial number when the leader prepared the command. If Serial is lower than in an earlier command,
	// the leader used outdated state, and this command is rejected as Stale.
	Serial    uint64
	Forwarded []RetainedChange // changes that originate in the meta group, in the order of their serial numbers
	Sender    RetainedSender
	Changes   []RetainedChange

	MaxMessages, MaxBytes uint64
	NoMemory              bool   // the leader has no memory for new topics
	ExpireAt              uint64 // if nonzero, some of the messages that have expired by this time are removed first

	messages Carried
}

// LoseRetained removes retained messages whose bodies are lost.
type LoseRetained struct{ Refs []Ref }

func (ChangeRetained) command() {}
func (LoseRetained) command()   {}

// Level returns the lowest level that supports the command.
func (ChangeRetained) Level() uint64 { return level.Fourth }

// Level returns the lowest level that supports the command.
func (LoseRetained) Level() uint64 { return level.Fourth }

func (c ChangeRetained) carried() Carried { return c.messages }

func (c ChangeRetained) carry(messages Carried) Command {
	c.messages = messages
	return c
}

// Encode returns the batch that consists of the command and its messages.
func (c ChangeRetained) Encode(messages []Message) []byte {
	if len(messages) == 0 {
		return EncodeCommands(c)
	}
	var b Builder
	for i := range messages {
		b.Add([]ID{retainedID}, &messages[i])
	}
	return EncodeMixed(b.SealCarried(), c)
}

// hasAllMessages reports whether the batch has exactly one message for each change that needs one.
func (c *ChangeRetained) hasAllMessages() bool {
	missing := 0
	for _, changes := range [...][]RetainedChange{c.Forwarded, c.Changes} {
		for i := range changes {
			if changes[i].Action.Stores() {
				missing++
			}
		}
	}
	for _, section := range c.messages.Sections {
		missing -= int(section.Count)
	}
	return missing == 0
}

// Retained returns the group's retained messages.
func (s *State) Retained() *RetainedStore { return &s.retained.View }

func (c *ChangeRetained) batch() retained.Batch {
	return retained.Batch{
		Serial: c.Serial, MaxMessages: c.MaxMessages, MaxBytes: c.MaxBytes, ExpireAt: c.ExpireAt, NoMemory: c.NoMemory,
		Sender: c.Sender, Forwarded: c.Forwarded, Changes: c.Changes,
	}
}

func (s *State) changeRetained(index uint64, c *ChangeRetained) Result {
	if !c.hasAllMessages() {
		return Result{Status: Stale}
	}
	b := c.batch()
	statuses, ok := s.retained.Apply(index, &b)
	if !ok {
		return Result{Status: Stale}
	}
	return Result{Status: Applied, Retained: statuses}
}

// retainedStretches appends a cursor for each virtual host that has a retained message in the log entries [first, last].
func (s *State) retainedStretches(found stretches, first, last uint64) stretches {
	for _, x := range s.retained.Indexes() {
		if index, ok := x.FirstLive(first, last); ok {
			found = append(found, stretch{retained: x, index: index})
		}
	}
	return found
}

func (c ChangeRetained) append(dst []byte) []byte {
	b := c.batch()
	return b.Append(appendTag(dst, tagChangeRetained, retainedID))
}

func (r *reader) changeRetained(id ID) ChangeRetained {
	if id != retainedID {
		r.Fail()
	}
	b := retained.ReadBatch(&r.Reader)
	return ChangeRetained{
		Serial: b.Serial, MaxMessages: b.MaxMessages, MaxBytes: b.MaxBytes, ExpireAt: b.ExpireAt, NoMemory: b.NoMemory,
		Sender: b.Sender, Forwarded: b.Forwarded, Changes: b.Changes,
	}
}

func (c LoseRetained) append(dst []byte) []byte {
	return retained.AppendRefs(appendTag(dst, tagLoseRetained, retainedID), c.Refs)
}

func (r *reader) loseRetained(id ID) LoseRetained {
	if id != retainedID {
		r.Fail()
	}
	return LoseRetained{retained.ReadRefs(&r.Reader)}
}
