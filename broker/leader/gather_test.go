package leader_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

func delayedSettle(seq uint64, outcome leader.Outcome) leader.Settle {
	return leader.Settle{Sub: 1, Queue: q1, Number: seq, Answer: outcome, Spans: seqs(seq, seq), MaxDelay: leader.GatherInterval}
}

// ackFirstOfTwo delivers two messages, and acknowledges the first with the longest delay.
func ackFirstOfTwo(r *rig) (*leader.Attachment, *recorder) {
	at, o := r.connect("a", subscription(1, consumer(2)))
	r.publish("1", "2")
	o.take()
	request(r.t, at, delayedSettle(1, leader.Ack))
	return at, o
}

func TestGatheringEnds(t *testing.T) {
	for name, end := range map[string]func(*rig, *leader.Attachment){
		"on request":           func(r *rig, at *leader.Attachment) { request(r.t, at, leader.Settle{Number: 1, Answer: leader.Ack}) },
		"with a requeue":       func(r *rig, at *leader.Attachment) { request(r.t, at, delayedSettle(2, leader.Requeue)) },
		"with another command": func(r *rig, _ *leader.Attachment) { r.configure(queue.Settings{Quorum: true}) },
		"before a transfer":    func(r *rig, _ *leader.Attachment) { must(r.t, r.engine.Resign(r.t.Context())) },
		"before a stop":        func(r *rig, _ *leader.Attachment) { must(r.t, r.engine.LowerMarks(r.t.Context())) },
	} {
		// Late in the interval, the entry is already waiting for a publish.
		for _, after := range []time.Duration{0, leader.GatherInterval - 1} {
			subtest(t, name+" after "+after.String(), func(t *testing.T) {
				r := newRig(t, leader.Config{})
				at, o := ackFirstOfTwo(r)
				time.Sleep(after)
				want(t, "before the commit", o.take())
				r.wantMessages(2)
				if c := r.counts(); c.Ready != 0 || c.Unacked != 2 {
					t.Errorf("counts before the commit: %+v", c)
				}
				began := time.Now()
				end(r, at)
				r.wantMessages(1)
				if took := time.Since(began); took > 0 {
					t.Errorf("the commit waited for %v", took)
				}
			})
		}
	}
}

func TestGatheredAcknowledgementIsCommittedByItsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, leader.Config{})
		_, o := ackFirstOfTwo(r)
		time.Sleep(leader.GatherInterval)
		want(t, "at the deadline", o.take(), "settled 1")
		r.wantMessages(1)
	})
}

func TestAcknowledgementsThatFreeSomethingAreNotGathered(t *testing.T) {
	for name, settings := range map[string]queue.Settings{
		"message groups": {GroupKey: queue.GroupByRoutingKey},
		"reject-publish": {MaxLength: limit(5), Overflow: queue.RejectPublish},
	} {
		subtest(t, name, func(t *testing.T) {
			r := newQueue(t, settings)
			ackFirstOfTwo(r)
			r.wantMessages(1)
		})
	}
}

// Older releases cannot decode an entry that has both a publish and settlements.
func TestAcknowledgementsShareAnEntryWithAPublishFromLevel4(t *testing.T) {
	for enabled, entries := range map[uint64]int{3: 2, 4: 1} {
		synctest.Test(t, func(t *testing.T) {
			log := &slowLog{}
			r := newRig(t, leader.Config{Log: log, Term: 1})
			r.log.Propose(queue.EncodeCommands(queue.Level{Level: enabled}), func(_ []queue.Result, err error) { must(t, err) })
			_, o := ackFirstOfTwo(r)
			time.Sleep(leader.GatherInterval - 1)
			log.hold(true)
			r.publish("3")
			want(t, "before the commit", o.take())
			if len(log.waiting) != entries {
				t.Errorf("level %d: %d entries, want %d", enabled, len(log.waiting), entries)
			}
			log.hold(false)
			want(t, "after the commit", o.take(), "settled 1")
			r.wantMessages(2)
		})
	}
}

func TestEndedEngineDoesNotCommitItsGatheredAcknowledgements(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, leader.Config{})
		ackFirstOfTwo(r)
		time.Sleep(leader.GatherInterval - 1)
		r.end()
		r.publish("3")
		r.wantMessages(3)
	})
}

// A stopping node's clients stay connected after LowerMarks, and its own edge cannot resend their acknowledgements.
func TestStoppingEngineDoesNotGather(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, leader.Config{})
		must(t, r.engine.LowerMarks(t.Context()))
		r.engine.CancelResign() // a failed leadership transfer does not cancel the stop
		ackFirstOfTwo(r)
		synctest.Wait()
		r.end()
		r.wantMessages(1)
	})
}

func TestUnusedOfferCommitsLaterAcknowledgementsToo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, leader.Config{})
		at, o := ackFirstOfTwo(r)
		time.Sleep(leader.GatherInterval * 3 / 4)
		request(t, at, delayedSettle(2, leader.Ack))
		time.Sleep(leader.GatherInterval / 4)
		want(t, "at the first deadline", o.take(), "settled 1", "settled 2")
	})
}

func TestDeletionDoesNotWaitForGatheredAcknowledgements(t *testing.T) {
	for name, outcome := range map[string]leader.Outcome{"ack": leader.Ack, "skip": leader.Skip} {
		settled := func(t *testing.T) *rig {
			r := newQueue(t, withDLX)
			at, o := r.connect("a", subscription(1, consumer(1)))
			r.publish("1")
			o.take()
			request(t, at, delayedSettle(1, outcome))
			r.wantMessages(1)
			return r
		}
		subtest(t, "if-empty after "+name, func(t *testing.T) {
			r, began := settled(t), time.Now()
			_, err := r.engine.Seal(t.Context(), q1, false, true)
			must(t, err)
			if took := time.Since(began); took > 0 {
				t.Errorf("Seal waited for %v", took)
			}
		})
		subtest(t, "removal after "+name, func(t *testing.T) {
			r := settled(t)
			must(t, r.engine.Forget(t.Context(), q1))
			r.log.Locked(func(s *queue.State) {
				if s.Queue(q1) != nil {
					t.Error("the queue's removal was deferred")
				}
			})
		})
	}
}
