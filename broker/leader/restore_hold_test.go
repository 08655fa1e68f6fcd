package leader_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

func TestScheduledMessagesAreHeldWhileARestoreMakesProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, queue.Settings{Name: "q"})
		b, err := queue.NewRestoreBuilder(queue.Restore{Queue: q1, Backup: 7})
		must(t, err)
		load := func(body string, due int64, last bool) {
			must(t, b.Add(new(plain(body)), queue.RestoreSpan{Due: due}))
			r.log.Propose(b.Seal(last), func(_ []queue.Result, err error) {
				if err != nil {
					t.Error(err)
				}
			})
			time.Sleep(leader.RestorePatience - time.Minute)
		}
		r.send(dueIn(time.Second, plain("live")))
		load("b", 2, false)
		r.changeLeader(resumes)
		time.Sleep(time.Minute)
		load("a", 1, false)
		want(t, "during the restore", r.listed())
		time.Sleep(2 * time.Minute)
		want(t, "after it has stopped", r.listed(), "a", "b", "live")
		load("d", 4, false)
		load("c", 3, true)
		want(t, "after it was resumed", r.listed(), "a", "b", "live", "c", "d")
	})
}
