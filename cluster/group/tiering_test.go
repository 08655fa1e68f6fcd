package group

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamarchive"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/internal/health"
	"github.com/warrenmq/warren/internal/objectstore"
	"github.com/warrenmq/warren/internal/objectstore/memstore"
)

const theCluster = "cluster"

// tieredCluster is a streamCluster with an object store. Its stream is not tiered until the test sets a limit.
type tieredCluster struct {
	*streamCluster
	store    *memstore.Store
	ids      []streamfile.ID // of the first segments
	contents [][]byte
}

func newTieredCluster(t *testing.T, segments int, adjust ...func(*world)) *tieredCluster {
	c := &tieredCluster{store: new(memstore.Store)}
	c.streamCluster = newStreamCluster(t, append(adjust, func(w *world) {
		w.streams.Objects, w.streams.ClusterID = c.store, func() string { return theCluster }
		w.lossWait, w.replicas = shortLossWait, three
	})...)
	c.publish(10 * segments) // before level 5, which counts headers too, so that each segment has the same number of messages
	c.propose(raiseLevel)
	c.awaitFiles(segments, c.ps...)
	c.propose(queue.EncodeCommands(queue.Level{Level: level.Fifth}))
	c.ids = streamarchive.FileIDs(theGroup, committedSegments(c.leader()))
	for _, id := range c.ids {
		c.contents = append(c.contents, contentOf(t, c.leader(), id))
	}
	return c
}

func (c *tieredCluster) limit(l queue.LocalLimits) {
	c.propose(queue.EncodeCommands(queue.Configure{Queue: theQueue, Settings: queue.Settings{VHost: "/", Name: "s", Stream: true, Local: l}}))
}

// keepLocal limits the local bytes to a number of segments.
func (c *tieredCluster) keepLocal(segments int64) {
	c.limit(queue.LocalLimits{MaxBytes: queue.Limit{Set: true, N: segments * messagesPerSegment << 10}})
}

func (c *tieredCluster) key(i int) string { return c.ids[i].ObjectKey(theCluster) }

// restartWith restarts a node with another store, or none.
func (c *tieredCluster) restartWith(p *process, store objectstore.Store) *process {
	c.kill(p)
	c.w.streams.Objects = store
	defer func() { c.w.streams.Objects = c.store }()
	return c.restart(p)
}

func (c *tieredCluster) makeLeader(p *process) {
	c.Helper()
	c.w.prefer(p.id)
	await(c, "the leadership of "+p.id, 2*time.Minute, func() bool { return leading(c.ps) == p })
}

// await waits until each replica lists the given number of offloaded segments, and has the given number of files.
func (c *tieredCluster) await(offloaded, files int, ps ...*process) {
	c.Helper()
	for _, p := range ps {
		await(c, "the tiers of "+p.id, 3*time.Minute, func() bool {
			local := func(s queue.Segment) bool { return !s.Offloaded }
			return len(slices.DeleteFunc(committedSegments(p), local)) == offloaded && len(c.filesOn(p)) == files
		})
	}
}

// expectObjects waits until the store has exactly the files with the given positions.
func (c *tieredCluster) expectObjects(positions ...int) {
	c.Helper()
	await(c, "the objects", 3*time.Minute, func() bool {
		differs := func(i int) bool { return !bytes.Equal(c.store.Content(c.key(i)), c.contents[i]) }
		return len(c.store.Keys()) == len(positions) && !slices.ContainsFunc(positions, differs)
	})
}

func (c *tieredCluster) requests() (n int) {
	for _, op := range []objectstore.Op{objectstore.OpPut, objectstore.OpGet, objectstore.OpStat, objectstore.OpList, objectstore.OpDelete} {
		n += c.store.Requests(op)
	}
	return n
}

func (c *tieredCluster) expectNoFetches() {
	c.Helper()
	for _, p := range c.ps {
		if s := repairStats(p); s.FetchedBytes > 0 || s.Lost > 0 || p.group.MissingSegments() > 0 {
			c.Errorf("%s lacks %d files, and has the repairs %+v", p.id, p.group.MissingSegments(), s)
		}
	}
}

// hang blocks the requests of one kind until release is called. It counts them in waiting.
func (c *tieredCluster) hang(blocked objectstore.Op) (waiting *atomic.Int32, release func()) {
	waiting, released := new(atomic.Int32), make(chan struct{})
	c.store.SetFault(func(ctx context.Context, op objectstore.Op, _ string) (objectstore.Cause, bool) {
		if op == blocked {
			waiting.Add(1)
			select {
			case <-ctx.Done():
			case <-released:
			}
		}
		return "", false
	})
	return waiting, func() { close(released) }
}

func TestTieringOffloadsTheOldestSegmentsAndDeletesTheirObjects(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newTieredCluster(t, 5)
		time.Sleep(2 * time.Minute)
		if n := c.requests(); n > 0 {
			t.Errorf("a group without a tiered stream sent %d requests", n)
		}
		c.keepLocal(2)
		c.await(3, 2, c.ps...)
		c.expectObjects(0, 1, 2)
		want := TieringStatus{Streams: 1, OffloadedSegments: 3, OffloadedBytes: 3 * messagesPerSegment << 10, Listed: true}
		if got := c.leader().group.Tiering(); got != want || c.store.Requests(objectstore.OpPut) != 3 {
			t.Errorf("after %d uploads, the status is %+v, want %+v", c.store.Requests(objectstore.OpPut), got, want)
		}
		requests, last := c.requests(), c.leader().group.raft.LastIndex()
		time.Sleep(2 * time.Minute)
		if c.requests() != requests || c.leader().group.raft.LastIndex() != last {
			t.Error("an idle group sent requests or added entries")
		}
		c.expectNoFetches()
		for _, p := range c.ps {
			c.checkStream(p, 1)
		}

		c.limit(queue.LocalLimits{})
		c.purge(messagesPerSegment)
		c.expectObjects(1, 2)
		c.await(2, 2, c.ps...)
		c.propose(queue.EncodeCommands(queue.Forget{Queue: theQueue}))
		c.expectObjects()
		c.await(0, 0, c.ps...)
	})
}

func TestTieringByAge(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newTieredCluster(t, 2)
		c.limit(queue.LocalLimits{MaxAge: queue.Limit{Set: true, N: 60_000}})
		time.Sleep(30 * time.Second)
		c.expectObjects()
		c.await(2, 0, c.ps...)
	})
}

func TestTieringKeepsTheFilesUntilTheObjectIsVerified(t *testing.T) {
	for name, fault := range map[string]func(*tieredCluster) memstore.Fault{
		"the store is down": func(*tieredCluster) memstore.Fault { return memstore.Failing(objectstore.Unreachable) },
		"it refuses reads":  func(*tieredCluster) memstore.Fault { return memstore.Failing(objectstore.Denied, objectstore.OpGet) },
		"responses are lost": func(*tieredCluster) memstore.Fault {
			return func(context.Context, objectstore.Op, string) (objectstore.Cause, bool) { return objectstore.Slow, true }
		},
		"it stores other bytes": func(c *tieredCluster) memstore.Fault {
			return func(_ context.Context, op objectstore.Op, key string) (objectstore.Cause, bool) {
				if data := c.store.Content(key); op == objectstore.OpGet {
					data[len(data)/2]++
					c.store.SetContent(key, data)
				}
				return "", false
			}
		},
	} {
		bubble(t, func(t *testing.T) {
			c := newTieredCluster(t, 2)
			c.store.SetFault(fault(c))
			c.keepLocal(0)
			time.Sleep(time.Minute)
			c.await(0, 2, c.ps...)
			s := c.leader().group.Tiering()
			if s.DueBytes != 2*messagesPerSegment<<10 || time.Since(s.DueSince) < 59*time.Second || s.Error == "" || c.requests() > 50 {
				t.Errorf("%s: after %d requests, the status is %+v", name, c.requests(), s)
			}
			c.store.SetFault(nil)
			c.await(2, 0, c.ps...)
			c.expectObjects(0, 1)
			if s := c.leader().group.Tiering(); s.DueBytes != 0 || s.Error != "" {
				t.Errorf("%s: after the fault, the status is %+v", name, s)
			}
		})
	}
}

func TestTieringIsNotHeldUpByOneFile(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newTieredCluster(t, 5)
		c.store.SetFault(func(_ context.Context, _ objectstore.Op, key string) (objectstore.Cause, bool) {
			if key == c.key(0) {
				return objectstore.Failed, false
			}
			return "", false
		})
		flipBit(t, c.leader(), c.ids[1], 20<<10) // is repaired first
		c.keepLocal(0)
		c.await(4, 1, c.ps...)
		c.expectObjects(1, 2, 3, 4)
	})
}

func TestTieringSurvivesACrashAtEachStep(t *testing.T) {
	for _, op := range []objectstore.Op{objectstore.OpPut, objectstore.OpGet, objectstore.OpStat} {
		bubble(t, func(t *testing.T) {
			c := newTieredCluster(t, 3)
			waiting, release := c.hang(op)
			c.keepLocal(0)
			await(t, "a request", time.Minute, func() bool { return waiting.Load() > 0 })
			l := c.leader()
			c.kill(l)
			release()
			c.await(3, 0, without(c.ps, l)...)
			c.restart(l)
			c.await(3, 0, c.ps...)
			c.expectObjects(0, 1, 2)
			c.expectNoFetches()
		})
	}
}

func TestTieringDeletesAnUploadThatWasOvertaken(t *testing.T) {
	for _, removal := range []queue.Command{queue.Purge{Queue: theQueue, Through: 2 * messagesPerSegment}, queue.Forget{Queue: theQueue}} {
		bubble(t, func(t *testing.T) {
			c := newTieredCluster(t, 2)
			waiting, release := c.hang(objectstore.OpPut)
			c.keepLocal(0)
			await(t, "the uploads", time.Minute, func() bool { return waiting.Load() == 2 })
			c.propose(queue.EncodeCommands(removal))
			c.await(0, 0, c.ps...)
			release()
			time.Sleep(2 * time.Second)
			if keys, s := c.store.Keys(), c.leader().group.Tiering(); len(keys) > 0 || s.Error != "" || s.DueBytes > 0 {
				t.Errorf("after %T, the store has %v and the status is %+v", removal, keys, s)
			}
		})
	}
}

func TestANewLeaderReportsThatItHasNotListedItsObjects(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newTieredCluster(t, 3)
		c.keepLocal(0)
		c.await(3, 0, c.ps...)
		c.store.SetFault(memstore.Failing(objectstore.Slow, objectstore.OpList))
		if err := c.leader().group.raft.LeadershipTransfer().Error(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		for _, p := range c.ps {
			if s := p.group.Tiering(); s.Unlisted != (p == c.leader()) {
				t.Errorf("only the leader's objects should be unlisted: %+v", s)
			}
		}
		c.store.SetFault(nil)
		time.Sleep(2 * time.Minute)
		if s := c.leader().group.Tiering(); s.Unlisted {
			t.Errorf("after the listing, the status is %+v", s)
		}
	})
}

func TestTieringDeletesOnlyObjectsThatAreProvenRemoved(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newTieredCluster(t, 3)
		c.keepLocal(0)
		c.await(3, 0, c.ps...)
		c.store.SetFault(memstore.Failing(objectstore.Denied, objectstore.OpDelete))
		c.purge(2 * messagesPerSegment)
		time.Sleep(10 * time.Second)
		if s := c.leader().group.Tiering(); s.AwaitingDeletion != 2 || s.Error == "" {
			t.Errorf("the status is %+v", s)
		}
		unknown := c.ids[0]
		unknown.Queue++
		kept := []string{unknown.ObjectKey(theCluster), streamfile.ObjectPrefix(theCluster, theGroup) + "notes.txt", c.ids[0].ObjectKey("source")}
		for _, key := range kept {
			c.store.SetContent(key, []byte("x"))
		}
		c.makeLeader(c.follower())
		c.store.SetFault(nil)
		time.Sleep(30 * time.Second)
		c.store.SetContent(c.key(0), c.contents[0]) // an upload of the old leader lands late
		time.Sleep(time.Minute)
		got, s := c.store.Keys(), c.leader().group.Tiering()
		if !slices.Equal(got, slices.Sorted(slices.Values(append(kept, c.key(2))))) || s.Orphans != 2 || s.AwaitingDeletion != 0 {
			t.Errorf("the store has %v, and the status is %+v", got, s)
		}
	})
}

func TestTieringNeverDeletesBelowAFormerClusterID(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newTieredCluster(t, 3)
		c.keepLocal(1)
		c.await(2, 1, c.ps...)
		c.w.streams.ClusterID = func() string { return "recovered" }
		for _, p := range slices.Clone(c.ps) {
			c.restartWith(p, c.store)
		}
		c.keepLocal(0)
		c.await(3, 0, c.ps...)
		if s := c.leader().group.Tiering(); s.FormerSegments != 2 || s.FormerID == "" || s.FormerID == "recovered" || c.store.Content(c.ids[2].ObjectKey("recovered")) == nil {
			t.Errorf("the store has %v, and the status is %+v", c.store.Keys(), s)
		}
		c.propose(queue.EncodeCommands(queue.Forget{Queue: theQueue}))
		time.Sleep(2 * time.Minute)
		c.expectObjects(0, 1)
	})
}

func TestTieringKeepsWhatABackupOnAnyReplicaReads(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newTieredCluster(t, 2)
		p := c.follower()
		first := p.group.archive.KeepFiles()
		c.keepLocal(0)
		c.await(2, 0, without(c.ps, p)...)
		time.Sleep(10 * time.Second)
		c.await(2, 2, p) // its capture knows no objects
		second := p.group.archive.KeepFiles()
		first()
		c.await(2, 0, p)

		c.purge(messagesPerSegment)
		time.Sleep(3 * time.Minute)
		c.expectObjects(0, 1)
		c.propose(raiseLevel) // tells the follower that the removal is committed
		awaitEqual(t, c.ps)
		defer p.group.archive.KeepFiles()()
		second()
		c.expectObjects(1)
	})
}

func TestTieringWithWrongSettingsOnOneNodeLosesNothing(t *testing.T) {
	for _, wrong := range []objectstore.Store{nil, new(memstore.Store)} {
		bubble(t, func(t *testing.T) {
			c := newTieredCluster(t, 3)
			p := c.restartWith(c.follower(), wrong)
			c.keepLocal(1)
			c.await(2, 1, without(c.ps, p)...)
			c.makeLeader(p)
			time.Sleep(2 * time.Minute)
			c.await(2, 3, p)
			if s := p.group.Tiering(); s.KeptFiles != 2 || s.Streams != 1 || (wrong != nil && !strings.Contains(s.Error, "different object stores")) {
				t.Errorf("the status is %+v", s)
			}
			c.keepLocal(0) // it uploads to the wrong place, or not at all
			time.Sleep(time.Minute)
			for _, other := range without(c.ps, p) {
				if !other.host.archives.Files.Has(c.ids[2]) {
					t.Errorf("%s has deleted a file whose object it cannot see", other.id)
				}
			}
			c.w.prefer("")
			c.kill(p)
			c.expectNoFetches()
			c.restart(p)
			c.await(3, 0, c.ps...)
			c.expectObjects(0, 1, 2)
		})
	}
}

func TestTieringRepairsAnObjectFromAKeptFile(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newTieredCluster(t, 1)
		p := c.restartWith(c.follower(), nil)
		c.keepLocal(0)
		rest := without(c.ps, p)
		c.await(1, 0, rest...)
		c.store.SetContent(c.key(0), c.contents[0][:100])
		c.makeLeader(without(rest, c.leader())[0])
		c.expectObjects(0)
		c.await(1, 0, rest...)
	})
}

func TestTieringWaitsForAMissingObjectAndTakesItBack(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newTieredCluster(t, 2)
		c.keepLocal(0)
		c.await(2, 0, c.ps...)
		lose := func() {
			c.store.SetContent(c.key(0), nil)
			c.makeLeader(c.follower())
			c.await(1, 0, c.ps...)
			time.Sleep(3 * shortLossWait)
			expectUnavailable(t, c.leader(), c.ids[0], health.FileAbsent, "0-39", false)
		}
		lose()
		if list, _ := c.leader().group.UnavailableFiles(); list[0].Object != "s3://memory/"+c.key(0) {
			t.Errorf("the report names the wrong object: %q", list[0].Object)
		}
		c.store.SetContent(c.key(0), c.contents[0])
		c.await(2, 0, c.ps...)
		c.expectNoFetches()

		lose()
		c.store.SetFault(memstore.Failing(objectstore.Unreachable))
		if _, err := c.leader().host.GiveUpMessages(t.Context(), theGroup, theQueue, true); err == nil {
			t.Error("messages were given up while the store could not be asked")
		}
		c.store.SetFault(nil)
		giveUp(t, c.follower())
		expectLedger(t, c.leader(), 0, messagesPerSegment)
		c.store.SetContent(c.key(0), c.contents[0])
		c.await(2, 0, c.ps...)
		expectLedger(t, c.leader(), 0, 0)

		lose()
		putFile(t, c.follower(), fileName(c.ids[0]), c.contents[0])
		c.expectObjects(0, 1)
		c.await(2, 0, c.ps...)
	})
}

func TestTieringSalvagesACorruptObject(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newTieredCluster(t, 0) // format 2 loses only the corrupt chunk
		c.publish(10)
		c.awaitFiles(1, c.ps...)
		l := c.leader()
		id := fileOf(l, 0)
		key, content := id.ObjectKey(theCluster), contentOf(t, l, id)
		c.keepLocal(0)
		c.await(1, 0, c.ps...)
		corrupt := slices.Clone(content)
		corrupt[6<<10]++ // in the second batch
		c.store.SetContent(key, corrupt)
		if _, err := replayStream(l.group, 1); !errors.Is(err, ErrCannotServe) {
			t.Fatalf("a read of the corrupt object returned %v", err)
		}
		time.Sleep(5 * time.Second)
		expectUnavailable(t, l, id, health.FileCorrupt, "4-7", true)
		reads := c.store.Requests(objectstore.OpGet)
		time.Sleep(10 * time.Second)
		if now := c.store.Requests(objectstore.OpGet); now != reads {
			t.Errorf("an unchanged corrupt object was read %d more times", now-reads)
		}
		c.await(2, 0, c.ps...) // the parts
		expectLedger(t, l, 4, 0)
		expectMessages(t, c.ps, messagesPerSegment, 5, 6, 7, 8)

		c.store.SetContent(key, content)
		await(t, "the return", time.Minute, func() bool { return len(committedSegments(l)) == 1 })
		c.await(1, 0, c.ps...)
		expectMessages(t, c.ps, messagesPerSegment)
		c.purge(id.Last)
		c.expectObjects()
	})
}

func TestTieringCopiesOnlyLocalFilesToANewReplica(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newTieredCluster(t, 4, func(w *world) { w.limits.Trailing = 1 })
		leaving := c.follower()
		hold := leaving.group.archive.KeepFiles() // so that it still has the offloaded files when it is removed
		defer hold()
		c.keepLocal(1)
		rest := without(c.ps, leaving)
		c.await(3, 1, rest...)
		must(t, c.leader().group.snapshot())
		c.w.replicas = []string{rest[0].id, rest[1].id, "d@1"}
		added := c.w.start("d@1")
		reconcile(t, append(c.ps, added), c.w.replicas...)
		c.await(3, 1, added)
		if got := repairStats(added).FetchedBytes; got > c.ids[3].Size {
			t.Errorf("the new replica fetched %d bytes", got)
		}
		reads := c.store.Requests(objectstore.OpGet)
		must(t, leaving.host.Discard(theGroup))
		await(t, "the release of the files", time.Minute, func() bool { return len(c.filesOn(leaving)) == 0 })
		if c.store.Requests(objectstore.OpGet) != reads {
			t.Error("the removed replica downloaded objects")
		}
	})
}

// The follower's snapshot lists the segment as offloaded, but its file is the last copy of a recalled segment.
func TestTieringDeletesNoFileBeforeTheReplicaHasCaughtUp(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newTieredCluster(t, 1)
		p := c.restartWith(c.follower(), nil)
		c.keepLocal(0)
		c.await(1, 0, without(c.ps, p)...)
		c.await(1, 1, p)
		must(t, p.group.snapshot())
		c.kill(p)
		c.store.SetContent(c.key(0), make([]byte, c.ids[0].Size))
		c.propose(queue.EncodeCommands(queue.RecallSegment{Queue: theQueue, Number: committedSegments(c.leader())[0].Number}))
		rest := without(c.ps, p)
		for _, other := range rest {
			c.kill(other)
		}
		p = c.restart(p)
		time.Sleep(time.Minute)
		c.await(1, 1, p)
		for _, other := range rest {
			c.restart(other)
		}
		c.expectObjects(0)
		c.await(1, 0, c.ps...)
	})
}

func TestTieringFindsTheObjectsOfEntriesThatAForcedRecoveryLost(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newTieredCluster(t, 2)
		p := c.follower()
		waiting, release := c.hang(objectstore.OpPut)
		c.keepLocal(0)
		await(t, "the uploads", time.Minute, func() bool { return waiting.Load() == 2 })
		awaitEqual(t, c.ps)
		cutAfter := p.group.raft.LastIndex()
		release()
		c.await(2, 0, c.ps...)
		p = c.forceRecovery(p, cutAfter)
		awaitLeading(t, []*process{p})
		c.await(2, 0, p)
		expectMessages(t, []*process{p}, 2*messagesPerSegment)
	})
}

func TestTieringFreesTheDiskOfAFullFollower(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newTieredCluster(t, 20, func(w *world) { w.reserve, w.segments = true, 128<<10 })
		time.Sleep(time.Minute)
		p := c.follower()
		c.w.disks[p.id].fs.Limit(1)
		c.publish(100)
		time.Sleep(30 * time.Second)
		c.keepLocal(0)
		await(t, "the deletion of the oldest file", time.Minute, func() bool { return !p.host.archives.Files.Has(c.ids[0]) })
		if committedSegments(p)[0].Offloaded {
			t.Error("the follower was not full")
		}
	})
}

func TestTieringDeletesASetAsideFileOnlyIfItsObjectIsIntact(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newTieredCluster(t, 1)
		c.keepLocal(0)
		c.await(1, 0, c.ps...)
		c.store.SetContent(c.key(0), make([]byte, c.ids[0].Size))
		p, reads := c.follower(), c.store.Requests(objectstore.OpGet)
		putFile(t, p, "streams/"+c.ids[0].String()+".orphan", c.contents[0])
		p = c.restartWith(p, c.store)
		time.Sleep(time.Minute)
		if reads = c.store.Requests(objectstore.OpGet) - reads; len(setAside(t, p)) != 1 || reads != 1 {
			t.Errorf("after %d reads of the corrupt object, the files %v are set aside", reads, setAside(t, p))
		}
		c.store.SetContent(c.key(0), c.contents[0])
		c.await(1, 0, p)
	})
}
