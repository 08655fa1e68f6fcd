package edge

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

// While a queue has no leader, a publish times out if it can be nacked. Republishing that message creates no duplicate. Other messages keep
// waiting (compatibility row Q7).
func TestQ7PublishesTimeOutWithoutALeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := newSlowRig(t)
		r.stop()
		o := &confirmRecorder{results: make(map[uint64]error)}
		tag := uint64(0)
		publish := func(mayFail ...bool) {
			for _, may := range mayFail {
				m := queue.Message{Body: fmt.Appendf(nil, "%d", tag), RoutingKey: "k", TTL: queue.NoTTL}
				must(t, r.edge.Publish(t.Context(), []queue.ID{rigQueue}, &m, confirm.Receipt{Confirms: o, Tag: tag, MayFail: may}))
				tag++
			}
		}
		failed := ErrUnanswered.Error()
		publish(true, false, true, true, false)
		time.Sleep(20 * time.Second)
		publish(true, false)
		time.Sleep(9 * time.Second)
		wantOutcomes(t, "before it is time", o, "", "", "", "", "", "", "")
		time.Sleep(2 * time.Second)
		wantOutcomes(t, "after half a minute", o, failed, "", failed, failed, "", failed, "")
		publish(true)
		time.Sleep(time.Second)
		r.stop = r.l.lead(r.log, leader.Config{})
		time.Sleep(time.Second)
		wantOutcomes(t, "once there is a leader", o, failed, "ack", failed, failed, "ack", failed, "ack", "ack")
		if got, want := r.stored(), []string{"1", "4", "6", "7"}; !slices.Equal(got, want) {
			t.Errorf("the queue has %q, want %q", got, want)
		}
		s, err := r.edge.session(Target{Group: 1})
		if err != nil {
			t.Fatal(err)
		}
		if n := s.unconfirmed.taken(); n != 0 {
			t.Errorf("%d bytes are still taken", n)
		}
	})
}

// A blocked publish times out even if the session is full of messages that never time out (those without MayFail).
func TestQ7BlockedPublishesTimeOutWithoutALeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := newSlowRig(t)
		r.stop()
		s, err := r.edge.session(Target{Group: 1})
		if err != nil {
			t.Fatal(err)
		}
		s.unconfirmed.limit = 1000
		o := &confirmRecorder{results: make(map[uint64]error)}
		for tag, may := range []bool{false, true, true} {
			m := queue.Message{Body: make([]byte, 900), TTL: queue.NoTTL}
			began := time.Now()
			must(t, r.edge.Publish(t.Context(), []queue.ID{rigQueue}, &m, confirm.Receipt{Confirms: o, Tag: uint64(tag), MayFail: may}))
			if took := time.Since(began); may && took != 30*time.Second {
				t.Errorf("message %d waited %v", tag, took)
			}
		}
		wantOutcomes(t, "with the budget exhausted", o, "", ErrUnanswered.Error(), ErrUnanswered.Error())
		r.stop = r.l.lead(r.log, leader.Config{})
		time.Sleep(time.Second)
		wantOutcomes(t, "once there is a leader", o, "ack", ErrUnanswered.Error(), ErrUnanswered.Error())
	})
}

// silentLog can store proposals without responding. It simulates a leader that fails between the append and the response.
type silentLog struct {
	*slowLog
	mu      sync.Mutex
	on      bool
	waiting []func([]queue.Result, error)
}

func (l *silentLog) Propose(batch []byte, done func([]queue.Result, error)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.on {
		l.waiting = append(l.waiting, done)
		done = func([]queue.Result, error) {}
	}
	l.slowLog.Propose(batch, done)
}

// part(true) starts withholding responses. part(false) fails the withheld responses, as if the leader were lost.
func (l *silentLog) part(on bool) {
	l.mu.Lock()
	waiting := l.waiting
	l.on, l.waiting = on, nil
	l.mu.Unlock()
	for _, done := range waiting {
		done(nil, leader.ErrNotLeading)
	}
}

// If the leader fails after a message was sent, the publish times out, but the message is still enqueued exactly once. There is no timeout
// while a leader is connected.
func TestQ7InFlightPublishesTimeOutAfterLeaderLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, slow := newSlowRig(t)
		r.stop()
		log := &silentLog{slowLog: slow}
		r.stop = r.l.lead(log, leader.Config{})
		log.part(true)
		o := &confirmRecorder{results: make(map[uint64]error)}
		m := queue.Message{Body: []byte("m"), TTL: queue.NoTTL}
		must(t, r.edge.Publish(t.Context(), []queue.ID{rigQueue}, &m, confirm.Receipt{Confirms: o, MayFail: true}))
		time.Sleep(time.Minute)
		wantOutcomes(t, "while the leader is connected", o, "")
		r.l.set(nil)
		log.part(false)
		r.stop()
		time.Sleep(25 * time.Second)
		wantOutcomes(t, "right after it is gone", o, "")
		time.Sleep(10 * time.Second)
		wantOutcomes(t, "after half a minute", o, ErrUnanswered.Error())
		r.stop = r.l.lead(log, leader.Config{})
		time.Sleep(time.Second)
		if got := r.stored(); !slices.Equal(got, []string{"m"}) {
			t.Errorf("the queue has %q", got)
		}
		wantOutcomes(t, "once there is a leader", o, ErrUnanswered.Error())
	})
}

// A connected leader may take longer than the publish timeout to respond. Blocked publishers are still admitted in
// order.
func TestBlockedPublishersStayInOrderWithASlowLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, slow := newSlowRig(t)
		r.stop()
		log := &silentLog{slowLog: slow}
		r.stop = r.l.lead(log, leader.Config{})
		log.part(true)
		s, err := r.edge.session(Target{Group: 1})
		if err != nil {
			t.Fatal(err)
		}
		s.unconfirmed.limit = 1000
		o := &confirmRecorder{results: make(map[uint64]error)}
		var publishers sync.WaitGroup
		for tag := range uint64(3) {
			publishers.Go(func() {
				m := queue.Message{Body: fmt.Appendf(nil, "%900d", tag), TTL: queue.NoTTL}
				if err := r.edge.Publish(t.Context(), []queue.ID{rigQueue}, &m, confirm.Receipt{Confirms: o, Tag: tag, MayFail: true}); err != nil {
					t.Error(err)
				}
			})
			time.Sleep(20 * time.Second)
		}
		log.part(false)
		publishers.Wait()
		time.Sleep(time.Second)
		wantOutcomes(t, "once the leader answers", o, "ack", "ack", "ack")
		var got []string
		for _, body := range r.stored() {
			got = append(got, strings.TrimSpace(body))
		}
		if want := []string{"0", "1", "2"}; !slices.Equal(got, want) {
			t.Errorf("the queue has %q, want %q", got, want)
		}
	})
}

// stored returns the bodies in the queue.
func (r *consumerRig) stored() (list []string) {
	for next := uint64(0); ; {
		var it queue.Item
		var ok bool
		r.log.Locked(func(s *queue.State) { it, ok = s.Queue(rigQueue).After(next) })
		if !ok {
			return list
		}
		next = it.Seq
		m, _, err := r.log.Message(it.Ref)
		if err != nil {
			r.t.Fatal(err)
		}
		list = append(list, string(m.Body))
	}
}
