package queue

import (
	"bytes"
	"iter"
	"maps"
	"slices"

	"github.com/google/btree"
)

// MaxFlows limits the number of flows per session. It is high enough for every combination of packet ID and FlowKind.
const MaxFlows = 4 << 16

// flowRecords holds one record of flows per MQTT session, ordered by producer ID. Records are not tied to queues, because a publish-only
// session has no queue. A record is kept after its flows finish, so that it can still fence off earlier connections.
type flowRecords struct {
	tree  *btree.BTreeG[*flowRecord] // nil until the first record is added
	bytes int64                      // the estimated memory of all records
}

type flowRecord struct {
	FlowSession
	epoch      uint64
	updates    uint64 // the Number of the connection's last FlowUpdate
	nextNumber uint64
	flows      map[FlowKey]uint64 // nil when empty
	data       map[FlowKey]string // the Data of each FlowReplay
	dataBytes  int
}

func (t *flowRecords) find(producer ProducerID) *flowRecord {
	if t.tree == nil {
		return nil
	}
	r, _ := t.tree.Get(&flowRecord{FlowSession: FlowSession{Producer: producer}})
	return r
}

func (t *flowRecords) put(r *flowRecord) {
	const degree = 16
	if t.tree == nil {
		t.tree = btree.NewG(degree, func(a, b *flowRecord) bool { return bytes.Compare(a.Producer[:], b.Producer[:]) < 0 })
	}
	t.tree.ReplaceOrInsert(r)
}

func (t *flowRecords) from(first ProducerID) iter.Seq[*flowRecord] {
	return func(yield func(*flowRecord) bool) {
		if t.tree != nil {
			t.tree.AscendGreaterOrEqual(&flowRecord{FlowSession: FlowSession{Producer: first}}, yield)
		}
	}
}

func (t *flowRecords) apply(c *FlowChange, epoch uint64) FlowResult {
	r := t.find(c.Session.Producer)
	t.bytes -= r.memory()
	defer func() { t.bytes += r.memory() }()
	owned := r != nil && r.Generation == c.Session.Generation && r.epoch == epoch
	switch {
	case r != nil && r.Generation > c.Session.Generation:
		return FlowResult{Status: FlowFenced}
	case c.Action == FlowDelete:
		if r != nil {
			t.tree.Delete(r)
			r = nil
		}
		return FlowResult{Status: FlowApplied}
	case c.Action == FlowUpdate && owned:
		return FlowResult{Status: r.update(c)}
	case c.Action == FlowUpdate:
		return FlowResult{Status: FlowLost}
	case len(c.Add) > MaxFlows:
		return FlowResult{Status: FlowLimited}
	case owned: // a repeated FlowCreate or FlowResume
	case c.Action == FlowResume && r != nil:
		r.Generation, r.epoch, r.updates = c.Session.Generation, epoch, 0
	default:
		r = &flowRecord{FlowSession: c.Session, epoch: epoch}
		r.add(c.Add)
		t.put(r)
	}
	return FlowResult{Status: FlowApplied, Record: new(r.export())}
}

// update applies a FlowUpdate only if it is the next in sequence. Otherwise a delayed duplicate could revive a finished flow.
func (r *flowRecord) update(c *FlowChange) FlowStatus {
	switch {
	case c.Number <= r.updates:
		return FlowApplied
	case c.Number > r.updates+1:
		return FlowLost
	case len(r.flows)+len(c.Add) > MaxFlows:
		return FlowLimited
	}
	r.updates = c.Number
	for _, key := range c.Remove {
		delete(r.flows, key)
		r.dataBytes -= len(r.data[key])
		delete(r.data, key)
	}
	if c.Queue != 0 {
		maps.DeleteFunc(r.flows, func(k FlowKey, _ uint64) bool {
			return (k.Kind == FlowReleased || k.Kind == FlowPinned) && (k.Queue != c.Queue || k.ID < c.Seq)
		})
	}
	r.add(c.Add)
	for _, f := range c.Add {
		if f.Kind == FlowInbound {
			r.nextNumber = max(r.nextNumber, f.Value+1)
		}
	}
	if len(r.flows) == 0 {
		r.flows, r.data = nil, nil
	}
	return FlowApplied
}

func (r *flowRecord) add(flows []Flow) {
	if r.flows == nil && len(flows) > 0 {
		r.flows = make(map[FlowKey]uint64, len(flows))
	}
	for _, f := range flows {
		r.flows[f.FlowKey] = f.Value
		if f.Kind != FlowReplay {
			continue
		}
		if r.data == nil {
			r.data = make(map[FlowKey]string)
		}
		r.dataBytes += len(f.Data) - len(r.data[f.FlowKey])
		r.data[f.FlowKey] = f.Data
	}
}

// memory estimates the record's memory use in bytes. The receiver may be nil.
func (r *flowRecord) memory() int64 {
	const recordBytes, flowBytes = 128, 72
	if r == nil {
		return 0
	}
	return int64(recordBytes + len(r.VHost) + len(r.ClientID) + flowBytes*(len(r.flows)+len(r.data)) + r.dataBytes)
}

func (r *flowRecord) export() FlowRecord {
	record := FlowRecord{FlowSession: r.FlowSession, Epoch: r.epoch, NextNumber: r.nextNumber}
	for key, value := range r.flows {
		record.Flows = append(record.Flows, Flow{key, value, r.data[key]})
	}
	slices.SortFunc(record.Flows, compareFlows)
	return record
}

// FlowBytes estimates the memory of the group's flow records.
func (s *State) FlowBytes() int64 { return s.flows.bytes }

// FlowRecordCount returns the number of MQTT sessions that have a record in the group.
func (s *State) FlowRecordCount() int {
	if s.flows.tree == nil {
		return 0
	}
	return s.flows.tree.Len()
}

// FlowSessions returns one page of the sessions with a flow record, ordered by producer ID. The second result is the start of the next
// page, or zero after the last page.
func (s *State) FlowSessions(from ProducerID, limit int) (sessions []FlowSession, next ProducerID) {
	for r := range s.flows.from(from) {
		if len(sessions) == limit {
			return sessions, r.Producer
		}
		sessions = append(sessions, r.FlowSession)
	}
	return sessions, ProducerID{}
}

// FlowPage is one part of a listing of records.
type FlowPage struct {
	Records []FlowRecord
	Next    ProducerID // start of the next page, or zero after the last page
}

// UnfinishedFlows returns one page of the nonempty records. The limit applies to the combined number of records and flows examined.
func (s *State) UnfinishedFlows(from ProducerID, limit int) (page FlowPage) {
	for r := range s.flows.from(from) {
		if limit <= 0 {
			page.Next = r.Producer
			break
		}
		limit -= 1 + len(r.flows)
		if len(r.flows) > 0 {
			page.Records = append(page.Records, r.export())
		}
	}
	return page
}
