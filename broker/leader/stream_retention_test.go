package leader_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

// archive commits the group's next segment, which ends at last.
func (r *rig) archive(number, last uint64) {
	batch := queue.EncodeCommands(queue.CloseSegment{Queue: q1, Last: last}, queue.CommitSegment{Queue: q1, Number: number})
	r.log.Propose(batch, func(answers []queue.Result, err error) {
		if err != nil || answers[1].Status != queue.Applied {
			r.t.Errorf("segment %d: %+v, %v", number, answers, err)
		}
	})
	synctest.Wait()
}

// publishTens publishes n messages of 10 bytes, each in its own log entry.
func (r *rig) publishTens(n int) {
	for range n {
		r.publish("0123456789")
	}
	synctest.Wait()
}

func (r *rig) wantFirst(when string, want uint64) {
	r.t.Helper()
	synctest.Wait()
	r.state(func(q *queue.Queue) {
		if q.First() != want {
			r.t.Errorf("%s, the stream starts at %d, want %d", when, q.First(), want)
		}
	})
}

func TestRetentionBySizeKeepsAFileThatReachesIntoTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newStream(t, queue.Settings{MaxLengthBytes: limit(50), SegmentBytes: limit(20)})
		r.publishTens(6) // the leader has now cached messages 1 and 2 as the oldest part
		r.archive(1, 4)
		r.publishTens(2)
		r.wantFirst("with 40 bytes after the file", 1)
		r.publishTens(1)
		r.wantFirst("with 50 bytes after the file", 5)
		r.publishTens(2)
		r.wantFirst("with 70 bytes in the log", 7)
	})
}

func TestRetentionByAgeWaitsForAFilesNewestMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newStream(t, queue.Settings{MaxAge: limit(60_000), SegmentBytes: limit(20)})
		r.publishTens(3)
		time.Sleep(30 * time.Second)
		r.publishTens(2)
		r.archive(1, 4)
		time.Sleep(59 * time.Second)
		r.wantFirst("after 3 of the file's 4 messages have expired", 1)
		time.Sleep(2 * time.Second)
		r.wantFirst("after all of them have expired", 5)
	})
}
