package queue

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue/internal/dedupid"
	"github.com/warrenmq/warren/broker/queue/internal/jobids"
	"github.com/warrenmq/warren/internal/testtier"
)

var uniqueJobs = Settings{Name: "jobs", UniqueJobs: true, Deduplication: Deduplication{TTL: 1, Size: 1}}

func scheduledJob(id string, now time.Time) Message {
	m := withID(id)
	m.Extensions = m.Extensions.WithDue(now.Add(time.Hour).UnixMilli(), id)
	return m
}

func uniqueJobsGroup(t testing.TB) *siteGroup {
	g := newTestPair(t, uniqueJobs).source
	g.publish(1, withID("a"), scheduledJob("b", *g.now))
	return g
}

// heldIDs reads the IDs of a queue's queued and scheduled messages from the log.
func (g *siteGroup) heldIDs(id ID) (lists [2][]jobids.Entry) {
	add := func(l jobids.List, number uint64, ref Ref) {
		m, _ := g.message(ref, number)
		if read := dedupid.Read(m.Properties, "", level.Sixth); read.Found {
			lists[l] = append(lists[l], jobids.Entry{Number: number, Digest: read.Digest})
		}
	}
	q := g.state.Queue(id)
	for _, it := range q.List(nil, 0, 1<<30) {
		add(jobids.Queued, it.Seq, it.Ref)
	}
	for _, it := range q.ScheduledAfter(0, 1<<30) {
		add(jobids.Scheduled, it.Number, it.Ref)
	}
	return lists
}

func (g *siteGroup) checkIDs(id ID, when string) {
	jobs, want := g.state.Queue(id).jobs, g.heldIDs(id)
	if !slices.Equal(jobs.QueuedEntries(), want[0]) || !slices.Equal(jobs.ScheduledEntries(), want[1]) || jobs.Len() != uint64(len(want[0])+len(want[1])) {
		g.t.Fatalf("%s: queue %d has the %d IDs %x and %x, but its messages have %x", when, id, jobs.Len(), jobs.QueuedEntries(), jobs.ScheduledEntries(), want)
	}
}

// publishJobs publishes a batch with few distinct IDs, and checks that exactly those that no message holds are stored.
func (g *siteGroup) publishJobs(r *rand.Rand, id ID, when string) {
	lists, taken := g.heldIDs(id), make(map[jobids.Digest]bool)
	for _, e := range slices.Concat(lists[:]...) {
		taken[e.Digest] = true
	}
	q := g.state.Queue(id)
	want, batch := q.Messages()+q.Scheduled(), make([]Message, 1+r.IntN(6))
	for i := range batch {
		batch[i] = withID(fmt.Sprint("job", r.IntN(12)))
		moved := r.IntN(8) == 0
		if moved {
			batch[i].DuplicateCheck = NeverDuplicate()
		} else if r.IntN(4) == 0 {
			batch[i] = scheduledJob(fmt.Sprint("job", r.IntN(12)), *g.now)
		}
		if d := dedupid.Read(batch[i].Properties, "", level.Sixth).Digest; moved || !taken[d] {
			taken[d] = true
			want++
		}
	}
	if g.publish(id, batch...); q.Messages()+q.Scheduled() != want {
		g.t.Fatalf("%s: queue %d holds %d messages, want %d", when, id, q.Messages()+q.Scheduled(), want)
	}
}

// Random traffic adds and removes messages in every way. The IDs must follow them, also in snapshots and on a standby.
func TestUniqueJobsHoldExactlyTheIDsOfTheirMessages(t *testing.T) {
	queues := slices.Clone(mirroredQueues)
	for i := range queues[:mirroredStream-1] {
		queues[i].UniqueJobs, queues[i].Deduplication = true, uniqueJobs.Deduplication
	}
	for seed := range testtier.Size[uint64](5, 200) {
		now := time.Unix(1_800_000_000, 0)
		w := traffic{Rand: rand.New(rand.NewPCG(seed, 1)), site: newSite(t, &now, 1, 0, queues)}
		standby := newSite(t, &now, 1, 0, queues)
		standby.freeze(true)
		g := w.site.groups[0]
		for round := range 20 {
			when := fmt.Sprintf("seed %d, round %d", seed, round)
			want, snapshot := g.state.AppendSnapshot(nil), g.state.StartSnapshot()
			for range 25 {
				now = now.Add(20 * time.Millisecond)
				w.step()
				g.publishJobs(w.Rand, []ID{1, 2, 4}[w.IntN(3)], when) // queue 3 has a length limit
			}
			snapshot.Encode(1 << 30)
			if snapshot.End(); !bytes.Equal(slices.Concat(slices.Collect(snapshot.Parts)...), want) {
				t.Fatalf("%s: later changes have reached a snapshot", when)
			}
			pieces, _ := w.site.capture(standby, []uint64{0}, func() {})
			standby.mustWrite(pieces...)
			if round%3 == 0 {
				g.reload()
			}
			for id := range ID(mirroredStream - 1) {
				g.checkIDs(id+1, when)
				standby.groups[0].checkIDs(id+1, when+", on the standby")
			}
			if got, want := g.state.Totals(), expectedTotals(g.state); got != want {
				t.Fatalf("%s: totals %+v, want %+v", when, got, want)
			}
		}
	}
}

func TestUniqueJobsIgnoreTheWindowsLimits(t *testing.T) {
	p := newIDPublisher(t, Configure{1, uniqueJobs})
	p.expect("a b a c", "a b c")
	p.now = p.now.Add(100 * 24 * time.Hour)
	p.expect("a b c", "")
	p.apply(ackOf(1, 2, 2))
	p.expect("a b b c", "b")
	if got := p.state.Queue(1).Duplicates(); got != 7 {
		t.Errorf("%d duplicates, want 7", got)
	}
}

func TestChangingTheDeduplicationScopeForgetsTheIDs(t *testing.T) {
	p := newIDPublisher(t, windowOf(time.Hour, 10))
	p.expect("a", "a")
	p.apply(ackOf(1, 1, 1), Configure{1, uniqueJobs})
	p.expect("a a", "a")
	p.apply(windowOf(time.Hour, 10))
	p.expect("a a", "a")
}

func TestAQueueWithTheMostJobIDsIsFull(t *testing.T) {
	defer func(n uint64) { maxJobIDs = n }(maxJobIDs)
	maxJobIDs = 2 * guaranteedIDs
	p := newIDPublisher(t, Configure{1, uniqueJobs})
	if a := p.send(numbered(0, 202)...); !slices.Equal(a.Refused, []uint32{200, 201}) {
		t.Errorf("refused %v, want the last two", a.Refused)
	}
	if a := p.send(withID("0")); len(a.Refused) != 0 || a.Count != 1 {
		t.Errorf("a duplicate in a full queue: %+v", a)
	}
	p.apply(ackOf(1, 1, 1))
	p.expect("200 201", "200")
}

func TestATransactionCanAcknowledgeAUniqueJobAndPublishItAgain(t *testing.T) {
	p := newIDPublisher(t, Level{Level: level.Sixth}, Configure{1, uniqueJobs})
	p.expect("a", "a")
	var b Builder
	b.Add(one, new(withID("a")))
	tx := Tx{Step: TxCommit, ID: txFirst, Settlements: []TxSettlement{{Queue: 1, Outcome: TxAck, Ranges: []Range{{First: 1, Last: 1}}}}}
	p.state.Apply(decoded(t, 9, p.now, EncodeMixed(b.SealCarried(), tx)))
	if _, stored := p.state.Queue(1).Lookup(2); !stored {
		t.Error("the job was dropped")
	}
}

func TestAMovedQueueHoldsTheSameJobIDs(t *testing.T) {
	source, target := twoGroups(t, Settings{})
	m := &testMove{from: source.groups[0], to: target, id: 1, number: 1}
	m.from.publish(1, withID("before the setting"))
	m.from.do(Configure{1, uniqueJobs})
	m.from.publish(1, withID("a"), scheduledJob("b", *m.from.now))
	want := m.from.state.Queue(1).jobs
	m.open()
	m.finish()
	got := target.state.Queue(1).jobs
	if got.Len() != 2 || !slices.Equal(got.QueuedEntries(), want.QueuedEntries()) || !slices.Equal(got.ScheduledEntries(), want.ScheduledEntries()) {
		t.Errorf("the queue holds %x and %x", got.QueuedEntries(), got.ScheduledEntries())
	}
}
