//go:build system

package promises

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/test/chaos/streamconn"
	"github.com/warrenmq/warren/test/cluster"
)

// A release writes segment files and log tails. The nodes are then upgraded under the load of stream protocol clients, and write files of
// the current format beside the old ones. Every node replays every message over both protocols.
//
// The released data includes sub-batches, stored offsets, and a stream whose headers exceed its size limit. The old files must stay
// unchanged.
func TestReleasedStreamsUpgradeUnderLoad(t *testing.T) {
	someReleases(t, func(r release) bool { return r.segmentFormat > 0 }, func(t *testing.T, released, current build) {
		ctx := within(t, testPatience)
		u := &upgrade{Warren: newCluster(t, released, featureCluster(t, 3, 1, released.level)), t: t}
		check(t, u.Serve(ctx))
		call(t, u.Nodes[0], "PUT", "/queues/%2F/"+loadedStream, streamArguments)
		load := startStreamLoad(t, u.Nodes)
		writeLimitedStream(ctx, t, u.Nodes[0], released.level)
		u.awaitSegmentFiles(2) // one of each stream
		oldFiles := readSegmentFiles(t, u.Nodes)

		for _, n := range u.Nodes {
			u.awaitLevel(ctx, released.level)
			requireSegmentFormat(t, u.Nodes[0], released.segmentFormat) // the current build must write it too, until the level is raised
			check(t, n.Stop(ctx))
			load.awaitProgress(20)
			n.Become(current.binary)
			check(t, n.Start())
			check(t, n.AwaitReady(ctx))
			check(t, u.AwaitWhole(ctx))
			load.awaitProgress(20)
		}
		u.awaitLevel(ctx, level.Known)
		u.awaitNewSegmentFiles()
		load.awaitProgress(20)
		end := load.finish()

		files := readSegmentFiles(t, u.Nodes)
		for name, content := range oldFiles {
			if !bytes.Equal(files[name], content) {
				t.Errorf("the upgrade has changed or removed %s", name)
			}
		}
		for _, n := range u.Nodes {
			replayLoad(ctx, t, n, end)
			replayOverAMQP(ctx, t, n, limitedStream, 0, limitedMessages, limitedMessage)
		}
		overfillLimitedStream(ctx, t, u.Nodes[1])
		eventually(t, func() error { return u.replicasAgree(ctx) })
	})
}

// limitedStream stays just below its size limit, as the release counts it. Below level 5, only the bodies count, and the whole messages
// exceed the limit by more than a segment.
const (
	limitedStream   = "limited"
	limitedMessages = 50
)

func limitedMessage(offset int64) amqp.Publishing {
	m := amqp.Publishing{Body: streamBody(offset), Headers: amqp.Table{"context": strings.Repeat(fmt.Sprintf("%08d", offset), 8<<10)}}
	if offset >= limitedMessages {
		m.Body = nil
	}
	return m
}

func writeLimitedStream(ctx context.Context, t *testing.T, n *cluster.Node, clusterLevel uint64) {
	limit := 2 << 20
	if clusterLevel >= level.Fifth {
		limit = 5 << 20
	}
	c := connect(t, n)
	defer c.conn.Close()
	_, err := c.QueueDeclare(limitedStream, true, false, false, false,
		amqp.Table{"x-queue-type": "stream", "x-max-length-bytes": limit, "x-stream-max-segment-size-bytes": 1 << 20})
	check(t, err)
	for offset := range int64(limitedMessages) {
		c.publish("", limitedStream, limitedMessage(offset))
	}
	eventually(t, func() error {
		return withStreamConn(ctx, n, func(_ context.Context, c *streamconn.Conn) error {
			if err := c.StoreOffset("offline", limitedStream, 3); err != nil {
				return err
			}
			if stored, err := c.QueryOffset("offline", limitedStream); err != nil || stored != 3 {
				return fmt.Errorf("the stored offset is %d (%v), want 3", stored, err)
			}
			return nil
		})
	})
}

// overfillLimitedStream publishes messages without bodies until retention overtakes the offset that the release has stored.
func overfillLimitedStream(ctx context.Context, t *testing.T, n *cluster.Node) {
	c, end := connect(t, n), int64(limitedMessages)
	eventually(t, func() error {
		for range 4 {
			c.publish("", limitedStream, limitedMessage(end))
			end++
		}
		offline := object(list(call(t, n, "GET", "/warren/streams/%2F/"+limitedStream+"/offsets", ""))[0])
		if missed, _ := offline["missed"].(float64); missed == 0 || offline["offset"] != 3.0 {
			return fmt.Errorf("after %d messages, the consumer is listed as %v", end, offline)
		}
		return nil
	})
	replayOverAMQP(ctx, t, n, limitedStream, end-4, end, limitedMessage)
}

func replayLoad(ctx context.Context, t *testing.T, n *cluster.Node, end int64) {
	check(t, withStreamConn(ctx, n, func(_ context.Context, c *streamconn.Conn) error {
		return readLoad(c, 0, func(next int64) (bool, error) { return next < end, nil })
	}))
	message := func(offset int64) amqp.Publishing { return amqp.Publishing{Body: []byte(loadBody(offset))} }
	replayOverAMQP(ctx, t, n, loadedStream, 0, end, message)
}

// replayOverAMQP checks the offset, the body and the header "context" of the messages in [from, end).
func replayOverAMQP(ctx context.Context, t *testing.T, n *cluster.Node, stream string, from, end int64, at func(int64) amqp.Publishing) {
	c := connect(t, n)
	defer c.conn.Close()
	check(t, c.Qos(200, 0, false))
	deliveries, err := c.ConsumeWithContext(ctx, stream, "", false, false, false, false, amqp.Table{"x-stream-offset": from})
	check(t, err)
	for offset := from; offset < end; offset++ {
		d, want := <-deliveries, at(offset)
		if d.Headers["x-stream-offset"] != offset || !bytes.Equal(d.Body, want.Body) || d.Headers["context"] != want.Headers["context"] {
			t.Fatalf("%s delivered offset %v of %s with the body %.8q, want offset %d", n.Name, d.Headers["x-stream-offset"], stream, d.Body, offset)
		}
		check(t, d.Ack(false))
	}
}

// readSegmentFiles returns the contents of the nodes' segment files by path.
func readSegmentFiles(t *testing.T, nodes []*cluster.Node) map[string][]byte {
	files := make(map[string][]byte)
	for _, n := range nodes {
		for _, name := range segmentFiles(t, n) {
			content, err := os.ReadFile(name)
			check(t, err)
			files[name] = content
		}
	}
	return files
}

// awaitNewSegmentFiles waits until every node has written another segment file, in the current format.
func (u *upgrade) awaitNewSegmentFiles() {
	const format = 2
	before := readSegmentFiles(u.t, u.Nodes)
	for _, n := range u.Nodes {
		eventually(u.t, func() error {
			for name, content := range readSegmentFiles(u.t, []*cluster.Node{n}) {
				if before[name] == nil && bytes.HasPrefix(content, segmentHeader(format)) {
					return nil
				}
			}
			return fmt.Errorf("%s has no new segment file of format %d", n.Name, format)
		})
	}
}
