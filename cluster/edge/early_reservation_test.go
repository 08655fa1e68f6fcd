package edge

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/budget"
)

// pauseCounter is a confirm.Clock that counts its calls.
type pauseCounter struct{ pauses, resumes int }

func (c *pauseCounter) Pause()  { c.pauses++ }
func (c *pauseCounter) Resume() { c.resumes++ }

func TestAPublishTakesOverOrReplacesItsEarlyReservation(t *testing.T) {
	t.Run("receipt", func(t *testing.T) { testEarlyReservation(t, false) })
	t.Run("deprecated context", func(t *testing.T) { testEarlyReservation(t, true) })
}

func testEarlyReservation(t *testing.T, inContext bool) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := newSlowRig(t)
		r.edge.publishing = newPublishMemory(budget.New(1))
		to := []queue.ID{rigQueue}
		for key, wantPauses := range map[string]int{"": 0, "a key that changes the size": 1} {
			m := queue.Message{Body: make([]byte, scarceBytes), TTL: queue.NoTTL}
			early := r.edge.NewReservation(to, &m)
			acquired := early.TryAcquire()
			err := early.Acquire(t.Context())
			if acquired || err != nil {
				t.Fatalf("TryAcquire returned %v, and Acquire %v", acquired, err)
			}
			m.RoutingKey = key
			clock, began := new(pauseCounter), time.Now()
			wait := confirm.Wait{Clock: clock}
			ctx, receipt := wait.Context(t.Context()), confirm.Receipt{Admitted: true, Memory: early.(confirm.Transferable).Memory()}
			if inContext {
				ctx, receipt.Memory = early.(*earlyReservation).Context(ctx), nil
			}
			err = r.edge.Publish(ctx, to, &m, receipt)
			early.Release()
			if err != nil || time.Since(began) != 0 || *clock != (pauseCounter{wantPauses, wantPauses}) {
				t.Errorf("key %q: Publish returned %v after %v, with %+v", key, err, time.Since(began), *clock)
			}
			time.Sleep(time.Second)
			if held := r.edge.publishing.gate.Held(); held != 0 {
				t.Errorf("key %q: %d bytes are held after the commit", key, held)
			}
		}
	})
}
