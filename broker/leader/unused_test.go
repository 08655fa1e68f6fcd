package leader_test

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

func (r *rig) wantExpired(what string, n int) {
	r.t.Helper()
	synctest.Wait()
	if len(r.expired.list()) != n {
		r.t.Fatalf("%s: reported %d times, want %d", what, len(r.expired.list()), n)
	}
}

func TestUnusedQueueExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, queue.Settings{Expires: limit(10_000)})
		at, o := r.connect("a")
		uses := map[string]func(){
			"a declare": func() { r.counts() },
			"a get":     func() { request(t, at, leader.Get{Sub: 9, Queue: q1, NoAck: true}) },
			"a consumer": func() {
				request(t, at, subscription(1, consumer(1)), leader.Release{Sub: 1})
			},
			"a setting": func() {
				r.configure(queue.Settings{Expires: limit(9_900)})
				r.configure(queue.Settings{Expires: limit(10_000)})
			},
		}
		for name, use := range uses {
			time.Sleep(9 * time.Second)
			use()
			o.take()
			r.wantExpired(name, 0)
		}
		request(t, at, subscription(1, consumer(1)))
		time.Sleep(time.Minute)
		r.wantExpired("while there is a consumer", 0)
		request(t, at, leader.Cancel{Sub: 1})
		time.Sleep(5 * time.Second)
		if _, err := r.engine.Observe(t.Context(), q1); err != nil { // does not mark the queue as used
			t.Fatal(err)
		}
		time.Sleep(4900 * time.Millisecond)
		r.wantExpired("just in time", 0)
		time.Sleep(200 * time.Millisecond)
		r.wantExpired("unused", 1)
		time.Sleep(5 * time.Second)
		r.wantExpired("and still there", 2)
		r.counts()
		time.Sleep(9 * time.Second)
		r.wantExpired("used again", 2)
		time.Sleep(2 * time.Second)
		r.wantExpired("and unused again", 3)
	})
}

func TestRedeclaringAQuorumQueueResetsItsExpiryTimer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, queue.Settings{Quorum: true, Expires: limit(10_000)})
		time.Sleep(9 * time.Second)
		r.counts()
		time.Sleep(1100 * time.Millisecond)
		r.wantExpired("declared again", 0)
		time.Sleep(9 * time.Second)
		r.wantExpired("unused since", 1)
	})
}

func TestDeclareCancelsAPendingQueueExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, queue.Settings{Expires: limit(10_000)})
		time.Sleep(10100 * time.Millisecond)
		r.wantExpired("unused", 1)
		r.counts()
		if err := r.engine.SealExpired(t.Context(), q1); !errors.Is(err, leader.ErrInUse) {
			t.Errorf("SealExpired after a declare: %v, want ErrInUse", err)
		}
	})
}

// A queue is sealed when its deletion begins. Its definition may be removed much later, even after a leader change.
func TestExpiredQueueCannotBeRedeclaredWhileItIsBeingDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, queue.Settings{Expires: limit(10_000)})
		time.Sleep(10100 * time.Millisecond)
		must(t, r.engine.SealExpired(t.Context(), q1))
		refused := func(when string) {
			t.Helper()
			if _, err := r.engine.Counts(t.Context(), q1); !errors.Is(err, leader.ErrDeleting) {
				t.Errorf("Counts %s: %v, want ErrDeleting", when, err)
			}
		}
		time.Sleep(4 * time.Second)
		refused("4 s after the seal")
		r.changeLeader(resumes)
		refused("at the next leader")
		must(t, r.engine.Unseal(t.Context(), q1))
		r.counts()
	})
}

// A leader without a Raft lease may already have been replaced. The new leader would miss the queue.declare and expire the queue.
func TestRedeclaringAQueueWithXExpiresFailsIfTheLeaderHasNoLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &slowLog{}
		r := newRig(t, leader.Config{Log: log})
		r.configure(queue.Settings{Expires: limit(10_000)})
		log.leased(func() bool { return false })
		if _, err := r.engine.Counts(t.Context(), q1); !errors.Is(err, leader.ErrUnavailable) {
			t.Errorf("Counts: %v, want ErrUnavailable", err)
		}
	})
}

// After a forced election, the old leader accepts declares until its Raft lease ends, and the new leader does not see them.
func TestTheExpiryPeriodStartsWhenTheLeaderHasItsLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &slowLog{}
		log.leased(never)
		r := newRig(t, leader.Config{Log: log})
		r.configure(queue.Settings{Expires: limit(200)})
		time.Sleep(500 * time.Millisecond)
		if err := r.engine.SealExpired(t.Context(), q1); !errors.Is(err, leader.ErrInUse) {
			t.Errorf("SealExpired before the lease: %v, want ErrInUse", err)
		}
		r.wantExpired("before the lease", 0)
		log.leased(nil)
		time.Sleep(190 * time.Millisecond)
		r.wantExpired("within the period", 0)
		time.Sleep(100 * time.Millisecond)
		r.wantExpired("unused", 1)
	})
}

// A new leader cannot know when a queue was last used, so it restarts the expiry period.
func TestUnusedQueueExpiresAfterATakeover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, queue.Settings{Expires: limit(10_000)})
		time.Sleep(9 * time.Second)
		r.changeLeader(resumes)
		time.Sleep(9 * time.Second)
		r.wantExpired("in time", 0)
		time.Sleep(2 * time.Second)
		r.wantExpired("unused", 1)
	})
}

// The loss of the last consumer is reported even if it coincides with a leader change.
func TestUnusedQueueIsReportedAfterATakeover(t *testing.T) {
	ends := map[string]func(*rig){
		"cancelled on the way": func(r *rig) {
			at, _ := r.attach("a")
			request(r.t, at, leader.Resume{Sub: 1, Queue: q1, Cancelled: true, Held: seqs(1, 1)}, leader.Resumed{})
		},
		"ended in the takeover": func(r *rig) {
			at, _ := r.attach("a")
			request(r.t, at, leader.Resume{Sub: 1, Queue: q1, Consumer: consumer(1)}, leader.Release{Sub: 1}, leader.Resumed{})
		},
		"its edge ended in the takeover": func(r *rig) {
			at, _ := r.attach("a")
			request(r.t, at, leader.Resume{Sub: 1, Queue: q1, Consumer: consumer(1)}, leader.Resumed{})
			at.Detach()
		},
	}
	for name, end := range ends {
		subtest(t, name, func(t *testing.T) {
			r := newRig(t, leader.Config{})
			r.publish("1")
			r.connect("a", leader.Get{Sub: 1, Queue: q1})
			r.changeLeader(resumes, "a", "b")
			end(r)
			synctest.Wait()
			if len(r.unused.list()) > 0 {
				t.Fatalf("unused: %v, and b has not resumed", r.unused.list())
			}
			r.connect("b")
			time.Sleep(6 * time.Second)
			synctest.Wait()
			if fmt.Sprint(r.unused.list()) != "[1]" {
				t.Fatalf("unused: %v", r.unused.list())
			}
		})
	}
}

// A basic.get does not count as a consumer, and a consumer on another edge keeps the queue in use.
func TestQueuesInUseAreNotReportedAsUnused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, leader.Config{})
		r.publish("1")
		r.connect("a", leader.Get{Sub: 1, Queue: q1})
		r.changeLeader(resumes, "a", "b")
		at, _ := r.attach("a")
		request(t, at, leader.Resume{Sub: 1, Queue: q1, Cancelled: true, Get: true, Held: seqs(1, 1)}, leader.Resumed{})
		r.connect("b")
		synctest.Wait()
		if len(r.unused.list()) > 0 {
			t.Fatalf("unused: %v after a get", r.unused.list())
		}
		r.changeLeader(resumes, "a", "b")
		at, _ = r.attach("a")
		request(t, at, leader.Resume{Sub: 1, Queue: q1, Cancelled: true}, leader.Resumed{})
		bt, _ := r.attach("b")
		request(t, bt, leader.Resume{Sub: 1, Queue: q1, Consumer: consumer(1)}, leader.Resumed{})
		synctest.Wait()
		if len(r.unused.list()) > 0 {
			t.Fatalf("unused: %v beside a consumer", r.unused.list())
		}
	})
}

// The number of consumers is unknown until all edges have resumed.
func TestNewLeaderReportsQueueCountsOnlyAfterAllEdgesResume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := delivering(t, queue.Settings{}, 1, "1", "2")
		r.changeLeader(resumes, "a")
		got := make(chan leader.Counts, 1)
		go func() { got <- r.counts() }()
		synctest.Wait()
		select {
		case c := <-got:
			t.Fatalf("Counts = %+v before the takeover is over", c)
		default:
		}
		at, _ := r.attach("a")
		request(t, at, leader.Resume{Sub: 1, Queue: q1, Consumer: consumer(0), Held: seqs(1, 1)}, leader.Resumed{})
		if c := <-got; c.Ready != 1 || c.Unacked != 1 || c.Consumers != 1 || c.Active != 1 {
			t.Fatalf("Counts = %+v", c)
		}
	})
}
