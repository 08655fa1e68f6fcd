package admission

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/stats"
)

// simulate runs a test in virtual time, waits for the goroutines in clients, and checks that the window is then empty.
func simulate(t *testing.T, test func(t *testing.T, w *Window, clients *sync.WaitGroup)) {
	synctest.Test(t, func(t *testing.T) {
		w := NewWindow(func(context.Context) error { return nil }, new(stats.Admission))
		var clients sync.WaitGroup
		test(t, w, &clients)
		clients.Wait()
		if w.used != 0 || w.running != 0 || len(w.lines) != 0 || len(w.waiting) != 0 || w.stats.Waiting.Load() != 0 {
			t.Errorf("the window is not empty: %+v", w)
		}
	})
}

func work(ctx context.Context, w *Window, vhost string, d time.Duration) error {
	ticket, err := w.Enter(ctx, vhost, 1)
	if err == nil {
		time.Sleep(d)
		ticket.Leave()
	}
	return err
}

// If the line always served its oldest request first, hardly any request would complete in time once clients began to time out.
func TestImpatientClientsAreServedAtTenTimesTheCapacity(t *testing.T) {
	simulate(t, func(t *testing.T, w *Window, clients *sync.WaitGroup) {
		const seconds, patience, perSecond = 12, 2 * time.Second, MinSlots
		var inTime atomic.Int64
		for i := range seconds * 10 * perSecond {
			time.Sleep(time.Second / (10 * perSecond))
			clients.Go(func() {
				began := time.Now()
				gone := func() bool { return time.Since(began) > patience }
				err := work(DropIf(t.Context(), gone), w, "/", time.Second)
				if err == nil && !gone() && i >= seconds*10*perSecond/2 {
					inTime.Add(1)
				}
			})
		}
		if waiting := w.stats.Waiting.Load(); waiting > 4*10*perSecond {
			t.Errorf("%d requests are in line, so those of departed clients are not removed", waiting)
		}
		clients.Wait()
		if got, want := inTime.Load(), int64(seconds/2*perSecond*8/10); got < want {
			t.Errorf("%d requests of the second half completed in time, want %d", got, want)
		}
	})
}

func TestAVirtualHostDoesNotWaitForTheSlowRequestsOfAnother(t *testing.T) {
	simulate(t, func(t *testing.T, w *Window, clients *sync.WaitGroup) {
		for range MaxSlots {
			clients.Go(func() { work(t.Context(), w, "busy", 5*time.Second) })
		}
		synctest.Wait()
		began := time.Now()
		for range 10 {
			clients.Go(func() {
				if err := work(t.Context(), w, "quiet", time.Millisecond); err != nil || time.Since(began) > 10*time.Millisecond {
					t.Errorf("got %v after %v", err, time.Since(began))
				}
			})
		}
	})
}

func TestAllWaitingRequestsFailTogetherWithoutAMajority(t *testing.T) {
	simulate(t, func(t *testing.T, w *Window, clients *sync.WaitGroup) {
		offline, began := errors.New("offline"), time.Now()
		w.current = func(context.Context) error {
			time.Sleep(time.Second)
			return offline
		}
		first, _ := w.Enter(t.Context(), "/", MaxSlots)
		for range MaxSlots {
			clients.Go(func() {
				if err := work(t.Context(), w, "/", 0); !errors.Is(err, offline) || time.Since(began) != time.Second {
					t.Errorf("got %v after %v", err, time.Since(began))
				}
			})
		}
		synctest.Wait()
		ctx := first.Context(t.Context())
		before := Admitted(ctx)
		first.Leave()
		if !before || Admitted(ctx) {
			t.Error("a context must count as admitted exactly until Leave")
		}
	})
}

func TestCancellationsLeakNoSlots(t *testing.T) {
	simulate(t, func(t *testing.T, w *Window, clients *sync.WaitGroup) {
		rng := rand.New(rand.NewPCG(1, 0))
		for range 1000 {
			// Whole seconds make cancellations coincide with admissions.
			vhost, timeout := string(rune('a'+rng.IntN(50))), time.Duration(rng.IntN(10))*time.Second
			clients.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), timeout)
				defer cancel()
				work(ctx, w, vhost, time.Second)
			})
		}
	})
}

func TestStuckRequestsLoseTheirSlots(t *testing.T) {
	simulate(t, func(t *testing.T, w *Window, clients *sync.WaitGroup) {
		for range w.slots {
			clients.Go(func() { work(t.Context(), w, "/", time.Minute) })
		}
		synctest.Wait()
		began := time.Now()
		if err := work(t.Context(), w, "/", 0); err != nil || time.Since(began) != maxHold {
			t.Errorf("got %v after %v", err, time.Since(began))
		}
	})
}
