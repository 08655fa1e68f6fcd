package amqp10_test

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/protocol/amqp10/amqp10test"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/quota"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire10"
)

var guestTenant = quota.Tenant{User: true, Name: "guest"}

// fullBuffer is a fake publish buffer. Each queue in the map is full until its Go channel is closed.
type fullBuffer map[queue.ID]chan struct{}

func (b fullBuffer) HasCapacity(to []queue.ID, _ *queue.Message) bool {
	if len(to) == 0 || b[to[0]] == nil {
		return true
	}
	select {
	case <-b[to[0]]:
		return true
	default:
		return false
	}
}

func (b fullBuffer) AwaitCapacity(ctx context.Context, to []queue.ID, _ int, _ bool) error {
	select {
	case <-b[to[0]]:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// fillBuffer declares a queue with a full publish buffer. The returned function frees the buffer.
func (r *rig) fillBuffer(name string) (free func()) {
	if r.coreCfg.Capacity == nil {
		r.coreCfg.Capacity = make(fullBuffer)
	}
	r.declare(name)
	freed := make(chan struct{})
	r.coreCfg.Capacity.(fullBuffer)[r.Queue("/", name).ID] = freed
	return func() { close(freed) }
}

func TestAStalledLinkKeepsItsOrderWhileOtherLinksContinue(t *testing.T) {
	for name, stall := range map[string]func(*rig) (free func()){
		"full buffer": func(r *rig) func() { return r.fillBuffer("slow") },
		"storage quota": func(r *rig) func() {
			r.declare("slow")
			quotas := quota.NewLimiter()
			quotas.Set(guestTenant, map[string]int64{topology.MaxStoredBytes: 10})
			for range 2 {
				quotas.Tick(map[uint64]map[quota.Tenant]uint64{quota.LocalGroup: {guestTenant: 10}}, nil)
			}
			r.coreCfg.Quotas = quotas
			return func() { quotas.Set(guestTenant, map[string]int64{topology.MaxStoredBytes: 1000}) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, r *rig) {
				r.cfg.LinkCredit = 4
				r.fillQueue("a b")
				free := stall(r)
				c, _ := r.attachConsumer()
				c.AttachSender(1, "/queues/slow")
				c.AttachSender(2, "/exchanges/amq.fanout") // routes to no queue, so no quota applies
				for _, body := range []string{"1", "2", "3", "4"} {
					publishPresettled(c, 1, amqp10test.Data(body))
				}
				c.ExpectNothing()
				expectOutcome[wire10.Released](t, c, c.Publish(2, amqp10test.Data("x")))
				c.Credit(0, 0, 2)
				c.ExpectBodies("a b")
				c.Settle(0, 1, wire10.Accepted{})
				r.expectQueue(0, 0)
				if r.ready("slow") != 0 {
					t.Fatal("the link was not stalled")
				}
				free()
				if f := amqp10test.Expect[*wire10.Flow](c); f.Handle.Value != 1 || f.LinkCredit.Value != 4 {
					t.Errorf("%+v", f)
				}
				c.AttachReceiver(3, sourceAt("/queues/slow"))
				c.Credit(3, 0, 5)
				c.ExpectBodies("1 2 3 4")
			})
		})
	}
}

func TestEndingABlockedLinkDoesNotStallTheConnection(t *testing.T) {
	for _, ending := range []wire10.Performative{&wire10.Detach{Closed: true}, &wire10.End{}} {
		for _, clears := range []bool{true, false} {
			run(t, func(t *testing.T, r *rig) {
				c, clear := r.connectDuringAlarm()
				publishPresettled(c, 0, amqp10test.Data("x"))
				began := time.Now()
				c.Send(0, ending)
				c.Begin(1)
				c.AttachSender(0, "/queues/fast")
				expectOutcome[wire10.Accepted](t, c, c.Publish(0, amqp10test.Data("x")))
				wantMessages, wantWait := uint64(0), 5*time.Second
				if clears {
					wantMessages, wantWait = 1, 0
					clear()
				}
				f := c.Next()
				if f.Channel != 0 || f.Body.Code() != ending.Code() || time.Since(began) != wantWait || r.ready("slow") != wantMessages {
					t.Errorf("%T: got %v after %v with %d messages", ending, f, time.Since(began), r.ready("slow"))
				}
			})
		}
	}
}

func TestHandleOrChannelCanBeReusedWhileDetachOrEndIsPending(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		free := r.fillBuffer("slow")
		c := r.connect()
		c.AttachSender(0, "/queues/slow")
		publishPresettled(c, 0, amqp10test.Data("1"))
		c.Send(0, &wire10.Detach{Closed: true})
		time.AfterFunc(time.Second, free)
		c.Send(0, amqp10test.SenderAttach(0, "/queues/slow"))
		if e := amqp10test.Expect[*wire10.Detach](c).Error; e != nil || amqp10test.Expect[*wire10.Attach](c).Target == nil || r.ready("slow") != 1 {
			t.Errorf("%v with %d messages", e, r.ready("slow"))
		}
	})
	run(t, func(t *testing.T, r *rig) {
		r.fillBuffer("slow")
		c := r.connect()
		c.AttachSender(0, "/queues/slow")
		publishPresettled(c, 0, amqp10test.Data("1"))
		c.Send(0, &wire10.Detach{Closed: true})
		c.Send(0, &wire10.End{})
		c.Send(0, &wire10.Begin{})
		amqp10test.Expect[*wire10.Detach](c)
		amqp10test.Expect[*wire10.End](c)
		amqp10test.Expect[*wire10.Begin](c)
	})
}

func TestBlockedLinkDoesNotStopOtherLinksFromFlushingOnClose(t *testing.T) {
	for _, ending := range []wire10.Performative{&wire10.End{}, &wire10.Close{}} {
		run(t, func(t *testing.T, r *rig) {
			r.fillBuffer("stuck")
			r.fillQueue("a")
			free := r.fillBuffer("slow")
			c, _ := r.attachConsumer(presettledLink)
			c.Credit(0, 0, 2)
			c.ExpectBodies("a")
			for i, name := range slices.Repeat([]string{"stuck", "slow"}, 16) {
				c.AttachSender(uint32(i+1), "/queues/"+name)
				publishPresettled(c, uint32(i+1), amqp10test.Data("x"))
			}
			c.Send(0, ending)
			time.Sleep(time.Second)
			r.Put("/", "q", "b") // this message must not be delivered to the closing client
			free()
			if f := c.Next(); f.Body.Code() != ending.Code() || r.ready("slow") != 16 {
				t.Errorf("%T: got %v with %d messages", ending, f, r.ready("slow"))
			}
			r.expectQueue(1, 0)
		})
	}
}

func TestCloseWaitsUntilRateLimitedMessagesArePublished(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.coreCfg.Quotas = quota.NewLimiter()
		r.coreCfg.Quotas.Set(guestTenant, map[string]int64{topology.MaxPublishRate: 1})
		r.declare("q")
		c := r.connect()
		c.AttachSender(0, "/queues/q")
		c.AttachSender(1, "/queues/q")
		for i := range 20 {
			publishPresettled(c, uint32(i%2), amqp10test.Data(strconv.Itoa(i)))
		}
		c.Close()
		if r.ready("q") != 20 {
			t.Errorf("%d messages", r.ready("q"))
		}
	})
}

func TestReadingResumesWhenTheNodeBacklogShrinks(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.coreCfg.MaxMessageBytes, r.coreCfg.AssemblyTotal = 1000, 4000
		r.declare("fast")
		r.fillBuffer("stuck")
		free := r.fillBuffer("slow")
		large := amqp10test.Data(strings.Repeat("x", 800))
		other, c := r.connect(), r.connect()
		other.AttachSender(0, "/queues/slow")
		for range 4 {
			publishPresettled(other, 0, large)
		}
		synctest.Wait()
		c.AttachSender(0, "/queues/stuck")
		c.AttachSender(1, "/queues/fast")
		publishPresettled(c, 0, large)
		id := c.Publish(1, amqp10test.Data("x"))
		c.ExpectNothing()
		free()
		expectOutcome[wire10.Accepted](t, c, id)
	})
}

// A failed presettled publish must end its session. If the session stayed open, package core would wait forever for the outcome.
func TestAFailedPresettledPublishEndsItsSession(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.declare("q")
		r.OnPublish = func(context.Context, *queue.Message) error { return errors.New("failed") }
		c := r.connect()
		c.AttachSender(0, "/queues/q")
		publishPresettled(c, 0, amqp10test.Data("x"))
		expectCondition(t, amqp10test.Expect[*wire10.End](c).Error, wire10.InternalError)
	})
}
