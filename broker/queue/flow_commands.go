package queue

import (
	"cmp"

	"github.com/warrenmq/warren/broker/level"
)

// A flow is the sequence of MQTT packets that transfers one QoS 1 or 2 message. To support exactly-once delivery, a queue group stores each
// persistent session's unfinished flows (flow_records.go). It also stores the message claims for shared subscriptions (flow_claims.go).

// FlowKind says which step an unfinished flow has reached.
type FlowKind uint8

// The kinds of flows. The numbers are stored in the log.
const (
	FlowInbound  FlowKind = iota + 1 // waiting for PUBREL; ID is the packet ID, and Value is the publish number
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
	Epoch      uint64 // the group's recovery epoch when the connection took ownership of the record
	NextNumber uint64 // higher than every publish number that a FlowUpdate has added
	Flows      []Flow // sorted
}

// FlowAction selects what a FlowChange does.
type FlowAction uint8

// The actions of a FlowChange. The numbers are stored in the log.
const (
	// FlowCreate creates a record from the flows in Add, owned by the connection. It replaces any record from an earlier connection.
	FlowCreate FlowAction = iota + 1
	// FlowResume transfers ownership of the record to the connection and returns the record. If the record is missing, it creates an empty
	// record.
	FlowResume
	// FlowUpdate first deletes the flows listed in Remove. If Queue is set, it also deletes every outbound flow that is below Seq or
	// belongs to a different queue. Finally, it inserts the flows listed in Add. Number is the update's per-connection sequence number,
	// starting at 1.
	FlowUpdate
	// FlowDelete deletes the record, unless a later connection owns it.
	FlowDelete
	// FlowClaim claims the message identified by Queue and Seq for the session. An existing claim takes precedence. The winning claim is
	// returned.
	FlowClaim
	// FlowUnclaim removes the claim on message Seq of Queue, if the claim's stamp has the given Number.
	FlowUnclaim
)

// FlowChange is one change to a group's flows. Every change is safe to retry after an unknown outcome.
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
	FlowFenced             // a later connection owns the record
	FlowLost               // the record, the queue or an earlier update is missing, or may be missing after a forced recovery
	FlowLimited            // the record could exceed MaxFlows
)

// Claim assigns a shared subscription's message to a session. Stamp deduplicates the copy in the session's queue.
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
	Claim  *Claim      // for FlowClaim; nil if the message has left its queue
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
