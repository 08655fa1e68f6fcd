//go:build system

package sim

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/leader"
)

const (
	// patternSync is much longer than all the round trips of an operation, so its duration shows how many commits it waited for.
	patternSync, patternLatency = 4 * time.Millisecond, 5 * time.Microsecond
	// patternOperations is the number of operations that are counted.
	patternOperations = 50
	// patternSlack is the number of entries and waits that are tolerated in all operations together. The first and last ones can leave an
	// acknowledgement or a deletion without an entry to share, and the log syncs when it starts a segment.
	patternSlack = 5
)

// commitCounts are the costs of one operation in steady state.
type commitCounts struct {
	queue  int // entries in the logs of all queue groups, including marks and barriers
	meta   int // entries in the log of the meta group
	waited int // commits that the client waits for, one after the other

	gathers bool // one more entry per leader.GatherInterval has the acknowledgements
}

// patternCommits is the table in docs/internals/delivery.md, which names the guarantee that needs each commit.
var patternCommits = []struct {
	name    string
	prepare func(*app) (operation func())
	want    commitCounts
}{
	{"prefetch-1", (*app).ackEach, commitCounts{gathers: true}},
	{"get-ack", (*app).getAndAck, commitCounts{gathers: true}},
	{"get-empty", (*app).getEmpty, commitCounts{}},
	{"get-auto-ack", (*app).getAutoAck, commitCounts{queue: 1, waited: 1}},
	{"consume-one-cancel", (*app).consumeOne, commitCounts{queue: 1, waited: 1}},
	{"consume-cancel", func(a *app) func() { return a.consumeNothing(false) }, commitCounts{}},
	{"consume-no-ack-cancel", func(a *app) func() { return a.consumeNothing(true) }, commitCounts{}},
	{"nack-requeue", (*app).nackEach, commitCounts{queue: 1, waited: 1}},
	{"get-reject-requeue", (*app).getAndRequeue, commitCounts{queue: 1, waited: 1}},
	{"reject-discard", (*app).discardEach, commitCounts{queue: 1}},
	{"confirm-each", (*app).confirmEach, commitCounts{queue: 1, waited: 1}},
	{"publish-to-consumer", (*app).publishToConsumer, commitCounts{queue: 1, waited: 1}},
	{"declare-then-publish", (*app).declareThenPublish, commitCounts{queue: 1, waited: 1}},
	{"channel-per-publish", (*app).channelPerPublish, commitCounts{queue: 1, waited: 1}},
	{"connection-per-publish", (*app).connectionPerPublish, commitCounts{queue: 1, waited: 1}},
	{"commit-each", (*app).commitPublish, commitCounts{queue: 1, waited: 1}},
	{"commit-ack", (*app).commitAck, commitCounts{queue: 1, waited: 1}},
	{"commit-ack-and-publish", func(a *app) func() { return a.commitMove(a.queue) }, commitCounts{queue: 1, waited: 1}},
	{"commit-in-two-groups", func(a *app) func() { return a.commitMove(otherGroupQueue) }, commitCounts{queue: 3, waited: 3}},
	{"rpc-direct-reply", (*app).callWithDirectReply, commitCounts{queue: 1, waited: 1}},
	{"rpc-queue-per-call", (*app).callWithReplyQueue, commitCounts{queue: 1, meta: 1, waited: 2}},
	{"subscribe-and-leave", (*app).subscribeAndLeave, commitCounts{meta: 2, waited: 2}},
	{"bind-unbind", (*app).bindAndUnbind, commitCounts{meta: 2, waited: 2}},
}

func TestCommitsOfEverydayPatterns(t *testing.T) {
	for machine, where := range []string{"leader", "follower"} {
		t.Run(where, func(t *testing.T) {
			directed(t, func(t *testing.T, c *Cluster) {
				durable(c, otherGroupQueue, 2)
				for _, p := range patternCommits {
					durable(c, p.name, 0)
				}
				c.SlowDisks(patternSync)
				for _, m := range c.Machines {
					c.delay(m, patternLatency)
				}
				for _, p := range patternCommits {
					a := newApp(c, c.Machines[machine], p.name)
					checkCommits(c, p.name, p.prepare(a), p.want)
					a.must(a.conn.Close())
				}
			})
		})
	}
}

// checkCommits repeats an operation, and compares its costs with want.
func checkCommits(c *Cluster, name string, operation func(), want commitCounts) {
	const rest = 5 * leader.GatherInterval // long enough for every delayed commit
	var pause time.Duration
	if want.waited == 0 {
		pause = patternSync * 5 / 4 // otherwise all operations would share a few entries, even if each asked for its own
	}
	operation() // a queue's first delivery waits for its mark
	time.Sleep(rest)
	queueBefore, metaBefore := c.logLengths()
	_, took := c.Measure(func() {
		for range patternOperations {
			operation()
			time.Sleep(pause)
		}
	})
	time.Sleep(rest)
	queueAfter, metaAfter := c.logLengths()

	check := func(what string, got, want int) {
		if got < want-patternSlack || got > want+patternSlack {
			c.tb.Errorf("%s: %d operations took %d %s, want %d", name, patternOperations, got, what, want)
		}
	}
	gathered := 0
	if want.gathers {
		gathered = int(took / leader.GatherInterval)
	}
	check("entries in queue groups", queueAfter-queueBefore, want.queue*patternOperations+gathered)
	check("entries in the meta group", metaAfter-metaBefore, want.meta*patternOperations)
	check("commits in a row", int((took-patternOperations*pause)/patternSync), want.waited*patternOperations)
}

// logLengths returns the number of entries that all queue groups together, and the meta group, have ever had.
func (c *Cluster) logLengths() (queue, meta int) {
	last := make(map[uint64]uint64)
	for _, m := range c.Machines {
		status := m.Node().Status()
		meta = max(meta, int(status.Meta.Applied))
		for _, g := range status.Groups {
			last[g.ID] = max(last[g.ID], g.Last)
		}
	}
	for _, index := range last {
		queue += int(index)
	}
	return queue, meta
}
