package leader_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

// got reports whether the edge has received ev since the last take.
func (o *recorder) got(ev leader.Event) bool {
	synctest.Wait()
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.ContainsFunc(o.events, func(other leader.Event) bool {
		_, list := other.(leader.Deliveries)
		return !list && other == ev
	})
}

func TestPongReportsTheRaftLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &slowLog{}
		r := newRig(t, leader.Config{Log: log})
		at, o := r.attach("a")
		request(t, at, leader.Ping{})
		if !o.got(leader.Pong{Leased: true}) {
			t.Error("no pong from a leader with a lease")
		}
		log.leased(never)
		request(t, at, leader.Ping{})
		if !o.got(leader.Pong{}) {
			t.Error("a leader without a lease did not say so")
		}
	})
}

func TestSilentEdgeIsEvicted(t *testing.T) {
	for name, silence := range map[string]func(*rig, *leader.Attachment){
		"its stream stays open":         func(*rig, *leader.Attachment) {},
		"its stream broke":              func(_ *rig, at *leader.Attachment) { at.Detach() },
		"it reattached and went silent": func(r *rig, _ *leader.Attachment) { r.attach("a") },
	} {
		subtest(t, name, func(t *testing.T) {
			r := newQueue(t, queue.Settings{SingleActive: true})
			at, _ := r.connect("a", subscription(1, consumer(3)))
			bt, b := r.attach("b") // never pings, like an older version
			request(t, bt, leader.Resumed{}, subscription(2, consumer(3)))
			r.publish("1")
			for range 30 {
				time.Sleep(leader.PingInterval)
				request(t, at, leader.Ping{})
			}
			silence(r, at)
			time.Sleep(2 * leader.LeaseDuration)
			want(t, "while a pings, and for a while after", b.take(), "2:subscribed <nil>, waits")
			time.Sleep(1100 * time.Millisecond)
			want(t, "after 4.6 s", b.take(), "2:active true", "2:1*")

			at, a := r.attach("a")
			request(t, at, leader.Resume{Sub: 1, Queue: q1, Consumer: consumer(2), Held: seqs(1, 1), Active: true}, leader.Resumed{})
			want(t, "a returns", a.take(), "1:active false")
		})
	}
}

// A pause of a few seconds must not delete an auto-delete queue and its messages.
func TestEvictedConsumersStayRegisteredForAWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, leader.Config{})
		at, a := r.attach("a")
		request(t, at, leader.Ping{}, leader.Resumed{}, subscription(1, consumer(3)))
		time.Sleep(5 * time.Second)
		if !a.got(leader.Evicted{}) {
			t.Fatal("the edge was not evicted")
		}
		a.take()
		request(t, at, leader.Ping{})
		r.publish("1")
		if a.got(leader.Pong{Leased: true}) || len(a.take()) > 0 {
			t.Error("an evicted edge is still served")
		}
		at.Detach()
		time.Sleep(8 * time.Second)
		if unused := r.unused.list(); len(unused) > 0 {
			t.Error("the queue is unused after 13 s")
		}
		time.Sleep(2 * time.Second)
		if unused := r.unused.list(); len(unused) != 1 {
			t.Error("the queue is still in use after 15 s")
		}
	})
}

func TestHowLongATakeoverWaits(t *testing.T) {
	unreachable := errors.New("timeout")
	for name, c := range map[string]struct {
		announce  error
		stable    bool
		exitAfter time.Duration
		want      time.Duration
	}{
		"for a node that is down, until its lease has expired": {unreachable, true, time.Hour, leader.LeaseDuration},
		"while the network recovers, for the grace period":     {unreachable, false, time.Hour, 5 * time.Second},
		"for a node that has responded, for the grace period":  {nil, true, time.Hour, 5 * time.Second},
		"for a node that responds and exits, until it exits":   {nil, true, time.Second, time.Second},
	} {
		subtest(t, name, func(t *testing.T) {
			r := newRig(t, leader.Config{})
			r.publish("1")
			synctest.Wait()
			r.end()
			began := time.Now()
			r.start(leader.Config{
				Edges:         func() []leader.EdgeID { return []leader.EdgeID{{Node: "a", Epoch: 1}} },
				Announce:      func(context.Context, leader.EdgeID) (bool, error) { return true, c.announce },
				NetworkStable: func() bool { return c.stable },
				EdgeGone:      func(leader.EdgeID) bool { return time.Since(began) >= c.exitAfter },
			})
			_, b := r.connect("b", subscription(7, consumer(10)))
			time.Sleep(c.want - time.Millisecond)
			want(t, "before", b.take(), "7:subscribed <nil>")
			time.Sleep(100 * time.Millisecond)
			want(t, "after", b.take(), "7:1")
		})
	}
}

func TestNewLeaderDoesNotWaitForTheOldProcessOfARestartedNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, leader.Config{})
		r.publish("1")
		r.changeLeader(resumes, "a")
		o := &recorder{}
		at, err := r.engine.Attach(leader.EdgeID{Node: "a", Epoch: 2}, o)
		must(t, err)
		request(t, at, leader.Resumed{}, subscription(1, consumer(1)))
		want(t, "at once", o.take(), "1:subscribed <nil>", "1:1")
	})
}

// An attach request from an abandoned connection can arrive late, and replace the attachment that the edge is using. The edge must learn
// of that, or its consumers wait forever.
func TestReplacedAttachmentIsEvicted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, leader.Config{})
		at, current := r.connect("a", subscription(1, consumer(3)))
		late, _ := r.attach("a")
		late.Detach()
		request(t, at, leader.Ping{})
		if !current.got(leader.Evicted{}) {
			t.Error("the edge was not told to attach again")
		}
	})
}
