package queue

import (
	"bytes"
	"maps"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/warrenmq/warren/broker/level"
)

// txModel adds transactions to the model. It keeps every result, but hides any result that the real State would have dropped.
type txModel struct {
	*model
	epochs    map[uint64]uint64
	floors    map[Session]uint64
	results   map[TxID]TxResult
	prepared  map[TxID]*modelPart
	decisions map[TxID]bool
}

type modelPart struct {
	index       uint64
	sent        []sentMessage
	settlements []TxSettlement
}

func (m *txModel) locked(id ID, seq uint64) bool {
	for _, p := range m.prepared {
		for _, t := range p.settlements {
			if t.Queue == id && slices.ContainsFunc(t.Ranges, func(r Range) bool { return r.First <= seq && seq <= r.Last }) {
				return true
			}
		}
	}
	return false
}

// free returns the unsettled, unlocked messages in the given ranges.
func (m *txModel) free(id ID, ranges []Range) (free []Range) {
	for _, r := range ranges {
		for _, seq := range m.queues[id].in([]Range{r}) {
			if !m.locked(id, seq) {
				free = append(free, Range{First: seq, Last: seq})
			}
		}
	}
	return free
}

// other applies a command that is not part of a transaction.
func (m *txModel) other(c Command, at time.Time) Result {
	switch o := c.(type) {
	case Settle:
		if m.queues[o.Queue] != nil && o.Kind != Ack {
			o.Ranges = m.free(o.Queue, o.Ranges)
			c = o
		}
	case Requeue:
		if m.queues[o.Queue] != nil {
			o.Ranges = m.free(o.Queue, o.Ranges)
			c = o
		}
	case Purge:
		if q := m.queues[o.Queue]; q != nil {
			o.Keep = slices.Clone(o.Keep)
			for seq := range q.live {
				if m.locked(o.Queue, seq) {
					o.Keep = append(o.Keep, Range{First: seq, Last: seq})
				}
			}
			c = o
		}
	case Seal:
		if prepared, _ := m.reserved(o.Queue); m.queues[o.Queue] != nil && o.IfEmpty && prepared > 0 {
			q := m.queues[o.Queue]
			sealed := q.sealed
			a := m.apply(c, at)
			q.sealed, a.Count = sealed, a.Count+uint64(prepared)
			return a
		}
	}
	return m.apply(c, at)
}

func (m *txModel) reserved(id ID) (messages, bytes int64) {
	for _, p := range m.prepared {
		for _, sm := range p.sent {
			if slices.Contains(sm.to, id) {
				messages, bytes = messages+1, bytes+int64(sm.size)
			}
		}
	}
	return messages, bytes
}

// refusal returns the reason for refusing a part, if any. The part's messages must be sorted by ordinal.
func (m *txModel) refusal(p *modelPart, sections []Section, at time.Time) TxRefusal {
	for _, t := range p.settlements {
		q := m.queues[t.Queue]
		if q == nil {
			return TxRefusal{TxQueueDeleted, t.Queue}
		}
		r := t.Ranges[0]
		seqs := q.in(t.Ranges)
		if uint64(len(seqs)) != r.Last-r.First+1 || slices.ContainsFunc(seqs, func(seq uint64) bool { return q.live[seq].returned > t.Returned }) {
			return TxRefusal{TxRedelivered, t.Queue}
		}
		if len(m.free(t.Queue, t.Ranges)) != len(seqs) {
			return TxRefusal{TxLocked, t.Queue}
		}
	}
	for _, s := range sections {
		for _, id := range s.Queues {
			if q := m.queues[id]; m.level >= level.Fourth && (q == nil || q.settings == Settings{}) {
				return TxRefusal{TxQueueDeleting, id}
			}
			q := m.queue(id)
			messages, bytes := q.waiting(at)
			reserved, reservedBytes := m.reserved(id)
			var sum sentMessage
			count := int64(0)
			for _, sm := range p.sent[:s.First+s.Count] {
				if slices.Contains(sm.to, id) {
					count, sum.size = count+1, sum.size+sm.size
				}
			}
			messages, bytes = messages+reserved, bytes+reservedBytes
			ready := max(int64(len(q.live))+messages-int64(q.held.Messages), 0)
			readyBytes := max(int64(q.bytes())+bytes-int64(q.held.Bytes), 0)
			full := (q.settings.MaxLength.Set && ready+count > q.settings.MaxLength.N) ||
				(q.settings.MaxLengthBytes.Set && readyBytes+int64(sum.size) > q.settings.MaxLengthBytes.N)
			if q.sealed {
				return TxRefusal{TxQueueDeleting, id}
			} else if full && q.settings.Overflow != DropHead {
				return TxRefusal{TxQueueFull, id}
			}
		}
	}
	return TxRefusal{}
}

func (m *txModel) commit(p *modelPart, index uint64, at time.Time) {
	for _, t := range p.settlements {
		m.other(t.command(), at)
		if q := m.queues[t.Queue]; q != nil {
			q.held.Messages -= min(q.held.Messages, t.Ranges[0].Last-t.Ranges[0].First+1)
			q.held.Bytes -= min(q.held.Bytes, t.Bytes)
		}
	}
	for ordinal, sm := range p.sent {
		for _, id := range sm.to {
			if q := m.queues[id]; q != nil {
				overflow := q.settings.Overflow
				q.settings.Overflow = DropHead // use drop-head temporarily, so that the length limit does not refuse the message
				q.take(sm, Ref{Index: index, Ordinal: uint32(ordinal)}, at)
				q.settings.Overflow = overflow
			}
		}
	}
}

func (m *txModel) step(c Tx, p *modelPart, at time.Time) TxResult {
	from := c.ID.Coordinator
	m.level = max(m.level, level.Third)
	m.epochs[from.Incarnation] = max(m.epochs[from.Incarnation], from.Epoch)
	m.floors[from] = max(m.floors[from], c.Floor)
	for _, number := range c.Finished {
		delete(m.decisions, TxID{from, number})
	}
	result, known := m.results[c.ID]
	switch prepared := m.prepared[c.ID]; {
	case prepared != nil && c.Step == TxFinish:
		delete(m.prepared, c.ID)
		m.commit(p, p.index, at)
		result = TxResult{Status: TxCommitted}
	case prepared != nil && c.Step == TxAbort:
		delete(m.prepared, c.ID)
		result = TxResult{TxAborted, c.Refusal}
	case prepared != nil:
		return TxResult{Status: TxPrepared}
	case m.decisions[c.ID]:
		return TxResult{Status: TxCommitted}
	case from.Epoch < m.epochs[from.Incarnation] || c.ID.Number < m.floors[from] || (!known && (c.Step == TxFinish || c.Step == TxForget)):
		return TxResult{Status: TxForgotten}
	case known:
	case c.Step == TxAbort:
		result = TxResult{TxAborted, c.Refusal}
	default:
		if result = (TxResult{TxAborted, m.refusal(p, c.Messages.Sections, at)}); result.Refusal.Reason != 0 {
			break
		}
		if c.Step == TxPrepare {
			m.prepared[c.ID] = p
			return TxResult{Status: TxPrepared}
		}
		if len(c.Peers) > 0 {
			m.decisions[c.ID] = true
		}
		m.commit(p, p.index, at)
		result = TxResult{Status: TxCommitted}
	}
	m.results[c.ID] = result
	return result
}

// seal encodes a part's messages and sorts them by ordinal.
func (p *modelPart) seal() []byte {
	if len(p.sent) == 0 {
		return nil
	}
	var b Builder
	for _, sm := range p.sent {
		b.Add(sm.to, &Message{Body: make([]byte, sm.size), TTL: sm.ttl})
	}
	batch, arrived := b.SealCarried(), slices.Clone(p.sent)
	for ordinal := range p.sent {
		p.sent[ordinal] = arrived[b.Arrival(uint32(ordinal))]
	}
	return batch
}

// drawStep generates a step for one of a few transactions, so that steps repeat, conflict and arrive late.
func (s *script) drawStep(m *txModel) (Tx, *modelPart) {
	t := s.t
	c := Tx{
		Step: rapid.SampledFrom([]TxStep{TxCommit, TxCommit, TxPrepare, TxPrepare, TxPrepare, TxFinish, TxFinish, TxAbort, TxForget}).Draw(t, "step"),
		ID:   TxID{Session{rapid.Uint64Range(1, 2).Draw(t, "coordinator"), 1 + s.index/80}, s.index/3 + rapid.Uint64Range(1, 4).Draw(t, "number")},
	}
	if prepared := slices.SortedFunc(maps.Keys(m.prepared), TxID.compare); len(prepared) > 0 && c.Step >= TxFinish {
		c.ID = rapid.SampledFrom(append(prepared, c.ID)).Draw(t, "prepared")
	}
	c.Floor = rapid.Uint64Range(0, c.ID.Number+1).Draw(t, "floor")
	c.Finished = rapid.SliceOfN(rapid.Uint64Range(1, c.ID.Number), 0, 2).Draw(t, "finished")
	p := &modelPart{index: s.index}
	switch c.Step {
	case TxAbort:
		c.Refusal.Reason = TxTimedOut
	case TxFinish:
		if prepared := m.prepared[c.ID]; prepared != nil {
			p.sent, p.settlements = slices.Clone(prepared.sent), prepared.settlements
		}
	case TxCommit, TxPrepare:
		if c.Step == TxPrepare || rapid.Bool().Draw(t, "participants") {
			c.Peers = []TxTarget{{Home: "node", Epoch: 2}}
		}
		for range rapid.IntRange(0, 6).Draw(t, "messages") {
			to := rapid.SampledFrom([][]ID{{1}, {2}, {1, 2}, {3}, {4}}).Draw(t, "to")
			p.sent = append(p.sent, sentMessage{to: to, size: rapid.IntRange(0, 40).Draw(t, "size"), ttl: NoTTL})
		}
		for _, id := range rapid.SliceOfNDistinct(rapid.IntRange(1, 4), 0, 2, rapid.ID).Draw(t, "settled queues") {
			p.settlements = append(p.settlements, s.drawSettlement(ID(id)))
		}
		c.Settlements = p.settlements
	}
	return c, p
}

func (s *script) drawSettlement(id ID) TxSettlement {
	first := s.number(id, "settled")
	if q := s.model.queues[id]; q != nil && len(q.live) > 0 {
		first = rapid.SampledFrom(append(slices.Sorted(maps.Keys(q.live)), first)).Draw(s.t, "unsettled")
	}
	return TxSettlement{
		Queue: id, Outcome: TxOutcome(rapid.IntRange(1, 4).Draw(s.t, "outcome")), Returned: rapid.Uint32Range(0, 1).Draw(s.t, "returned"),
		Bytes: UnknownBytes, Ranges: []Range{{First: first, Last: first + rapid.Uint64Range(0, 1).Draw(s.t, "extent")}},
	}
}

func (m *txModel) check(t *rapid.T, s *State) {
	want := map[Ref]bool{}
	for id, q := range m.queues {
		q.check(t, s.Queue(id))
		if _, bytes := m.reserved(id); s.Queue(id).ReservedBytes() != uint64(bytes) {
			t.Fatalf("queue %d has %d reserved bytes, want %d", id, s.Queue(id).ReservedBytes(), bytes)
		}
		for _, msg := range q.live {
			want[msg.ref] = true
		}
		for _, letter := range q.dead {
			want[letter.Ref] = true
		}
	}
	for _, p := range m.prepared {
		for ordinal := range p.sent {
			want[Ref{Index: p.index, Ordinal: uint32(ordinal)}] = true
		}
	}
	got, first := map[Ref]bool{}, uint64(0)
	s.LiveEntries(0, highest, func(index uint64, ordinals []uint32) bool {
		if len(got) == 0 {
			first = index
		}
		for _, ordinal := range ordinals {
			got[Ref{Index: index, Ordinal: ordinal}] = true
		}
		return true
	})
	if oldest, _ := s.OldestLive(); !maps.Equal(got, want) || oldest != first {
		t.Fatalf("live messages from entry %d: %v, want %v", oldest, got, want)
	}
	if s.PreparedCount() != len(m.prepared) || len(s.txs.decisions) != len(m.decisions) || (len(m.prepared) == 0 && len(s.txs.holds) > 0) {
		t.Fatalf("transactions are %+v, want %d prepared parts and %d decisions", s.txs, len(m.prepared), len(m.decisions))
	}
}

// TestReplicasAgreeOnTransactions is like TestReplicasAgree, with transaction steps instead of publishes.
func TestReplicasAgreeOnTransactions(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		s := &script{t: rt, model: newModel()}
		m := &txModel{s.model, map[uint64]uint64{}, map[Session]uint64{}, map[TxID]TxResult{}, map[TxID]*modelPart{}, map[TxID]bool{}}
		a, b := NewState(), NewState()
		first := Level{rapid.SampledFrom([]uint64{level.First, level.Known}).Draw(rt, "first level")}
		s.model.apply(first, time.Time{})
		a.Apply(Entry{Commands: []Command{first}})
		b.Apply(Entry{Commands: []Command{first}})
		at := time.Unix(1_700_000_000, 0)
		apply := func(batch []byte) Result {
			ga, _ := a.Apply(decoded(rt, s.index, at, batch))
			gb, _ := b.Apply(decoded(rt, s.index, at, batch))
			if ga[0].Tx != gb[0].Tx || ga[0].Count != gb[0].Count {
				rt.Fatalf("entry %d: the replicas answer %+v and %+v", s.index, ga, gb)
			}
			return ga[0]
		}
		for id := range ID(4) {
			c := Configure{Queue: id + 1, Settings: s.settings(id + 1)}
			m.apply(c, at)
			apply(EncodeCommands(c))
		}
		for range rapid.IntRange(20, 100).Draw(rt, "entries") {
			s.index, at = s.index+1, at.Add(300*time.Millisecond)
			before := a.AppendSnapshot(nil)
			frozen := a.StartSnapshot()
			if rapid.IntRange(0, 3).Draw(rt, "other") == 3 {
				c := s.otherCommand()
				if want, got := m.other(c, at), apply(EncodeCommands(c)); got.Status != want.Status || got.Count != want.Count {
					rt.Fatalf("entry %d: %+v gives %+v, want %+v", s.index, c, got, want)
				}
			} else {
				c, p := s.drawStep(m)
				batch := EncodeMixed(p.seal(), c)
				if err := Verify(batch); err != nil {
					rt.Fatal(err)
				}
				if want, got := m.step(decoded(rt, 0, at, batch).Commands[0].(Tx), p, at), apply(batch).Tx; got != want {
					rt.Fatalf("entry %d: %+v gives %+v, want %+v", s.index, c, got, want)
				}
			}
			for frozen.Encode(1 << 20) {
			}
			frozen.End()
			if !bytes.Equal(bytes.Join(slices.Collect(frozen.Parts), nil), before) {
				rt.Fatalf("entry %d changed a snapshot that began before it", s.index)
			}
			if s.index%5 == 0 {
				b = restored(rt, b)
				m.check(rt, b)
			}
		}
		m.check(rt, a)
		if a.Hash() != b.Hash() || a.Totals() != b.Totals() {
			rt.Fatalf("snapshots differ:\n%x\n%x", a.AppendSnapshot(nil), b.AppendSnapshot(nil))
		}
	})
}

// otherCommand generates a non-transactional level 1 command. A Settle gets UnknownBytes, because a precomputed size would be wrong if the
// state skipped messages that a transaction has locked.
func (s *script) otherCommand() Command {
	for {
		switch c := s.command().(type) {
		case Settle:
			c.Bytes = UnknownBytes
			return c
		case Requeue, Configure, Seal, Unseal, Purge, Forget, DeadLettered, Renew, Held:
			return c
		}
	}
}
