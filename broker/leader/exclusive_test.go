package leader_test

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
)

func TestExclusiveConsumer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, leader.Config{})
		at, o := r.attach("a")
		x := consumer(1)
		x.Exclusive = true
		request(t, at, leader.Resumed{},
			subscription(1, x),
			subscription(2, consumer(1)),
			leader.Cancel{Sub: 1},
			subscription(3, consumer(1)),
			subscription(4, x))
		want(t, "exclusive", o.take(), "1:subscribed <nil>", "2:subscribed queue in exclusive use", "1:cancelled <nil>",
			"3:subscribed <nil>", "4:subscribed queue in exclusive use")
	})
}

// Only an exclusive or single active consumer stops the queue while it closes, and only until it has no messages or its edge is gone.
func TestClosingConsumerDelaysOnlyItsSuccessor(t *testing.T) {
	for _, c := range []struct {
		name               string
		exclusive, closing bool
		before, after      []string
	}{
		{"closing exclusive consumer", true, true, nil, []string{"2:1*", "2:2"}},
		{"canceled exclusive consumer", true, false, []string{"2:2"}, []string{"2:1*"}},
		{"closing competing consumer", false, true, []string{"2:2"}, []string{"2:1*"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t, leader.Config{})
				x := consumer(1)
				x.Exclusive = c.exclusive
				old, _ := r.connect("a", subscription(1, x))
				r.publish("1", "2")
				synctest.Wait()
				request(t, old, leader.Cancel{Sub: 1, Closing: c.closing})

				_, o := r.connect("b", subscription(2, consumer(10)))
				want(t, "before the requeue", o.take(), append([]string{"2:subscribed <nil>"}, c.before...)...)
				old.Detach()
				time.Sleep(10 * time.Second)
				want(t, "after the edge has gone", o.take(), c.after...)
			})
		})
	}
}

// A new leader does not know all consumers until every edge has resumed. During this time, an exclusive consumer must still block other
// consumers (but not basic.get), and a delete with if-unused must still fail.
func TestTakeoverKeepsExclusiveConsumers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, leader.Config{})
		r.publish("1", "2")
		r.changeLeader(resumes, "a")
		x := consumer(5)
		x.Exclusive = true
		_, b := r.connect("b",
			subscription(1, x),
			subscription(2, consumer(5)),
			subscription(3, x), leader.Release{Sub: 3},
			leader.Get{Sub: 4, Queue: q1})
		want(t, "before a has resumed", b.take(), "2:subscribed <nil>")
		sealed := make(chan error, 1)
		go func() {
			_, err := r.engine.Seal(t.Context(), q1, true, false)
			sealed <- err
		}()
		synctest.Wait()
		at, a := r.attach("a")
		request(t, at, leader.Resume{Sub: 7, Queue: q1, Consumer: x}, leader.Resumed{})
		got := b.take()
		want(t, "b", got[:1], "2:cancelled queue in exclusive use")
		for _, ev := range []string{"1:subscribed queue in exclusive use", "4:got true 1 left 1"} {
			if !slices.Contains(got, ev) {
				t.Errorf("b got %q, want %q among them", got, ev)
			}
		}
		want(t, "a keeps the queue", a.take(), "7:2")
		if err := <-sealed; !errors.Is(err, leader.ErrInUse) {
			t.Errorf("Seal(if-unused): %v", err)
		}
	})
}

// An exclusive consumer is canceled if its edge returns after another consumer has subscribed.
func TestExclusiveConsumerIsCanceledIfItResumesAfterAnotherSubscribes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, leader.Config{})
		x := consumer(5)
		x.Exclusive = true
		at, _ := r.connect("a", subscription(1, x))
		synctest.Wait()
		at.Detach()
		time.Sleep(6 * time.Second)
		_, b := r.connect("b", subscription(2, x))
		want(t, "after the grace period", b.take(), "2:subscribed <nil>")
		at, a := r.attach("a")
		request(t, at, leader.Resume{Sub: 1, Queue: q1, Consumer: x}, leader.Resumed{})
		want(t, "the late consumer", a.take(), "1:cancelled queue in exclusive use")
		r.publish("1")
		want(t, "the new consumer", b.take(), "2:1")
	})
}
