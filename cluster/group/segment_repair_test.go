package group

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamarchive"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/cluster/peer"
	"github.com/warrenmq/warren/internal/health"
)

// messagesPerFile is the number of 64 KiB messages in a segment file of these tests. Each message has a block of its own.
const messagesPerFile = 16

// archived starts a group whose stream has the given number of segment files on every replica, and no message in the log.
func archived(t *testing.T, rate int64, files int, ids ...string) (w *world, ps []*process, l *process) {
	t.Helper()
	return archivedAt(t, level.Fourth, rate, files, ids...)
}

// archivedAt is like archived, at any level.
func archivedAt(t *testing.T, at uint64, rate int64, files int, ids ...string) (w *world, ps []*process, l *process) {
	t.Helper()
	w = frequentSnapshots(newWorld(t))
	ps, l = archivedIn(t, w, at, rate, files, ids...)
	return w, ps, l
}

// archivedIn is like archivedAt, with the snapshot limits of the given world.
func archivedIn(t *testing.T, w *world, at uint64, rate int64, files int, ids ...string) (ps []*process, l *process) {
	t.Helper()
	w.lossWait = shortLossWait
	w.repairs, w.rate, w.segments, w.replicas = true, rate, 16<<20, ids
	w.streams.Limits.Bytes = messagesPerFile * 64 << 10
	for _, id := range ids {
		ps = append(ps, w.start(id, ids...))
	}
	l = awaitLeading(t, ps)
	mustPropose(t, l, queue.EncodeCommands(queue.Level{Level: at}))
	mustPropose(t, l, queue.EncodeCommands(queue.Configure{Queue: theQueue, Settings: queue.Settings{VHost: "/", Name: "s", Stream: true}}))
	pacedRange(t, l, large, 1, uint64(files*messagesPerFile))
	awaitFiles(t, files, ps...)
	time.Sleep(time.Minute) // lets the replicas take snapshots
	return ps, l
}

// awaitFiles waits until the replicas list the given number of segments and have their files.
func awaitFiles(t *testing.T, files int, ps ...*process) {
	t.Helper()
	for _, p := range ps {
		await(t, "the files of "+p.id, 5*time.Minute, func() bool {
			p.group = p.reopened()
			return p.group != nil && len(p.group.archive.Segments()) == files && len(p.group.archive.Repairer.Scan(true)) == 0
		})
	}
}

func fileOf(p *process, i int) streamfile.ID {
	return streamarchive.FileIDs(theGroup, p.group.archive.Segments())[i]
}

func fileName(id streamfile.ID) string { return "streams/" + id.String() + ".stream" }

// flipBit corrupts a file on disk. The node has yet to notice.
func flipBit(t *testing.T, p *process, id streamfile.ID, offset int64) {
	t.Helper()
	disk := p.w.disks[p.id].fs
	content, err := disk.Peek(fileName(id))
	must(t, err)
	must(t, disk.Poke(fileName(id), []byte{content[offset] ^ 4}, offset))
}

// inMessage returns an offset in the body of a file's nth message.
func inMessage(n int64) int64 { return n*64<<10 + 32<<10 }

func notice(t *testing.T, p *process, id streamfile.ID) {
	t.Helper()
	if err := p.host.archives.Files.Verify(id, nil); !streamfile.IsCorruptOrMissing(err) {
		t.Fatalf("%s verified %s: %v", p.id, id, err)
	}
}

// expectMessages checks that the replicas have the messages from 1 to last, except the lost ones.
func expectMessages(t *testing.T, ps []*process, last uint64, lost ...uint64) {
	t.Helper()
	var want []uint64
	for n := uint64(1); n <= last; n++ {
		if !slices.Contains(lost, n) {
			want = append(want, n)
		}
	}
	for _, p := range ps {
		if got := bodies(t, p); !slices.Equal(got, want) {
			t.Errorf("%s has the messages %v, want 1 to %d without %v", p.id, got, last, lost)
		}
	}
}

func repairStats(p *process) SegmentRepairStats { return p.host.Stats().Segments }

func TestScrubFindsAFlippedBitAndOneFileIsFetched(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, ps, l := archived(t, 0, 3, three...)
		p := without(ps, l)[0]
		id, before := fileOf(p, 1), repairStats(p)
		flipBit(t, p, id, inMessage(3))
		must(t, p.group.archive.Repairer.ScrubOnce(t.Context(), streamarchive.DefaultScrubRate))
		awaitFiles(t, 3, p)
		after := repairStats(p)
		if after.Repaired-before.Repaired != 1 || after.FetchedBytes-before.FetchedBytes != id.Size || p.host.Stats().Rebuilt != 0 {
			t.Errorf("%+v after %+v, want one fetch of %d bytes and no resynchronization", after, before, id.Size)
		}
		expectMessages(t, ps, 3*messagesPerFile)
	})
}

// The new node also loses power and its links while it is inside a file.
func TestFileRebuildResumesWhileLeadersChange(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const files, size = 4, 4 * messagesPerFile * 64 << 10
		w, ps, l := archived(t, 128<<10, files, three...)
		fresh := w.start("d@1")
		target := append(slices.Clone(three), fresh.id)
		var fetched uint64
		for step := uint64(1); step <= 6; step++ {
			await(t, "more bytes", time.Minute, func() bool {
				if err := l.group.Move(t.Context(), target, nil); !errors.Is(err, ErrMoving) || l.group.isVoter(fresh.id) {
					t.Fatalf("a replica that lacks files was promoted: %v", err)
				}
				return fetched+repairStats(fresh).FetchedBytes >= step*size/8
			})
			if fresh.group.MissingSegments() == 0 {
				t.Errorf("step %d: a replica that is being rebuilt reports no missing files", step)
			}
			next := without(ps, l)[0]
			must(t, l.group.transferTo(next.id))
			await(t, "the next leader", time.Minute, func() bool { return next.leads.Load() > 0 })
			l = next
			switch step {
			case 1, 3:
				fresh.stop()
				fetched += repairStats(fresh).FetchedBytes
				fresh = w.start(fresh.id)
			case 5:
				cut(w.network, fresh)
				time.Sleep(10 * time.Second)
				w.network.HealAll()
			}
		}
		reconcile(t, append(ps, fresh), target...)
		if missing := fresh.group.MissingSegments(); missing > 0 {
			t.Errorf("the new voter lacks %d files", missing)
		}
		if fetched += repairStats(fresh).FetchedBytes; fetched < size || fetched > size*102/100 {
			t.Errorf("%d bytes were fetched for %d bytes of messages", fetched, size)
		}
		expectMessages(t, []*process{fresh}, files*messagesPerFile)
	})
}

func TestFetchEndsWhenRetentionRemovesTheSegment(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w, ps, l := archived(t, 64<<10, 1, three...)
		p := without(ps, l)[0]
		id, before := fileOf(p, 0), repairStats(p).FetchedBytes
		must(t, w.disks[p.id].fs.Remove(fileName(id)))
		notice(t, p, id)
		await(t, "the first bytes", time.Minute, func() bool { return repairStats(p).FetchedBytes > before })
		mustPropose(t, l, queue.EncodeCommands(queue.Purge{Queue: theQueue, Through: messagesPerFile}))
		time.Sleep(time.Minute)
		if fetched, left := repairStats(p).FetchedBytes-before, p.host.archives.Files.List(theGroup); fetched >= id.Size || len(left) > 0 {
			t.Errorf("%d of %d bytes were fetched, and the node has %v", fetched, id.Size, left)
		}
	})
}

func TestCorruptCopiesAreCombinedOrTheirIntactBlocksKept(t *testing.T) {
	const header, index = 20, -5
	for _, c := range []struct {
		name    string
		offsets []int64 // of the flipped bit on each replica
		lost    []uint64
	}{
		{"different blocks", []int64{inMessage(1), inMessage(2), inMessage(3)}, nil},
		{"a block, the header and the index", []int64{inMessage(1), header, index}, nil},
		{"the same block", []int64{inMessage(4), inMessage(4), inMessage(4)}, []uint64{messagesPerFile + 5}},
		{"one block of the only replica", []int64{inMessage(0)}, []uint64{messagesPerFile + 1}},
		{"the index of the only replica", []int64{index}, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				_, ps, l := archived(t, 0, 3, three[:len(c.offsets)]...)
				id := fileOf(l, 1)
				for i, p := range ps {
					flipBit(t, p, id, (c.offsets[i]+int64(id.Size))%int64(id.Size))
				}
				notice(t, l, id) // the other replicas find out when they are asked for the file
				time.Sleep(time.Minute)
				if files := giveUp(t, l); len(files) != len(c.lost) {
					t.Errorf("the unavailable files are %+v", files)
				}
				awaitEqual(t, ps)
				expectMessages(t, ps, 3*messagesPerFile, c.lost...)
				var lost uint64
				for _, p := range ps {
					lost += repairStats(p).Lost
					if missing := p.group.MissingSegments(); missing > 0 {
						t.Errorf("%s lacks %d files", p.id, missing)
					}
				}
				if lost != uint64(len(c.lost)) {
					t.Errorf("%d files are counted as lost", lost)
				}
			})
		})
	}
}

func TestNoSegmentIsLostWhileAReplicaIsUnreachable(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w, ps, l := archived(t, 0, 2, three...)
		away := without(ps, l)[0]
		away.stop()
		id := fileOf(l, 0)
		for _, p := range without(ps, away) {
			must(t, w.disks[p.id].fs.Remove(fileName(id)))
			notice(t, p, id)
		}
		time.Sleep(2 * time.Minute)
		if _, err := l.host.GiveUpMessages(t.Context(), theGroup, theQueue, true); err == nil {
			t.Error("an operator could give up the file")
		}
		gaps, err := l.host.SegmentGaps(t.Context(), without(without(ps, away), l)[0].id, theGroup)
		if want := (peer.SegmentGaps{Missing: 1, Unavailable: 1, Messages: messagesPerFile}); err != nil || gaps != want {
			t.Errorf("gaps %+v, %v, want %+v", gaps, err, want)
		}
		ps = append(without(ps, away), w.start(away.id, three...))
		awaitFiles(t, 2, ps...)
		expectMessages(t, ps, 2*messagesPerFile)
	})
}

func TestBackupWaitsForTheRepairOfAFile(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, _, l := archived(t, 0, 1, three...)
		flipBit(t, l, fileOf(l, 0), inMessage(0))
		var buffer queue.StreamBuffer
		must(t, (&Capture{group: l.group, ctx: t.Context()}).ReadSegment(l.group.archive.Segments()[0], 1, &buffer, 1))
		if len(buffer.Chunks) != 1 || buffer.Chunks[0].First != 1 {
			t.Errorf("read %d chunks, want the first one", len(buffer.Chunks))
		}
	})
}

// Only the replica that is to be removed has a file, and the others are slow to fetch it.
func TestMoveKeepsTheLastCopiesOfAFile(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w, ps, l := archived(t, 32<<10, 1, three...)
		leaving := without(ps, l)[0]
		rest, id := without(ps, leaving), fileOf(l, 0)
		for _, p := range rest {
			must(t, w.disks[p.id].fs.Remove(fileName(id)))
			notice(t, p, id)
		}
		if err := l.group.removeReplica(leaving.id); err == nil {
			t.Error("a replica may be discarded although it has the last copy")
		}
		await(t, "a leader that has the file", 15*time.Second, func() bool { return leaving.leads.Load() > 0 })
		reconcile(t, ps, rest[0].id, rest[1].id)
		for _, p := range rest {
			if !p.host.archives.Files.Has(id) {
				t.Errorf("the last copy was removed before %s had the file", p.id)
			}
		}
	})
}

// The recovery source lacks two files. A stale survivor has one of them, and no survivor has the other.
func TestForcedRecoveryFetchesFilesFromSurvivorsAndWaitsForTheRest(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w, ps, _ := archived(t, 256<<10, 3, three...)
		kept, lost := fileOf(ps[0], 0), fileOf(ps[0], 1)
		for _, p := range ps {
			p.stop()
		}
		for _, gone := range []struct {
			node string
			id   streamfile.ID
		}{{"a@1", kept}, {"a@1", lost}, {"b@1", lost}} {
			must(t, w.disks[gone.node].fs.Remove(fileName(gone.id)))
		}
		w.replicas, w.nodes = three[:1], three[:2]
		w.live(RecoveryEpoch{Number: 1, Heir: "a@1"}, ps...)
		ps = []*process{w.start("b@1"), w.start("a@1")}
		time.Sleep(time.Minute)
		expectUnavailable(t, ps[1], lost, health.FileAbsent, "16-31", false)
		giveUp(t, ps[1])
		awaitFiles(t, 2, ps[1])
		reconcile(t, ps, three[:2]...)
		awaitFiles(t, 2, ps...)
		var gap []uint64
		for n := lost.First; n <= lost.Last; n++ {
			gap = append(gap, n)
		}
		expectMessages(t, ps, 3*messagesPerFile, gap...)
	})
}

// The first scan after a snapshot is restored grants no grace period. The default snapshot limits keep this test's whole log, so a follower
// that lags is never sent a snapshot.
func TestOnlyANewlyCommittedSegmentHasAGracePeriod(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t)
		ps, l := archivedIn(t, w, level.Fourth, 16<<10, 1, three...)
		p := without(ps, l)[0]
		w.disks[p.id].fs.FailOpens(errors.New("no new files"))
		pacedRange(t, l, large, messagesPerFile+1, 2*messagesPerFile)
		await(t, "the commit", time.Minute, func() bool { return len(p.group.archive.Segments()) == 2 })
		if missing := p.group.MissingSegments(); missing != 0 {
			t.Errorf("%d files are missing right after the commit", missing)
		}
		time.Sleep(streamarchive.Grace)
		if missing := p.group.MissingSegments(); missing != 1 {
			t.Errorf("%d files are missing after the grace period", missing)
		}
		w.disks[p.id].fs.FailOpens(nil)
	})
}
