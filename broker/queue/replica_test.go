package queue

import (
	"bytes"
	"math"
	"reflect"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/warrenmq/warren/broker/level"
)

// script generates random commands for a few queues.
type script struct {
	t       *rapid.T
	model   *model
	builder Builder
	index   uint64
	now     time.Time // approximate timestamp of the next entry
}

func (s *script) queue() ID { return ID(rapid.IntRange(1, 4).Draw(s.t, "queue")) }

// number draws a sequence number in or near the queue's range.
func (s *script) number(id ID, label string) uint64 {
	life := modelEpoch{1, 1}
	if q := s.model.queues[id]; q != nil {
		life = rapid.SampledFrom(q.lives).Draw(s.t, "life")
	}
	return rapid.Uint64Range(life.first-1, life.next+3).Draw(s.t, label)
}

func (s *script) ranges(id ID) []Range {
	rs := make([]Range, rapid.IntRange(0, 4).Draw(s.t, "ranges"))
	for i := range rs {
		first := s.number(id, "first")
		rs[i] = Range{First: first, Last: first + rapid.Uint64Range(0, 12).Draw(s.t, "extent")}
		switch rapid.IntRange(0, 30).Draw(s.t, "odd") {
		case 0:
			rs[i].Last = math.MaxUint64
		case 1:
			rs[i].First, rs[i].Last = rs[i].Last, rs[i].First
		case 2:
			rs[i].Last = s.number(id, "last")
		}
	}
	return rs
}

func drawLimit(t *rapid.T, name string, most int64) Limit {
	if rapid.Bool().Draw(t, name) {
		return Limit{Set: true, N: rapid.Int64Range(0, most).Draw(t, name)}
	}
	return Limit{}
}

// settings generates random settings. Some properties are fixed: queue 2 is a quorum queue, queue 3 rejects publishes above a byte limit,
// and queue 4 has priorities and delays.
func (s *script) settings(id ID) Settings {
	t := s.t
	c := Settings{
		VHost: "/", Name: rapid.StringN(1, 3, 9).Draw(t, "name"),
		Quorum:        id == 2,
		MessageTTL:    drawLimit(t, "ttl", 10_000),
		MaxLength:     drawLimit(t, "length", 100),
		Overflow:      Overflow(rapid.IntRange(0, 2).Draw(t, "overflow")),
		DeadLetters:   rapid.Bool().Draw(t, "dead letters"),
		DeliveryLimit: drawLimit(t, "deliveries", 3),
		Retry:         Retry(rapid.IntRange(0, 3).Draw(t, "retry")),
	}
	if c.Retry != RetryAtOnce {
		c.RetryMin, c.RetryMax = drawLimit(t, "retry from", 1000), drawLimit(t, "retry up to", 60_000)
	}
	c.Deduplication = s.deduplication()
	switch id {
	case 3:
		c.MaxLengthBytes = Limit{true, rapid.Int64Range(0, 2000).Draw(t, "bytes")}
	case 4:
		c.MaxPriority = rapid.Uint8Range(1, 10).Draw(t, "priorities")
		c.DefaultPriority = rapid.Uint8Range(0, 4).Draw(t, "priority of messages without")
		c.Delays = "x"
	}
	return c
}

func (s *script) command() Command {
	id := s.queue()
	q := s.model.queues[id]
	switch rapid.IntRange(0, 30).Draw(s.t, "kind") {
	default:
		c := Settle{Queue: id, Kind: SettleKind(rapid.SampledFrom([]int{1, 1, 1, 2, 3, 4}).Draw(s.t, "how")), Ranges: s.ranges(id)}
		if q != nil {
			for _, seq := range q.in(c.Ranges) {
				c.Bytes += q.live[seq].body
			}
		}
		if rapid.IntRange(0, 9).Draw(s.t, "unknown") == 0 {
			c.Bytes = UnknownBytes
		}
		return c
	case 0, 1, 2, 3:
		return Requeue{Queue: id, Failed: rapid.Bool().Draw(s.t, "failed"), Ranges: s.ranges(id)}
	case 4, 5, 6:
		return Configure{Queue: id, Settings: s.settings(id)}
	case 7:
		return Seal{Queue: id, IfEmpty: rapid.Bool().Draw(s.t, "ifEmpty"), Held: s.ranges(id)}
	case 8:
		return Unseal{Queue: id}
	case 9:
		return Mark{Queue: id, Seq: s.number(id, "mark"),
			Term: rapid.SampledFrom([]uint64{0, 0, scriptTerm, scriptTerm - 1}).Draw(s.t, "term")}
	case 10:
		return Purge{Queue: id, Through: s.number(id, "through"), Keep: s.ranges(id)}
	case 11:
		if id == 3 { // never delete queue 3, because a publish would re-create it without its byte limit
			return Unseal{Queue: id}
		}
		return Forget{Queue: id}
	case 12, 13, 14:
		c := DeadLettered{Queue: id}
		for range rapid.IntRange(0, 3).Draw(s.t, "ranges") {
			first := rapid.Uint64Range(0, 60).Draw(s.t, "first")
			c.Ranges = append(c.Ranges, Range{First: first, Last: first + rapid.Uint64Range(0, 8).Draw(s.t, "extent")})
		}
		return c
	case 25, 26, 27, 28, 29, 30:
		return s.modify(id)
	case 17:
		return Renew{Queue: id, Life: rapid.SampledFrom([]uint64{1, 2, 3, maxEpoch}).Draw(s.t, "life")}
	case 16:
		return Level{Level: rapid.Uint64Range(level.First, level.Known).Draw(s.t, "level")}
	case 15:
		return Held{Queue: id, Messages: rapid.Uint64Range(0, 20).Draw(s.t, "messages"), Bytes: rapid.Uint64Range(0, 300).Draw(s.t, "bytes")}
	}
}

// stamp generates a random deduplication stamp. Its number comes from a sliding range, so some numbers repeat and Floor rises over time.
func (s *script) stamp() *Stamp {
	floor := rapid.Uint64Range(s.index/2, s.index/2+2).Draw(s.t, "floor")
	return &Stamp{
		Producer: ProducerID{rapid.ByteRange(0, 2).Draw(s.t, "producer")},
		Number:   floor + rapid.Uint64Range(0, 20).Draw(s.t, "number"), Floor: floor,
	}
}

// publish generates a random batch. It returns the encoded batch and the corresponding input for the model.
func (s *script) publish() (batch []byte, session Session, seq uint64, sent []sentMessage, ordinals []uint32) {
	session = Session{Incarnation: rapid.Uint64Range(1, 2).Draw(s.t, "incarnation"), Epoch: rapid.Uint64Range(1, 2).Draw(s.t, "epoch")}
	if p := s.model.sessions[session.Incarnation]; p.epoch == session.Epoch {
		seq = p.seq
	}
	seq = max(1, seq+uint64(rapid.SampledFrom([]int{1, 1, 1, 1, 1, 1, 0, 2}).Draw(s.t, "step")))
	stamped := rapid.Bool().Draw(s.t, "stamped")
	identified := rapid.Bool().Draw(s.t, "identified")
	scheduled := rapid.IntRange(0, 2).Draw(s.t, "scheduled") == 2
	for range rapid.IntRange(1, 90).Draw(s.t, "messages") {
		set := rapid.SampledFrom([][]ID{{1}, {1}, {1}, {2}, {1, 2}, {2, 1}, {3}, {1, 2, 3}, {4}, {5}}).Draw(s.t, "to")
		m := sentMessage{to: set, size: rapid.IntRange(0, 40).Draw(s.t, "size"), ttl: NoTTL}
		switch rapid.IntRange(0, 5).Draw(s.t, "traits") {
		case 0:
			m.ttl = time.Duration(rapid.Int64Range(0, 3e9).Draw(s.t, "ttl"))
		case 1:
			m.ttl = time.Second
		case 2:
			m.priority = new(rapid.SampledFrom([]uint8{0, 0, 1, 5, 255}).Draw(s.t, "priority"))
		case 3:
			m.passed = true
		}
		if stamped && rapid.IntRange(0, 3).Draw(s.t, "has a stamp") > 0 {
			m.stamp = s.stamp()
		}
		full := Message{Body: make([]byte, m.size), TTL: m.ttl, Passed: m.passed, Stamp: m.stamp}
		m.sentID = s.identify(&full, identified)
		if scheduled && rapid.Bool().Draw(s.t, "has a due time") {
			m.due = s.due()
			full.Extensions = full.Extensions.WithDue(m.due, "")
		}
		if m.priority != nil {
			full.Priority, full.HasPriority = *m.priority, true
		}
		s.drawOwner(&m, &full)
		s.builder.Add(m.to, &full)
		sent = append(sent, m)
	}
	batch = s.builder.Seal(session, seq)
	ordinals = make([]uint32, len(sent))
	for o := range uint32(len(sent)) {
		ordinals[s.builder.Arrival(o)] = o
	}
	return batch, session, seq, sent, ordinals
}

// TestReplicasAgree feeds two replicas and the model the same commands, restarting one
// replica from snapshots now and then.
func TestReplicasAgree(t *testing.T) {
	useSmallChunks(t, chunkRuns, newChunks)
	defer func(n int) { schedulePageRecords = n }(schedulePageRecords)
	schedulePageRecords = 4
	rapid.Check(t, func(rt *rapid.T) {
		chunkRuns = rapid.SampledFrom([]int{64, 2, 3}).Draw(rt, "runs of a chunk")
		newChunks = rapid.IntRange(0, 2).Draw(rt, "chunks that are not packed")
		tailRuns = rapid.SampledFrom([]int{1, 2, 8}).Draw(rt, "runs that are packed together")
		groupOpenChunks = rapid.IntRange(1, 3).Draw(rt, "unpacked chunks of the group")
		s := &script{t: rt, model: newModel()}
		a, b := NewState(), NewState()
		for id := range ID(3) {
			c := Configure{Queue: id + 1, Settings: s.settings(id + 1)}
			s.model.apply(c, time.Time{})
			a.Apply(Entry{Commands: []Command{c}})
			b.Apply(Entry{Commands: []Command{c}})
		}
		first := Level{rapid.SampledFrom([]uint64{level.First, level.Known}).Draw(rt, "first level")}
		s.model.apply(first, time.Time{})
		a.Apply(Entry{Commands: []Command{first}})
		b.Apply(Entry{Commands: []Command{first}})
		start := time.Unix(1_700_000_000, 0)
		for range rapid.IntRange(1, 60).Draw(rt, "entries") {
			s.index += rapid.Uint64Range(1, 3).Draw(rt, "step")
			if rapid.IntRange(0, 19).Draw(rt, "idle") == 19 {
				start = start.Add(ProducerIdleLimit)
			}
			at := start.Add(time.Duration(rapid.Int64Range(-1e9, 1e9).Draw(rt, "at")))
			s.now = start
			var (
				batch []byte
				want  []Result
			)
			if rapid.IntRange(0, 2).Draw(rt, "publish") == 0 {
				var (
					session  Session
					seq      uint64
					sent     []sentMessage
					ordinals []uint32
				)
				batch, session, seq, sent, ordinals = s.publish()
				if err := Verify(batch); err != nil {
					rt.Fatalf("Verify of a built batch: %v", err)
				}
				want = append(want, s.model.publish(s.index, at, session, seq, sent, ordinals))
				s.model.noteOwners(s.index, sent, ordinals)
			} else if rapid.IntRange(0, 4).Draw(rt, "schedule") == 4 {
				want = make([]Result, 1)
				batch, want[0] = s.scheduleEntry(at)
			} else {
				var cs []Command
				for range rapid.IntRange(1, 3).Draw(rt, "commands") {
					c := s.command()
					cs = append(cs, c)
					want = append(want, s.model.apply(c, at))
				}
				batch = EncodeCommands(cs...)
			}
			ga, ta := a.Apply(decoded(rt, s.index, at, batch))
			gb, tb := b.Apply(decoded(rt, s.index, at, batch))
			if !reflect.DeepEqual(ga, want) || !reflect.DeepEqual(gb, want) || !slices.Equal(ta, tb) {
				rt.Fatalf("entry %d: answers %+v and %+v, touched %v and %v; want %+v", s.index, ga, gb, ta, tb, want)
			}
			checkLedgers(rt, a)
			if rapid.IntRange(0, 4).Draw(rt, "restart") == 0 {
				b = restored(rt, b)
			}
			if rapid.IntRange(0, 9).Draw(rt, "check") == 0 {
				s.model.check(rt, a)
			}
		}
		s.model.check(rt, a)
		s.model.check(rt, b)
		if sum := expectedTotals(a); a.Totals() != sum || b.Totals() != sum {
			rt.Fatalf("totals are %+v and %+v, want %+v", a.Totals(), b.Totals(), sum)
		}
		if a.Hash() != b.Hash() || !bytes.Equal(a.AppendSnapshot(nil), b.AppendSnapshot(nil)) {
			rt.Fatalf("snapshots differ:\n%x\n%x", a.AppendSnapshot(nil), b.AppendSnapshot(nil))
		}
	})
}

// expectedTotals computes the expected Totals.
func expectedTotals(s *State) (t Totals) {
	for id := range s.Queues() {
		q := s.Queue(id)
		t.Messages += q.Messages()
		t.Bytes += q.Bytes()
		t.DeduplicationIDs += q.DeduplicationIDs()
		t.HeldIDs += HeldIDs(q)
		t.Scheduled += q.Scheduled()
		t.ScheduledBytes += q.ScheduledBytes()
		t.DeadLetters += q.PendingDeadLetters()
		if q.Sealed() || q.Settings() == (Settings{}) {
			t.Unfinished++
		}
	}
	return t
}

// scriptTerm is the term of every generated entry.
const scriptTerm = 7

func decoded(t rapid.TB, index uint64, at time.Time, batch []byte) Entry {
	t.Helper()
	cs, err := Decode(batch)
	if err != nil {
		t.Fatalf("Decode(% x): %v", batch, err)
	}
	return Entry{Index: index, Term: scriptTerm, AppendedAt: at, Commands: cs}
}

func restored(t rapid.TB, s *State) *State {
	t.Helper()
	checkLedgers(t, s)
	snapshot := s.AppendSnapshot(nil)
	r, err := RestoreState(snapshot)
	if err != nil {
		t.Fatalf("RestoreState(% x): %v", snapshot, err)
	}
	if again := r.AppendSnapshot(nil); !bytes.Equal(again, snapshot) {
		t.Fatalf("the restored snapshot differs:\n% x\n% x", snapshot, again)
	}
	return r
}
