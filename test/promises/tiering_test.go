//go:build system

package promises

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/internal/objectstore/manifest"
	"github.com/warrenmq/warren/test/cluster"
)

func hasLevel5(r release) bool { return r.level >= level.Fifth }

// The release moves segments to an in-memory S3 server, and gives up missing ones. The current build must read the objects under their
// keys, take back those that return, and delete them with the stream.
func TestReleasedObjectsAreReadAfterACrash(t *testing.T) {
	someReleases(t, hasLevel5, func(t *testing.T, released, current build) {
		testReleasedObjects(t, released, current, func(n *cluster.Node) {
			check(t, n.Kill())
			commandsInLog(t, n).require(t, "queue.OffloadSegment", "queue.RecallSegment", "queue.GiveUpSegment", "queue.ReturnSegment")
		})
	})
}

// A release moves three segments to the object store. It gives up two whose objects are missing, and gets one of them back. The current
// build must take back the other, read all objects under their keys, and add its own beside them. It must delete them with the stream.
// If the release has left no claim in the bucket, that must wait until the delay of deletions has ended.
func testReleasedObjects(t *testing.T, released, current build, end func(*cluster.Node)) {
	ctx := within(t, testPatience)
	o := cluster.Options{Size: 1, Args: []string{"--groups-per-node", "1"}}
	store := addBucket(t, &o)
	w := newCluster(t, released, o)
	n := w.Nodes[0]
	check(t, w.Serve(ctx))
	s := &remoteStream{t: t, node: n, store: store}
	s.declare()
	s.grow(3)
	objects := store.segments()
	keys := slices.Sorted(maps.Keys(objects))

	check(t, w.Stop(ctx)) // a new leader looks for missing objects
	store.delete(keys[0])
	store.delete(keys[1])
	check(t, w.Serve(ctx))
	s.giveUp(2)
	store.put(keys[0], objects[keys[0]])
	s.awaitHeld(2)
	s.awaitEviction()
	if hasLevel6(released.release) {
		s.awaitClaim()
	}
	end(n)

	n.Become(current.binary)
	check(t, w.Serve(ctx))
	s.awaitHeld(2)
	s.awaitManifest()
	store.put(keys[1], objects[keys[1]])
	s.awaitHeld(3)
	s.grow(1)
	s.replay(ctx)
	now := store.segments()
	for key, content := range objects {
		if !bytes.Equal(now[key], content) || !bytes.HasPrefix(content, segmentHeader(released.segmentFormat)) {
			t.Errorf("object %s was changed or removed, or does not have format %d", key, released.segmentFormat)
		}
	}
	for key := range now {
		if path.Dir(key) != path.Dir(keys[0]) {
			t.Errorf("object %s is not beside the released object %s", key, keys[0])
		}
	}
	call(t, n, "DELETE", "/queues/%2F/remote", "")
	if hasLevel6(released.release) {
		s.awaitObjects(0)
		return
	}
	eventually(t, func() error { // the upgrade of a stopped cluster looks like the start of a copy
		if _, report := request(t, n.HTTP, "GET", "/api/warren/stuck", ""); !bytes.Contains(report, []byte("Warren keeps 4 objects")) {
			return fmt.Errorf("the report has no note on the delayed deletions: %s", report)
		}
		return nil
	})
	s.awaitObjects(len(now))
	call(t, n, "POST", "/warren/object-store/claim", "")
	s.awaitObjects(0)
}

// The release's cluster is lost. The current build restores its stream from the manifest and the objects, and changes none of them.
func TestStreamIsRestoredFromAReleasedBucket(t *testing.T) {
	someReleases(t, hasLevel6, func(t *testing.T, released, current build) {
		ctx := within(t, testPatience)
		lost, s := startTieredSite(ctx, t, released)
		s.declare()
		s.grow(2)
		s.awaitManifest()
		check(t, lost.Kill())
		before := s.store.contents()

		_, restored := startTieredSite(ctx, t, current)
		env := append([]string{"WARREN_DATA=" + restored.node.Dir}, bucketCredentials...)
		if out := current.run(t, "warrenctl", env, "restore_streams", bucketURL, "--object-store-endpoint", s.store.endpoint); out.code != 0 {
			t.Fatalf("restore_streams: %+v", out)
		}
		restored.end = s.end
		restored.replay(ctx)
		restored.awaitObjects(int(s.end)) // the manifest has carried the policy's local limit
		if !maps.EqualFunc(s.store.contents(), before, bytes.Equal) {
			t.Error("the restore has changed the lost cluster's bucket")
		}
	})
}

// remoteStream is the only stream of its cluster. Each of its messages fills a segment, which moves to the object store.
type remoteStream struct {
	t     *testing.T
	node  *cluster.Node
	store *bucket
	end   int64
}

func remoteMessage(offset int64) amqp.Publishing {
	return amqp.Publishing{Body: bytes.Repeat(streamBody(offset), 33)}
}

func (s *remoteStream) declare() {
	call(s.t, s.node, "PUT", "/policies/%2F/remote", `{"pattern":"^remote$","definition":{"local-max-length-bytes":0}}`)
	call(s.t, s.node, "PUT", "/queues/%2F/remote", streamArguments)
}

// grow returns when the store has the only copy of every message.
func (s *remoteStream) grow(messages int) {
	c := connect(s.t, s.node)
	defer c.conn.Close()
	for range messages {
		c.publish("", "remote", remoteMessage(s.end))
		s.end++
		s.awaitObjects(int(s.end))
	}
	s.awaitEviction()
}

func (s *remoteStream) replay(ctx context.Context) {
	replayOverAMQP(ctx, s.t, s.node, "remote", 0, s.end, remoteMessage)
}

func (s *remoteStream) awaitObjects(want int) {
	s.t.Helper()
	eventually(s.t, func() error {
		if keys := slices.Sorted(maps.Keys(s.store.segments())); len(keys) != want {
			return fmt.Errorf("the bucket has the objects %q, want %d", keys, want)
		}
		return nil
	})
}

func (s *remoteStream) awaitManifest() {
	s.t.Helper()
	eventually(s.t, func() error {
		for _, content := range s.store.contents() {
			if m, err := manifest.Decode(content); err == nil && m.Name == "remote" {
				return nil
			}
		}
		return errors.New("the bucket has no manifest of the stream")
	})
}

func (s *remoteStream) awaitClaim() {
	s.t.Helper()
	eventually(s.t, func() error {
		for key := range s.store.contents() {
			if path.Base(path.Dir(key)) == "claims" {
				return nil
			}
		}
		return errors.New("the bucket has no claim")
	})
}

func (s *remoteStream) awaitEviction() {
	s.t.Helper()
	eventually(s.t, func() error {
		if files := segmentFiles(s.t, s.node); len(files) > 0 {
			return fmt.Errorf("%s still has the segment files %q", s.node.Name, files)
		}
		return nil
	})
}

func (s *remoteStream) awaitHeld(want int64) {
	s.t.Helper()
	features{t: s.t, node: s.node, vhost: "%2F"}.awaitLedger("remote", fmt.Sprintf(`{"stored":%d,"held":%d}`, s.end, want))
}

// giveUp waits until the given number of segments is unavailable, and gives them up.
func (s *remoteStream) giveUp(segments int) {
	const route = "/warren/streams/%2F/remote/unavailable"
	eventually(s.t, func() error {
		if files := list(call(s.t, s.node, "GET", route, "")); len(files) != segments {
			return fmt.Errorf("the unavailable files are %v, want %d", files, segments)
		}
		return nil
	})
	call(s.t, s.node, "POST", route+"/give-up", "{}")
	s.awaitHeld(s.end - int64(segments))
}
