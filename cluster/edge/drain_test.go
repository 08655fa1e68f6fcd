package edge

import (
	"errors"
	"fmt"
	"math/rand"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

func TestDrainsAndModificationsRoundTrip(t *testing.T) {
	for _, r := range []leader.Request{
		leader.Drain{Sub: 1, KeepCredit: true},
		leader.Settle{Sub: 1, Spans: []leader.Span{}, Modification: &leader.Modification{Annotations: []byte("a"), NotBefore: 2}},
	} {
		if got, _ := fromRequest(toRequest(r)); !reflect.DeepEqual(got, r) {
			t.Errorf("%+v became %+v", r, got)
		}
	}
	drained := leader.Drained{Sub: 1, Unused: 2, Ready: 3}
	if got, err := fromEvent(toEvent(4, drained)); err != nil || got != drained {
		t.Errorf("decoded %+v, %v", got, err)
	}
}

// Each round calls Modify on the only message, then Drain. Meanwhile, links break and leaders change with log entries in flight.
func TestDrainAndModifyRequestsAreAppliedOnceDespiteRandomFaults(t *testing.T) {
	for s := *seed; s < *seed+20; s++ {
		synctest.Test(t, func(t *testing.T) {
			rng, r := rand.New(rand.NewSource(s)), newConsumerRig(t)
			sub, h := r.subscribe(1)
			r.publish("m")
			wantBodies(t, "at first", h.take(), "m")
			var log *stepLog
			change := func() {
				r.stop()
				log = &stepLog{Log: r.log}
				r.leadOver(log)
			}
			change()
			for round := range uint32(10) {
				annotations, drained := fmt.Appendf(nil, "round %d", round), make(chan leader.Drained, 2)
				sub.Modify([]leader.Outcome{leader.Fail, leader.Requeue}[round%2], 1, leader.Modification{Annotations: annotations})
				sub.Credit(3, 0)
				sub.Drain(false, func(ev leader.Drained) { drained <- ev })
				for range 6 {
					[]func(){func() { log.apply() }, func() { log.answer() }, func() { r.breakLink() }, change}[rng.Intn(4)]()
					time.Sleep(time.Duration(rng.Intn(60)) * time.Millisecond)
				}
				for time.Sleep(time.Second); log.apply() || log.answer(); {
					time.Sleep(time.Second)
				}
				got := h.take()
				if len(got) != 1 || len(drained) != 1 {
					t.Fatalf("seed %d, round %d: %d deliveries and %d responses", s, round, len(got), len(drained))
				}
				d, ev := got[0], <-drained
				if ev.Unused != 2 || d.Returned != round+1 || d.Failed != round/2+1 || string(d.Message.Extensions.Annotations()) != string(annotations) {
					t.Fatalf("seed %d, round %d: %+v and %+v", s, round, d, ev)
				}
			}
		})
	}
}

func TestTheTimeOfRedeliverySurvivesALeaderChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newConsumerRig(t)
		sub, h := r.subscribe(9)
		r.publish("m")
		h.take()
		due := time.Now().Add(time.Minute)
		sub.Modify(leader.Requeue, 1, leader.Modification{NotBefore: due.UnixMilli()})
		must(t, sub.Settled(t.Context()))
		r.change()
		time.Sleep(time.Until(due) - time.Millisecond)
		wantBodies(t, "before its time", h.take())
		time.Sleep(time.Millisecond)
		wantBodies(t, "at its time", h.take(), "m*")
	})
}

func TestAwaitCapacity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newConsumerRig(t)
		r.edge.cfg.UnconfirmedBytes = 1500
		r.stop()
		to, m := []queue.ID{rigQueue}, queue.Message{Body: make([]byte, 1000), TTL: queue.NoTTL}
		for _, want := range []bool{true, false} { // the second publish exceeds the limit, but Admitted keeps it from blocking
			if r.edge.HasCapacity(to, &m) != want {
				t.Fatalf("HasCapacity is not %v", want)
			}
			must(t, r.edge.Publish(t.Context(), to, &m, confirm.Receipt{Admitted: true}))
		}
		if err := r.edge.AwaitCapacity(t.Context(), to, 1000, true); !errors.Is(err, ErrUnanswered) {
			t.Errorf("without a leader: %v", err)
		}
		r.lead()
		err := r.edge.AwaitCapacity(t.Context(), to, 1000, false)
		synctest.Wait()
		if err != nil || r.edge.sessionOf(rigQueue).unconfirmed.taken() != 0 {
			t.Errorf("with a leader: %v, and %d bytes are taken", err, r.edge.sessionOf(rigQueue).unconfirmed.taken())
		}
	})
}

// Lowering the credit while deliveries are in flight can make it negative. In a Resume request, a negative value means unlimited, so the
// edge must send the deficit separately.
func TestConsumerCreditStaysNegativeAfterAReconnectOrLeaderChange(t *testing.T) {
	for _, interrupt := range []func(*consumerRig){(*consumerRig).change, func(r *consumerRig) { r.breakLink() }} {
		synctest.Test(t, func(t *testing.T) {
			r := newConsumerRig(t)
			sub, h := r.subscribe(2)
			r.publish("1", "2", "3", "4")
			wantBodies(t, "within the credit", h.take(), "1", "2")
			sub.Credit(-2, 0)
			interrupt(r)
			time.Sleep(time.Second)
			wantBodies(t, "with negative credit", h.take())
			sub.Credit(3, 0)
			if got := h.take(); len(got) != 1 {
				t.Errorf("%d deliveries for a credit of 1", len(got))
			}
		})
	}
}

func TestPurgeCancelsAnInFlightDelayedRequeue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newConsumerRig(t)
		sub, h := r.subscribe(1)
		r.publish("purged")
		wantBodies(t, "at first", h.take(), "purged")
		r.stop()
		log := &stepLog{Log: r.log}
		r.leadOver(log)
		commit := func() {
			for time.Sleep(time.Second); log.answer() || log.apply(); {
				time.Sleep(time.Second)
			}
		}
		commit()
		sub.Modify(leader.Requeue, 1, leader.Modification{NotBefore: time.Now().Add(time.Hour).UnixMilli()})
		synctest.Wait()
		go func() {
			engine, _, _ := r.l.Engine(1)
			if n, err := engine.Purge(t.Context(), rigQueue); n != 1 || err != nil {
				t.Errorf("purged %d messages: %v", n, err)
			}
		}()
		commit()
		r.publish("ready")
		commit()
		counted := make(chan leader.Drained)
		sub.Drain(true, func(ev leader.Drained) { counted <- ev })
		if ev := <-counted; ev.Ready != 1 {
			t.Errorf("%d messages are ready, want 1", ev.Ready)
		}
	})
}
