package amqp10_test

import (
	"bytes"
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/protocol/amqp10/amqp10test"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire10"
)

// scarceMemory makes messages whose body ends in "large" wait until granted is closed.
type scarceMemory struct {
	granted        chan struct{}
	used, released atomic.Int32
}

func (s *scarceMemory) NewReservation(_ []queue.ID, m *queue.Message) confirm.Reservation {
	if !bytes.HasSuffix(m.Body, []byte("large")) {
		return nil
	}
	return s
}

func (s *scarceMemory) TryAcquire() bool { return false }
func (s *scarceMemory) Release()         { s.released.Add(1) }

func (s *scarceMemory) Acquire(ctx context.Context) error {
	select {
	case <-s.granted:
	case <-ctx.Done():
	}
	return ctx.Err()
}

func (s *scarceMemory) Context(ctx context.Context) context.Context { return ctx }

func (s *scarceMemory) Memory() *confirm.Memory {
	s.used.Add(1)
	return &confirm.Memory{Reservation: s}
}

func TestADispositionPassesAMessageThatWaitsForPublishingMemory(t *testing.T) {
	for _, detach := range []bool{false, true} {
		run(t, func(t *testing.T, r *rig) {
			memory := &scarceMemory{granted: make(chan struct{})}
			r.coreCfg.Reserver = memory
			c := r.worker()
			c.Publish(0, amqp10test.Data("large"))
			c.Publish(0, amqp10test.Data("small"))
			c.Settle(0, 0, wire10.Accepted{})
			if published, unsettled := r.ready("out"), r.Held("/", "in"); published != 0 || unsettled != 0 {
				t.Errorf("during the wait, %d messages are published and %d unsettled", published, unsettled)
			}
			wantPublished, wantUsed := uint64(0), int32(0)
			if detach {
				c.Send(0, &wire10.Detach{Handle: 0, Closed: true})
			} else {
				close(memory.granted)
				wantPublished, wantUsed = 2, 1
			}
			published, used, released := r.ready("out"), memory.used.Load(), memory.released.Load()
			if published != wantPublished || used != wantUsed || released != 1 {
				t.Errorf("detach %v: %d messages are published, %d reservations used and %d released", detach, published, used, released)
			}
		})
	}
}

func TestAMessageThatIsRejectedAfterItsWaitReleasesItsMemory(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		memory := &scarceMemory{granted: make(chan struct{})}
		r.coreCfg.Reserver = memory
		var refuse atomic.Bool
		r.OnApply = func(context.Context, topology.Command) error {
			if refuse.Load() {
				return &topology.Error{Kind: topology.ErrPreconditionFailed, Text: "too many queues"}
			}
			return nil
		}
		c := r.worker()
		c.AttachSender(3, "")
		id := c.Publish(3, amqp10test.JMSMessage("large", "out", wire10.Entry{Key: wire10.Symbol("x-opt-jms-dest"), Value: int8(0)}))
		synctest.Wait()
		must(r.Apply(t.Context(), topology.DeleteQueue{VHost: "/", Name: "out"}))
		refuse.Store(true) // the retry cannot declare the queue again
		close(memory.granted)
		expectOutcome[wire10.Rejected](t, c, id)
		if released := memory.released.Load(); released != 1 {
			t.Errorf("%d reservations are released, want 1", released)
		}
	})
}

func TestAPresettledMessageThatWaitsForMemoryOutlastsItsLink(t *testing.T) {
	endings := map[string]func(*amqp10test.Client){
		"detach":     func(c *amqp10test.Client) { c.Send(0, &wire10.Detach{Handle: 0, Closed: true}) },
		"disconnect": func(c *amqp10test.Client) { c.Conn.Close() },
	}
	for name, end := range endings {
		for _, bodies := range [][]string{{"large"}, {"large", "small"}} {
			run(t, func(t *testing.T, r *rig) {
				memory := &scarceMemory{granted: make(chan struct{})}
				r.coreCfg.Reserver = memory
				c := r.worker()
				for i, body := range bodies {
					transfer := c.Transfer(0)
					transfer.Settled = i == len(bodies)-1
					c.Send(0, transfer, amqp10test.Data(body))
				}
				wait := 10 * time.Second // longer than CallTimeout
				time.AfterFunc(wait, func() { close(memory.granted) })
				end(c)
				time.Sleep(wait + time.Second)
				if published := r.ready("out"); published != uint64(len(bodies)) {
					t.Errorf("%s after %v: %d messages are published", name, bodies, published)
				}
			})
		}
	}
}
