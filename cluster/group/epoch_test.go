package group

import (
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/peer"
)

// A group loses its majority and is force-recovered, either from one replica's data or without data. The other replicas then return with
// longer logs and may even elect their own leader. They must not disturb the recovered group, and must converge on its state.
func TestForcedRecoveryRestoresAGroup(t *testing.T) {
	for _, empty := range []bool{false, true} {
		bubble(t, func(t *testing.T) {
			w := frequentSnapshots(newWorld(t))
			ps, l := w.startWithQueue()
			pacedRange(t, l, padded, 1, 30)
			awaitEqual(t, ps)
			source := without(ps, l)[0]
			cut(w.network, source)
			for i := uint64(31); i <= 40; i++ {
				mustPropose(t, l, padded(i))
			}
			lost := without(ps, source)
			for _, p := range lost {
				p.kill()
			}
			w.network.HealAll()
			time.Sleep(time.Minute)
			if source.leads.Load() > 0 {
				t.Fatal("one of three leads")
			}

			epoch := RecoveryEpoch{Number: 1, Heir: source.id, Empty: empty}
			begin := func(ps ...*process) {
				w.live(epoch, ps...)
				for _, p := range ps {
					must(t, p.host.Ensure(theGroup, three))
				}
			}
			begin(source)
			awaitLeading(t, []*process{source})
			source.group = source.reopened()
			first, want := uint64(31), 31
			if empty {
				first, want = 1, 1
			}
			mustPropose(t, source, padded(first))
			if got := bodies(t, source); len(got) != want {
				t.Fatalf("%d messages, want %d", len(got), want)
			}
			source.group.Locked(func(s *queue.State) {
				if next := s.Queue(theQueue).NextSeq(); next < 1<<44 {
					t.Errorf("a message has the number %d, which one that was lost may have", next-1)
				}
			})

			back := []*process{w.start(lost[0].id, three...), w.start(lost[1].id, three...)}
			old := awaitLeading(t, back)
			mustPropose(t, old, padded(41))
			if s := source.group.Status(); s.Leader != source.id || s.Term != peer.FirstTerm(1)+1 {
				t.Errorf("a replica from an earlier recovery epoch disturbed the leader: %+v", s)
			}
			if old.group.Lives() != true {
				t.Error("they know already")
			}
			begin(back...)
			ps = append(back, source)
			reconcile(t, ps, three...)
			awaitEqual(t, ps)
			for _, p := range ps {
				if got := bodies(t, p); len(got) != want {
					t.Errorf("%s has %d messages, want %d", p.id, len(got), want)
				}
				if d := p.host.CorruptReplicas(); len(d) > 0 {
					t.Errorf("%s has corrupt replicas: %v", p.id, d)
				}
			}

			// The recovery source has no special role afterward: any replica may fail.
			source.kill()
			l = awaitLeading(t, back)
			mustPropose(t, l, padded(first+1))
			ps = append(back, w.start(source.id, three...))
			awaitEqual(t, ps)
		})
	}
}

// The meta group has lost a forced recovery, and orders another one while the first source is down. That source returns with an epoch
// number that is as high as the new one, or higher, and with itself as the only voter.
func TestARecoveryEpochOfAnAbandonedHistoryIsStale(t *testing.T) {
	for _, abandoned := range []uint64{1, 2} {
		bubble(t, func(t *testing.T) {
			w := newWorld(t)
			ps, l := w.startWithQueue()
			mustPropose(t, l, numbered(1))
			awaitEqual(t, ps)
			for _, p := range ps {
				p.kill()
			}
			recoverFrom := func(id string, epoch RecoveryEpoch) *process {
				p := w.start(id, three...)
				epoch.Heir = id
				w.live(epoch, p)
				must(t, p.host.Ensure(theGroup, three))
				awaitLeading(t, []*process{p})
				p.group = p.reopened()
				return p
			}
			recoverFrom(ps[0].id, RecoveryEpoch{Number: abandoned, Stamp: 100}).kill()
			current := RecoveryEpoch{Number: 1, Heir: ps[1].id, Stamp: 200}
			source := recoverFrom(ps[1].id, current)
			mustPropose(t, source, numbered(2))

			back := w.start(ps[0].id, three...)
			w.live(current, back)
			if back.group.Lives() {
				t.Fatalf("the replica of the abandoned epoch %d counts as current", abandoned)
			}
			must(t, back.host.Ensure(theGroup, three))
			ps = []*process{source, back}
			reconcile(t, ps, source.id, back.id)
			awaitEqual(t, ps)
			if got := bodies(t, back); !slices.Equal(got, []uint64{1, 2}) {
				t.Errorf("after the abandoned epoch %d, the messages are %v", abandoned, got)
			}
		})
	}
}

// Two replicas return from an abandoned recovery with the current epoch's number, and elect a leader before their nodes have the current
// metadata. Their configuration lists the current recovery source.
func TestALeaderOfAnAbandonedRecoveryCannotDeposeTheCurrentOne(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t)
		ps, l := w.startWithQueue()
		mustPropose(t, l, numbered(1))
		awaitEqual(t, ps)
		a, b, c := ps[0].id, ps[1].id, ps[2].id
		for _, p := range ps {
			p.kill()
		}
		startIn := func(epoch RecoveryEpoch, id string) *process {
			p := w.start(id, three...)
			w.live(epoch, p)
			must(t, p.host.Ensure(theGroup, three))
			return p
		}
		abandoned := RecoveryEpoch{Number: 1, Heir: b, Stamp: 100}
		old := []*process{startIn(abandoned, b), startIn(abandoned, c)}
		awaitLeading(t, old[:1])
		old[0].group = old[0].reopened()
		reconcile(t, old, b, c)
		// Node a is a voter there, but its disk has gone back to before it entered that epoch.
		must(t, awaitLeading(t, old).group.raft.AddVoter(raft.ServerID(a), raft.ServerAddress(a), 0, 0).Error())
		mustPropose(t, awaitLeading(t, old), numbered(7))
		for _, p := range old {
			p.kill()
		}

		source := startIn(RecoveryEpoch{Number: 1, Heir: a, Stamp: 200}, a)
		awaitLeading(t, []*process{source})
		source.group = source.reopened()
		mustPropose(t, source, numbered(2))
		term := source.group.raft.CurrentTerm()

		time.Sleep(time.Minute)
		awaitLeading(t, []*process{startIn(abandoned, b), startIn(abandoned, c)})
		time.Sleep(time.Minute)
		if r := source.group.raft; r.State() != raft.Leader || r.CurrentTerm() != term {
			t.Fatalf("the leader of term %d is now %v in term %d", term, r.State(), r.CurrentTerm())
		}
		if got := bodies(t, source); !slices.Equal(got, []uint64{1, 2}) {
			t.Errorf("the messages are %v", got)
		}
	})
}

// A forced recovery starts while a corrupt replica is waiting for a leader. The corrupt replica is discarded, unless it is the recovery
// source.
func TestCorruptReplicaDuringForcedRecovery(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t)
		ps, l := w.startWithQueue()
		mustPropose(t, l, numbered(1))
		awaitEqual(t, ps)
		broken, source := without(ps, l)[0], without(ps, l)[1]
		l.kill()
		must(t, broken.host.Rebuild(theGroup, errFlipped))
		w.live(RecoveryEpoch{Number: 1, Heir: broken.id}, broken)
		time.Sleep(time.Minute)
		if broken.reopened() != nil || !slices.Equal([]uint64{1}, bodies(t, source)) {
			t.Fatal("a corrupt recovery source was opened or wiped")
		}
		w.live(RecoveryEpoch{Number: 2, Heir: source.id}, broken, source)
		must(t, source.host.Ensure(theGroup, nil))
		await(t, "an empty replica", time.Minute, func() bool { return broken.reopened() != nil })
		ps = []*process{source, broken}
		reconcile(t, ps, source.id, broken.id)
		awaitEqual(t, ps)
		if got := bodies(t, broken); !slices.Equal(got, []uint64{1}) {
			t.Errorf("messages %v", got)
		}
	})
}

// No replica discards its data before the recovery source has started the new epoch. If that never happens, the group can still be
// recovered from another replica.
func TestForcedRecoveryCanUseAnotherReplicaIfTheFirstChoiceNeverStarts(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t)
		ps, l := w.startWithQueue()
		mustPropose(t, l, numbered(1))
		awaitEqual(t, ps)
		dead, next, other := without(ps, l)[0], without(ps, l)[1], l
		dead.kill()
		ensure := func(epoch RecoveryEpoch) {
			t.Helper()
			w.live(epoch, next, other)
			for _, p := range []*process{next, other} {
				must(t, p.host.Ensure(theGroup, nil))
			}
		}
		ensure(RecoveryEpoch{Number: 1, Heir: dead.id})
		time.Sleep(time.Minute)
		if next.reopened() != nil || other.reopened() != nil {
			t.Fatal("replicas from an earlier recovery epoch are open")
		}
		ensure(RecoveryEpoch{Number: 2, Heir: next.id})
		await(t, "the second recovery source", time.Minute, func() bool { return next.reopened() != nil })
		next.group = next.reopened()
		awaitLeading(t, []*process{next})
		if got := bodies(t, next); !slices.Equal(got, []uint64{1}) {
			t.Errorf("messages %v", got)
		}
		await(t, "an empty replica", time.Minute, func() bool { return other.reopened() != nil })
	})
}

// hiding is a log that lacks the body of one entry.
type hiding struct {
	Entries
	index uint64
}

func (h hiding) Has(index uint64) bool { return index != h.index && h.Entries.Has(index) }

func (h hiding) Payload(index uint64) ([]byte, bool, error) {
	if index == h.index {
		return nil, false, raft.ErrLogNotFound
	}
	return h.Entries.Payload(index)
}

// thinned is a log with one entry stripped of its messages. It simulates compaction on the sender of a snapshot.
type thinned struct {
	Entries
	index uint64
}

func (l thinned) Adopted() bool { return true }

func (l thinned) Payload(index uint64) ([]byte, bool, error) {
	batch, fromDisk, err := l.Entries.Payload(index)
	if index == l.index {
		batch = queue.CompactBatch(batch, nil)
	}
	return batch, fromDisk, err
}

// A recovery source has a snapshot but lacks the later entries that settled some of its messages. It never received the bodies of those
// messages, so the recovered group drops them.
func TestForcedRecoveryDropsMessagesIfTheSurvivingReplicaLacksTheirBodies(t *testing.T) {
	for name, wrap := range map[string]func(Entries, uint64) Entries{
		"an entry is missing":  func(e Entries, index uint64) Entries { return hiding{e, index} },
		"a message is missing": func(e Entries, index uint64) Entries { return thinned{e, index} },
	} {
		t.Run(name, func(t *testing.T) { bubble(t, func(t *testing.T) { recoverFromLaggingSource(t, wrap) }) })
	}
}

func recoverFromLaggingSource(t *testing.T, wrap func(Entries, uint64) Entries) {
	w := frequentSnapshots(newWorld(t))
	ps, l := w.startWithQueue()
	pacedRange(t, l, padded, 1, 100)
	awaitEqual(t, ps)
	for _, p := range ps {
		p.kill()
	}
	var entry uint64
	ps[0].group.Locked(func(s *queue.State) {
		it, _ := s.Queue(theQueue).After(4)
		entry = it.Ref.Index
	})
	must(t, w.disks[ps[0].id].stable.SetUint64(keySettledBy, 1000))
	w.wrap = func(_ string, e Entries) Entries { return wrap(e, entry) }
	w.live(RecoveryEpoch{Number: 1, Heir: ps[0].id}, ps[0])
	source := w.start(ps[0].id)
	awaitLeading(t, []*process{source})
	if got := bodies(t, source); len(got) != 99 || slices.Contains(got, 5) {
		t.Errorf("messages %v", got)
	}
	if d := source.host.CorruptReplicas(); len(d) > 0 {
		t.Errorf("it is corrupt: %v", d)
	}
}
