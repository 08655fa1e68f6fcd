// Package retained is the index of a queue group's retained MQTT messages. As in a queue, the bodies stay in the log.
//
// A Store is part of the replicated state machine in package queue, so it is deterministic, and a change to its behavior or encoding
// requires a new cluster level. Code outside the state machine gets only the read-only View. The package takes no locks.
package retained

import "github.com/warrenmq/warren/broker/queue/internal/ident"

// Action is the kind of a Change. The values are stored in the log.
type Action uint8

// The actions up to Migrate store a message.
const (
	Put         Action = iota + 1 // if the message exceeds a limit, the topic's old message is removed
	Overwrite                     // if the message exceeds a limit, the topic's old message stays
	PutIfAbsent                   // an existing message stays
	Migrate                       // the limits do not apply
	Delete
	DeleteVHost
	RejectFenced  // changes nothing, and results in Fenced
	RejectNoVHost // changes nothing, and results in NoVHost
)

// Stores reports whether a change with this action has a message.
func (a Action) Stores() bool { return a <= Migrate }

// Status is the result of a Change. The values are stored in snapshots.
type Status uint8

// The results of a change.
const (
	Done Status = iota + 1
	Removed
	Exists
	TooMany
	TooLarge
	NoMemory
	Fenced
	NoVHost
)

// Change changes the retained MQTT message of a topic.
type Change struct {
	Action       Action
	VHost, Topic string
	Size         uint32 // see Entry
	ExpiresAt    uint64 // see Entry
	Serial       uint64 // for a forwarded change, the number that the meta group gave it
}

// Sender identifies a batch of changes. A node sends one batch at a time, and numbers its batches.
type Sender struct {
	Node          string
	Epoch, Number uint64
}

// Entry describes a retained MQTT message, whose body is in the log.
type Entry struct {
	Ref       ident.Ref
	Size      uint32 // the bytes that count against the limit
	ExpiresAt uint64 // in Unix milliseconds; 0 means never
}

// Ledger accounts for every retained message that a group has stored. Stored equals Messages plus the four counts of
// removed messages.
type Ledger struct {
	Messages, Bytes                  uint64 // the current contents
	Stored                           uint64
	Replaced, Deleted, Expired, Lost uint64
}

// Batch is the content of a queue.ChangeRetained command, which documents the fields.
type Batch struct {
	Serial, MaxMessages, MaxBytes, ExpireAt uint64
	NoMemory                                bool
	Sender                                  Sender
	Forwarded, Changes                      []Change
}
