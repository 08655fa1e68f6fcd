package edge

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/inflight"
)

// Settled waits until earlier settlements are committed, even across a leader change.
func TestCallerCanWaitForSettlementsToCommitAcrossALeaderChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newConsumerRig(t)
		s, h := r.subscribe(5)
		if err := s.Settled(t.Context()); err != nil {
			t.Fatalf("with nothing to wait for: %v", err)
		}
		r.publish("1", "2")
		got := h.take()
		r.stop()
		s.Settle(leader.Ack, one(got[0].Seq))
		short, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := s.Settled(short); !errors.Is(err, leader.ErrUnavailable) {
			t.Fatalf("without a leader: %v", err)
		}
		done := make(chan error, 1)
		go func() { done <- s.Settled(t.Context()) }()
		r.lead()
		if err := <-done; err != nil {
			t.Fatalf("at the next leader: %v", err)
		}
		r.log.Locked(func(st *queue.State) {
			if n := st.Queue(rigQueue).Messages(); n != 1 {
				t.Errorf("%d messages once the answer is settled", n)
			}
		})
		r.stop()
		s.Settle(leader.Ack, one(got[1].Seq))
		go func() { done <- s.Settled(t.Context()) }()
		synctest.Wait()
		r.lead()
		if engine, _, ok := r.l.Engine(1); ok {
			if err := engine.Forget(t.Context(), rigQueue); err != nil {
				t.Error(err)
			}
		}
		if err := <-done; err != nil {
			t.Fatalf("the queue is gone: %v", err)
		}
	})
}

// The leader releases the holder of a basic.get message before the acknowledgement is committed.
func TestGatheredAcknowledgementOfAGetSurvivesAReconnect(t *testing.T) {
	for _, reconnect := range []func(*consumerRig){(*consumerRig).change, func(r *consumerRig) { r.breakLink() }} {
		synctest.Test(t, func(t *testing.T) {
			r := newConsumerRig(t)
			r.publish("1")
			synctest.Wait()
			got, held, err := r.edge.Fetch(t.Context(), rigQueue, inflight.Get{})
			must(t, err)
			_, other := r.subscribe(1)
			held.Settle(leader.Ack, one(got.Delivery.Seq))
			synctest.Wait()
			reconnect(r)
			must(t, held.Settled(t.Context()))
			wantBodies(t, "another consumer", other.take())
			if c, err := r.edge.Counts(t.Context(), rigQueue); err != nil || c.Ready+c.Unacked != 0 {
				t.Errorf("Counts = %+v, %v", c, err)
			}
		})
	}
}
