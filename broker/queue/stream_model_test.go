package queue

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/internal/testtier"
)

// streamModel describes stream 1 message by message, and drives a group with random commands.
type streamModel struct {
	*group
	rng *rand.Rand

	messages            []streamMessage
	next, life          uint64
	pending             Segment // Number is 0 if there is none
	offsets, publishers map[string]uint64
	counts              counts
}

type streamMessage struct {
	seq, size uint64
	index     uint64 // log entry
	at        int64
	owner     Owner
	position  uint16 // in a sub-batch
	segment   uint64
}

// Every body has the same size, so that the sizes stay exact when a run loses messages.
const streamModelBody = "body"

func TestStreamAgainstAModel(t *testing.T) {
	useSmallChunks(t, 3, 1)
	for seed := range testtier.Size[uint64](8, 40) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			m := &streamModel{group: newLevel4Stream(t), rng: rand.New(rand.NewPCG(seed, 1))}
			m.reset()
			replica, applied := restored(t, m.state), m.index
			for range 120 {
				before, frozen, times := m.state.AppendSnapshot(nil), m.state.StartSnapshot(), m.now
				m.step()
				frozen.Encode(math.MaxInt)
				frozen.End()
				if !bytes.Equal(slices.Concat(slices.Collect(frozen.Parts)...), before) {
					t.Fatal("a copy-on-write snapshot includes later changes")
				}
				for ; applied < m.index; applied++ {
					times = times.Add(time.Second)
					replica.Apply(decoded(t, applied+1, times, m.log[applied+1]))
				}
				if m.rng.IntN(4) == 0 {
					replica = restored(t, replica)
				}
				if replica.Hash() != m.state.Hash() {
					t.Fatal("the replicas differ")
				}
				m.check(m.state)
				m.check(replica)
			}
		})
	}
}

func (m *streamModel) reset() {
	m.messages, m.next, m.pending, m.counts = nil, 1, Segment{}, counts{}
	m.offsets, m.publishers = map[string]uint64{}, map[string]uint64{}
}

func (m *streamModel) step() {
	name := string(rune('a' + m.rng.IntN(3)))
	switch n := m.rng.IntN(100); {
	case n < 40 || len(m.messages) == 0:
		m.publishRandom()
	case n < 55:
		m.closeSegment()
	case n < 70:
		m.commitSegment()
	case n < 76:
		m.retain()
	case n < 81:
		m.loseMessage()
	case n < 87:
		m.loseSegment()
	case n < 93:
		m.offsets[name] = m.rng.Uint64()
		m.do(StoreOffsets{1, []NamedValue{{Name: name, Value: 0}, {Name: name, Value: m.offsets[name]}}})
	case n < 96:
		delete(m.offsets, name)
		m.do(DeleteOffset{1, name})
	case n < 99:
		m.life++
		m.do(Renew{1, m.life})
		m.next, m.pending = m.life<<epochShift|withoutEpoch(m.next), Segment{}
	default:
		if a := m.do(Forget{1}, Configure{1, streamSettings})[0]; a.Count != uint64(len(m.messages)) {
			m.t.Fatalf("deleted %d messages, want %d", a.Count, len(m.messages))
		}
		m.reset()
	}
}

func (m *streamModel) publishRandom() {
	var refused []uint32
	ordinal, records := uint32(0), uint16(m.rng.IntN(2)*3) // entries of equal length keep the sizes exact, too
	for range 1 + m.rng.IntN(5) {
		e := named([]string{"", "p", "q"}[m.rng.IntN(3)], 0).ofRecords(records)
		highest, known := m.publishers[string(e.Publisher)]
		e.ID = highest + m.rng.Uint64N(3)
		if len(e.Publisher) > 0 && m.rng.IntN(3) == 0 {
			e = e.after(highest + m.rng.Uint64N(2))
		}
		message, owner, n := entryMessage(streamModelBody, e), Owner(m.rng.IntN(3)), max(records, 1)
		if owner != 0 {
			message.Extensions = message.Extensions.AppendOwner(owner)
		}
		m.b.Add(q1, message)
		duplicate, stored := known && e.ID <= highest, !e.HasPrevious || (known && e.Previous <= highest)
		for position := range n {
			switch {
			case duplicate:
				m.counts[CountDuplicate]++
			case stored:
				m.store(owner, position)
			default:
				refused = append(refused, ordinal)
			}
			ordinal++
		}
		if len(e.Publisher) > 0 && stored && !duplicate {
			m.publishers[string(e.Publisher)] = e.ID
		}
	}
	if a := m.seal(); !slices.Equal(a.Refused, refused) {
		m.t.Fatalf("refused %v, want %v", a.Refused, refused)
	}
}

func (m *streamModel) store(owner Owner, position uint16) {
	s := streamMessage{seq: m.next, index: m.index + 1, at: m.now.Add(time.Second).UnixNano(), owner: owner, position: position}
	if position == 0 {
		s.size = uint64(len(streamModelBody))
	}
	m.messages = append(m.messages, s)
	m.next++
	m.counts[CountStored]++
}

func (m *streamModel) find(seq uint64) (streamMessage, bool) {
	if i := slices.IndexFunc(m.messages, func(s streamMessage) bool { return s.seq == seq }); i >= 0 {
		return m.messages[i], true
	}
	return streamMessage{}, false
}

func (m *streamModel) pick() streamMessage { return m.messages[m.rng.IntN(len(m.messages))] }

func (m *streamModel) requireWholeEntries(what string, last uint64) {
	if s, _ := m.find(last + 1); s.position > 0 {
		m.t.Fatalf("%s ends at %d, inside a sub-batch", what, last)
	}
}

func (m *streamModel) closeSegment() {
	c, proposed := m.state.Queue(1).NextBoundary(SegmentLimits{Bytes: 1 + m.rng.Uint64N(40), Runs: 1 + m.rng.IntN(8), Age: time.Minute}, m.now)
	if !proposed {
		c = CloseSegment{1, m.pick().seq}
	}
	a := m.do(c)[0]
	if (proposed && a.Status != Applied) || (a.Status == Applied && m.pending.Number != 0) {
		m.t.Fatalf("%+v, proposed %v, with %+v pending: %v", c, proposed, m.pending, a.Status)
	}
	if a.Status != Applied {
		return
	}
	m.requireWholeEntries("a segment", c.Last)
	oldest := m.messages[slices.IndexFunc(m.messages, func(s streamMessage) bool { return s.segment == 0 })]
	m.pending = Segment{Number: a.Seq, First: oldest.seq, Last: c.Last}
}

func (m *streamModel) commitSegment() {
	if a := m.do(CommitSegment{Queue: 1, Number: m.state.LastSegment() + 1})[0]; a.Status != Stale {
		m.t.Fatalf("commit of an unknown segment: %v", a.Status)
	}
	if m.pending.Number != 0 {
		m.do(CommitSegment{Queue: 1, Number: m.pending.Number}, CommitSegment{Queue: 1, Number: m.pending.Number})
		m.assign(m.pending)
		m.pending = Segment{}
	}
}

func (m *streamModel) assign(segment Segment) {
	for i, s := range m.messages {
		if s.seq >= segment.First && s.seq <= segment.Last {
			m.messages[i].segment = segment.Number
		}
	}
}

func (m *streamModel) drop(as Counter, gone func(streamMessage) bool) {
	m.messages = slices.DeleteFunc(m.messages, func(s streamMessage) bool {
		if !gone(s) {
			return false
		}
		m.counts[as]++
		if s.seq >= m.pending.First && s.seq <= m.pending.Last {
			m.pending = Segment{}
		}
		return true
	})
}

func (m *streamModel) retain() {
	h, ok := m.state.Queue(1).Head(m.rng.Uint64N(30))
	if !ok {
		return
	}
	m.requireWholeEntries("the head", h.Last)
	m.do(Purge{Queue: 1, Through: h.Last})
	m.drop(DiscardedRetention, func(s streamMessage) bool {
		if s.seq <= h.Last && s.at > h.Newest.UnixNano() {
			m.t.Fatalf("message %d is newer than the head %+v", s.seq, h)
		}
		return s.seq <= h.Last
	})
}

// entryAt returns the sequence numbers of the message or sub-batch that includes s.
func (m *streamModel) entryAt(s streamMessage) Range {
	r := Range{First: s.seq - uint64(s.position), Last: s.seq}
	for next, _ := m.find(r.Last + 1); next.position > 0; next, _ = m.find(r.Last + 1) {
		r.Last++
	}
	return r
}

func (m *streamModel) loseMessage() {
	r := m.entryAt(m.pick())
	m.do(Settle{1, Corrupt, []Range{r}, UnknownBytes})
	m.drop(DiscardedCorrupt, func(s streamMessage) bool { return s.segment == 0 && s.seq >= r.First && s.seq <= r.Last })
}

// loseSegment loses a whole segment. If the segment has no owners, whose shares would become estimates, it loses only one entry.
func (m *streamModel) loseSegment() {
	lost := m.pick()
	old, archived := m.state.Segment(lost.segment)
	if !archived {
		return
	}
	c, r := LoseSegment{Queue: 1, Number: old.Number}, m.entryAt(lost)
	owned := slices.ContainsFunc(m.messages, func(s streamMessage) bool { return s.segment == old.Number && s.owner != 0 })
	for _, part := range []Range{{First: old.First, Last: r.First - 1}, {First: r.Last + 1, Last: old.Last}} {
		kept := Segment{Oldest: old.Oldest, Newest: old.Newest}
		for _, s := range m.messages {
			if s.seq >= part.First && s.seq <= part.Last {
				kept.First, kept.Last, kept.Bytes = cmp.Or(kept.First, s.seq), s.seq, kept.Bytes+s.size
			}
		}
		if !owned && kept.First != 0 {
			c.Keep = append(c.Keep, kept)
		}
	}
	number := m.do(c)[0].Seq
	for i, kept := range c.Keep {
		kept.Number = number + uint64(i)
		m.assign(kept)
	}
	m.drop(DiscardedCorrupt, func(s streamMessage) bool { return s.segment == old.Number })
}

func (m *streamModel) check(state *State) {
	m.t.Helper()
	q := state.Queue(1)
	checkShape(m.t, q)
	same := func(what string, got, want any) {
		m.t.Helper()
		if g, w := fmt.Sprint(got), fmt.Sprint(want); g != w {
			m.t.Fatalf("%s after entry %d: %s, want %s", what, m.index, g, w)
		}
	}
	items := q.List(nil, 0, len(m.messages)+1)
	same("listed messages", len(items), len(m.messages))
	if captured := slices.Collect(q.Capture(nil).Queued()); !slices.Equal(captured, items) {
		m.t.Fatalf("captured %v, want %v", captured, items)
	}
	var total uint64
	var inLog, live, indexes []uint64
	owned, sizes := map[Owner]uint64{}, map[uint64]uint64{}
	for i, s := range m.messages {
		number, archived := items[i].Ref.Segment()
		found, _ := q.Lookup(s.seq)
		if items[i].Seq != s.seq || found != items[i] || archived != (s.segment != 0) || number != cmp.Or(s.segment, s.index) ||
			q.MessagesFrom(s.seq) != uint64(len(m.messages)-i) || q.Since(time.Unix(0, s.at)) > s.seq {
			m.t.Fatalf("message %+v is listed as %+v and found as %+v; %d follow", s, items[i], found, q.MessagesFrom(s.seq))
		}
		if n, _ := q.RunAt(s.seq); n == 0 {
			m.t.Fatalf("message %+v has no run", s)
		}
		total += s.size
		if s.owner != 0 {
			owned[s.owner] += s.size
		}
		if archived {
			sizes[number]++
		} else {
			inLog, indexes = append(inLog, s.seq), append(indexes, s.index)
		}
	}
	var inRuns []uint64
	for r := range q.Runs(0) {
		for seq := r.First; seq < r.Next(); seq++ {
			inRuns = append(inRuns, seq)
		}
	}
	same("messages in runs", inRuns, inLog)
	state.LiveEntries(0, math.MaxUint64, func(index uint64, _ []uint32) bool {
		live = append(live, index)
		return true
	})
	same("live entries", live, slices.Compact(indexes))
	listed := map[uint64]uint64{}
	for _, s := range state.Segments() {
		listed[s.Number] = s.Messages()
	}
	same("segments", listed, sizes)
	pending, _ := q.PendingSegment()
	same("pending segment", []uint64{pending.Number, pending.First, pending.Last}, []uint64{m.pending.Number, m.pending.First, m.pending.Last})
	same("pending segments", len(state.PendingSegments()), min(pending.Number, 1))
	same("totals", state.Totals(), Totals{Messages: uint64(len(m.messages)), Bytes: total, HeldIDs: HeldIDs(q)})
	same("usage of the virtual host", state.Usage().VHosts["/"], total)
	same("usage of owners", state.Usage().Owners, owned)
	ledger := q.Ledger()
	for c, n := range m.counts {
		if ledger.Count(Counter(c)) != n || !ledger.Balanced() {
			m.t.Fatalf("ledger %+v, want %v", ledger, m.counts)
		}
	}
	same("next sequence number", q.NextSeq(), m.next)
	same("offsets", q.Offsets(), sortedValues(m.offsets))
	same("publishers", q.Publishers(), sortedValues(m.publishers))
}

func sortedValues(values map[string]uint64) (list []NamedValue) {
	for _, name := range slices.Sorted(maps.Keys(values)) {
		list = append(list, NamedValue{Name: name, Value: values[name]})
	}
	return list
}
