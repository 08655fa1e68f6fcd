// Package flow holds the state that a queue group keeps for exactly-once delivery in MQTT.
//
// A flow is the sequence of MQTT packets that transfers one QoS 1 or 2 message. Records stores each persistent session's unfinished flows,
// and Claims assigns the messages of shared subscriptions to sessions. Both are part of the replicated state machine in package queue, so
// they are deterministic, and a change to their behavior or encoding requires a new cluster level. The package takes no locks.
//
// Package queue exports these types as aliases, so their exported fields and methods are public API. That includes the names of the
// embedded FlowKey and FlowSession.
package flow

import (
	"cmp"
	"slices"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue/internal/ident"
)

// Kind says which step an unfinished flow has reached.
type Kind uint8

// The kinds of flows. The numbers are stored in the log.
const (
	Inbound  Kind = iota + 1 // waiting for PUBREL; ID is the packet ID, and Value is the publish number
	Released                 // awaits PUBCOMP; ID is the message's sequence number, and Value is its digest or 0
	Pinned                   // must be resent with the QoS in Value; ID is the message's sequence number
	Replay                   // Data is a note on the replay of retained messages; ID is the note's number
	Digest                   // Value is the digest of the Inbound message with the same ID, and is removed with it; needs level 7
)

// MayBeFinished is set in the Value of a Digest flow if the group may have gone back in time since the Inbound flow began.
const MayBeFinished = 1 << 33

// FlowKey identifies a flow within a session.
type FlowKey struct {
	Kind  Kind
	Queue ident.ID // only for Released and Pinned
	ID    uint64
}

// Flow is an unfinished flow.
type Flow struct {
	FlowKey
	Value uint64
	Data  string // only for Replay
}

func compare(a, b Flow) int {
	return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Queue, b.Queue), cmp.Compare(a.ID, b.ID))
}

// FlowSession identifies an MQTT session and one of its connections.
type FlowSession struct {
	Producer        ident.ProducerID // unique to the session's lifetime
	Generation      uint64           // higher for each new connection
	VHost, ClientID string           // Update does not need these names
}

// Record is a copy of a session's flows.
type Record struct {
	FlowSession
	Epoch      uint64 // the group's recovery epoch when the connection took ownership of the record
	NextNumber uint64 // higher than every publish number that an Update has added
	Flows      []Flow // sorted
	// StaleBelow is the NextNumber that the record had when it was first resumed in Epoch. It is 0 if no such resume happened from level 7.
	StaleBelow uint64
}

// Action selects what a Change does.
type Action uint8

// The actions of a Change. The numbers are stored in the log.
const (
	// Create creates a record from the flows in Add, owned by the connection. It replaces any record from an earlier connection.
	Create Action = iota + 1
	// Resume transfers ownership of the record to the connection and returns the record. If the record is missing, it creates an empty
	// record.
	Resume
	// Update first deletes the flows listed in Remove. If Queue is set, it also deletes every outbound flow that is below Seq or
	// belongs to a different queue. Finally, it inserts the flows listed in Add. Number is the update's per-connection sequence number,
	// starting at 1.
	Update
	// Delete deletes the record, unless a later connection owns it.
	Delete
	// ClaimMessage claims the message identified by Queue and Seq for the session. An existing claim takes precedence. The winning claim is
	// returned.
	ClaimMessage
	// UnclaimMessage removes the claim on message Seq of Queue, if the claim's stamp has the given Number.
	UnclaimMessage
)

// Change is one change to a group's flows. Every change is safe to retry after an unknown outcome.
type Change struct {
	Action  Action
	Session FlowSession
	Number  uint64
	Queue   ident.ID
	Seq     uint64
	Remove  []FlowKey
	Add     []Flow
}

// Level returns the lowest level that supports the changes.
func (cs Changes) Level() uint64 {
	for i := range cs {
		if slices.ContainsFunc(cs[i].Add, func(f Flow) bool { return f.Kind == Digest }) {
			return level.Seventh
		}
	}
	return level.Fourth
}

// Status is the outcome of a Change.
type Status uint8

// The outcomes of a Change. Only Applied changes the state.
const (
	Applied Status = iota + 1
	Fenced         // a later connection owns the record
	Lost           // the record, the queue or an earlier update is missing, or may be missing after a forced recovery
	Limited        // the record could exceed MaxFlows
)

// Claim assigns a shared subscription's message to a session. Stamp deduplicates the copy in the session's queue.
type Claim struct {
	Seq      uint64
	ClientID string
	Session  ident.ProducerID
	Stamp    ident.Stamp
}

// Result is the response to a Change.
type Result struct {
	Status Status
	Record *Record // for Create and Resume
	Claim  *Claim  // for ClaimMessage; nil if the message has left its queue
}

// Changes is a node's request to a group's leader.
type Changes []Change

// Page is one part of a listing of records.
type Page struct {
	Records []Record
	Next    ident.ProducerID // start of the next page, or zero after the last page
}
