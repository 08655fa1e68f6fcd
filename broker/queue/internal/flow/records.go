package flow

import (
	"bytes"
	"iter"
	"maps"
	"slices"

	"github.com/warrenmq/warren/broker/queue/internal/ident"
	"github.com/warrenmq/warren/internal/ordered"
	"github.com/warrenmq/warren/internal/xmaps"
)

// MaxFlows limits the number of flows per session. It is high enough for two flows per packet ID in each direction.
const MaxFlows = 4 << 16

// Records holds one record of flows per MQTT session, ordered by producer ID. Records are not tied to queues, because a publish-only
// session has no queue. A record is kept after its flows finish, so that it can still fence off earlier connections.
type Records struct {
	tree  ordered.Tree[*record] // nil until the first record is added
	bytes int64                 // the estimated memory of all records
}

type record struct {
	FlowSession
	epoch      uint64
	updates    uint64 // the Number of the connection's last Update
	nextNumber uint64
	staleBelow uint64
	flows      map[FlowKey]uint64 // nil when empty
	data       map[FlowKey]string // the Data of each Replay
	dataBytes  int
}

func (t *Records) find(producer ident.ProducerID) *record {
	if t.tree == nil {
		return nil
	}
	r, _ := t.tree.Get(&record{FlowSession: FlowSession{Producer: producer}})
	return r
}

func (t *Records) put(r *record) {
	const degree = 16
	if t.tree == nil {
		t.tree = ordered.NewTree(degree, func(a, b *record) bool { return bytes.Compare(a.Producer[:], b.Producer[:]) < 0 })
	}
	t.tree.ReplaceOrInsert(r)
}

func (t *Records) from(first ident.ProducerID) iter.Seq[*record] {
	return func(yield func(*record) bool) {
		if t.tree != nil {
			t.tree.AscendGreaterOrEqual(&record{FlowSession: FlowSession{Producer: first}}, yield)
		}
	}
}

// Apply applies any change other than ClaimMessage and UnclaimMessage. marksStale says whether the group's level has Record.StaleBelow.
func (t *Records) Apply(c *Change, epoch uint64, marksStale bool) Result {
	r := t.find(c.Session.Producer)
	recovered := epoch > 0 && (r == nil || r.epoch != epoch)
	t.bytes -= r.memory()
	defer func() { t.bytes += r.memory() }()
	owned := r != nil && r.Generation == c.Session.Generation && r.epoch == epoch
	switch {
	case r != nil && r.Generation > c.Session.Generation:
		return Result{Status: Fenced}
	case c.Action == Delete:
		if r != nil {
			t.tree.Delete(r)
			r = nil
		}
		return Result{Status: Applied}
	case c.Action == Update && owned:
		return Result{Status: r.update(c)}
	case c.Action == Update:
		return Result{Status: Lost}
	case len(c.Add) > MaxFlows:
		return Result{Status: Limited}
	case owned: // a repeated Create or Resume
	case c.Action == Resume && r != nil:
		r.Generation, r.epoch, r.updates = c.Session.Generation, epoch, 0
	default:
		r = &record{FlowSession: c.Session, epoch: epoch}
		r.add(c.Add)
		t.put(r)
	}
	if marksStale && recovered && c.Action == Resume {
		r.staleBelow = max(r.nextNumber, 1)
	}
	return Result{Status: Applied, Record: new(r.export())}
}

// MarkPossibleRevert sets MayBeFinished for all inbound flows.
func (t *Records) MarkPossibleRevert() {
	for r := range t.from(ident.ProducerID{}) {
		t.bytes -= r.memory()
		for key := range r.flows {
			if key.Kind == Inbound {
				r.flows[FlowKey{Kind: Digest, ID: key.ID}] |= MayBeFinished
			}
		}
		t.bytes += r.memory()
	}
}

// update applies an Update only if it is the next in sequence. Otherwise a delayed duplicate could revive a finished flow.
func (r *record) update(c *Change) Status {
	switch {
	case c.Number <= r.updates:
		return Applied
	case c.Number > r.updates+1:
		return Lost
	case len(r.flows)+len(c.Add) > MaxFlows:
		return Limited
	}
	r.updates = c.Number
	for _, key := range c.Remove {
		delete(r.flows, key)
		if key.Kind == Inbound {
			delete(r.flows, FlowKey{Kind: Digest, ID: key.ID})
		}
		r.dataBytes -= len(r.data[key])
		delete(r.data, key)
	}
	if c.Queue != 0 {
		maps.DeleteFunc(r.flows, func(k FlowKey, _ uint64) bool {
			return (k.Kind == Released || k.Kind == Pinned) && (k.Queue != c.Queue || k.ID < c.Seq)
		})
	}
	r.add(c.Add)
	for _, f := range c.Add {
		if f.Kind == Inbound {
			r.nextNumber = max(r.nextNumber, f.Value+1)
		}
	}
	if len(r.flows) == 0 {
		r.flows, r.data = nil, nil
	}
	return Applied
}

func (r *record) add(flows []Flow) {
	if r.flows == nil && len(flows) > 0 {
		r.flows = make(map[FlowKey]uint64, len(flows))
	}
	for _, f := range flows {
		r.flows[f.FlowKey] = f.Value
		if f.Kind != Replay {
			continue
		}
		r.dataBytes += len(f.Data) - len(r.data[f.FlowKey])
		xmaps.Put(&r.data, f.FlowKey, f.Data)
	}
}

// memory estimates the record's memory use in bytes. The receiver may be nil.
func (r *record) memory() int64 {
	const recordBytes, flowBytes = 128, 72
	if r == nil {
		return 0
	}
	return int64(recordBytes + len(r.VHost) + len(r.ClientID) + flowBytes*(len(r.flows)+len(r.data)) + r.dataBytes)
}

func (r *record) export() Record {
	exported := Record{FlowSession: r.FlowSession, Epoch: r.epoch, NextNumber: r.nextNumber, StaleBelow: r.staleBelow}
	for key, value := range r.flows {
		exported.Flows = append(exported.Flows, Flow{key, value, r.data[key]})
	}
	slices.SortFunc(exported.Flows, compare)
	return exported
}

// Memory estimates the memory of the group's flow records.
func (t *Records) Memory() int64 { return t.bytes }

// Len returns the number of MQTT sessions that have a record in the group.
func (t *Records) Len() int {
	if t.tree == nil {
		return 0
	}
	return t.tree.Len()
}

// Sessions returns one page of the sessions with a flow record, ordered by producer ID. The second result is the start of the next
// page, or zero after the last page.
func (t *Records) Sessions(from ident.ProducerID, limit int) (sessions []FlowSession, next ident.ProducerID) {
	for r := range t.from(from) {
		if len(sessions) == limit {
			return sessions, r.Producer
		}
		sessions = append(sessions, r.FlowSession)
	}
	return sessions, ident.ProducerID{}
}

// Unfinished returns one page of the nonempty records. The limit applies to the combined number of records and flows examined.
func (t *Records) Unfinished(from ident.ProducerID, limit int) (page Page) {
	for r := range t.from(from) {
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
