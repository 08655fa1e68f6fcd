package queue

import "github.com/warrenmq/warren/broker/level"

// RetainedAction is the kind of a RetainedChange. The values are stored in the log.
type RetainedAction uint8

// The actions up to RetainedMigrate store a message.
const (
	RetainedPut         RetainedAction = iota + 1 // if the message exceeds a limit, the topic's old message is removed
	RetainedOverwrite                             // if the message exceeds a limit, the topic's old message stays
	RetainedPutIfAbsent                           // an existing message stays
	RetainedMigrate                               // the limits do not apply
	RetainedDelete
	RetainedDeleteVHost
	RetainedRejectFenced  // changes nothing, and results in RetainedFenced
	RetainedRejectNoVHost // changes nothing, and results in RetainedNoVHost
)

// Stores reports whether a change with this action has a message.
func (a RetainedAction) Stores() bool { return a <= RetainedMigrate }

// RetainedStatus is the result of a RetainedChange. The values are stored in snapshots.
type RetainedStatus uint8

// The results of a change.
const (
	RetainedDone RetainedStatus = iota + 1
	RetainedRemoved
	RetainedExists
	RetainedTooMany
	RetainedTooLarge
	RetainedNoMemory
	RetainedFenced
	RetainedNoVHost
)

// RetainedChange changes the retained MQTT message of a topic.
type RetainedChange struct {
	Action       RetainedAction
	VHost, Topic string
	Size         uint32 // see RetainedEntry
	ExpiresAt    uint64 // see RetainedEntry
	Serial       uint64 // for a forwarded change, the number that the meta group gave it
}

// RetainedSender identifies a batch of changes. A node sends one batch at a time, and numbers its batches.
type RetainedSender struct {
	Node          string
	Epoch, Number uint64
}

// ChangeRetained applies the changes in Forwarded and then those in Changes. Each change that stores a message uses the next
// message of the mixed batch. Answer.Retained has one status for each change, in the same order.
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
