package leader_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/transient"
)

var withDLX = queue.Settings{DeadLetters: true, DeadLetterExchange: "dlx"}

// A message expires on time at any position in the queue, even without consumers.
func TestMessagesExpireAtAnyPosition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, withDLX)
		r.send(plain("1"), withTTL("2", 5*time.Second), withTTL("3", time.Second), plain("4"), withTTL("5", 3*time.Second))
		time.Sleep(900 * time.Millisecond)
		want(t, "before the first deadline", r.router.take())
		time.Sleep(200 * time.Millisecond)
		want(t, "after it", r.router.take(), "q1:3 expired")
		time.Sleep(2 * time.Second)
		want(t, "after the second", r.router.take(), "q1:5 expired")
		time.Sleep(2 * time.Second)
		want(t, "after the last", r.router.take(), "q1:2 expired")
		if c := r.counts(); c.Ready != 2 || c.DeadLetters != 0 || c.Unacked != 0 {
			t.Fatalf("Counts = %+v", c)
		}
	})
}

func TestQueueTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := withDLX
		s.MessageTTL = limit(1000)
		r := newQueue(t, s)
		r.send(plain("1"), withTTL("2", 200*time.Millisecond), withTTL("3", time.Hour))
		time.Sleep(300 * time.Millisecond)
		r.publish("4")
		want(t, "its own TTL is shorter", r.router.take(), "q1:2 expired")
		time.Sleep(800 * time.Millisecond)
		want(t, "the queue's", r.router.take(), "q1:1 expired", "q1:3 expired")
		time.Sleep(300 * time.Millisecond)
		want(t, "the last", r.router.take(), "q1:4 expired")
		r.wantMessages(0)
	})
}

// A changed TTL applies to the existing messages.
func TestQueueTTLChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, withDLX)
		r.send(plain("1"), withTTL("2", time.Hour))
		time.Sleep(2 * time.Second)
		s := withDLX
		s.MessageTTL = limit(3000)
		r.configure(s)
		r.publish("3")
		want(t, "not yet", r.router.take())
		s.MessageTTL = limit(1000)
		r.configure(s)
		want(t, "shorter: at once", r.router.take(), "q1:1 expired", "q1:2 expired")
		s.MessageTTL = queue.Limit{}
		r.configure(s)
		r.send(withTTL("4", 2*time.Second))
		time.Sleep(1500 * time.Millisecond)
		want(t, "none: 3 stays", r.router.take())
		time.Sleep(time.Second)
		want(t, "a per-message TTL still applies", r.router.take(), "q1:4 expired")
		r.wantMessages(1)
	})
}

// A message with a TTL of 0 reaches only a consumer that is already waiting.
func TestTTLZero(t *testing.T) {
	for name, s := range map[string]queue.Settings{"of the message": {}, "of the queue": {MessageTTL: limit(0)}} {
		subtest(t, name, func(t *testing.T) {
			r := newQueue(t, s)
			at, o := r.connect("a")
			r.send(withTTL("1", 0))
			request(t, at, leader.Get{Sub: 9, Queue: q1}, subscription(1, consumer(1)))
			want(t, "no consumer waited for 1", o.take(), "9:got false  left 0", "1:subscribed <nil>")
			r.send(withTTL("2", 0), withTTL("3", 0))
			want(t, "one credit", o.take(), "1:2")
			request(t, at, leader.Credit{Sub: 1, Messages: 1})
			want(t, "3 has expired", o.take())
			if c := r.counts(); c.Ready != 0 || c.Unacked != 1 {
				t.Fatalf("Counts = %+v", c)
			}
			r.send(withTTL("4", 0))
			want(t, "4 is in time", o.take(), "1:4")
			request(t, at, leader.Credit{Sub: 1, Messages: 2}, settle(1, 1, leader.Requeue, 2, 2), settle(1, 2, leader.Unseen, 4, 4))
			want(t, "requeued messages expire", o.take(), "settled 2")
			r.wantMessages(0)
		})
	}
}

// A message does not expire while its delivery briefly waits for a Mark to commit or for the leader's lease.
func TestExpiryWaitsBrieflyForTheLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &slowLog{}
		r := newRig(t, leader.Config{Log: log})
		_, o := r.connect("a", subscription(1, consumer(10)))
		o.take()
		log.leased(never)
		r.send(withTTL("1", 0))
		time.Sleep(500 * time.Millisecond)
		want(t, "no lease", o.take())
		log.leased(nil)
		time.Sleep(100 * time.Millisecond)
		want(t, "a lease", o.take(), "1:1")
		log.leased(never)
		r.send(withTTL("2", 0))
		time.Sleep(3 * time.Second)
		if n := r.messages(); n != 1 {
			t.Fatalf("%d messages: 1 is held, and 2 has waited long enough", n)
		}
		log.leased(nil)
		time.Sleep(time.Second)
		want(t, "it has expired", o.take())
	})
}

func TestExpiryWaitsBrieflyForALeaseThatEndsJustBeforeSending(t *testing.T) {
	for name, s := range map[string]queue.Settings{"TTL of the message": {}, "TTL of the queue": {MessageTTL: limit(0)}} {
		subtest(t, name, func(t *testing.T) {
			log := &slowLog{}
			r := newRig(t, leader.Config{Log: log})
			r.configure(s)
			_, o := r.connect("a", subscription(1, consumer(10)))
			want(t, "subscribed", o.take(), "1:subscribed <nil>")
			r.publish("1") // commits a mark that covers the later messages
			want(t, "with a lease", o.take(), "1:1")
			sendDuringLapse := func(body string, lapse time.Duration) {
				asked := 0
				log.leased(func() bool { asked++; return asked == 1 })
				r.send(withTTL(body, 0))
				time.Sleep(lapse)
				want(t, "no lease", o.take())
				log.leased(nil)
				time.Sleep(100 * time.Millisecond)
			}
			sendDuringLapse("2", 500*time.Millisecond)
			want(t, "after a short lapse", o.take(), "1:2")
			sendDuringLapse("3", 3*time.Second)
			want(t, "after a long lapse", o.take())
			r.wantMessages(2)
		})
	}
}

// An unacknowledged message does not expire until it is requeued.
func TestUnackedMessagesExpireWhenRequeued(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := withDLX
		s.MessageTTL = limit(10_000)
		r := newQueue(t, s)
		at, o := r.connect("a", subscription(1, consumer(4)))
		r.send(withTTL("1", time.Second), plain("2"), plain("3"), withTTL("4", time.Second))
		want(t, "all", o.take(), "1:subscribed <nil>", "1:1", "1:2", "1:3", "1:4")
		time.Sleep(5 * time.Second)
		request(t, at, settle(1, 1, leader.Requeue, 1, 2), settle(1, 2, leader.Ack, 4, 4))
		want(t, "1 came back too late", r.router.take(), "q1:1 expired")
		time.Sleep(10 * time.Second)
		want(t, "2 expires after its requeue", r.router.take(), "q1:2 expired")
		request(t, at, leader.Release{Sub: 1})
		want(t, "3 was held for long", r.router.take(), "q1:3 expired")
		r.wantMessages(0)
	})
}

// A new leader expires overdue messages before it delivers any.
func TestExpiryContinuesAfterATakeover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, withDLX)
		r.send(withTTL("1", time.Second), withTTL("2", 10*time.Second), plain("3"))
		want(t, "in time", r.router.take())
		r.end()
		time.Sleep(2 * time.Second)
		r.start(leader.Config{})
		_, o := r.connect("a", subscription(1, consumer(1)))
		want(t, "2 is the first that is left", o.take(), "1:subscribed <nil>", "1:2")
		want(t, "1 has expired", r.router.take(), "q1:1 expired")
		r.changeLeader(resumes, "a")
		at, _ := r.attach("a")
		request(t, at, leader.Resume{Sub: 1, Queue: q1, Cancelled: true, Held: seqs(2, 2)}, leader.Resumed{})
		time.Sleep(10 * time.Second)
		want(t, "2 is held", r.router.take())
		request(t, at, leader.Release{Sub: 1})
		want(t, "2 comes back", r.router.take(), "q1:2 expired")
	})
}

// The expired backlog is too large for one scan step.
func TestABacklogExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := queue.Settings{MessageTTL: limit(1000)}
		r := newQueue(t, s)
		const batches, each = 40, 1000
		for i := range batches {
			list := make([]queue.Message, each)
			for j := range list {
				list[j] = plain(fmt.Sprint(i, j))
				if j%3 == 0 {
					list[j].TTL = time.Duration(j) * time.Millisecond
				}
			}
			r.send(list...)
		}
		if c := r.counts(); c.Ready != batches*(each-1) { // one message per batch has a TTL of 0 and has already expired
			t.Fatalf("Counts = %+v", c)
		}
		time.Sleep(1100 * time.Millisecond)
		r.wantMessages(0)
	})
}

// If a publish reaches the group before Configure, the queue exists without settings. No message may expire in that state, because it would
// be dropped even if the settings call for dead-lettering.
func TestNothingExpiresBeforeTheQueueIsConfigured(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &rig{t: t, session: queue.Session{Incarnation: 1, Epoch: 1}}
		r.log = transient.NewLog(1<<30, func(touched []queue.ID) { r.engine.Applied(touched) })
		r.start(leader.Config{})
		defer func() { r.end() }()
		r.send(withTTL("delayed", 10*time.Millisecond), withTTL("read", 10*time.Millisecond))
		time.Sleep(5 * time.Second)
		want(t, "not configured", r.router.take())
		r.wantMessages(2)
		at, o := r.connect("a", leader.Get{Sub: 1, Queue: q1})
		want(t, "basic.get expires nothing", o.take(), "1:got true delayed left 1")
		request(t, at, settle(1, 1, leader.Requeue, 1, 1))
		synctest.Wait()
		r.configure(queue.Settings{Delays: "x"})
		want(t, "configured", r.router.take(), "q1:delayed expired", "q1:read expired")
	})
}

// futureRig returns a rig whose queue has a 1 s TTL and a first message timestamped two hours in the future.
func futureRig(t *testing.T) *rig {
	s := withDLX
	s.MessageTTL = limit(1000)
	r := newQueue(t, s)
	synctest.Wait()
	r.log.Clock = func() time.Time { return time.Now().Add(2 * time.Hour) }
	r.publish("1")
	synctest.Wait()
	r.log.Clock = nil
	return r
}

func TestFutureEnqueueTimeDoesNotBlockExpiry(t *testing.T) {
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

func TestRequeuedMessageWithFutureEnqueueTimeExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := futureRig(t)
		at, o := r.connect("a", subscription(1, consumer(1)))
		want(t, "deliveries", o.take(), "1:subscribed <nil>", "1:1")
		time.Sleep(2 * time.Second)
		request(t, at, leader.Release{Sub: 1})
		want(t, "after the requeue", r.router.take(), "q1:1 expired")
	})
}
