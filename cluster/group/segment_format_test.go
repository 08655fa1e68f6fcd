package group

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
)

// A segment is pending while the level is raised, and one replica writes its files only after a restart.
func TestReplicasWriteTheSameFilesAcrossTheChangeOfFormat(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newStreamCluster(t)
		c.full.Store(true)
		c.propose(raiseLevel)
		c.publish(15)
		await(t, "a pending segment", time.Minute, func() bool { return hasPendingSegment(c.leader()) })
		c.propose(queue.EncodeCommands(queue.Level{Level: level.Fifth}))
		p := c.follower()
		c.kill(p)
		c.restart(p)
		c.publish(6)
		c.full.Store(false)
		c.awaitFiles(2, c.ps...)
		for _, p := range c.ps {
			for i, want := range []string{"WSF\x01", "WSF\x02"} {
				content, err := c.w.disks[p.id].fs.Peek(fileName(fileOf(p, i)))
				must(t, err)
				if !bytes.HasPrefix(content, []byte(want)) {
					t.Errorf("file %d of %s starts with %.4q, want %q", i, p.id, content, want)
				}
			}
			if got := bodies(t, p); len(got) != 84 || !slices.IsSorted(got) {
				t.Errorf("%s has the messages %v, want 1 to 84", p.id, got)
			}
		}
	})
}

// The messages of two streams alternate in the log entry, so the copy reads each run in parts.
func TestARunBecomesOneChunkInWireForm(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newStreamCluster(t)
		c.propose(queue.EncodeCommands(queue.Level{Level: level.Fifth}))
		c.propose(queue.EncodeCommands(queue.Configure{Queue: theQueue + 1, Settings: queue.Settings{VHost: "/", Name: "other"}}))
		m := queue.Message{TTL: queue.NoTTL, Body: make([]byte, 1024), Extensions: new(queue.StreamEntry).AppendTo(nil)}
		for n := range uint64(2) {
			var b queue.Builder
			for i := range queue.ID(messagesPerSegment) {
				b.Add([]queue.ID{theQueue + i%2}, &m)
			}
			c.propose(b.Seal(queue.Session{Incarnation: 1, Epoch: 1}, n+1))
		}
		c.awaitFiles(1, c.ps...)
		into := queue.StreamBuffer{Whole: true}
		must(t, c.follower().group.ReadStream(theQueue, 5, &into, 1<<20))
		if len(into.Chunks) != 2 {
			t.Fatalf("the file has %d chunks, want 2", len(into.Chunks))
		}
		for i, chunk := range into.Chunks {
			if chunk.First != 1+20*uint64(i) || chunk.Entries != 20 {
				t.Errorf("chunk %d starts at %d and has %d entries in wire form", i, chunk.First, chunk.Entries)
			}
		}
	})
}
