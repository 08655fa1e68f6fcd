package queue

import (
	"fmt"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/level"
)

func TestAQueueThatFillsTheGroupsIDsLeavesAnotherItsShare(t *testing.T) {
	const share, left = 500, 1000
	for _, unique := range []bool{false, true} {
		settings := windowOf(time.Minute, 10*left).Settings
		settings.UniqueJobs = unique
		p := newIDPublisher(t, Level{level.Seventh}, Configure{1, settings}, Configure{2, settings})
		for id := ID(3); id <= MaxDeduplicationIDs/share; id++ {
			p.apply(Configure{id, Settings{Name: "idle"}})
		}
		p.state.totals.DeduplicationIDs = MaxDeduplicationIDs - left
		if p.send(numbered(0, 2*left)...); p.state.Queue(1).DeduplicationIDs() != left {
			t.Fatalf("unique jobs %t: the large queue has %d IDs, want %d", unique, p.state.Queue(1).DeduplicationIDs(), left)
		}
		var b Builder
		for _, m := range append(numbered(0, share), numbered(0, share)...) {
			b.Add([]ID{2}, &m)
		}
		p.seq++
		p.state.Apply(decoded(t, p.seq, p.now, b.Seal(Session{1, 1}, p.seq)))
		if stored := p.state.Queue(2).Messages(); stored != share {
			t.Errorf("unique jobs %t: the other queue has stored %d of %d messages that were sent twice", unique, stored, share)
		}
	}
}

func TestAFullProducerTableEvictsNothingFromAnotherQueue(t *testing.T) {
	s := newStamper(t)
	s.expect(false, stampOf(0, 1, 0))
	stamps := make([]*Stamp, MaxProducersPerQueue+1)
	for i := range stamps {
		stamps[i] = stampOf(uint64(i), 1, 0)
	}
	s.publish([]ID{2}, stamps...)
	if a := s.publish([]ID{2}, stamps[0]); a.Count != 0 {
		t.Fatalf("the full table has evicted nothing: %+v", a)
	}
	s.expect(true, stamps[0])
	s.expect(false, stamps[1])
	s.expect(true, stamps[1])
}

func TestTheFullTablesOfAStreamDoNotAffectAnother(t *testing.T) {
	g := newLevel4Stream(t)
	g.do(Configure{2, streamSettings})
	g.b.Add([]ID{2}, entryMessage("quiet", named("quiet", 1)))
	g.seal()
	var entries []StreamEntry
	for i := range MaxStreamPublishers + 1 {
		entries = append(entries, named(fmt.Sprint(i), 1))
	}
	g.publishEntries(entries...)
	_, kept := g.state.Queue(1).Sequence("0")
	if _, known := g.state.Queue(2).Sequence("quiet"); kept || !known {
		t.Errorf("the full stream knows its oldest publisher: %t; the other stream: %t", kept, known)
	}
	var offsets []NamedValue
	for i := range MaxStoredOffsets + 1 {
		offsets = append(offsets, NamedValue{Name: fmt.Sprint(i), Value: 1})
	}
	if a := g.do(StoreOffsets{1, offsets}, StoreOffsets{2, offsets[:1]}); len(a[0].Refused) != 1 || a[1].Count != 1 {
		t.Errorf("the full stream has refused %d offsets, and the other one has stored %d", len(a[0].Refused), a[1].Count)
	}
	if bytes := g.state.Totals().HeldIDs * IDBytes; bytes < 150*(MaxStreamPublishers+MaxStoredOffsets) {
		t.Errorf("the tables count as %d bytes", bytes)
	}
}

func TestAFullRetainedStoreKeepsTheTopicsOfAnotherVirtualHost(t *testing.T) {
	const topics, size = 100, 10
	l, batches := &retainedLog{State: NewState(), t: t}, uint64(0)
	put := func(vhost, topic string) RetainedStatus {
		batches++
		return l.change(ChangeRetained{
			Sender: RetainedSender{Node: "a", Number: batches}, MaxMessages: topics, MaxBytes: topics * size,
			Changes: []RetainedChange{{Action: RetainedPut, VHost: vhost, Topic: topic, Size: size}},
		}).Retained[0]
	}
	put("1", "state")
	for i := range 2 * topics {
		if got := put("0", fmt.Sprint(i)); (got == RetainedDone) != (i < topics-1) {
			t.Fatalf("topic %d of the large virtual host: status %d", i, got)
		}
		if got := put("1", "state"); got != RetainedDone {
			t.Fatalf("after %d topics of another virtual host, an update has the status %d", i, got)
		}
	}
	l.check()
}
