package group

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/peer"
)

var errFlipped = errors.New("a bit is flipped")

// reopened returns the currently open replica. After a rebuild, that is a new Group.
func (p *process) reopened() *Group {
	g, _ := p.host.Group(theGroup)
	return g
}

// reconcile calls Move on the leader until the members equal target.
func reconcile(t *testing.T, ps []*process, target ...string) {
	t.Helper()
	await(t, "the members", 2*time.Minute, func() bool {
		for _, p := range ps {
			if p.group = p.reopened(); p.group == nil {
				return false
			}
		}
		l := leading(ps)
		return l != nil && l.group.Move(t.Context(), target, nil) == nil && len(l.group.Status().Replicas) == len(target)
	})
}

// A replica with latent corruption is discarded only if the other replicas can keep serving and resynchronize it.
func TestReplicaMayBeDiscardedOnlyWhileTheOthersAreHealthy(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t)
		ps, l := w.startWithQueue()
		awaitEqual(t, ps)
		rest := without(ps, l)
		gone := ""
		alive := func(id string) bool { return id != gone }
		for _, p := range ps {
			if !p.host.Spares(theGroup, alive) {
				t.Errorf("%s is indispensable despite two healthy replicas", p.id)
			}
		}
		rest[0].stop()
		time.Sleep(5 * time.Second)
		if l.host.Spares(theGroup, alive) {
			t.Error("the leader is spared by one of two, of which the other does not follow")
		}
		gone = rest[0].id
		if rest[1].host.Spares(theGroup, alive) {
			t.Error("a follower is spared by one of two")
		}
	})
}

// A group's only replica is never discarded because of latent corruption.
func TestSoleReplicaMayNeverBeDiscarded(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p := newWorld(t).start("a@1", "a@1")
		awaitLeading(t, []*process{p})
		if p.host.Spares(theGroup, func(string) bool { return true }) {
			t.Error("the only replica counts as dispensable")
		}
	})
}

// A replica with a corrupt log is closed, removed from its group and resynchronized. The group keeps serving meanwhile.
func TestCorruptReplicaIsRebuilt(t *testing.T) {
	for _, who := range []string{"follower", "leader"} {
		t.Run(who, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				w := frequentSnapshots(newWorld(t))
				ps, l := w.startWithQueue()
				pacedRange(t, l, padded, 1, 150)
				mustPropose(t, l, settle(20, 100))
				awaitEqual(t, ps)
				broken := l
				if who == "follower" {
					broken = without(ps, l)[0]
				}
				rest := without(ps, broken)
				must(t, broken.host.Rebuild(theGroup, errFlipped))
				if broken.reopened() == broken.group { // the empty replica may be open already
					t.Error("the corrupt replica is still open")
				}
				l = awaitLeading(t, rest)
				mustPropose(t, l, padded(151))
				await(t, "an empty replica", time.Minute, func() bool { return broken.reopened() != nil })
				if f := broken.host.Stats(); f.Damaged != 0 || f.Rebuilt != 1 {
					t.Errorf("%d replicas are corrupt, %d were rebuilt", f.Damaged, f.Rebuilt)
				}
				reconcile(t, ps, three...)
				awaitEqual(t, ps)
				want := bodies(t, awaitLeading(t, ps))
				if got := bodies(t, broken); !slices.Equal(got, want) || len(got) != 151-81 {
					t.Errorf("%d messages, want %d", len(got), len(want))
				}
				// The rebuilt replica is fully functional: it survives a restart and can become leader.
				broken.kill()
				broken = w.start(broken.id, three...)
				ps = append(rest, broken)
				w.prefer(broken.id)
				await(t, "leading", time.Minute, func() bool { return broken.leads.Load() == 1 })
				mustPropose(t, broken, padded(152))
				awaitEqual(t, ps)
			})
		})
	}
}

// If the disk is too full to wipe the corrupt data, the rebuild resumes once there is space.
func TestRebuildResumesWhenDiskSpaceIsFreed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t)
		ps, l := w.startWithQueue()
		mustPropose(t, l, numbered(1))
		awaitEqual(t, ps)
		w.unwiped.Store(3)
		broken := without(ps, l)[0]
		must(t, broken.host.Rebuild(theGroup, errFlipped))
		await(t, "an empty replica", time.Minute, func() bool { return broken.reopened() != nil })
		reconcile(t, ps, three...)
		awaitEqual(t, ps)
	})
}

// A replica that has lost its Raft hard state is resynchronized from its peers. A sole voter continues with its own data.
func TestReplicaRecoversFromLosingItsRaftHardState(t *testing.T) {
	for name, replicas := range map[string][]string{"three": three, "alone": three[:1]} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				w := frequentSnapshots(newWorld(t))
				w.replicas = replicas
				var ps []*process
				for _, id := range replicas {
					ps = append(ps, w.start(id, replicas...))
				}
				l := awaitLeading(t, ps)
				mustPropose(t, l, configure)
				pacedRange(t, l, padded, 1, 100)
				forgetful := ps[0]
				forgetful.kill()
				d := w.disks[forgetful.id]
				term, err := d.stable.GetUint64(keyTerm)
				if err != nil {
					t.Fatal(err)
				}
				d.stable = raft.NewInmemStore()
				shared, err := log.Open(d.fs, "log", log.Config{SegmentBytes: w.segments, Thin: queue.CompactBatch})
				if err != nil {
					t.Fatal(err)
				}
				err = errors.Join(RecoverHardState(forgetful.id, d.stable, &compactingLog{Group: shared.Group(theGroup), ingested: d.ingested}, d.snapshots), shared.Close())
				if err != nil {
					t.Fatal(err)
				}
				if now, err := d.stable.GetUint64(keyTerm); now != term || err != nil {
					t.Errorf("term %d, %v, was %d", now, err, term)
				}
				ps[0] = w.start(forgetful.id, replicas...)
				rebuilt := uint64(len(replicas) / 2)
				await(t, "the replica", time.Minute, func() bool { return ps[0].reopened() != nil })
				if f := ps[0].host.Stats(); f.Rebuilt != rebuilt {
					t.Errorf("%d replicas were rebuilt, want %d", f.Rebuilt, rebuilt)
				}
				reconcile(t, ps, replicas...)
				awaitEqual(t, ps)
				for _, p := range ps {
					if got := bodies(t, p); len(got) != 100 {
						t.Errorf("%s has %d messages of 100", p.id, len(got))
					}
				}
			})
		})
	}
}

// unreadable is a log that cannot be read.
type unreadable struct{ Entries }

func (unreadable) FirstIndex() (uint64, error) { return 0, log.ErrCorrupt }

// The source of a past forced recovery must remember its recovery epoch even if it loses its data. Otherwise it would conclude that the
// recovery had never started, and the other replicas could not resynchronize it.
func TestRecoveryEpochSurvivesTheLossOfHardStateAndLog(t *testing.T) {
	snapshots, stable := raft.NewInmemSnapshotStore(), raft.NewInmemStore()
	if _, err := snapshots.Create(raft.SnapshotVersionMax, 9, peer.FirstTerm(2)+3, raft.Configuration{}, 1, nil); err != nil {
		t.Fatal(err)
	}
	must(t, RecoverHardState("a", stable, unreadable{}, snapshots))
	step, err := storedNumber(stable, keyDiscardStep)
	epoch, err2 := storedNumber(stable, keyEpoch)
	if step != stepMarked || epoch != 2 || err != nil || err2 != nil {
		t.Errorf("step %d, recovery epoch %d, %v, %v", step, epoch, err, err2)
	}
}

// A corrupt replica does not vote, even while there is no leader to remove it. In this test, the corrupt replica has lost acknowledged
// entries, and the third replica never received those entries.
func TestCorruptReplicaDoesNotVote(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t)
		ps, l := w.startWithQueue()
		awaitEqual(t, ps)
		broken, behind := without(ps, l)[0], without(ps, l)[1]
		cut(w.network, behind)
		for i := uint64(1); i <= 20; i++ {
			mustPropose(t, l, numbered(i))
		}
		must(t, broken.host.Rebuild(theGroup, errFlipped))
		l.kill()
		w.network.HealAll()
		time.Sleep(time.Minute)
		if behind.leads.Load() > 0 || broken.reopened() != nil {
			t.Fatalf("a group serves without its messages: led %d, open %v", behind.leads.Load(), broken.reopened() != nil)
		}
		// The corrupt replica does not vote after a restart either.
		broken.kill()
		broken = w.start(broken.id, three...)
		time.Sleep(time.Minute)
		if behind.leads.Load() > 0 || broken.reopened() != nil {
			t.Fatal("it votes after a restart")
		}
		if err := broken.host.CorruptReplicas()[theGroup]; err == nil {
			t.Error("it is not listed as corrupt")
		}
		ps = []*process{w.start(l.id, three...), broken, behind}
		awaitLeading(t, []*process{ps[0], behind})
		reconcile(t, ps, three...)
		awaitEqual(t, ps)
		for _, p := range ps {
			if got := bodies(t, p); len(got) != 20 {
				t.Errorf("%s has %d messages of 20", p.id, len(got))
			}
		}
	})
}

// A rebuild resumes after a crash between any two of its steps.
func TestRebuildResumesAfterACrash(t *testing.T) {
	for _, step := range []uint64{stepMarked, stepRemoved, stepWiped} {
		bubble(t, func(t *testing.T) {
			w := frequentSnapshots(newWorld(t))
			ps, l := w.startWithQueue()
			pacedRange(t, l, padded, 1, 100)
			broken := without(ps, l)[0]
			broken.kill()
			if step > stepMarked {
				must(t, l.group.removeReplica(broken.id))
			}
			if step == stepWiped {
				d := w.disks[broken.id]
				fresh := newDisk(9)
				fresh.stable = d.stable
				w.disks[broken.id] = fresh
			}
			must(t, w.disks[broken.id].stable.SetUint64(keyDiscardStep, step))
			broken = w.start(broken.id, three...)
			ps = append(without(ps, without(ps, l)[0]), broken)
			await(t, "an empty replica", time.Minute, func() bool { return broken.reopened() != nil })
			reconcile(t, ps, three...)
			awaitEqual(t, ps)
			if got := bodies(t, broken); len(got) != 100 {
				t.Errorf("step %d: %d messages of 100", step, len(got))
			}
		})
	}
}

func TestDiscardingAReplicaDeletesItsLogAndSnapshots(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := frequentSnapshots(newWorld(t))
		ps, l := w.startWithQueue()
		pacedRange(t, l, padded, 1, 100)
		out := without(ps, l)[0]
		await(t, "the end", time.Minute, func() bool {
			must(t, out.host.Discard(theGroup))
			empty, err := out.host.empty(theGroup)
			return empty && err == nil && out.reopened() == nil
		})
		if s := l.group.Status(); len(s.Replicas) != 2 || slices.Contains(s.Replicas, out.id) {
			t.Errorf("replicas are %v", s.Replicas)
		}
		if taken, _ := w.disks[out.id].snapshots.List(); len(taken) > 0 {
			t.Errorf("%d snapshots are left", len(taken))
		}
		must(t, out.host.Ensure(theGroup, three))
		reconcile(t, ps, three...)
		awaitEqual(t, ps)
	})
}

// A replica in the middle of a snapshot transfer has message bodies but no log or snapshot. Discarding the replica must
// delete those bodies.
func TestReplicaIsNotEmptyOnceItHasReceivedPartOfASnapshot(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t)
		p := w.startThree()[0]
		const another = theGroup + 1
		g, err := p.host.cfg.Entries(another)
		if err != nil {
			t.Fatal(err)
		}
		if empty, err := p.host.empty(another); !empty || err != nil {
			t.Fatalf("%v, %v before", empty, err)
		}
		must(t, errors.Join(g.Adopt(5, 2, make([]byte, 100)), g.SyncAdopted()))
		if empty, err := p.host.empty(another); empty || err != nil {
			t.Errorf("%v, %v with a message", empty, err)
		}
	})
}

// An inconsistency between the log and the snapshots is detected before Raft starts.
func TestUnusableDataIsRebuilt(t *testing.T) {
	ways := map[string]func(d *disk){
		"no snapshot":     func(d *disk) { d.snapshots.clear() },
		"broken snapshot": func(d *disk) { d.snapshots.taken[0].data = d.snapshots.taken[0].data[:30] },
	}
	for name, damage := range ways {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				w := frequentSnapshots(newWorld(t))
				ps, l := w.startWithQueue()
				pacedRange(t, l, padded, 1, 100)
				broken := without(ps, l)[0]
				rest := without(ps, broken)
				broken.kill()
				damage(w.disks[broken.id])
				broken = w.start(broken.id, three...)
				ps = append(rest, broken)
				await(t, "an empty replica", time.Minute, func() bool { return broken.reopened() != nil })
				reconcile(t, ps, three...)
				awaitEqual(t, ps)
				broken.group.Locked(func(s *queue.State) {
					if n := s.Queue(theQueue).Messages(); n != 100 {
						t.Errorf("%d messages of 100", n)
					}
				})
			})
		})
	}
}
