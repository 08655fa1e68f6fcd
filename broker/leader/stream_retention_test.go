package leader_test

import (
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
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

func TestRetentionLogsEachStoredOffsetThatItPassesOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		r := newRig(t, leader.Config{Logger: slog.New(slog.NewTextHandler(&log, nil))})
		r.configure(queue.Settings{Stream: true, MaxLengthBytes: limit(20), SegmentBytes: limit(10)})
		store := func(name string, offset uint64) {
			c := queue.StoreOffsets{Queue: q1, Offsets: []queue.NamedValue{{Name: name, Value: offset}}}
			r.log.Propose(queue.EncodeCommands(c), func([]queue.Result, error) {})
		}
		store("offline", 0)
		store("reading", 0)
		r.publishTens(6)
		store("reading", 5) // soon enough to prevent a warning
		time.Sleep(time.Minute)
		r.publishTens(2)
		time.Sleep(time.Minute)
		r.wantFirst("in the end", 7)
		if got := log.String(); strings.Count(got, "WARN") != 1 || !strings.Contains(got, "stream=q1 name=offline offset=0 messages=3") {
			t.Errorf("the log is:\n%s", got)
		}
		for i := range 12 {
			store(strconv.Itoa(i), 7)
		}
		r.publishTens(3)
		time.Sleep(time.Minute)
		synctest.Wait()
		if got := log.String(); strings.Count(got, "WARN") != 12 || !strings.Contains(got, "names=3") {
			t.Errorf("with 13 more overtaken names, the log is:\n%s", got)
		}
	})
}
