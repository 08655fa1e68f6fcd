package leader_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
)

// futureRig has a queue with a TTL of 1 s, whose first message was stored by a clock that was two hours ahead.
func futureRig(t *testing.T) *rig {
	r := newRig(t, leader.Config{})
	s := withDLX
	s.MessageTTL = limit(1000)
	r.configure(s)
	synctest.Wait()
	r.log.Clock = func() time.Time { return time.Now().Add(2 * time.Hour) }
	r.publish("1")
	synctest.Wait()
	r.log.Clock = nil
	return r
}

func TestAnEntryFromTheFutureDoesNotStopExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := futureRig(t)
		time.Sleep(900 * time.Millisecond)
		r.publish("2")
		want(t, "within the TTL", r.router.take())
		time.Sleep(200 * time.Millisecond)
		want(t, "after the first TTL", r.router.take(), "q1:1 expired")
		time.Sleep(time.Second)
		want(t, "after the second", r.router.take(), "q1:2 expired")
	})
}

func TestARequeuedEntryFromTheFutureExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := futureRig(t)
		at, o := r.attach("a")
		request(t, at, leader.Resumed{}, leader.Subscribe{Sub: 1, Queue: q1, Consumer: consumer(1)})
		want(t, "deliveries", o.take(), "1:subscribed <nil>", "1:1")
		time.Sleep(2 * time.Second)
		request(t, at, leader.Release{Sub: 1})
		want(t, "after the requeue", r.router.take(), "q1:1 expired")
	})
}
