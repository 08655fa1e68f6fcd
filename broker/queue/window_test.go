package queue

import (
	"bytes"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue/internal/dedupid"
)

func windowOf(ttl time.Duration, size uint32) Configure {
	return Configure{1, Settings{Name: "q", Deduplication: Deduplication{TTL: uint32(ttl.Milliseconds()), Size: size}}}
}

func withID(id string, headers ...string) Message {
	return Message{Properties: properties(id, headers...), TTL: NoTTL}
}

// idPublisher publishes messages with IDs to queue 1 of a state.
type idPublisher struct {
	t     testing.TB
	state *State
	now   time.Time
	seq   uint64
}

func newIDPublisher(t testing.TB, commands ...Command) *idPublisher {
	p := &idPublisher{t: t, state: NewState(), now: time.Unix(1_700_000_000, 0)}
	p.apply(commands...)
	return p
}

func (p *idPublisher) apply(commands ...Command) []Result {
	answers, _ := p.state.Apply(decoded(p.t, p.seq, p.now, EncodeCommands(commands...)))
	return answers
}

func (p *idPublisher) entry(ms ...Message) Entry {
	var b Builder
	for i := range ms {
		b.Add(one, &ms[i])
	}
	p.seq++
	batch := b.Seal(Session{1, 1}, p.seq)
	if err := Verify(batch); err != nil {
		p.t.Fatal(err)
	}
	return decoded(p.t, p.seq, p.now, batch)
}

func (p *idPublisher) send(ms ...Message) Result {
	answers, _ := p.state.Apply(p.entry(ms...))
	return answers[0]
}

// expect publishes a batch with the given IDs and checks which messages are stored. It then restarts from a snapshot.
func (p *idPublisher) expect(ids, want string) {
	p.t.Helper()
	var ms []Message
	for id := range strings.FieldsSeq(ids) {
		ms = append(ms, withID(id))
	}
	p.send(ms...)
	var got []string
	for _, it := range p.state.Queue(1).List(nil, 0, 1000) {
		if it.Ref.Index == p.seq {
			got = append(got, strings.Fields(ids)[it.Ref.Ordinal])
		}
	}
	if strings.Join(got, " ") != want {
		p.t.Errorf("of %q, the queue stored %q, want %q", ids, got, want)
	}
	p.state = restored(p.t, p.state)
}

func numbered(from, to int) (ms []Message) {
	for i := from; i < to; i++ {
		ms = append(ms, withID(strconv.Itoa(i)))
	}
	return ms
}

func TestDeduplicationWindowEvictsByAgeAndSize(t *testing.T) {
	p := newIDPublisher(t, windowOf(time.Minute, 3))
	p.expect("a b a c b", "a b c")
	p.expect("d a c", "d a")
	p.now = p.now.Add(time.Minute - 1)
	p.expect("a c d", "")
	p.now = p.now.Add(1) // the IDs expire now, because the duplicates above did not extend their TTL
	p.expect("a c d", "a c d")
	p.now = p.now.Add(-time.Hour) // a new leader's clock is behind
	p.expect("a", "")
	if q := p.state.Queue(1); q.Duplicates() != 7 || q.DeduplicationIDs() != 3 {
		t.Errorf("%d duplicates and %d IDs", q.Duplicates(), q.DeduplicationIDs())
	}
}

func TestMessageHeaderOverridesDeduplicationTTL(t *testing.T) {
	p := newIDPublisher(t, windowOf(time.Minute, 10))
	p.send(withID("long", header(dedupid.TTLHeader, text("120000"))), withID("short", header(dedupid.TTLHeader, text("1000"))), withID("plain"))
	p.now = p.now.Add(time.Second)
	p.expect("long short plain", "short")
	p.now = p.now.Add(time.Minute)
	p.expect("long plain", "plain")
	p.now = p.now.Add(59 * time.Second) // "plain" was recorded twice; removing its expired record must not remove the newer one
	p.expect("long plain", "long")
}

func TestNewDeduplicationSettingsApplyToExistingIDs(t *testing.T) {
	p := newIDPublisher(t, windowOf(time.Minute, 10))
	p.expect("a b c", "a b c")
	p.apply(windowOf(time.Hour, 2))
	p.now = p.now.Add(30 * time.Minute)
	p.expect("b c a", "a")
	p.apply(windowOf(time.Minute, 2))
	p.expect("a c", "c")
	other := windowOf(time.Minute, 2)
	other.Settings.Deduplication.Header = "key"
	p.apply(other)
	p.expect("a a", "a")
	p.apply(Configure{1, Settings{Name: "q"}})
	if p.state.Totals().DeduplicationIDs != 0 {
		t.Error("IDs remain after deduplication was turned off")
	}
	p.expect("a a", "a a")
}

func TestDeduplicationRemembersRemovedMessagesButNotRefusedOnes(t *testing.T) {
	c := windowOf(time.Minute, 10)
	c.Settings.Overflow, c.Settings.MaxLength = RejectPublish, Limit{true, 2}
	p := newIDPublisher(t, c)
	if a := p.send(withID("a"), withID("b"), withID("c"), withID("a")); !slices.Equal(a.Refused, []uint32{2}) || a.Count != 1 {
		t.Errorf("a full queue must refuse c and confirm the duplicate: %+v", a)
	}
	p.apply(Settle{Queue: 1, Kind: Ack, Ranges: []Range{{First: 1, Last: 1}}}, Purge{Queue: 1, Through: 2}, Renew{1, 1})
	p.expect("a b c", "c")
}

func TestMessagesFromOtherQueuesAreNotDeduplicated(t *testing.T) {
	p := newIDPublisher(t, windowOf(time.Minute, 10))
	dead, moved, delayed := withID("a"), withID("a"), withID("a")
	dead.Died = true
	moved.Passed = true
	delayed.Passed, delayed.Hops, delayed.DuplicateCheck = true, 1, NewDuplicateCheck()
	if a := p.send(dead, withID("a"), dead, moved, withID(""), withID("")); a.Count != 0 {
		t.Errorf("%d messages were dropped", a.Count)
	}
	if a := p.send(delayed); a.Count != 1 {
		t.Error("the first arrival from a delayed exchange was not checked")
	}
}

func TestDeduplicationIDsAreRecordedBeforeTheQueueIsConfigured(t *testing.T) {
	p := newIDPublisher(t, Level{level.Third})
	p.expect("a a", "a a") // nothing is dropped until Configure enables deduplication
	p.apply(windowOf(time.Minute, 10))
	p.expect("a b", "b")

	p = newIDPublisher(t, Level{level.Third})
	p.expect("a", "a")
	p.apply(Configure{1, Settings{Name: "q"}})
	if p.state.Queue(1).windows != nil {
		t.Error("an ordinary queue keeps deduplication state")
	}
	p = newIDPublisher(t, Level{level.Second})
	p.expect("a", "a")
	if p.state.Queue(1).windows != nil || p.state.Level() != level.Second {
		t.Error("a queue has recorded an ID below level 3")
	}
}

func viaExchange(id string, exchange uint64, queues ...ID) Message {
	m := withID(id)
	m.DuplicateCheck = NewDuplicateCheck(ExchangeWindow{exchange, Deduplication{TTL: 60_000, Size: 10}, queues})
	return m
}

func TestQueueKeepsADeduplicationWindowPerExchange(t *testing.T) {
	p := newIDPublisher(t, Configure{1, Settings{Name: "q"}})
	for i, c := range []struct {
		m       Message
		dropped uint64
	}{
		{viaExchange("a", 7), 0}, {viaExchange("a", 7), 1}, {viaExchange("a", 7, 1, 2), 1},
		{viaExchange("a", 7, 2), 0}, {viaExchange("a", 5), 0}, {withID("a"), 0},
	} {
		if a := p.send(c.m); a.Count != c.dropped {
			t.Errorf("message %d: %d dropped", i, a.Count)
		}
		p.state = restored(t, p.state)
	}
	p.apply(TrimWindows{Queue: 1, Exchange: 7})
	if got := slices.Collect(p.state.Queue(1).ExchangeWindows()); !slices.Equal(got, []uint64{5}) || p.state.Level() != level.Third {
		t.Errorf("windows %v at level %d", got, p.state.Level())
	}
}

func TestDeduplicationMetadataIsCopiedWithABatchButHiddenFromReaders(t *testing.T) {
	m := viaExchange("a", 7, 1, 300)
	m.Stamp, m.Extensions = &Stamp{Number: 1}, Extensions(nil).Append(ExtensionMQTT, []byte("a/b"))
	var b Builder
	b.Add(one, &m)
	batch := b.Seal(Session{1, 1}, 1)
	if read, err := ReadMessage(batch, 0); err != nil || read.DuplicateCheck != nil || !bytes.Equal(read.Extensions, m.Extensions) {
		t.Errorf("read %+v, %v", read, err)
	}
	if err := b.AddFrom(batch, func(uint32, *Message) bool { return true }); err != nil || !bytes.Equal(b.Seal(Session{1, 1}, 1), batch) {
		t.Errorf("AddFrom has changed the batch: %v", err)
	}
	m.DuplicateCheck = &DuplicateCheck{encoded: []byte{7}}
	b.Add(one, &m)
	if Verify(b.Seal(Session{1, 1}, 1)) == nil {
		t.Error("Verify accepts a truncated check")
	}
}

func TestIdleDeduplicationWindowIsTrimmedIncrementally(t *testing.T) {
	p := newIDPublisher(t, windowOf(time.Minute, 100_000))
	p.send(numbered(0, 2*TrimLimit+5)...)
	if p.state.Queue(1).NeedsTrim(p.now) {
		t.Error("a fresh window needs trimming")
	}
	p.now = p.now.Add(time.Minute)
	var steps []uint64
	for p.state.Queue(1).NeedsTrim(p.now) {
		steps = append(steps, p.apply(TrimWindows{Queue: 1})[0].Count)
	}
	if !slices.Equal(steps, []uint64{TrimLimit, TrimLimit, 5}) || len(p.state.Queue(1).windows.list) != 0 || p.state.Totals().DeduplicationIDs != 0 {
		t.Errorf("steps %v left %+v", steps, p.state.Queue(1).windows)
	}
}

func TestDeduplicationWindowsObeyThePerGroupLimit(t *testing.T) {
	p := newIDPublisher(t, windowOf(time.Minute, 1000))
	for _, c := range []struct{ others, want uint64 }{{MaxDeduplicationIDs, guaranteedIDs}, {MaxDeduplicationIDs - 300, 300}} {
		p.state.totals.DeduplicationIDs = c.others + p.state.Queue(1).DeduplicationIDs()
		p.send(numbered(0, 500)...)
		if p.state.Queue(1).DeduplicationIDs() != c.want {
			t.Errorf("the window has %d IDs, want %d", p.state.Queue(1).DeduplicationIDs(), c.want)
		}
	}
}

func TestDeduplicationWindowSnapshotIsCopyOnWrite(t *testing.T) {
	p := newIDPublisher(t, windowOf(time.Minute, 2*blockEntries+7))
	p.send(numbered(0, 3*blockEntries+50)...)
	want := p.state.AppendSnapshot(nil)
	frozen := p.state.StartSnapshot()
	defer frozen.End()
	p.send(numbered(4*blockEntries, 7*blockEntries)...)
	for frozen.Encode(1) {
	}
	if got := bytes.Join(slices.Collect(frozen.Parts), nil); !bytes.Equal(got, want) {
		t.Error("the snapshot has changed with the window")
	}
	if copied := len(frozen.parts[0]); copied > 200 {
		t.Errorf("the snapshot has copied %d bytes", copied)
	}
}

func TestDeduplicationAllocatesPerBatch(t *testing.T) {
	const runs, size = 10, 1000
	p := newIDPublisher(t, windowOf(time.Minute, size))
	var entries []Entry
	for i := range runs + 1 {
		entries = append(entries, p.entry(numbered(i*size, (i+1)*size)...))
	}
	if n := testing.AllocsPerRun(runs, func() { p.state.Apply(entries[0]); entries = entries[1:] }); n > 30 {
		t.Errorf("%v allocations for %d messages", n, size)
	}
}

// deduplicatingState is a seed for the fuzz tests.
func deduplicatingState(t testing.TB) *State {
	p := newIDPublisher(t, windowOf(time.Minute, 3))
	p.send(withID("a"), withID("a"), viaExchange("b", 7), withID("c", header(dedupid.TTLHeader, text("5"))))
	return p.state
}

func deduplicatingBatches() [][]byte {
	var b Builder
	for _, m := range []Message{viaExchange("a", 7), viaExchange("a", 7, 1, 2), withID("b")} {
		b.Add(one, &m)
	}
	return [][]byte{b.Seal(Session{78, 1}, 1), EncodeCommands(windowOf(time.Second, 2), TrimWindows{1, 0}, TrimWindows{1, 7}, LimitWindows{101}, startOf(1, 2))}
}

// BenchmarkDeduplication applies batches of new IDs to a full window.
func BenchmarkDeduplication(b *testing.B) {
	const batch = 250
	for _, size := range []int{DefaultDeduplicationSize, 1_000_000} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			heap := func() float64 {
				var m runtime.MemStats
				runtime.GC()
				runtime.ReadMemStats(&m)
				return float64(m.HeapAlloc)
			}
			empty, p, sent := heap(), newIDPublisher(b, windowOf(time.Hour, uint32(size))), 0
			next := func() Entry { sent += batch; return p.entry(numbered(sent-batch, sent)...) }
			for sent < 3*size {
				p.state.Apply(next())
			}
			used := heap() - empty
			for b.Loop() {
				b.StopTimer()
				e := next()
				b.StartTimer()
				p.state.Apply(e)
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*batch), "ns/message")
			b.ReportMetric(used/float64(size), "B/ID")
		})
	}
}
