package group

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/objectcache"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/internal/testtier"
)

var (
	declareStream = queue.EncodeCommands(queue.Configure{Queue: theQueue, Settings: queue.Settings{VHost: "/", Name: "s", Stream: true}})
	raiseLevel    = queue.EncodeCommands(queue.Level{Level: level.Fourth})
	errNoRoom     = errors.New("no room")
)

// streamCluster is three replicas with one stream. A segment holds 10 batches, and a batch holds 4 messages of 1 KiB.
type streamCluster struct {
	*testing.T
	w       *world
	ps      []*process
	batches uint64
	padding int         // added to the size of each message
	full    atomic.Bool // whether no node has space for a file
}

const messagesPerSegment = 40

func newStreamCluster(t *testing.T, adjust ...func(*world)) *streamCluster {
	c := &streamCluster{T: t, w: newWorld(t)}
	c.w.repairs = true
	c.w.streams = StreamConfig{Limits: SegmentLimits{Bytes: messagesPerSegment << 10, MinBytes: 8 << 10}, CheckSpace: func(int64) error {
		if c.full.Load() {
			return errNoRoom
		}
		return nil
	}}
	for _, f := range adjust {
		f(c.w)
	}
	c.ps = c.w.startThree()
	c.propose(declareStream)
	return c
}

func (c *streamCluster) leader() *process   { return awaitLeading(c, c.ps) }
func (c *streamCluster) follower() *process { return without(c.ps, c.leader())[0] }

func (c *streamCluster) propose(batch []byte) {
	c.Helper()
	await(c, "a commit", time.Minute, func() bool { return propose(c, c.leader(), batch).err == nil })
}

func (c *streamCluster) publish(batches int) {
	c.Helper()
	for range batches {
		var b queue.Builder
		for i := range uint64(4) {
			body := binary.BigEndian.AppendUint64(make([]byte, 0, 1024+c.padding), c.batches*4+i+1)
			b.Add([]queue.ID{theQueue}, &queue.Message{Exchange: "e", RoutingKey: "k", Body: body[:cap(body)], TTL: queue.NoTTL})
		}
		c.batches++
		c.propose(b.Seal(queue.Session{Incarnation: 1, Epoch: 1}, c.batches))
		time.Sleep(time.Millisecond)
	}
}

func (c *streamCluster) purge(through uint64) {
	c.propose(queue.EncodeCommands(queue.Purge{Queue: theQueue, Through: through}))
}

// kill cuts a node's power. Unlike process.kill, it prevents a final snapshot, so the restart has to replay the log.
func (c *streamCluster) kill(p *process) {
	snapshots := c.w.disks[p.id].snapshots
	refuse := func(err error) {
		snapshots.mu.Lock()
		defer snapshots.mu.Unlock()
		snapshots.broken = err
	}
	refuse(errNoRoom)
	p.kill()
	refuse(nil)
}

func (c *streamCluster) restart(p *process) *process {
	i := slices.Index(c.ps, p)
	c.ps[i] = c.w.start(p.id, three...)
	return c.ps[i]
}

func committedSegments(p *process) (list []queue.Segment) {
	p.group.Locked(func(s *queue.State) { list = s.Segments() })
	return list
}

func hasPendingSegment(p *process) (pending bool) {
	p.group.Locked(func(s *queue.State) { pending = len(s.PendingSegments()) > 0 })
	return pending
}

func (c *streamCluster) filesOn(p *process) []string {
	names, err := c.w.disks[p.id].fs.ReadDir("streams")
	must(c, err)
	return names
}

// awaitFiles waits until each of the replicas lists n segments, and has exactly their files.
func (c *streamCluster) awaitFiles(n int, ps ...*process) {
	c.Helper()
	for _, p := range ps {
		await(c, "the segment files of "+p.id, 2*time.Minute, func() bool {
			segments := committedSegments(p)
			lacks := func(s queue.Segment) bool { return !p.host.archives.Files.Has(streamfile.IDOf(theGroup, &s)) }
			return len(segments) == n && len(c.filesOn(p)) == n && !slices.ContainsFunc(segments, lacks)
		})
	}
}

type streamMessage struct {
	seq     uint64
	at      int64
	encoded string
}

// awaitsFetch waits if a read has started a fetch from the object store, and reports whether to repeat the read.
func awaitsFetch(err error) bool {
	pending, fetching := errors.AsType[*objectcache.Pending](err)
	if fetching {
		pending.Wait(context.Background())
	}
	return fetching
}

// replayStream reads a stream to its end in small pieces.
func replayStream(g *Group, from uint64) (list []streamMessage, err error) {
	var cursor queue.StreamCursor
	for {
		var into queue.StreamBuffer
		if err := g.ReadStream(theQueue, from, &into, 10_000); awaitsFetch(err) {
			continue
		} else if err != nil || len(into.Chunks) == 0 {
			return list, err
		}
		for _, chunk := range into.Chunks {
			cursor.Reset(&chunk)
			for data := chunk.Data; cursor.Advance(); data = cursor.Rest().Data {
				list = append(list, streamMessage{cursor.Seq, chunk.At, string(data[:len(data)-len(cursor.Rest().Data)])})
			}
			from, err = chunk.Next(), cursor.Err()
			if err != nil {
				return list, err
			}
		}
	}
}

// checkStream checks that a replica serves every published message from first on, by chunk and by reference.
func (c *streamCluster) checkStream(p *process, first uint64) []streamMessage {
	c.Helper()
	must(c, p.group.AwaitStream(c.Context(), theQueue, c.batches*4))
	list, err := replayStream(p.group, 0)
	must(c, err)
	numbers := bodies(c, p)
	if want := int(c.batches*4 + 1 - first); len(list) != want || len(numbers) != want {
		c.Fatalf("%s has %d messages by chunk and %d by reference, want %d", p.id, len(list), len(numbers), want)
	}
	for i, read := range list {
		m, err := queue.DecodeMessage([]byte(read.encoded))
		must(c, err)
		if want := first + uint64(i); read.seq != want || binary.BigEndian.Uint64(m.Body) != want || numbers[i] != want {
			c.Fatalf("%s: message %d has the number %d, or another body", p.id, want, read.seq)
		}
	}
	return list
}

// One replica copies large runs from its disk, through one reused buffer. The others copy them from their caches.
func TestLargeRunsAreCopiedFromDiskAndCache(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newStreamCluster(t)
		c.padding = 4 << 10
		c.publish(7)
		want := c.checkStream(c.leader(), 1)
		p := c.follower()
		c.checkStream(p, 1)
		c.kill(p)
		c.restart(p)
		c.propose(raiseLevel)
		c.awaitFiles(3, c.ps...)
		for _, p := range c.ps {
			if !slices.Equal(c.checkStream(p, 1), want) {
				t.Errorf("the files of %s differ from the log", p.id)
			}
		}
	})
}

func TestMigrationKeepsOffsetsBytesAndTimes(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newStreamCluster(t)
		c.publish(35)
		time.Sleep(5 * time.Second)
		before := c.checkStream(c.leader(), 1)
		if hasPendingSegment(c.leader()) || len(committedSegments(c.leader())) > 0 {
			t.Fatal("a segment was closed below level 4")
		}
		c.propose(raiseLevel)
		c.awaitFiles(3, c.ps...)
		for _, p := range c.ps {
			if !slices.Equal(c.checkStream(p, 1), before) {
				t.Fatalf("archiving changed the messages of %s", p.id)
			}
			for i := 0; i < len(before); i += 4 {
				for _, early := range []int64{0, 1} {
					seq, err := p.group.SeekStream(theQueue, time.Unix(0, before[i].at-early))
					if seq != before[i].seq || err != nil {
						t.Fatalf("SeekStream = %d, %v; want %d", seq, err, before[i].seq)
					}
				}
			}
			rest, err := replayStream(p.group, 43)
			if err != nil || !slices.Equal(rest, before[42:]) {
				t.Fatalf("a read from the middle of a chunk returned %d messages, %v", len(rest), err)
			}
		}
	})
}

func TestASubBatchInAFileIsReadByRecord(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newStreamCluster(t)
		var b queue.Builder
		body := make([]byte, 50<<10)
		b.Add([]queue.ID{theQueue}, &queue.Message{Body: body, TTL: queue.NoTTL, Extensions: (&queue.StreamEntry{Records: 3, Uncompressed: 9}).AppendTo(nil)})
		c.propose(b.Seal(queue.Session{Incarnation: 1, Epoch: 1}, 1))
		c.awaitFiles(1, c.ps...)
		g, segment := c.follower().group, committedSegments(c.leader())[0]
		for position := range uint16(3) {
			m, _, err := g.Message(segment.Ref(1 + uint64(position)))
			var entry queue.StreamEntry
			if err != nil || !m.Extensions.StreamEntry(&entry) || entry.Position != position || !bytes.Equal(m.Body, body) {
				t.Fatalf("record %d: got position %d, %v", position, entry.Position, err)
			}
		}
		if list, err := replayStream(g, 3); err != nil || len(list) != 1 || list[0].seq != 1 {
			t.Fatalf("a read from the last record returned %d entries, %v", len(list), err)
		}
	})
}

func TestAQuietStreamIsArchivedByAge(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newStreamCluster(t, func(w *world) { w.streams.Limits.Age = 20 * time.Second })
		c.propose(raiseLevel)
		c.publish(3)
		time.Sleep(19 * time.Second)
		c.awaitFiles(0, c.ps...)
		c.awaitFiles(1, c.ps...)
		c.publish(1) // less than MinBytes
		last := c.leader().group.raft.LastIndex()
		time.Sleep(30 * time.Second)
		if now := c.leader().group.raft.LastIndex(); now != last {
			t.Fatalf("an idle stream added %d entries to the log", now-last)
		}
	})
}

func TestACommitNeedsAMajorityOfFiles(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var room [3]atomic.Bool
		c := newStreamCluster(t)
		l := c.leader()
		for i, p := range append([]*process{l}, without(c.ps, l)...) {
			p.host.cfg.Streams.CheckSpace = func(int64) error {
				if room[i].Load() {
					return nil
				}
				return errNoRoom
			}
		}
		room[0].Store(true)
		c.propose(raiseLevel)
		c.publish(12)
		time.Sleep(20 * time.Second)
		if !hasPendingSegment(l) || len(c.filesOn(l)) != 1 || len(c.filesOn(c.follower())) != 0 {
			t.Fatal("the segment must stay pending while only the leader has space for its file")
		}
		c.checkStream(c.follower(), 1)
		room[1].Store(true)
		c.awaitFiles(1, l, c.follower())

		lacking := without(c.ps, l)[1]
		awaitEqual(t, c.ps)
		if _, err := replayStream(lacking.group, 1); !errors.Is(err, ErrCannotServe) {
			t.Fatalf("a replica without the file returned %v", err)
		}
		if _, _, err := lacking.group.Message(committedSegments(l)[0].Ref(1)); !errors.Is(err, leader.ErrAwaitsRepair) {
			t.Fatalf("a message in a missing file returned %v", err)
		}
		if tail, err := replayStream(lacking.group, messagesPerSegment+1); err != nil || len(tail) != 8 {
			t.Fatalf("the tail has %d messages, %v", len(tail), err)
		}
	})
}

func TestAFileThatDiffersIsNotCounted(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newStreamCluster(t)
		c.propose(raiseLevel)
		l := c.leader()
		l.host.cfg.Streams.CheckSpace = func(int64) error { return errNoRoom }
		c.publish(10)
		await(t, "a file", time.Minute, func() bool { return len(c.follower().host.archives.Files.List(theGroup)) == 1 })
		file := c.follower().host.archives.Files.List(theGroup)[0]
		must(t, l.group.archive.AwaitMajority(t.Context(), 1, file))
		file.Checksum++
		if l.group.archive.AwaitMajority(t.Context(), 1, file) == nil {
			t.Fatal("files with another checksum were counted")
		}
	})
}

// Each step of archiving syncs the disk, so slow syncs give each step its own instant at which to cut the power.
func TestArchivingSurvivesAPowerFailureAtEachStep(t *testing.T) {
	step := testtier.Size(30*time.Millisecond, 10*time.Millisecond)
	for _, victims := range []string{"leader", "all"} {
		for delay := 5 * time.Millisecond; delay < 120*time.Millisecond; delay += step {
			bubble(t, func(t *testing.T) {
				c := newStreamCluster(t)
				c.publish(25)
				before := c.checkStream(c.leader(), 1)
				for _, p := range c.ps {
					c.w.disks[p.id].fs.Slow(10 * time.Millisecond)
				}
				c.propose(raiseLevel)
				time.Sleep(delay)
				killed := []*process{c.leader()}
				if victims == "all" {
					killed = slices.Clone(c.ps)
				}
				for _, p := range killed {
					c.kill(p)
				}
				for _, p := range killed {
					c.restart(p)
				}
				await(t, "two segments", time.Minute, func() bool { return len(committedSegments(c.leader())) == 2 })
				awaitEqual(t, c.ps)
				for _, s := range committedSegments(c.leader()) {
					copies := 0
					for _, p := range c.ps {
						if p.host.archives.Files.Verify(streamfile.IDOf(theGroup, &s), nil) != nil {
							continue
						}
						copies++
						var into queue.StreamBuffer
						must(t, p.group.ReadStream(theQueue, s.First, &into, 1<<20))
						if first := into.Chunks[0]; first.At != before[s.First-1].at || !bytes.HasPrefix(first.Data, []byte(before[s.First-1].encoded)) {
							t.Fatalf("killing %s after %v changed segment %d", victims, delay, s.Number)
						}
					}
					if copies < 2 {
						t.Fatalf("after killing %s at %v, segment %d has %d copies", victims, delay, s.Number, copies)
					}
				}
			})
		}
	}
}

func TestReplayFromAnOldSnapshotKeepsTheFiles(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newStreamCluster(t, func(w *world) { w.limits.Trailing = 1 })
		c.publish(35)
		awaitEqual(t, c.ps)
		p := c.follower()
		must(t, p.group.snapshot()) // lists runs, and no segment
		c.propose(raiseLevel)
		c.awaitFiles(3, c.ps...)
		c.purge(messagesPerSegment)
		c.awaitFiles(2, c.ps...)
		if p.group.entries.(*compactingLog).compact() == 0 {
			t.Fatal("no archived entry could be compacted")
		}
		files := c.filesOn(p)
		for _, p := range c.ps {
			c.kill(p)
		}
		p = c.restart(p)
		time.Sleep(30 * time.Second) // without a leader, the replica stays at its snapshot
		if _, err := replayStream(p.group, 1); !errors.Is(err, ErrCannotServe) {
			t.Fatalf("reading compacted messages returned %v", err)
		}
		if left := c.filesOn(p); slices.ContainsFunc(files, func(name string) bool { return !slices.Contains(left, name) }) {
			t.Fatalf("the replica has %v, but needs %v", left, files)
		}
		for _, other := range without(c.ps, p) {
			c.restart(other)
		}
		c.leader()
		time.Sleep(10 * time.Second)
		c.awaitFiles(2, c.ps...)
		c.checkStream(p, messagesPerSegment+1)
		if p.host.rebuilt.Load() > 0 || len(p.host.CorruptReplicas()) > 0 {
			t.Fatal("the replica was treated as corrupt")
		}
	})
}

func TestFilesAreDeletedWhenNothingNeedsThem(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newStreamCluster(t)
		c.propose(raiseLevel)
		c.publish(35)
		c.awaitFiles(3, c.ps...)
		l, down := c.leader(), c.follower()
		oldest := committedSegments(l)[0]
		capture := l.group.StartCapture([]queue.ID{theQueue})
		c.kill(down)
		c.purge(messagesPerSegment)
		time.Sleep(10 * time.Second)
		var into queue.StreamBuffer
		must(t, capture.ReadSegment(oldest, 1, &into, 1<<20))
		if _, _, err := l.group.Message(oldest.Ref(1)); !errors.Is(err, leader.ErrAwaitsRepair) {
			t.Fatalf("a reference into a removed segment returned %v", err)
		}
		capture.Release()
		c.restart(down)
		c.awaitFiles(2, c.ps...)
		c.checkStream(l, messagesPerSegment+1)

		removed := c.follower()
		must(t, removed.host.Discard(theGroup))
		await(t, "no files on the removed replica", time.Minute, func() bool { return len(c.filesOn(removed)) == 0 })
		if _, err := replayStream(removed.group, 130); !errors.Is(err, ErrCannotServe) {
			t.Fatalf("a closed replica returned %v", err)
		}

		c.propose(queue.EncodeCommands(queue.Forget{Queue: theQueue}))
		c.awaitFiles(0, without(c.ps, removed)...)
		if _, err := replayStream(l.group, 1); !errors.Is(err, ErrNoStream) {
			t.Fatalf("a deleted stream returned %v", err)
		}
	})
}

func TestResynchronizationKeepsTheFiles(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newStreamCluster(t)
		c.propose(raiseLevel)
		c.publish(25)
		c.awaitFiles(2, c.ps...)
		p := c.follower()
		must(t, p.host.Rebuild(theGroup, errCorruptReplica))
		time.Sleep(30 * time.Second) // the replica is empty, and the leader has not added it yet
		if p.host.rebuilt.Load() != 1 || len(c.filesOn(p)) != 2 {
			t.Fatalf("%d rebuilds left the files %v", p.host.rebuilt.Load(), c.filesOn(p))
		}
	})
}

func TestAReadFollowsArchivingAndRetention(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newStreamCluster(t)
		c.propose(raiseLevel)
		c.publish(25)
		c.awaitFiles(2, c.ps...)
		l := c.leader()
		purged := false
		into := queue.StreamBuffer{Reserve: func(int) error { // runs between the lookup and the read
			if !purged {
				purged = true
				c.purge(messagesPerSegment)
				c.awaitFiles(1, l)
			}
			return nil
		}}
		must(t, l.group.ReadStream(theQueue, 1, &into, 1))
		if first := into.Chunks[0].First; first != messagesPerSegment+1 {
			t.Fatalf("the read continued at %d", first)
		}
		for _, from := range []uint64{1, 90} {
			into = queue.StreamBuffer{Reserve: func(int) error { return errNoRoom }}
			if err := l.group.ReadStream(theQueue, from, &into, 1); err != errNoRoom {
				t.Fatalf("a refused reservation at %d returned %v", from, err)
			}
		}
	})
}

func TestAwaitStreamWakesOnlyForNewMessages(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newStreamCluster(t)
		g, results := c.leader().group, make(chan error, 2)
		for _, seq := range []uint64{4, 5} {
			go func() { results <- g.AwaitStream(context.Background(), theQueue, seq) }()
		}
		synctest.Wait()
		c.publish(1)
		must(t, <-results)
		if len(results) > 0 {
			t.Fatal("a reader was woken for a message that does not exist")
		}
		c.propose(queue.EncodeCommands(queue.Forget{Queue: theQueue}))
		if err := <-results; !errors.Is(err, ErrNoStream) {
			t.Fatalf("waiting for a deleted stream returned %v", err)
		}
	})
}

func TestTheLogShrinksAfterAPacedMigration(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newStreamCluster(t, func(w *world) {
			w.segments, w.limits = 256<<10, SnapshotLimits{Bytes: 256 << 10, Trailing: 64 << 10}
			w.streams.Limits = SegmentLimits{Bytes: 1 << 20, Rate: 1 << 20}
		})
		c.publish(1024)
		time.Sleep(time.Minute) // the compactor has measured the log by now, and found everything live
		before := c.leader().log.Usage().Bytes
		c.propose(raiseLevel)
		took := await(t, "the migration", time.Minute, func() bool { return len(committedSegments(c.leader())) == 4 })
		if took < 3*time.Second {
			t.Fatalf("4 MiB were copied in %v of virtual time, at a limit of 1 MiB/s", took)
		}
		for _, p := range c.ps {
			await(t, "a smaller log", time.Minute, func() bool { return p.log.Usage().Bytes < before/4 })
			c.checkStream(p, 1)
		}
	})
}
