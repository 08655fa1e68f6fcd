package mqttstate

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/xmaps"
)

// recoveryJump is added to a counter after a forced recovery. No counter advances that far in normal operation.
const recoveryJump = 1 << 40

// ErrClaimMoved means that a message has no claim in the meta group, and must be claimed in its queue's group.
var ErrClaimMoved = errors.New("new claims of shared subscriptions are stored in the queue groups")

// FlowStore gives a node access to the unfinished QoS flows stored in the queue groups.
type FlowStore interface {
	// Enabled reports whether queue groups can store flows. That depends on the cluster level of the local State.
	Enabled() bool
	// Place chooses a group for a session's flows. preferred may be 0. Place returns false if no group is available.
	Place(preferred uint64) (group uint64, ok bool)
	// Submit queues a change and never blocks. Group 0 selects the group of c.Queue. A node's changes to one group are
	// applied in order. done is called once, possibly before Submit returns, and must not block. After an error, the outcome
	// is unknown.
	Submit(group uint64, c queue.FlowChange, done func(queue.FlowResult, error))
	// Unfinished returns a group's records that have flows.
	Unfinished(ctx context.Context, group uint64) ([]queue.FlowRecord, error)
}

// FlowLocation identifies the queue group storing a session's flows. It is zero while the flows are in the session record.
type FlowLocation struct {
	Group uint64
	Epoch uint64 // the group's recovery epoch when the flows moved there
}

// MoveFlows records a queue group as the new location of a session's flows, and removes the flows from the session record. The connection
// must first copy the flows to that group. MoveFlows needs cluster level 4.
type MoveFlows struct {
	Key
	Generation uint64
	To         FlowLocation
}

func (m MoveFlows) apply(c *change) (Result, error) {
	if err := level.Require("storing MQTT flows in a queue group", level.Fourth, c.level); err != nil {
		return Result{}, err
	}
	s, err := c.fenced(m.Key, m.Generation)
	if err != nil {
		return Result{}, err
	}
	if m.To.Group == 0 || (s.Flows.Group != 0 && s.Flows != m.To) {
		return Result{}, fmt.Errorf("%w: the flows of client %q cannot move from group %d to group %d", ErrInvalid, m.ClientID, s.Flows.Group, m.To.Group)
	}
	c.modify(s, func() { s.Flows, s.Inbound, s.Released, s.Pinned, s.Replay = m.To, nil, nil, nil, nil })
	return Result{}, nil
}

// UsesGroup reports whether a queue group stores the retained messages, or the flows of any session.
func (s *State) UsesGroup(group uint64) bool {
	return s.moved.group == group || s.flowGroups[group] > 0
}

// UsedGroups yields the groups for which UsesGroup is true, in no order and possibly twice.
func (s *State) UsedGroups(yield func(uint64) bool) {
	if s.moved.group == 0 || yield(s.moved.group) {
		maps.Keys(s.flowGroups)(yield)
	}
}

func (s *State) countFlows(session *Session, change int) {
	if group := session.Flows.Group; group != 0 {
		xmaps.Add(&s.flowGroups, group, change)
	}
}

// NeedsFlows reports whether a group must keep its record of a session's flows. A result of false is final, even if this
// copy of the state is stale.
func (s *State) NeedsFlows(group uint64, f queue.FlowSession) bool {
	switch session := s.find(Key{f.VHost, f.ClientID}); {
	case f.Generation > s.serial: // this replica has not applied the connection's Open yet
		return true
	case session == nil || session.Producer != f.Producer:
		return false
	case session.Flows.Group == 0: // the connection may still submit MoveFlows
		return session.Connected() && session.Generation == f.Generation
	default:
		return session.Flows.Group == group
	}
}

// FlowSession returns the identifier that queue groups use for the session and its current connection.
func (s *Session) FlowSession() queue.FlowSession {
	return queue.FlowSession{Producer: s.Producer, Generation: s.Generation, VHost: s.VHost, ClientID: s.ClientID}
}

// CopyFlows returns the change that copies the flows in the session's record to a queue group.
func (s *Session) CopyFlows() queue.FlowChange {
	all := Update{Receive: s.Inbound, Release: s.Released, Pin: s.Pinned}
	flows := all.FlowChange().Add
	for _, n := range s.Replay {
		flows = append(flows, n.Flow())
	}
	return queue.FlowChange{Action: queue.FlowCreate, Session: s.FlowSession(), Add: flows}
}

// LoadFlows adds the flows in r to s, which must be a copy of the session record.
//
// A forced recovery of the queue group can lose updates. In that case, LoadFlows advances s.NextNumber past every number that may have been
// used. Inbound flows numbered below staleBelow predate the recovery, and the client may have finished them.
func (s *Session) LoadFlows(r *queue.FlowRecord) (staleBelow uint64) {
	if r.Epoch > s.Flows.Epoch {
		staleBelow = s.NextNumber + (r.Epoch-s.Flows.Epoch)*recoveryJump
	}
	s.NextNumber = max(s.NextNumber, r.NextNumber, staleBelow)
	if r.StaleBelow != 0 { // from level 7, s.NextNumber rises at each connection, and so would cover the flows that followed the recovery
		staleBelow = r.StaleBelow
	}
	for _, f := range r.Flows {
		switch d := (Delivery{f.Queue, f.ID}); f.Kind {
		case queue.FlowInbound:
			s.Inbound = append(s.Inbound, Inbound{uint16(f.ID), f.Value})
		case queue.FlowReleased:
			s.Released = append(s.Released, d)
		case queue.FlowPinned:
			s.Pinned = append(s.Pinned, Pinned{d, uint8(f.Value)})
		case queue.FlowReplay:
			s.Replay = append(s.Replay, ReplayNote{f.ID, f.Data})
		}
	}
	return staleBelow
}

// FlowChange converts u's flow-related fields to a queue.FlowChange. The caller must set the result's Session and Number.
func (u Update) FlowChange() queue.FlowChange {
	c := queue.FlowChange{Action: queue.FlowUpdate, Queue: u.CompleteBelow.Queue, Seq: u.CompleteBelow.Seq}
	c.Remove = slices.Grow(c.Remove, len(u.Forget)+2*len(u.Complete))
	for _, id := range u.Forget {
		c.Remove = append(c.Remove, inboundKey(id))
	}
	for _, d := range u.Complete {
		c.Remove = append(c.Remove, d.flowKey(queue.FlowReleased), d.flowKey(queue.FlowPinned))
	}
	c.Add = slices.Grow(c.Add, len(u.Receive)+len(u.Release)+len(u.Pin))
	for _, in := range u.Receive {
		c.Add = append(c.Add, queue.Flow{FlowKey: inboundKey(in.PacketID), Value: in.Number})
	}
	for _, d := range u.Release {
		c.Add = append(c.Add, queue.Flow{FlowKey: d.flowKey(queue.FlowReleased)})
	}
	for _, p := range u.Pin {
		c.Add = append(c.Add, queue.Flow{FlowKey: p.flowKey(queue.FlowPinned), Value: uint64(p.QoS)})
	}
	return c
}

func inboundKey(packetID uint16) queue.FlowKey {
	return queue.FlowKey{Kind: queue.FlowInbound, ID: uint64(packetID)}
}

func (d Delivery) flowKey(kind queue.FlowKind) queue.FlowKey {
	return queue.FlowKey{Kind: kind, Queue: d.Queue, ID: d.Seq}
}

func (c *coder) flowLocation(v *FlowLocation) {
	number(c, &v.Group)
	number(c, &v.Epoch)
}

// sessionFlags encodes or decodes HasQueue, the location of the flows and the replay notes. Without a location and notes, the
// encoding equals that of HasQueue alone, which earlier releases read.
func (c *coder) sessionFlags(v *Session) {
	const hasQueue, hasLocation, hasReplay = 1, 2, 4
	var flags uint8
	if v.HasQueue {
		flags |= hasQueue
	}
	if v.Flows.Group != 0 {
		flags |= hasLocation
	}
	if len(v.Replay) > 0 {
		flags |= hasReplay
	}
	number(c, &flags)
	if flags > hasQueue|hasLocation|hasReplay {
		c.fail()
	}
	if c.decoding {
		v.HasQueue = flags&hasQueue != 0
	}
	if flags&hasLocation != 0 {
		c.flowLocation(&v.Flows)
	}
	if flags&hasReplay != 0 {
		list(c, &v.Replay, (*coder).replayNote)
	}
}

// ReplayNote describes retained messages that a session has yet to receive or acknowledge. Notes are stored with the session's flows in a
// queue group. A restored session keeps its notes in its own record until its flows move to a queue group.
type ReplayNote struct {
	Number uint64 // unique within the session
	Data   string // opaque to this package
}

// Flow returns the note in the form that a queue group stores.
func (n ReplayNote) Flow() queue.Flow {
	return queue.Flow{FlowKey: queue.FlowKey{Kind: queue.FlowReplay, ID: n.Number}, Data: n.Data}
}

func (c *coder) replayNote(v *ReplayNote) {
	number(c, &v.Number)
	text(c, &v.Data)
}
