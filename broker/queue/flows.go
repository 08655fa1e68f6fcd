package queue

import (
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue/internal/flow"
	"github.com/warrenmq/warren/internal/varint"
)

// The types of MQTT flows. A flow is the sequence of packets that transfers one QoS 1 or 2 message. Package internal/flow has the details.
type (
	Flow        = flow.Flow        // an unfinished flow
	FlowKind    = flow.Kind        // the step that a flow has reached
	FlowKey     = flow.FlowKey     // identifies a flow within a session
	FlowSession = flow.FlowSession // identifies an MQTT session and one of its connections
	FlowRecord  = flow.Record      // a copy of a session's flows
	FlowPage    = flow.Page        // one part of a listing of records
	FlowAction  = flow.Action      // selects what a FlowChange does
	FlowChange  = flow.Change      // one change to a group's flows, which is safe to retry
	FlowChanges = flow.Changes     // a node's request to a group's leader
	FlowStatus  = flow.Status      // the outcome of a FlowChange
	FlowResult  = flow.Result      // the response to a FlowChange
	Claim       = flow.Claim       // assigns a shared subscription's message to a session
)

// The values of FlowKind, FlowAction and FlowStatus.
const (
	FlowInbound  = flow.Inbound
	FlowReleased = flow.Released
	FlowPinned   = flow.Pinned
	FlowReplay   = flow.Replay
	FlowDigest   = flow.Digest

	FlowCreate  = flow.Create
	FlowResume  = flow.Resume
	FlowUpdate  = flow.Update
	FlowDelete  = flow.Delete
	FlowClaim   = flow.ClaimMessage
	FlowUnclaim = flow.UnclaimMessage

	FlowApplied = flow.Applied
	FlowFenced  = flow.Fenced
	FlowLost    = flow.Lost
	FlowLimited = flow.Limited
)

// MaxFlows limits the number of flows per session.
const MaxFlows = flow.MaxFlows

// FlowMayBeFinished is set in the value of a FlowDigest if the client may have finished the flow in a history that the group has lost.
const FlowMayBeFinished = flow.MayBeFinished

// ChangeFlows applies changes in order. Result.Flows has one result for each change.
type ChangeFlows struct {
	Epoch   uint64      // the group's recovery epoch, set by the leader
	Changes FlowChanges // not empty
}

func (ChangeFlows) command() {}

// Level returns the lowest level that supports the command.
func (c ChangeFlows) Level() uint64 { return c.Changes.Level() }

func (s *State) changeFlows(m moment, c ChangeFlows) Result {
	s.level = max(s.level, c.Level())
	claimEpoch := c.Epoch
	if s.level >= level.Seventh { // the group's disks can have gone back before any term
		claimEpoch = m.term
	}
	results := make([]FlowResult, len(c.Changes))
	for i := range c.Changes {
		switch change := &c.Changes[i]; change.Action {
		case FlowClaim:
			results[i] = s.claim(change, claimEpoch)
		case FlowUnclaim:
			results[i] = s.claims.Unclaim(change)
		default:
			results[i] = s.flows.Apply(change, c.Epoch, s.level >= level.Seventh)
		}
	}
	return Result{Status: Applied, Flows: results}
}

func (s *State) claim(c *FlowChange, epoch uint64) FlowResult {
	q := s.queues[c.Queue]
	if q == nil {
		return FlowResult{Status: FlowLost}
	}
	return s.claims.Claim(c, epoch, q.hasRemoved)
}

// hasRemoved reports whether a message has left the queue.
func (q *Queue) hasRemoved(seq uint64) bool {
	_, stored := q.Lookup(seq)
	return !stored && seq < q.next
}

// FlowBytes estimates the memory of the group's flow records.
func (s *State) FlowBytes() int64 { return s.flows.Memory() }

// FlowRecordCount returns the number of MQTT sessions that have a record in the group.
func (s *State) FlowRecordCount() int { return s.flows.Len() }

// FlowSessions returns one page of the sessions with a flow record, and the start of the next page, or zero after the last page.
func (s *State) FlowSessions(from ProducerID, limit int) (sessions []FlowSession, next ProducerID) {
	return s.flows.Sessions(from, limit)
}

// UnfinishedFlows returns one page of the nonempty records. The limit applies to the combined number of records and flows examined.
func (s *State) UnfinishedFlows(from ProducerID, limit int) FlowPage {
	return s.flows.Unfinished(from, limit)
}

func (s *State) appendFlows(dst []byte) []byte { return s.claims.Append(s.flows.Append(dst)) }

func (s *State) restoreFlows(r *reader) {
	s.flows.Restore(&r.Reader)
	s.claims.Restore(&r.Reader)
}

// append encodes the command for a control batch. The usual queue ID field holds the number of changes instead.
func (c ChangeFlows) append(dst []byte) []byte {
	dst = varint.AppendUvarints(appendTag(dst, tagChangeFlows, ID(len(c.Changes))), c.Epoch)
	return flow.AppendChanges(dst, c.Changes)
}

func (r *reader) changeFlows(count uint64) ChangeFlows {
	c := ChangeFlows{Epoch: r.Uvarint(), Changes: flow.ReadChanges(&r.Reader)}
	if uint64(len(c.Changes)) != count {
		r.Fail()
	}
	return c
}

// DecodeFlowChanges decodes a nonempty list of changes. The result does not alias b.
func DecodeFlowChanges(b []byte) (FlowChanges, error) {
	return decodeAll(b, "flow changes", flow.ReadChanges)
}

// EncodeFlowResults encodes the leader's response to FlowChanges.
func EncodeFlowResults(results []FlowResult) []byte { return flow.AppendResults(nil, results) }

// DecodeFlowResults decodes the leader's response to the given number of changes.
func DecodeFlowResults(b []byte, changes int) ([]FlowResult, error) {
	return decodeAll(b, "flow results", func(r *varint.Reader) []FlowResult {
		results := flow.ReadResults(r)
		if len(results) != changes {
			r.Fail()
		}
		return results
	})
}

// DecodeFlowPage decodes the output of FlowPage.Encode.
func DecodeFlowPage(b []byte) (FlowPage, error) {
	return decodeAll(b, "page of flows", flow.ReadPage)
}

func decodeAll[T any](b []byte, what string, read func(*varint.Reader) T) (zero T, _ error) {
	r := varint.NewStrictReader(b)
	v := read(&r)
	if !r.Done() {
		return zero, malformed(what)
	}
	return v, nil
}
