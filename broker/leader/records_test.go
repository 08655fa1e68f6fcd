package leader_test

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/budget"
)

func TestRecordsOfUnackedMessagesStayWithinTheBudget(t *testing.T) {
	for name, end := range map[string]func(*rig, *leader.Attachment){
		"release":       func(r *rig, at *leader.Attachment) { request(r.t, at, leader.Release{Sub: 1}) },
		"eviction":      func(r *rig, at *leader.Attachment) { request(r.t, at, leader.Ping{}) },
		"leader change": func(r *rig, _ *leader.Attachment) { r.changeLeader(resumes) },
		"deletion": func(r *rig, _ *leader.Attachment) {
			r.log.Propose(queue.EncodeCommands(queue.Forget{Queue: q1}), func(_ []queue.Result, err error) { must(r.t, err) })
		},
	} {
		subtest(t, name, func(t *testing.T) {
			memory := budget.New(1 << 20)
			hog := memory.Account(budget.Unacked, "/")
			hog.Charge(1 << 20)
			r := newRig(t, leader.Config{Memory: memory})
			at, o := r.connect("a", subscription(1, consumer(-1)))
			expect := func(when string, events int) {
				t.Helper()
				if got := len(o.take()); got != events {
					t.Fatalf("%s: %d events, want %d", when, got, events)
				}
			}
			expect("on an empty queue", 1)
			r.publish(make([]string, 200)...)
			expect("without memory", budget.FreeRecords)
			request(t, at, leader.Settle{Sub: 1, Queue: q1, Number: 1, Answer: leader.Ack, Spans: seqs(1, 5)})
			expect("after acknowledgements", 5+1)
			hog.Close()
			expect("with free memory", 200-5-budget.FreeRecords)
			end(r, at)
			time.Sleep(5 * time.Second)
			if left := memory.Status().Uses[budget.Unacked]; left.Bytes != 0 || left.Waiting != 0 {
				t.Errorf("left in the budget: %+v", left)
			}
		})
	}
}
