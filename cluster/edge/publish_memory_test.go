package edge

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/overdraft"
	"github.com/warrenmq/warren/internal/budget"
)

func TestUnconfirmedBatchesStayWithinTheMemoryBudget(t *testing.T) {
	const limit = 4 << 20
	for _, size := range []int{10_000, 1 << 20} {
		for _, mayFail := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				r, _ := newSlowRig(t)
				r.stop()
				r.edge.publishing = newPublishMemory(budget.New(limit))
				ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
				defer cancel()
				m := queue.Message{Body: make([]byte, size), TTL: queue.NoTTL}
				for err := error(nil); err == nil; {
					err = r.edge.Publish(ctx, []queue.ID{rigQueue}, &m, confirm.Receipt{MayFail: mayFail})
				}
				if held := r.edge.publishing.gate.Held(); held < limit/4 || held > limit {
					t.Errorf("messages of %d bytes hold %d bytes without a leader", size, held)
				}
				time.Sleep(time.Minute)
				r.stop = r.l.lead(r.log, leader.Config{})
				time.Sleep(5 * time.Second)
				if held := r.edge.publishing.gate.Held(); held != 0 {
					t.Errorf("messages of %d bytes still hold %d bytes after their outcomes", size, held)
				}
			})
		}
	}
}

func TestLargePublishesTakeTurnsWhenTheMemoryBudgetIsUsedUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newPublishMemory(budget.New(1 << 20))
		m.charge(1 << 20)
		reserve := func(wantWait time.Duration) reservation {
			began := time.Now()
			r, err := m.reserve(t.Context(), 1<<20)
			if waited := time.Since(began); err != nil || waited != wantWait {
				t.Errorf("waited %v with error %v, want %v", waited, err, wantWait)
			}
			return r
		}
		first := reserve(0)
		time.AfterFunc(time.Second, func() { m.release(first) })
		reserve(time.Second) // this batch is never committed
		m.release(reserve(overdraft.TurnTimeout))
	})
}

func TestAGroupWithoutALeaderDoesNotKeepTheTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := newSlowRig(t)
		r.stop()
		r.edge.publishing = newPublishMemory(budget.New(1))
		m := queue.Message{Body: make([]byte, scarceBytes), TTL: queue.NoTTL}
		if err := r.edge.Publish(t.Context(), []queue.ID{rigQueue}, &m, confirm.Receipt{}); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		_, err := r.edge.publishing.reserve(t.Context(), 1<<20)
		if err != nil || time.Since(began) > time.Second {
			t.Errorf("the next message waited %v, with the error %v", time.Since(began), err)
		}
		r.stop = r.l.lead(r.log, leader.Config{})
	})
}

func TestSmallMessagesPassLargeOnesThatWaitForMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := newSlowRig(t)
		r.edge.publishing = newPublishMemory(budget.New(1))
		publish := func(size int) {
			m := queue.Message{Body: make([]byte, size), TTL: queue.NoTTL}
			if err := r.edge.Publish(t.Context(), []queue.ID{rigQueue}, &m, confirm.Receipt{}); err != nil {
				t.Error(err)
			}
		}
		publish(1)
		time.Sleep(time.Second)
		unconfirmed := &r.edge.sessionOf(rigQueue).unconfirmed
		unconfirmed.limit = 1 << 20
		turn, err := r.edge.publishing.reserve(t.Context(), 1<<20)
		if err != nil {
			t.Fatal(err)
		}
		var large sync.WaitGroup
		for range 3 {
			large.Go(func() { publish(1 << 20) })
		}
		synctest.Wait()
		began := time.Now()
		publish(1)
		if waited := time.Since(began); waited > 0 {
			t.Errorf("a small message waited %v", waited)
		}
		time.Sleep(time.Second)
		if taken := unconfirmed.taken(); taken < 1<<20 || taken >= 2<<20 {
			t.Errorf("the session has admitted %d bytes, want one large message", taken)
		}
		r.edge.publishing.release(turn)
		large.Wait()
		time.Sleep(5 * time.Second)
		if taken := unconfirmed.taken(); taken != 0 {
			t.Errorf("%d bytes are still unconfirmed", taken)
		}
	})
}
