package group

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/objectcache"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/internal/objectstore"
	"github.com/warrenmq/warren/internal/objectstore/memstore"
)

// coldStream is a stream with three segment files, which offload moves to the object store.
type coldStream struct {
	*streamCluster
	store *memstore.Store
}

func newColdStream(t *testing.T) coldStream {
	c := coldStream{store: new(memstore.Store)}
	c.streamCluster = newStreamCluster(t, func(w *world) {
		w.streams.Objects, w.streams.ClusterID = c.store, func() string { return "cluster" }
	})
	c.propose(queue.EncodeCommands(queue.Level{Level: level.Fifth}))
	c.publish(35)
	c.awaitFiles(3, c.ps...)
	return c
}

func (c coldStream) offload() {
	settings := queue.Settings{Name: "s", Stream: true, Local: queue.LocalLimits{MaxBytes: queue.Limit{Set: true}}}
	c.propose(queue.EncodeCommands(queue.Configure{Queue: theQueue, Settings: settings}))
	for _, p := range c.ps {
		await(c, "the deletion of the files on "+p.id, time.Minute, func() bool { return len(c.filesOn(p)) == 0 })
	}
}

func TestOffloadedSegmentsAreReadAsBefore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newColdStream(t)
		want, stale := c.checkStream(c.follower(), 1), committedSegments(c.follower())[1]
		c.offload()
		for _, p := range c.ps {
			wanted := want[48]
			seq, err := p.group.SeekStream(theQueue, time.Unix(0, wanted.at))
			for awaitsFetch(err) {
				seq, err = p.group.SeekStream(theQueue, time.Unix(0, wanted.at))
			}
			if seq != wanted.seq || err != nil {
				t.Errorf("%s: SeekStream = %d, %v; want %d", p.id, seq, err, wanted.seq)
			}
			if !slices.Equal(c.checkStream(p, 1), want) || p.host.ObjectCacheBytes() == 0 {
				t.Errorf("%s returns other messages, or has cached none", p.id)
			}
		}
		time.Sleep(time.Minute)
		capture := c.follower().group.StartCapture(nil)
		defer capture.Release()
		var into queue.StreamBuffer
		if err := capture.ReadSegment(stale, stale.First, &into, 1); err != nil || into.Chunks[0].First != stale.First {
			t.Errorf("reading a segment that was captured before it was offloaded: %v", err)
		}
	})
}

func TestReadsWhileTheObjectStoreHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newColdStream(t)
		c.offload()
		c.store.SetFault(func(ctx context.Context, _ objectstore.Op, _ string) (objectstore.Cause, bool) {
			<-ctx.Done()
			return "", false
		})
		p := c.leader()
		segment, began := committedSegments(p)[0], time.Now()
		_, _, err := p.group.Message(segment.Ref(segment.First))
		hot, hotErr := replayStream(p.group, 3*messagesPerSegment+1)
		if !errors.Is(err, leader.ErrAwaitsRepair) || hotErr != nil || len(hot) != 20 || time.Since(began) > 0 {
			t.Errorf("after %v: cold message: %v; %d hot messages: %v", time.Since(began), err, len(hot), hotErr)
		}
		_, err = replayStream(p.group, 0)
		if !errors.Is(err, ErrCannotServe) || objectstore.CauseOf(err) != objectstore.Slow || streamfile.IsCorruptOrMissing(err) {
			t.Errorf("cold replay: %v", err)
		}

		capture := p.group.StartCapture(nil)
		err = capture.ReadSegment(segment, segment.First, new(queue.StreamBuffer), 1)
		if objectstore.CauseOf(err) != objectstore.Slow || time.Since(began) > 15*time.Second {
			t.Errorf("a backup after %v: %v", time.Since(began), err)
		}
		began = time.Now()
		time.AfterFunc(time.Second, capture.Release)
		if err := capture.ReadSegment(segment, segment.First, new(queue.StreamBuffer), 1); err == nil || time.Since(began) > time.Second {
			t.Errorf("a canceled backup after %v: %v", time.Since(began), err)
		}

		c.store.SetFault(nil)
		time.Sleep(20 * time.Second)
		c.checkStream(p, 1)
		if !committedSegments(p)[0].Offloaded {
			t.Error("the outage has recalled a segment")
		}
	})
}

func TestAReadOfACorruptObjectRecallsItsSegment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newColdStream(t)
		c.offload()
		p := c.leader()
		key := streamfile.IDOf(theGroup, &committedSegments(p)[0]).ObjectKey("cluster")
		intact, corrupt := c.store.Content(key), c.store.Content(key)
		corrupt[200]++
		c.store.SetContent(key, corrupt)
		if _, err := replayStream(p.group, 0); !errors.Is(err, streamfile.ErrCorrupt) {
			t.Fatalf("replay: %v", err)
		}
		await(t, "the recall", 10*time.Second, func() bool { return !committedSegments(p)[0].Offloaded })
		c.store.SetContent(key, intact)
		time.Sleep(3 * time.Second)
		c.checkStream(p, 1)
	})
}

func TestANodeWithoutAnObjectStoreLeavesOffloadedSegmentsToOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newColdStream(t)
		c.offload()
		p := c.follower()
		c.kill(p)
		c.w.streams.Objects = nil
		p = c.restart(p)
		await(t, "an incomplete replica", time.Minute, p.group.archive.CannotReadObjects)
		time.Sleep(5 * time.Second)
		for _, id := range p.host.archives.Files.List(theGroup) { // the power cut may have undone their deletion
			must(t, p.host.archives.Files.Remove(id))
		}
		_, err := replayStream(p.group, 0)
		if !errors.Is(err, ErrCannotServe) || !errors.Is(err, objectcache.ErrUnavailable) || !strings.Contains(err.Error(), "object_store") {
			t.Errorf("replay: %v", err)
		}
		if !p.group.Incomplete() || c.leader().group.Incomplete() {
			t.Error("a backup would not prefer a replica with a store")
		}
	})
}
