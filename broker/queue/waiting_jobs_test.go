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
	"github.com/warrenmq/warren/internal/testtier"
)

var waitingJobs = Settings{Name: "jobs", UniqueJobs: true, WhileWaiting: true, Deduplication: uniqueJobs.Deduplication}

func startOf(first, last uint64) StartJobs {
	return StartJobs{Queue: 1, Ranges: []Range{{First: first, Last: last}}}
}

func TestAWaitingJobsIDIsFreeWhileItRuns(t *testing.T) {
	p := newIDPublisher(t, Configure{1, waitingJobs})
	p.expect("a b a", "a b")
	p.apply(startOf(1, 1))
	p.expect("a a b", "a")
	p.apply(Requeue{Queue: 1, Ranges: []Range{{First: 1, Last: 1}}}, ackOf(1, 3, 3))
	p.expect("a", "")
	p.apply(startOf(1, 2), startOf(1, 2), Interrupt{Queue: 1, Ranges: []Range{{First: 2, Last: 2}}})
	p.expect("a b", "a")
	p.apply(ackOf(1, 1, 1)) // the successor keeps the ID
	p.expect("a", "")
	if p.state.Level() != level.Seventh {
		t.Errorf("the level is %d", p.state.Level())
	}
}

func TestTheScopeQueuedIgnoresStartedJobsAndPassesNoIDsToTheScopeWaiting(t *testing.T) {
	p := newIDPublisher(t, Configure{1, uniqueJobs})
	p.expect("a", "a")
	p.apply(startOf(1, 1))
	p.expect("a", "")
	p.apply(Configure{1, waitingJobs}) // the job may be running
	p.expect("a a", "a")
}

// The recovery may have lost the entry that started the job, while its consumer goes on.
func TestAForcedRecoveryFreesTheIDsOfWaitingJobs(t *testing.T) {
	p := newIDPublisher(t, Configure{1, waitingJobs})
	p.expect("a", "a")
	p.apply(Renew{Queue: 1, Life: 1})
	if a := p.send(withID("a"), withID("a")); a.Count != 1 || p.state.Queue(1).Messages() != 2 {
		t.Errorf("the result is %+v, and the queue has %d messages", a, p.state.Queue(1).Messages())
	}
}

func TestAMovedQueueFreesTheIDsOfJobsThatMayBeRunning(t *testing.T) {
	source, target := twoGroups(t, waitingJobs)
	m := &testMove{from: source.groups[0], to: target, id: 1, number: 1}
	m.from.publish(1, withID("running"), withID("ready"))
	m.from.do(Mark{Queue: 1, Seq: 1}, startOf(1, 1))
	m.open()
	m.finish()
	for id, want := range map[string]bool{"running": false, "ready": true} {
		if got := target.state.Queue(1).jobs.Taken(dedupid.Read(withID(id).Properties, "", level.Sixth).Digest); got != want {
			t.Errorf("the ID %s is taken: %v", id, got)
		}
	}
}

// A model knows which jobs run. Snapshots must keep that, and on a standby, where nothing runs, every job must hold its ID.
func TestWaitingJobsDropExactlyTheCopiesOfJobsThatWait(t *testing.T) {
	for seed := range testtier.Size[uint64](5, 200) {
		r, now, queues := rand.New(rand.NewPCG(seed, 2)), time.Unix(1_800_000_000, 0), []Settings{waitingJobs}
		site, standby := newSite(t, &now, 1, 0, queues), newSite(t, &now, 1, 0, queues)
		standby.freeze(true)
		g, names := site.groups[0], 5+r.IntN(400) // many names fill several pages
		ids, running := make(map[uint64]string), make(map[uint64]bool)
		step := func() {
			next := g.state.Queue(1).NextSeq()
			span := Range{First: 1 + r.Uint64N(next)}
			span.Last = span.First + r.Uint64N(3)*r.Uint64N(20)
			each := func(f func(seq uint64)) {
				for seq := span.First; seq <= span.Last && seq < next; seq++ {
					f(seq)
				}
			}
			switch ranges := []Range{span}; r.IntN(30) {
			case 0, 1, 2:
				g.do(StartJobs{Queue: 1, Ranges: ranges})
				each(func(seq uint64) { running[seq] = true })
			case 3:
				g.do([]Command{Requeue{Queue: 1, Ranges: ranges}, Interrupt{Queue: 1, Ranges: ranges}}[r.IntN(2)])
				each(func(seq uint64) { running[seq] = false })
			case 4:
				g.do(Settle{Queue: 1, Kind: Ack, Ranges: ranges, Bytes: UnknownBytes})
				each(func(seq uint64) { delete(ids, seq) })
			default:
				id, waits := fmt.Sprint(r.IntN(names)), false
				for seq, held := range ids {
					waits = waits || (held == id && !running[seq])
				}
				g.publish(1, withID(id))
				if stored := g.state.Queue(1).NextSeq() > next; stored == waits {
					t.Fatalf("seed %d: job %s is stored: %v, and another one waits: %v", seed, id, stored, waits)
				} else if stored {
					ids[next] = id
				}
			}
		}
		for round := range 20 {
			when := fmt.Sprintf("seed %d, round %d", seed, round)
			want, snapshot := g.state.AppendSnapshot(nil), g.state.StartSnapshot()
			snapshot.Encode(1 << 30)
			for range 60 {
				step()
			}
			if snapshot.End(); !bytes.Equal(slices.Concat(slices.Collect(snapshot.Parts)...), want) {
				t.Fatalf("%s: later changes have reached a snapshot", when)
			}
			pieces, _ := site.capture(standby, []uint64{0}, func() {})
			standby.mustWrite(pieces...)
			if round%3 == 0 {
				g.reload()
			}
			g.checkIDs(1, when)
			standby.groups[0].checkIDs(1, when+", on the standby")
			copied := standby.groups[0].state.Queue(1).jobs
			for _, e := range copied.QueuedEntries() {
				if !copied.Taken(e.Digest) {
					t.Fatalf("%s: message %d holds no ID on the standby", when, e.Number)
				}
			}
		}
	}
}
