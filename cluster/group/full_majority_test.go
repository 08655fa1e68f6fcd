//go:build system

package group

import (
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

// joined returns a mixed batch with one command and the message of large(n).
func joined(n uint64) []byte {
	return queue.JoinPublish(queue.EncodeCommands(queue.Mark{Queue: theQueue, Seq: 1}), large(n))
}

// commitsWithin proposes a batch, and reports whether it is committed in time.
func commitsWithin(t *testing.T, p *process, batch []byte, limit time.Duration) bool {
	t.Helper()
	done := make(chan error, 1)
	p.group.Propose(batch, func(_ []queue.Result, err error) { done <- err })
	select {
	case err := <-done:
		must(t, err)
		return true
	case <-time.After(limit):
		return false
	}
}

// publishUntilRefused publishes until a full majority holds up a message, and returns the number of that message.
func publishUntilRefused(t *testing.T, l *process, batch func(n uint64) []byte) uint64 {
	t.Helper()
	for n := uint64(1); n < 100; n++ {
		if !commitsWithin(t, l, batch(n), commitStallTime/2) {
			return n
		}
		time.Sleep(10 * time.Millisecond)
	}
	t.Fatal("the followers stored everything")
	return 0
}

func reserveBytes(t *testing.T, p *process) int {
	t.Helper()
	content, err := p.w.disks[p.id].fs.Peek("log/reserve.used")
	must(t, err)
	return len(content)
}

// The purge follows an entry with messages, which the leader has stored and the followers have refused.
func TestFullMajorityCommitsThePurgeBehindAnEntryWithMessages(t *testing.T) {
	for _, c := range []struct {
		name       string
		batch      func(n uint64) []byte
		fullLeader bool
		restart    bool
	}{
		{name: "mixed entry in the leader's reserve", batch: joined, fullLeader: true},
		{name: "mixed entry of a leader with space", batch: joined},
		{name: "publish of a leader with space", batch: large},
		{name: "all nodes restart", batch: joined, fullLeader: true, restart: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				w := withReserves(t)
				ps, l := w.startWithQueue()
				mustPropose(t, l, raiseLevel)
				for _, p := range ps {
					if p != l || c.fullLeader {
						w.disks[p.id].fs.Limit(smallDisk)
					}
				}
				last := publishUntilRefused(t, l, c.batch)
				if c.restart {
					i := slices.Index(ps, l)
					other := (i + 1) % len(ps)
					ps[(i+2)%len(ps)].kill() // only the leader's longer log can now win the election
					ps[other] = w.powerCycle(ps[other], smallDisk, three...)
					ps[i] = w.powerCycle(l, smallDisk, three...)
					await(t, "a leader", time.Minute, func() bool { return leading(ps) != nil })
					l = leading(ps)
					other = (i + 2) % len(ps)
					w.disks[ps[other].id].fs.Limit(smallDisk)
					ps[other] = w.start(ps[other].id, three...)
				}
				if !commitsWithin(t, l, queue.EncodeCommands(queue.Purge{Queue: theQueue, Through: last - 1}), time.Minute) {
					t.Fatal("the purge was not committed")
				}
				await(t, "free space", time.Minute, func() bool {
					return !slices.ContainsFunc(ps, func(p *process) bool { return p.log.Full() })
				})
				mustPropose(t, l, large(last+1))
				awaitEqual(t, ps)
				for _, p := range ps {
					expectBodies(t, p, []uint64{last, last + 1})
				}
			})
		})
	}
}

func TestFullFollowerKeepsItsReserveWhileTheOthersCommit(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := withReserves(t)
		ps, l := w.startWithQueue()
		mustPropose(t, l, raiseLevel)
		follower := without(ps, l)[0]
		w.disks[follower.id].fs.Limit(smallDisk)
		for n := uint64(1); n <= 60; n++ {
			mustPropose(t, l, joined(n))
			time.Sleep(2 * reclaimInterval)
		}
		if held := reserveBytes(t, follower); hash(follower) == hash(l) || held != smallSegment {
			t.Errorf("the follower has %d messages and a reserve of %d bytes", len(bodies(t, follower)), held)
		}
	})
}

// With one node down and one full, no majority has a disk alarm, so nothing blocks the publishers.
func TestPublishesCannotUseUpAFollowersReserve(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := withReserves(t)
		ps, l := w.startWithQueue()
		follower, down := without(ps, l)[0], without(ps, l)[1]
		down.kill()
		w.disks[follower.id].fs.Limit(smallDisk)
		refused := publishUntilRefused(t, l, large)
		last := refused + 1
		for commitsWithin(t, l, large(last), time.Minute) {
			last++
		}
		if held := reserveBytes(t, follower); last == refused+1 || held < smallSegment/4 {
			t.Fatalf("%d publishes have left a reserve of %d bytes", last-refused, held)
		}
		ps[slices.Index(ps, down)] = w.start(down.id, three...)
		mustPropose(t, l, settle(1, last-1))
		expectRecovery(t, ps, l, follower, last+1, []uint64{last})
	})
}
