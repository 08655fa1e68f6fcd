package leader_test

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

// withUnreadable runs a test in which messages with the body "cold" cannot be read for a minute. The rig fails if the engine stops.
func withUnreadable(t *testing.T, test func(r *rig, log *coldLog)) {
	for _, failure := range []error{leader.ErrAwaitsRepair, errors.New("too many open files")} {
		synctest.Test(t, func(t *testing.T) {
			log := &coldLog{repairedAt: time.Now().Add(time.Minute), failure: failure}
			test(newRig(t, leader.Config{Log: log}), log)
		})
	}
}

func TestAnUnreadableDeadLetterHoldsBackOnlyItsQueue(t *testing.T) {
	withUnreadable(t, func(r *rig, _ *coldLog) {
		other := overflowingAt(0)
		r.configure(other)
		other.VHost, other.Name = "other", "q2"
		must(r.t, r.engine.Configure(r.t.Context(), q1+1, other))
		r.publish("before", "cold", "after")
		time.Sleep(30 * time.Second)
		r.publish("later")
		r.sendTo(q1+1, plain("neighbor"))
		want(r.t, "before the repair", r.router.take(), "q1:before maxlen", "q2:neighbor maxlen")
		time.Sleep(time.Minute)
		want(r.t, "after the repair", r.router.take(), "q1:cold maxlen", "q1:after maxlen", "q1:later maxlen")
		r.wantDeadLetters(0)
	})
}

func TestAnUnreadableScheduledMessageHoldsBackOnlyItsQueue(t *testing.T) {
	withUnreadable(t, func(r *rig, _ *coldLog) {
		must(r.t, r.engine.Configure(r.t.Context(), q1+1, queue.Settings{VHost: "other", Name: "q2"}))
		r.send(dueIn(time.Second, plain("before")), dueIn(time.Second, plain("cold")), dueIn(2*time.Second, plain("after")))
		r.sendTo(q1+1, dueIn(time.Second, plain("neighbor")), dueIn(10*time.Second, plain("later")))
		_, out := r.connect("a", subscription(1, consumer(9)), leader.Subscribe{Sub: 2, Queue: q1 + 1, Consumer: consumer(9)})
		time.Sleep(30 * time.Second)
		got := strings.Join(out.take(), " ")
		if !strings.Contains(got, "1:before") || !strings.HasSuffix(got, "2:later") || strings.Contains(got, "after") {
			r.t.Errorf("before the repair: %s", got)
		}
		time.Sleep(time.Minute)
		want(r.t, "after the repair", out.take(), "1:cold", "1:after")
	})
}

func TestAByteLimitNeedsNoReadableMessage(t *testing.T) {
	withUnreadable(t, func(r *rig, _ *coldLog) {
		r.configure(queue.Settings{MaxLengthBytes: limit(10)})
		r.publish("cold", "a", "bb", "ccccccc")
		want(r.t, "within the limit", r.listed(), "a", "bb", "ccccccc")
		r.state(func(q *queue.Queue) {
			if q.Bytes() != 10 {
				r.t.Errorf("the queue has %d bytes", q.Bytes())
			}
		})
	})
}

func TestAnUnreadablePreparedPartStaysPrepared(t *testing.T) {
	withUnreadable(t, func(r *rig, _ *coldLog) {
		var b queue.Builder
		b.Add([]queue.ID{q1}, new(plain("cold")))
		id := queue.TxID{Coordinator: queue.Session{Incarnation: 9, Epoch: 1}, Number: 1}
		prepare := queue.Tx{Step: queue.TxPrepare, ID: id, Peers: []queue.TxTarget{{Group: 2}}}
		_, err := r.engine.Transact(r.t.Context(), leader.TxRequest{Command: prepare, Messages: b.SealCarried()})
		must(r.t, err)
		finish := leader.TxRequest{Command: queue.Tx{Step: queue.TxFinish, ID: id}}
		if result, err := r.engine.Transact(r.t.Context(), finish); err == nil {
			r.t.Errorf("the unreadable part has finished with %+v", result)
		}
		r.publish("other")
		time.Sleep(time.Minute)
		_, err = r.engine.Transact(r.t.Context(), finish)
		must(r.t, err)
		want(r.t, "after the repair", r.listed(), "other", "cold")
	})
}

// The held message could have any key, so nothing is delivered until it is readable or settled.
func TestMessageGroupsWaitForTheKeyOfAHeldMessage(t *testing.T) {
	for _, settled := range []bool{false, true} {
		withUnreadable(t, func(r *rig, log *coldLog) {
			g, repairedAt := &groupRig{rig: r}, log.repairedAt
			log.repairedAt = time.Time{}
			g.at, g.out = g.attach("a")
			g.publishKeyed("cold c2 a1")
			g.consume(1, 1)
			g.expect("without groups", "1:cold")
			log.repairedAt = repairedAt
			g.configure(queue.Settings{GroupKey: queue.GroupByRoutingKey})
			g.consume(2, 9)
			time.Sleep(30 * time.Second)
			want(r.t, "before the repair", g.deliveries())
			if settled {
				g.answer(1, leader.Ack, 1)
				want(r.t, "after the acknowledgement", g.deliveries(), "2:c2", "2:a1")
				return
			}
			time.Sleep(time.Minute)
			g.expect("after the repair", "2:a1")
		})
	}
}

func TestAnUnreadableDeadLetterKeepsItsPlaceInARetryQueue(t *testing.T) {
	withUnreadable(t, func(r *rig, log *coldLog) {
		repairedAt, full := log.repairedAt, time.Now().Add(30*time.Second)
		log.repairedAt = time.Time{}
		var stored []string
		r.router.decide = func(d leader.Dead) error {
			if d.Avoid(9) || time.Now().Before(full) {
				return &leader.Full{Target: 9}
			}
			stored = append(stored, string(d.Message.Body))
			return nil
		}
		r.configure(overflowingAt(0))
		r.publish("cold", "after")
		synctest.Wait()
		log.repairedAt = repairedAt
		r.counts() // orders that write before the engine's next read
		time.Sleep(2 * time.Minute)
		r.router.take()
		want(r.t, "after the repair", stored, "cold", "after")
	})
}

func TestAnUnreadableMessageHoldsBackOnlyItsQueueWithEveryDispatcher(t *testing.T) {
	for name, c := range map[string]struct {
		settings queue.Settings
		consumer leader.Consumer
	}{
		"plain":          {consumer: consumer(9)},
		"priorities":     {queue.Settings{MaxPriority: 5}, consumer(9)},
		"fair keys":      {fairByRoutingKey, consumer(9)},
		"message groups": {queue.Settings{GroupKey: queue.GroupByRoutingKey}, consumer(9)},
		"filter":         {consumer: leader.Consumer{Messages: 9, Bytes: 1 << 20, Filter: "color IS NULL"}},
		"browser":        {consumer: leader.Consumer{Messages: 9, Bytes: 1 << 20, Browse: true, Start: from(leader.FromFirst)}},
		"stream":         {queue.Settings{Stream: true}, reader(9, from(leader.FromFirst))},
	} {
		t.Run(name, func(t *testing.T) {
			withUnreadable(t, func(r *rig, _ *coldLog) {
				r.configure(c.settings)
				must(r.t, r.engine.Configure(r.t.Context(), q1+1, queue.Settings{VHost: "other", Name: "q2"}))
				r.publish("before", "cold", "after")
				_, out := r.connect("a", subscription(1, c.consumer))
				_, other := r.connect("b", leader.Subscribe{Sub: 1, Queue: q1 + 1, Consumer: consumer(9)})
				time.Sleep(30 * time.Second)
				r.sendTo(q1+1, plain("neighbor"))
				want(r.t, "the other queue", other.take(), "1:subscribed <nil>", "1:neighbor")
				want(r.t, "before the repair", out.take(), "1:subscribed <nil>", "1:before")
				time.Sleep(time.Minute)
				want(r.t, "after the repair", out.take(), "1:cold", "1:after")
			})
		})
	}
}
