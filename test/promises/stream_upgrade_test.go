//go:build system

package promises

import (
	"bytes"
	"context"
	"fmt"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/test/cluster"
)

// A release writes a stream, and the stream grows during a rolling upgrade. One node is rolled back after the current build has written
// block checksums to its log. The messages move to segment files as soon as the cluster is at level 4, which may be before the upgrade. No
// step changes an offset or a body.
func TestStreamSurvivesRollingUpgradeAndArchiving(t *testing.T) {
	eachRelease(t, func(t *testing.T, released, current build) {
		ctx := within(t, testPatience)
		u := &upgrade{Warren: newCluster(t, released, cluster.Options{Args: []string{"--groups-per-node", "1"}}), t: t}
		check(t, u.Serve(ctx))
		_, err := connect(t, u.Nodes[0]).QueueDeclare("events", true, false, false, false,
			amqp.Table{"x-queue-type": "stream", "x-stream-max-segment-size-bytes": int64(1 << 20)})
		check(t, err)
		var written int64
		publish := func(n *cluster.Node, count int64) {
			c := connect(t, n)
			defer c.conn.Close()
			for end := written + count; written < end; written++ {
				c.publish("", "events", amqp.Publishing{DeliveryMode: amqp.Persistent, Body: streamBody(written)})
			}
		}
		publish(u.Nodes[0], 100)
		if released.level >= level.Fourth {
			u.awaitSegmentFiles(3)
		}
		following := readEvents(t, u.Nodes[2], 0)
		following.expect(ctx, written)

		for _, step := range []struct {
			node int
			to   build
		}{{0, current}, {1, current}, {0, released}, {2, current}, {0, current}} {
			u.awaitLevel(ctx, released.level)
			if files := segmentFiles(t, u.Nodes[1]); len(files) > 0 && released.level < level.Fourth {
				t.Fatalf("segment files exist below level 4: %v", files)
			}
			n := u.Nodes[step.node]
			if n == following.node { // the consumer stays connected through all other restarts
				check(t, following.conn.Close())
				following = readEvents(t, u.Nodes[1], following.next)
			}
			check(t, n.Stop(ctx))
			n.Become(step.to.binary)
			check(t, n.Start())
			check(t, n.AwaitReady(ctx))
			check(t, u.AwaitWhole(ctx))
			publish(n, 10)
			following.expect(ctx, written)
			if step.to.binary == released.binary || released.level >= level.Fourth {
				replayEvents(ctx, t, n, written)
			}
		}

		u.awaitLevel(ctx, level.Known)
		u.awaitSegmentFiles(4)
		publish(u.Nodes[0], 10)
		following.expect(ctx, written)
		for _, n := range u.Nodes {
			replayEvents(ctx, t, n, written)
		}
		eventually(t, func() error { return u.replicasAgree(ctx) })
	})
}

// awaitSegmentFiles waits until every node has at least the given number of segment files.
func (u *upgrade) awaitSegmentFiles(want int) {
	for _, n := range u.Nodes {
		eventually(u.t, func() error {
			if files := segmentFiles(u.t, n); len(files) < want {
				return fmt.Errorf("%s has the segment files %v, want %d", n.Name, files, want)
			}
			return nil
		})
	}
}

// streamBody returns the 32 KiB body of the message at an offset. That is enough for its log entry to get block checksums.
func streamBody(offset int64) []byte { return bytes.Repeat(fmt.Appendf(nil, "%08d", offset), 4<<10) }

// eventReader is an AMQP consumer of the stream "events".
type eventReader struct {
	client
	node       *cluster.Node
	deliveries <-chan amqp.Delivery
	next       int64
}

func readEvents(t *testing.T, n *cluster.Node, from int64) *eventReader {
	c := connect(t, n)
	check(t, c.Qos(50, 0, false))
	deliveries, err := c.Consume("events", "", false, false, false, false, amqp.Table{"x-stream-offset": from})
	check(t, err)
	return &eventReader{c, n, deliveries, from}
}

// expect checks the offset and the body of each message before end.
func (r *eventReader) expect(ctx context.Context, end int64) {
	r.t.Helper()
	for ; r.next < end; r.next++ {
		select {
		case d, open := <-r.deliveries:
			if offset := d.Headers["x-stream-offset"]; !open || offset != r.next || !bytes.Equal(d.Body, streamBody(r.next)) {
				r.t.Fatalf("%s delivered offset %v with the body %.8q (consumer open: %v), want offset %d", r.node.Name, offset, d.Body, open, r.next)
			}
			check(r.t, d.Ack(false))
		case <-ctx.Done():
			r.t.Fatalf("%s did not deliver offset %d", r.node.Name, r.next)
		}
	}
}

func replayEvents(ctx context.Context, t *testing.T, n *cluster.Node, end int64) {
	t.Helper()
	r := readEvents(t, n, 0)
	defer r.conn.Close()
	r.expect(ctx, end)
}
