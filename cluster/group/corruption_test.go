package group

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/log"
)

// A node starts even if the end of its log is unreadable. The replica may have acknowledged the lost entries, so it must resynchronize
// before it votes again.
func TestUnreadableLogTailIsRepairedFromOtherReplicas(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t)
		ps, l := w.startWithQueue()
		for i := uint64(1); i <= 10; i++ {
			mustPropose(t, l, numbered(i))
		}
		awaitEqual(t, ps)
		broken := without(ps, l)[0]
		rest := without(ps, broken)
		broken.kill()
		d := w.disks[broken.id]
		d.snapshots.clear() // drop the snapshot taken at shutdown
		const tail = "log/0000000000000001.seg"
		b, err := d.fs.Peek(tail)
		if err != nil {
			t.Fatal(err)
		}
		must(t, d.fs.Spoil(tail, int64(len(strings.TrimRight(string(b), "\x00")))-1))
		rest[0].stop()
		broken = w.start(broken.id, three...)
		time.Sleep(time.Minute)
		if broken.reopened() != nil || rest[1].leads.Load() > 0 {
			t.Fatal("the replica votes with an incomplete log")
		}
		ps = []*process{w.start(rest[0].id, three...), rest[1], broken}
		await(t, "an empty replica", time.Minute, func() bool { return broken.reopened() != nil })
		reconcile(t, ps, three...)
		awaitEqual(t, ps)
		for _, p := range ps {
			if got := bodies(t, p); len(got) != 10 {
				t.Errorf("%s has %d messages of 10", p.id, len(got))
			}
		}
	})
}

// The log has corruption that cannot be traced to a group. A group created afterward cannot be affected, so it starts normally.
func TestNewGroupStartsDespiteEarlierLogCorruption(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t)
		for _, id := range three[1:] {
			d := newDisk(1)
			w.disks[id] = d
			l, err := log.Open(d.fs, "log", log.Config{SegmentBytes: w.segments})
			if err != nil {
				t.Fatal(err)
			}
			stop, wait := background(l.Run)
			err = l.Group(99).StoreLog(&raft.Log{Index: 1, Term: 1})
			stop()
			wait()
			must(t, errors.Join(err, l.Close(), d.fs.Spoil("log/0000000000000001.seg", 0)))
		}
		ps := w.startThree()
		for _, p := range ps {
			if corrupt := p.host.CorruptReplicas(); len(corrupt) > 0 {
				t.Fatalf("%s: %v", p.id, corrupt)
			}
		}
		l := awaitLeading(t, ps)
		mustPropose(t, l, configure)
		awaitEqual(t, ps)
	})
}

// After a node loses log data and its Raft hard state, a group that lost all its entries looks like a new group. The node must not
// bootstrap such a group again.
func TestReplicaIsNotBootstrappedAgainAfterPossibleDataLoss(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t)
		ps, l := w.startWithQueue()
		awaitEqual(t, ps)
		broken := without(ps, l)[0]
		broken.kill()
		d, empty := w.disks[broken.id], newDisk(1)
		d.stable, d.snapshots = empty.stable, empty.snapshots
		must(t, d.fs.Spoil("log/0000000000000001.seg", 0))
		w.forgets = broken.id
		rest := without(ps, broken)
		rest[0].stop()
		broken = w.start(broken.id, three...)
		time.Sleep(time.Minute)
		if len(broken.host.CorruptReplicas()) != 1 || rest[1].leads.Load() > 0 {
			t.Error("the replica votes although it has lost its votes")
		}
		ps = []*process{w.start(rest[0].id, three...), rest[1], broken}
		await(t, "an empty replica", time.Minute, func() bool { return broken.reopened() != nil })
		reconcile(t, ps, three...)
		awaitEqual(t, ps)
	})
}

// A read error may be temporary, so the host retries the read instead of discarding a group's only replica.
func TestSoleReplicaKeepsItsDataAfterATemporaryReadError(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t)
		w.replicas = three[:1]
		p := w.start(three[0], three[0])
		mustPropose(t, awaitLeading(t, []*process{p}), configure)
		mustPropose(t, p, numbered(1))
		p.kill()
		well := w.disks[p.id].fs
		w.disks[p.id].fs = well.Clone()
		must(t, w.disks[p.id].fs.Spoil("log/0000000000000001.seg", 0))
		p = w.start(p.id, three[0])
		time.Sleep(time.Minute)
		if p.reopened() != nil || len(p.host.CorruptReplicas()) != 1 {
			t.Fatalf("corrupt: %v", p.host.CorruptReplicas())
		}
		p.kill()
		w.disks[p.id].fs = well
		p = w.start(p.id, three[0])
		awaitLeading(t, []*process{p})
		if got := bodies(t, p); len(got) != 1 {
			t.Errorf("%d messages of 1", len(got))
		}
	})
}

// flip flips a random bit in the written part of a segment.
func flip(t *testing.T, d *disk, rng *rand.Rand) {
	t.Helper()
	names, err := d.fs.ReadDir("log")
	if err != nil {
		t.Fatal(err)
	}
	names = slices.DeleteFunc(names, func(n string) bool { return !strings.HasSuffix(n, ".seg") })
	name := "log/" + names[rng.IntN(len(names))]
	b, err := d.fs.Peek(name)
	if err != nil {
		t.Fatal(err)
	}
	at := rng.IntN(len(strings.TrimRight(string(b), "\x00")) + 1)
	must(t, d.fs.Poke(name, []byte{b[at] ^ 1<<rng.IntN(8)}, int64(at)))
}

// readAll reads every remaining message and checks that each successful read returns the right data.
func readAll(t *testing.T, p *process) {
	t.Helper()
	var items []queue.Item
	p.group.Locked(func(s *queue.State) {
		q := s.Queue(theQueue)
		if q == nil {
			return // no snapshot, and nothing applied yet
		}
		for seq := uint64(0); ; {
			it, ok := q.After(seq)
			if !ok {
				return
			}
			items, seq = append(items, it), it.Seq
		}
	})
	for _, it := range items {
		if m, _, err := p.group.Message(it.Ref); err == nil && uint64(m.Body[7]) != it.Seq%256 {
			t.Errorf("message %d is read as %d", it.Seq, m.Body[7])
		}
	}
}

// Corruption in an unapplied entry stops only this replica. The read error must not reach hashicorp/raft, because Raft would panic on it.
func TestCorruptEntryIsNeverApplied(t *testing.T) {
	for name, whose := range map[string]func(ps []*process, l *process) *process{
		"follower": func(ps []*process, l *process) *process { return without(ps, l)[0] },
		"leader":   func(_ []*process, l *process) *process { return l },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				w := newWorld(t)
				ps, l := w.startWithQueue()
				pacedRange(t, l, large, 1, 60)
				awaitEqual(t, ps)
				broken := whose(ps, l)
				rest := without(ps, broken)
				for _, p := range ps {
					p.kill()
				}
				w.prefer(broken.id)
				w.cache = 1 << 10                    // from now on every entry is read from the disk
				w.disks[broken.id].snapshots.clear() // drop the snapshot taken at shutdown
				broken = w.start(broken.id, three...)
				if broken.group == nil {
					t.Fatal("the replica was corrupt at its start")
				}
				flipBody(t, w.disks[broken.id]) // corrupt the entry after startup, so that the error first appears during apply
				ps = []*process{broken}
				for _, p := range rest {
					ps = append(ps, w.start(p.id, three...))
				}
				await(t, "a rebuilt replica", 2*time.Minute, func() bool { return broken.host.Stats().Rebuilt > 0 && broken.reopened() != nil })
				reconcile(t, ps, three...)
				mustPropose(t, awaitLeading(t, ps), large(61))
				awaitEqual(t, ps)
				for _, p := range ps {
					if got := bodies(t, p); len(got) != 61 || !slices.IsSorted(got) {
						t.Errorf("%s has %v", p.id, got)
					}
				}
			})
		})
	}
}

// flipBody flips one bit of an entry's body in the first segment.
func flipBody(t *testing.T, d *disk) {
	t.Helper()
	name := "log/0000000000000001.seg"
	must(t, d.fs.Poke(name, []byte{0xff}, 512<<10))
}
