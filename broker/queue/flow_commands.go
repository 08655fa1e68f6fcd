package queue

import (
	"cmp"

	"github.com/warrenmq/warren/broker/level"
)

// A flow is the sequence of MQTT packets that transfers one QoS 1 or 2 message. For exactly-once delivery, a queue group
// stores the unfinished flows of persistent sessions (flow_records.go), and the claims on the messages of shared
// subscriptions (flow_claims.go).

// FlowKind says which step an unfinished flow has reached.
type FlowKind uint8

// The kinds of flows. The numbers are stored in the log.
const (
	FlowInbound  FlowKind = iota + 1 // awaits PUBREL; ID is the packet ID, and Value the publish number
	FlowReleased                     // awaits PUBCOMP; ID is the message's sequence number
	FlowPinned                       // must be resent with the QoS in Value; ID is the message's sequence number
	FlowReplay                       // Data is a note on the replay of retained messages; ID is the note's number
)

// FlowKey identifies a flow within a session.
type FlowKey struct {
	Kind  FlowKind
	Queue ID // 0 for FlowInbound and FlowReplay
	ID    uint64
}

// Flow is an unfinished flow.
type Flow struct {
	FlowKey
	Value uint64
	Data  string // only for FlowReplay
}

func compareFlows(a, b Flow) int {
	return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Queue, b.Queue), cmp.Compare(a.ID, b.ID))
}

// FlowSession identifies an MQTT session and one of its connections.
type FlowSession struct {
	Producer        ProducerID // unique to the session's lifetime
	Generation      uint64     // higher for each new connection
	VHost, ClientID string     // FlowUpdate does not need these names
}

// FlowRecord is a copy of a session's flows.
type FlowRecord struct {
	FlowSession
	Epoch      uint64 // the group's recovery epoch when the connection took the record
	NextNumber uint64 // higher than every publish number that a FlowUpdate has added
	Flows      []Flow // sorted
}

// FlowAction selects what a FlowChange does.
type FlowAction uint8

// The actions of a FlowChange. The numbers are stored in the log.
const (
	// FlowCreate gives a connection a record with the flows in Add. The record of an earlier connection is replaced.
	FlowCreate FlowAction = iota + 1
	// FlowResume gives the record to a connection, and returns the record. A missing record is created empty.
	FlowResume
	// FlowUpdate removes the flows in Remove. If Queue is set, FlowUpdate also removes that queue's outbound flows below Seq,
	// and those of all other queues. Finally it adds the flows in Add. Number counts the connection's updates from 1.
	FlowUpdate
	// FlowDelete deletes the record, unless a later connection has taken it.
	FlowDelete
	// FlowClaim assigns message Seq of Queue to the session, unless the message has a claim. It returns the winning claim.
	FlowClaim
	// FlowUnclaim removes the claim on message Seq of Queue, if the claim's stamp has the given Number.
	FlowUnclaim
)

// FlowChange is one change to a group's flows. Every change may be repeated after an unknown outcome.
type FlowChange struct {
	Action  FlowAction
	Session FlowSession
	Number  uint64
	Queue   ID
	Seq     uint64
	Remove  []FlowKey
	Add     []Flow
}

// FlowStatus is the outcome of a FlowChange.
type FlowStatus uint8

// The outcomes of a FlowChange. Only FlowApplied changes the state.
const (
	FlowApplied FlowStatus = iota + 1
	FlowFenced             // a later connection has taken the record
	FlowLost               // the record, the queue or an earlier update is missing, or may be missing after a forced recovery
	FlowLimited            // the record could exceed MaxFlows
)

// Claim assigns a message of a shared subscription to a session. The message is copied to the session's queue with Stamp.
type Claim struct {
	Seq      uint64
	ClientID string
	Session  ProducerID
	Stamp    Stamp
}

// FlowResult is the response to a FlowChange.
type FlowResult struct {
	Status FlowStatus
	Record *FlowRecord // for FlowCreate and FlowResume
	Claim  *Claim      // for FlowClaim
}

// ChangeFlows applies changes in order. Answer.Flows has one result for each change.
type ChangeFlows struct {
	Epoch   uint64      // the group's recovery epoch, set by the leader
	Changes FlowChanges // not empty
}

func (ChangeFlows) command() {}

// Level returns the lowest level that supports the command.
func (ChangeFlows) Level() uint64 { return level.Fourth }

func (s *State) changeFlows(c ChangeFlows) Answer {
	s.level = max(s.level, c.Level())
	results := make([]FlowResult, len(c.Changes))
	for i := range c.Changes {
		switch change := &c.Changes[i]; change.Action {
		case FlowClaim:
			results[i] = s.claims.claim(s.queues[change.Queue], change, c.Epoch)
		case FlowUnclaim:
			results[i] = s.claims.unclaim(change)
		default:
			results[i] = s.flows.apply(change, c.Epoch)
		}
	}
	return Answer{Status: Applied, Flows: results}
}
