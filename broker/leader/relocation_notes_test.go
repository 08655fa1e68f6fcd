package leader_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

const notesLevel = 7

func newQueueWithNotes(t *testing.T, s queue.Settings) *rig {
	r := newQueue(t, s)
	r.commit(queue.Level{Level: notesLevel})
	return r
}

// returnHeld lets the held queue arrive at a new leader, whose edge resumes with the given requests.
func (r *rig) returnHeld(number uint64, rs ...leader.Request) *recorder {
	r.end()
	resumed := make(chan struct{})
	r.start(awaitingEdge(resumed))
	r.commit(queue.Relocate{Queue: q1, Number: number, Step: queue.Arrive})
	at, o := r.attach("a")
	request(r.t, at, append(rs, leader.Resumed{})...)
	synctest.Wait()
	_, err := r.engine.StatsOf(r.t.Context(), []queue.ID{q1}) // statistics must not judge any message before the notes are read
	must(r.t, err)
	close(resumed)
	synctest.Wait()
	return o
}

func TestAMoveKeepsRetryDelays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueueWithNotes(t, retrying(queue.RetryAll))
		r.publish("1", "2", "3")
		at, _ := r.connect("a", subscription(1, consumer(3)))
		synctest.Wait()
		request(t, at, settle(1, 1, leader.Requeue, 1, 1))
		time.Sleep(600 * time.Millisecond)
		request(t, at, settle(1, 2, leader.Requeue, 2, 2))
		time.Sleep(600 * time.Millisecond)
		must(t, r.engine.Hold(t.Context(), q1, 1))
		r.returnHeld(1, leader.Resume{Sub: 1, Queue: q1, Consumer: consumer(0), Held: seqs(3, 3)})
		must(t, r.engine.Hold(t.Context(), q1, 2))
		o := r.returnHeld(2, leader.Resume{Sub: 1, Queue: q1, Consumer: consumer(9), Held: seqs(3, 3)})
		want(t, "the message whose delay had ended", o.take(), "1:1*")
		time.Sleep(399 * time.Millisecond)
		want(t, "during the rest of the delay", o.take())
		time.Sleep(time.Millisecond)
		want(t, "after the delay", o.take(), "1:2*")
	})
}

func TestARequeueJustBeforeTheHoldKeepsItsDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &holdDelayingLog{}
		r := newRig(t, leader.Config{Log: log})
		r.configure(retrying(queue.RetryAll))
		r.commit(queue.Level{Level: notesLevel})
		r.publish("1")
		r.connect("a", subscription(1, consumer(1)))
		time.Sleep(time.Minute)
		held := make(chan error, 1)
		go func() { held <- r.engine.Hold(t.Context(), q1, 1) }()
		synctest.Wait()
		r.commit(queue.Requeue{Queue: q1, Ranges: []queue.Range{{First: 1, Last: 1}}})
		log.resume()
		must(t, <-held)
		o := r.returnHeld(1, leader.Resume{Sub: 1, Queue: q1, Consumer: consumer(9)})
		time.Sleep(999 * time.Millisecond)
		want(t, "during the delay", o.take())
		time.Sleep(time.Millisecond)
		want(t, "after the delay", o.take(), "1:1*")
	})
}

func TestAMoveExpiresNoMessageUnderAWaitingConsumer(t *testing.T) {
	for credit, deliveries := range [][]string{nil, {"1:1"}} {
		synctest.Test(t, func(t *testing.T) {
			log := &holdDelayingLog{}
			r := newRig(t, leader.Config{Log: log})
			r.configure(queue.Settings{MessageTTL: limit(0)})
			r.commit(queue.Level{Level: notesLevel})
			held := make(chan error, 1)
			go func() { held <- r.engine.Hold(t.Context(), q1, 1) }()
			synctest.Wait()
			var b queue.Builder
			b.Add([]queue.ID{q1}, new(plain("1")))
			r.log.Propose(b.Seal(r.session, 1), func(_ []queue.Result, err error) { must(t, err) })
			log.resume()
			must(t, <-held)
			time.Sleep(4 * time.Second)
			o := r.returnHeld(1, leader.Resume{Sub: 1, Queue: q1, Consumer: consumer(credit)})
			want(t, "after the move", o.take(), deliveries...)
			r.wantMessages(uint64(credit))
		})
	}
}

// Target 8 stores every message, slowly. Target 9 is full, and target 7 does not respond.
func TestAMoveRepeatsNoConfirmedDeadLetter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueueWithNotes(t, overflowingAt(0))
		stored, repaired := make(map[string]int), false
		r.router.later = func(d leader.Dead, done func(error)) { // called with the router's lock held
			if !slices.Contains(d.Safe, 8) {
				stored[string(d.Message.Body)]++
			}
			var result error = &leader.Full{Target: 9, Safe: []queue.ID{8}, Err: errors.New("full")}
			if repaired {
				result = nil
			} else if d.Message.Body[0] == 's' {
				result = &leader.Silent{Targets: []queue.ID{7}, Safe: []queue.ID{8}}
			}
			time.AfterFunc(700*time.Millisecond, func() { done(result) })
		}
		list := make([]string, 1000)
		for i := range list {
			list[i] = fmt.Sprintf("%c%d", "ffs"[i%3], i)
		}
		r.publish(list...)
		for number := range uint64(3) {
			time.Sleep(time.Second / time.Duration(1+9*number)) // later moves find messages that have not been sent since the first
			must(t, r.engine.Hold(t.Context(), q1, number+1))
			r.returnHeld(number + 1)
		}
		must(t, r.engine.Hold(t.Context(), q1, 4))
		r.router.retryAfter(func() { repaired = true })
		r.returnHeld(4)
		time.Sleep(time.Minute)
		r.wantDeadLetters(0)
		for _, body := range list {
			if stored[body] != 1 {
				t.Fatalf("target 8 has got %s %d times", body, stored[body])
			}
		}
	})
}

// The notes have no retry delays, and say that target 8 has dead letter 1. A second part may follow.
func TestMalformedNotesMarkNoDeadLetterAsConfirmed(t *testing.T) {
	const valid = "\x00\x00\x00" + "\x01\x08\x01\x01\x00"
	for name, rest := range map[string]string{
		"valid": "", "truncated": "\x01\x09\x01", "an endless range": "\x01\x09\x01\x01\xfe\xff\xff\xff\xff\xff\xff\xff\xff\x01",
	} {
		subtest(t, name, func(t *testing.T) {
			r := newQueueWithNotes(t, overflowingAt(0))
			r.router.later = func(leader.Dead, func(error)) {}
			r.publish("1")
			synctest.Wait()
			r.commit(queue.Relocate{Queue: q1, Number: 1, Step: queue.Hold, Notes: valid + rest})
			safe := make(chan []queue.ID, 1)
			r.router.retryAfter(func() { r.router.later = func(d leader.Dead, _ func(error)) { safe <- d.Safe } })
			r.returnHeld(1)
			if got := <-safe; slices.Contains(got, 8) != (rest == "") {
				t.Errorf("the dead letter skips the targets %v", got)
			}
		})
	}
}

// awaitingEdge returns the configuration of a leader that waits for edge a until resumed is closed.
func awaitingEdge(resumed chan struct{}) leader.Config {
	return leader.Config{
		Edges:    func() []leader.EdgeID { return []leader.EdgeID{{Node: "a", Epoch: 1}} },
		Announce: func(context.Context, leader.EdgeID) (bool, error) { return true, nil },
		Resuming: func(context.Context, leader.EdgeID, queue.ID, uint64) (bool, error) {
			<-resumed
			return false, nil
		},
	}
}

func TestAPauseOfDeadLettersIsLiftedWhileATargetIsSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueueWithNotes(t, overflowingAt(0))
		sent := make(chan func(error), 9)
		r.router.later = func(_ leader.Dead, done func(error)) { sent <- done }
		ctx, resume := context.WithCancel(t.Context())
		expect := func(unanswered int, targets ...queue.ID) {
			t.Helper()
			time.Sleep(time.Minute)
			awaited, err := r.engine.PauseDeadLetters(ctx, q1)
			must(t, err)
			if synctest.Wait(); !slices.Equal(awaited, targets) || len(sent) != unanswered {
				t.Fatalf("the pause awaits %v with %d new messages, want %v with %d", awaited, len(sent), targets, unanswered)
			}
		}
		r.publish("1")
		first := <-sent
		expect(0, 0)
		r.publish("2")
		expect(0, 0)
		first(&leader.Silent{Targets: []queue.ID{7}})
		expect(1, 7)
		(<-sent)(nil)
		expect(0, 7)
		first(nil)
		expect(0)
		r.publish("3")
		expect(0)
		resume()
		if synctest.Wait(); len(sent) != 1 {
			t.Errorf("after the pause, %d messages were sent, want 1", len(sent))
		}
	})
}
