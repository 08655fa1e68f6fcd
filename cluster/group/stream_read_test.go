package group

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

// A snapshot payload omits the messages that the leader has archived since its snapshot. A former leader may have entries at the same indexes
// that were never committed.
func TestAFollowerNeverServesUncommittedEntriesAfterASnapshot(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newStreamCluster(t, func(w *world) { w.limits.Trailing = 1 })
		awaitEqual(t, c.ps)
		former := c.leader()
		cut(c.w.network, former)
		for seq := range uint64(20) {
			var b queue.Builder
			for range 4 {
				b.Add([]queue.ID{theQueue}, &queue.Message{Body: []byte("never committed"), TTL: queue.NoTTL})
			}
			former.group.Propose(b.Seal(queue.Session{Incarnation: 2, Epoch: 1}, seq+1), func([]queue.Result, error) {})
		}
		c.ps = without(c.ps, former)
		c.publish(30)
		want := c.checkStream(c.leader(), 1)
		must(t, c.leader().group.snapshot())
		c.propose(raiseLevel)
		c.awaitFiles(3, c.ps...)

		logOf(former).fill(true) // keeps the replica at the snapshot
		c.w.network.HealAll()
		must(t, former.group.AwaitStream(t.Context(), theQueue, 1))
		check := func(when string) {
			if got, err := replayStream(former.group, 1); len(got) > 0 || !errors.Is(err, ErrCannotServe) {
				t.Fatalf("%s, the replica served %d messages, which start with %+v; error: %v", when, len(got), got[:min(len(got), 1)], err)
			}
		}
		check("after the snapshot")
		former.stop()
		former = c.w.start(former.id, three...)
		check("after a restart")

		logOf(former).fill(false)
		c.awaitFiles(3, former)
		c.publish(1)
		time.Sleep(time.Second)
		if !slices.Equal(c.checkStream(former, 1)[:len(want)], want) {
			t.Fatal("the replica has caught up, but serves other messages")
		}
	})
}
