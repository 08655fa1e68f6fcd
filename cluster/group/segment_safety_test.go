package group

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamarchive"
)

// snapshotBeforeArchiving starts a cluster whose disks are too full for segment files, and publishes a number of batches. The follower
// p then takes its last snapshot, which ends at the returned index.
func snapshotBeforeArchiving(t *testing.T, batches int) (c *streamCluster, p *process, index uint64) {
	t.Helper()
	c = newStreamCluster(t, func(w *world) { w.limits.Trailing = 1 })
	c.full.Store(true)
	c.propose(raiseLevel)
	c.publish(batches)
	awaitEqual(t, c.ps)
	p = c.follower()
	must(t, p.group.snapshot())
	index = p.group.raft.LastIndex()
	c.w.disks[p.id].snapshots.mu.Lock()
	c.w.disks[p.id].snapshots.broken = errNoRoom
	c.w.disks[p.id].snapshots.mu.Unlock()
	return c, p, index
}

// recoverWithShortLog compacts the log of p, drops its entries after cutAfter, and force-recovers the group from p.
func (c *streamCluster) recoverWithShortLog(t *testing.T, p *process, cutAfter uint64) *process {
	t.Helper()
	if p.group.entries.(*compactingLog).compact() == 0 {
		t.Fatal("no archived entry could be compacted")
	}
	p = awaitLeading(t, []*process{c.forceRecovery(p, cutAfter)})
	time.Sleep(time.Minute)
	return p
}

// forceRecovery kills all nodes, drops the entries of p after cutAfter, and restarts p as the recovery source.
func (c *streamCluster) forceRecovery(p *process, cutAfter uint64) *process {
	c.Helper()
	for _, other := range without(c.ps, p) {
		c.kill(other)
	}
	must(c, p.group.entries.DeleteRange(cutAfter+1, p.group.raft.LastIndex()))
	c.kill(p)

	c.w.replicas = []string{p.id}
	c.w.live(RecoveryEpoch{Number: 1, Heir: p.id}, p)
	return c.w.start(p.id)
}

// The source's snapshot lists runs whose bodies are compacted, and its log has lost the commits of their segments. It has also lost the
// second half of the third file's messages, so the state cannot list that file.
func TestForcedRecoveryUsesOrKeepsTheFilesOfLostCommits(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, p, cutAfter := snapshotBeforeArchiving(t, 25)
		c.full.Store(false)
		c.publish(10)
		c.awaitFiles(3, c.ps...)
		third := fileOf(p, 2)
		p = c.recoverWithShortLog(t, p, cutAfter)
		if got := bodies(t, p); len(got) < 2*messagesPerSegment || got[2*messagesPerSegment-1] != 2*messagesPerSegment {
			t.Errorf("the stream has the messages %v, want those of the first two files", got)
		}
		mustPropose(t, p, queue.EncodeCommands(queue.Purge{Queue: theQueue, Through: 2 * messagesPerSegment}))
		time.Sleep(time.Minute)
		if got, want := c.filesOn(p), []string{third.String() + ".orphan"}; !slices.Equal(got, want) {
			t.Errorf("after retention, the node has %v, want %v", got, want)
		}
	})
}

// The source's log has also lost the purge of the first segment, whose file is already deleted.
func TestForcedRecoveryUsesTheFilesAfterALostPurge(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, p, cutAfter := snapshotBeforeArchiving(t, 25)
		c.full.Store(false)
		c.awaitFiles(2, c.ps...)
		c.purge(messagesPerSegment)
		c.awaitFiles(1, c.ps...)
		must(t, c.w.disks[p.id].fs.SyncDir("streams")) // or the power cut would undo the deletion
		want, names := bodies(t, p), c.filesOn(p)
		p = c.recoverWithShortLog(t, p, cutAfter)
		if got := bodies(t, p); !slices.Equal(got, want) {
			t.Errorf("the stream has the messages %v, want %v", got, want)
		}
		if got := c.filesOn(p); !slices.Equal(got, names) {
			t.Errorf("the node has %v, want %v", got, names)
		}
	})
}

// A forced recovery has lost the commit of a file that only a removed replica has.
func TestAStaleReplicaKeepsItsFilesWhenItIsRemoved(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w, ps, _ := archived(t, 0, 1, three...)
		id := fileOf(ps[1], 0)
		for _, p := range ps {
			p.stop()
		}
		removeFile(t, ps[0], id)
		w.replicas = three[:1]
		w.live(RecoveryEpoch{Number: 1, Heir: "a@1", Empty: true}, ps...)
		w.start("a@1")
		stale := w.start("b@1")
		must(t, stale.host.Discard(theGroup))
		time.Sleep(time.Minute)
		if got, want := setAside(t, stale), []string{id.String() + ".orphan"}; !slices.Equal(got, want) {
			t.Errorf("the node has set aside %v, want %v", got, want)
		}
	})
}

func TestTheKeptPartsOfALostSegmentSurviveTheLeader(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w, ps, l := archived(t, 0, 1, three...)
		id, followers := fileOf(l, 0), without(ps, l)
		for _, p := range ps {
			flipBit(t, p, id, inMessage(4))
		}
		for _, p := range followers {
			g := p.group // awaitFiles assigns the field while the replica runs
			p.host.cfg.Streams.CheckSpace = func(int64) error {
				if l.leads.Load() > 0 || len(g.archive.Segments()) == 1 {
					return errNoRoom
				}
				return nil
			}
			notice(t, p, id)
		}
		notice(t, l, id)
		giveUp(t, l)
		await(t, "the loss", time.Minute, func() bool { return len(followers[0].group.archive.Segments()) == 2 })
		for _, part := range streamarchive.FileIDs(theGroup, l.group.archive.Segments()) {
			must(t, w.disks[l.id].fs.Remove(fileName(part)))
		}
		time.Sleep(10 * time.Second)
		l.stop()
		awaitFiles(t, 2, followers...)
		expectMessages(t, followers, messagesPerFile, 5)
		for _, p := range followers {
			await(t, "the corrupt file to be set aside", time.Minute, func() bool {
				// A repair may have begun to download the file just before it was given up. That download is kept too.
				aside := slices.DeleteFunc(setAside(t, p), func(name string) bool { return name == id.String()+".2.orphan" })
				return len(p.host.archives.Files.List(theGroup)) == 2 && slices.Equal(aside, []string{id.String() + ".orphan"})
			})
		}
	})
}

func TestHeadersLimitTheSizeOfASegment(t *testing.T) {
	const limit, batches = 20 << 10, 100
	for name, backlog := range map[string]bool{"while publishing": false, "in a backlog": true} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				c := newStreamCluster(t, func(w *world) { w.streams.Limits.Headers = limit })
				var body []byte
				if backlog {
					body = make([]byte, 200)
				} else {
					c.propose(raiseLevel)
				}
				for n := range uint64(batches) {
					var b queue.Builder
					for range 8 {
						long := strings.Repeat("k", 250)
						b.Add([]queue.ID{theQueue}, &queue.Message{RoutingKey: long, Exchange: long, Body: body, TTL: queue.NoTTL})
					}
					c.propose(b.Seal(queue.Session{Incarnation: 1, Epoch: 1}, n+1))
					time.Sleep(20 * time.Millisecond)
				}
				c.propose(raiseLevel)
				time.Sleep(time.Minute)
				segments := committedSegments(c.leader())
				if len(segments) < 14 {
					t.Errorf("400 KiB of headers are in %d segments", len(segments))
				}
				for _, s := range segments {
					if s.Size-s.Bytes > limit+5<<10 {
						t.Errorf("segment %d has %d bytes, of which %d are bodies", s.Number, s.Size, s.Bytes)
					}
				}
			})
		})
	}
}

func TestAFetchStopsWhenOtherWritersTakeItsSpace(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, ps, l := archived(t, 0, 1, three...)
		id, p := fileOf(l, 0), without(ps, l)[0]
		var checks atomic.Int64
		var freed atomic.Bool
		p.host.cfg.Streams.CheckSpace = func(int64) error {
			if checks.Add(1) > 1 && !freed.Load() {
				return errNoRoom
			}
			return nil
		}
		flipBit(t, p, id, inMessage(4))
		notice(t, p, id)
		time.Sleep(time.Minute)
		if p.host.archives.Files.Has(id) || !p.host.LacksSpaceForFiles() {
			t.Fatal("the fetch has continued without space")
		}
		freed.Store(true)
		await(t, "the repair", 5*time.Minute, func() bool { return p.host.archives.Files.Has(id) })
	})
}

func TestStalledSegmentsDoNotStopOtherStreams(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newStreamCluster(t, func(w *world) {
			w.streams.CheckSpace = func(bytes int64) error {
				if bytes > 3*messagesPerSegment<<10 {
					return errNoRoom
				}
				return nil
			}
		})
		c.propose(raiseLevel)
		var b queue.Builder
		for i := range queue.ID(streamarchive.MaxPending) {
			id := theQueue + 1 + i
			c.propose(queue.EncodeCommands(queue.Configure{Queue: id, Settings: queue.Settings{VHost: "/", Name: string(rune('a' + i)), Stream: true}}))
			b.Add([]queue.ID{id}, &queue.Message{Body: make([]byte, 3*messagesPerSegment<<10), TTL: queue.NoTTL})
		}
		c.propose(b.Seal(queue.Session{Incarnation: 2, Epoch: 1}, 1))
		time.Sleep(time.Second)
		c.publish(25)
		c.awaitFiles(2, c.ps...)
	})
}

func TestIntactBlocksAreKeptAlthoughTheIndexIsCorrupt(t *testing.T) {
	const indexEntry = 24
	for name, fromEnd := range map[string]int64{
		"a time": 5, "a checksum": 10, "a sequence number": indexEntry + 16, "an offset": indexEntry + 17,
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				_, ps, l := archived(t, 0, 1, "a@1")
				id := fileOf(l, 0)
				flipBit(t, l, id, inMessage(4))
				flipBit(t, l, id, int64(id.Size)-fromEnd)
				notice(t, l, id)
				giveUp(t, l)
				expectMessages(t, ps, messagesPerFile, 5)
			})
		})
	}
}

// The source's log has lost the removal of two corrupt messages, and the commit of the file that has a gap in their place.
func TestForcedRecoveryUsesAFileWithAGapThatTheStateLacks(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, p, cutAfter := snapshotBeforeArchiving(t, 25)
		c.propose(queue.EncodeCommands(queue.Settle{Queue: theQueue, Kind: queue.Corrupt, Ranges: []queue.Range{{First: 5, Last: 6}}}))
		c.full.Store(false)
		c.awaitFiles(2, c.ps...)
		want := committedSegments(p)
		p = c.recoverWithShortLog(t, p, cutAfter)
		same := func(a, b queue.Segment) bool { return a.Checksum == b.Checksum && a.Messages() == b.Messages() }
		if got := committedSegments(p); !slices.EqualFunc(got, want, same) {
			t.Errorf("the stream has the segments %+v, want %+v", got, want)
		}
	})
}

// A file can remain from a segment that a loss has abandoned.
func TestForcedRecoveryIgnoresAFileWithRemovedMessages(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newStreamCluster(t)
		c.propose(raiseLevel)
		c.publish(5)
		g := c.leader().group
		w, err := g.host.archives.Files.Create(theGroup, theQueue, 1)
		must(t, err)
		var buffer queue.StreamBuffer
		must(t, g.ReadStream(theQueue, 1, &buffer, 1<<20))
		for i := range buffer.Chunks {
			must(t, w.Append(&buffer.Chunks[i]))
		}
		release := g.archive.KeepFiles()
		defer release()
		_, err = w.Finish()
		must(t, err)
		must(t, w.Close())
		c.full.Store(true)
		c.propose(queue.EncodeCommands(queue.Settle{Queue: theQueue, Kind: queue.Corrupt, Ranges: []queue.Range{{First: 5, Last: 6}}}))
		must(t, g.archive.Recommit(t.Context(), g.settleBodiless))
		if got := committedSegments(c.leader()); len(got) > 0 {
			t.Errorf("a file with 20 messages was committed for a segment with %d", got[0].Messages())
		}
	})
}

func TestTheReportOfALossDoesNotCountGaps(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newStreamCluster(t)
		c.propose(raiseLevel)
		c.publish(5)
		c.propose(queue.EncodeCommands(queue.Settle{Queue: theQueue, Kind: queue.Corrupt, Ranges: []queue.Range{{First: 5, Last: 8}}}))
		c.publish(6)
		c.awaitFiles(1, c.ps...)
		var line []any
		c.leader().group.Locked(func(s *queue.State) {
			line = streamarchive.DescribeLoss(s, []queue.GiveUpSegment{{Queue: theQueue, Number: s.Segments()[0].Number}}).Lines[0]
		})
		if count := line[slices.Index(line, any("count"))+1]; count != uint64(messagesPerSegment) {
			t.Errorf("the report is %v, want a count of %d", line, messagesPerSegment)
		}
	})
}
