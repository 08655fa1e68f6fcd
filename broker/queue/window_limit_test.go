package queue

import (
	"bytes"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/level"
)

func TestALimitedWindowKeepsItsNewestIDs(t *testing.T) {
	const sent, limit = 3 * TrimLimit, 500
	p := newIDPublisher(t, windowOf(time.Hour, 2*sent))
	p.send(numbered(0, sent)...)
	p.apply(LimitWindows{limit})
	for p.apply(TrimWindows{Queue: 1})[0].Count > 0 {
	}
	q := p.state.Queue(1)
	if WindowIDs(q) != limit || p.state.Totals().DeduplicationIDs != limit || q.windows.list[0].peak != limit {
		t.Fatalf("%d IDs remain, in an index for %d", WindowIDs(q), q.windows.list[0].peak)
	}
	restored, err := RestoreState(p.state.AppendSnapshot(nil))
	if err != nil || WindowLimit(restored) != limit || !bytes.Equal(restored.AppendSnapshot(nil), p.state.AppendSnapshot(nil)) {
		t.Fatalf("the snapshot does not restore the limit: %v", err)
	}
	p.state = restored
	p.send(numbered(sent-limit, sent+10)...)
	p.apply(TrimWindows{Queue: 1})
	if q = p.state.Queue(1); q.Duplicates() != limit || WindowIDs(q) != limit {
		t.Errorf("%d duplicates were dropped, and the window has %d IDs", q.Duplicates(), WindowIDs(q))
	}
	p.apply(LimitWindows{})
	if p.send(numbered(0, 10)...); WindowIDs(q) != limit+10 {
		t.Errorf("without the limit, the window has %d IDs", WindowIDs(q))
	}
}

func TestAQueueKeepsItsShareOfAFullGroup(t *testing.T) {
	for _, unique := range []bool{false, true} {
		for at, want := range map[uint64]uint64{level.Sixth: guaranteedIDs, level.Seventh: 500} {
			settings := windowOf(time.Minute, 1000)
			settings.Settings.UniqueJobs = unique
			p := newIDPublisher(t, Level{at}, settings)
			p.state.totals.DeduplicationIDs = MaxDeduplicationIDs
			if p.send(numbered(0, 500)...); p.state.Queue(1).DeduplicationIDs() != want {
				t.Errorf("level %d, unique jobs %t: the queue has %d IDs, want %d", at, unique, p.state.Queue(1).DeduplicationIDs(), want)
			}
		}
	}
}

func TestTheLongestWindowOfALimitedQueueGivesWay(t *testing.T) {
	p := newIDPublisher(t, windowOf(time.Hour, 10_000), LimitWindows{1000})
	q := p.state.Queue(1)
	p.send(numbered(0, 1000)...)
	for i := range 300 {
		q.windows.add(7, q.settings.Deduplication, messageID{Digest: digest{byte(i), byte(i >> 8)}}, p.now.UnixNano(), false)
		q.windows.shorten(1000)
	}
	if own, other := q.windows.find(0).len(), q.windows.find(7).len(); own != 700 || other != 300 {
		t.Errorf("the windows have %d and %d IDs", own, other)
	}
	if p.apply(Freeze{Epoch: 1, Frozen: true}); WindowLimit(p.state) != 0 {
		t.Error("a frozen group keeps its limit")
	}
}

func TestManySmallWindowsShareTheLimitOfTheirQueue(t *testing.T) {
	const exchanges, limit = 50, 1000
	p := newIDPublisher(t, windowOf(time.Hour, 10_000))
	q := p.state.Queue(1)
	p.send(numbered(0, guaranteedIDs)...)
	for i := range (exchanges - 1) * guaranteedIDs {
		id := messageID{Digest: digest{byte(i), byte(i >> 8)}}
		q.windows.add(uint64(1+i/guaranteedIDs), q.settings.Deduplication, id, p.now.UnixNano(), false)
	}
	for range exchanges {
		q.windows.shorten(limit)
	}
	for _, w := range q.windows.list {
		if w.len() != limit/exchanges {
			t.Fatalf("the queue has %d IDs, of which %d are for exchange %d", WindowIDs(q), w.len(), w.exchange)
		}
	}
}

func stampsOf(producers int) (stamps []*Stamp) {
	for i := range producers {
		stamps = append(stamps, stampOf(uint64(i), 1, 0))
	}
	return stamps
}

func TestTheLargestProducerTableGivesWay(t *testing.T) {
	const limit, few, many = 1002, 400, 5 * TrimLimit
	s := newStamper(t)
	s.publish(one, stampsOf(few)...)
	s.publish([]ID{2}, stampsOf(many)...)
	if held := s.state.Totals().HeldIDs; held < 2*(few+many) {
		t.Errorf("%d producers count as %d IDs", few+many, held)
	}
	s.apply(LimitWindows{limit})
	for trims := 0; ExceedsLimit(s.state.Queue(2), limit); trims++ {
		if s.apply(TrimWindows{Queue: 1}, TrimWindows{Queue: 2}); trims > 3 {
			t.Fatal("the queue still exceeds the limit")
		}
	}
	if ids := WindowIDs(s.state.Queue(2)); ids <= limit || ids > limit+3 || s.state.Totals() != expectedTotals(s.state) {
		t.Errorf("the large table counts as %d IDs, and the totals are %+v", ids, s.state.Totals())
	}
	if a := s.publish(one, stampsOf(few)...); a.Count != few {
		t.Errorf("the small table recognizes %d of %d resends", a.Count, few)
	}
	if a := s.publish([]ID{2}, stampsOf(many)[many-few:]...); a.Count != few {
		t.Errorf("the large table recognizes %d of its newest %d resends", a.Count, few)
	}
}

func TestWindowsAndProducersShareTheLimitOfTheirQueue(t *testing.T) {
	const limit = 1000
	p := newIDPublisher(t, windowOf(time.Hour, 10_000))
	messages := numbered(0, 2*limit)
	for i, stamp := range stampsOf(len(messages)) {
		messages[i].Stamp = stamp
	}
	p.send(messages...)
	p.apply(LimitWindows{limit}, TrimWindows{Queue: 1})
	p.apply(TrimWindows{Queue: 1})
	if q := p.state.Queue(1); q.DeduplicationIDs() != limit/2 || q.producers.ids() < limit/2 || q.producers.ids() > limit/2+3 {
		t.Errorf("the window has %d IDs, and the producers count as %d", q.DeduplicationIDs(), q.producers.ids())
	}
}

// A producer that is publishing must keep its numbers, however low the limit is.
func TestALimitKeepsTheLatestProducer(t *testing.T) {
	s := newStamper(t, LimitWindows{1})
	for n := range uint64(100) {
		s.expect(false, stampOf(1, n+1, 0))
	}
	s.expect(true, stampOf(1, 1, 0))
}

func TestACopyForgetsTheProducersThatItsSourceHasForgotten(t *testing.T) {
	p := newTestPair(t, Settings{})
	stamps := stampsOf(500)
	for round := range 6 {
		if round == 2 {
			p.source.do(LimitWindows{100}, TrimWindows{Queue: 1})
		} else {
			var messages []Message
			for _, stamp := range stamps[:100] {
				messages = append(messages, Message{TTL: NoTTL, Stamp: stamp})
			}
			p.source.publish(1, messages...)
			stamps = stamps[100:]
		}
		p.round()
		source, copied := p.source.state.Queue(1).producers, p.copy.state.Queue(1).producers
		if !bytes.Equal(copied.append(nil), source.append(nil)) || p.copy.state.Totals() != expectedTotals(p.copy.state) {
			t.Fatalf("round %d: the source has %d producers, and its copy %d", round, len(source.byID), len(copied.byID))
		}
	}
}
