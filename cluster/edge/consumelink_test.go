package edge

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/transient"
	"github.com/warrenmq/warren/internal/inflight"
	pb "github.com/warrenmq/warren/proto"
)

// deposable is a log that can lose its Raft lease.
type deposable struct {
	*transient.Log
	deposed atomic.Bool
}

func (l *deposable) Leased() bool { return !l.deposed.Load() }

// leaseRig returns a consumerRig, a log that can lose its Raft lease, and an edge. If remote is set, the edge is on another node.
func leaseRig(t *testing.T, remote bool) (*consumerRig, *deposable, *Edge) {
	r := newConsumerRig(t)
	log := &deposable{Log: r.log}
	r.stop()
	r.leadOver(log)
	if !remote {
		return r, log, r.edge
	}
	return r, log, remoteEdge(t, r.edge)
}

func TestDeliveryLeaseIsRenewedUntilTheLeaderIsDeposed(t *testing.T) {
	for name, remote := range map[string]bool{"local": false, "remote": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, log, e := leaseRig(t, remote)
				r.publish("1", "2")
				synctest.Wait()
				got, _, err := e.Fetch(t.Context(), rigQueue, inflight.Get{})
				if err != nil || !got.OK {
					t.Fatalf("Get = %+v, %v", got, err)
				}
				h := &hold{}
				consumer := leader.Consumer{Messages: 1, Bytes: 1 << 20}
				if _, err := e.Consume(t.Context(), rigQueue, consumer, inflight.Unlimited, h); err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Minute) // a slow client alone does not set the redelivered flag
				deliveries := append(h.take(), got.Delivery)
				wantBodies(t, "deliveries", deliveries, "2", "1")
				wantExpired := func(want bool) {
					t.Helper()
					for _, d := range deliveries {
						if got := d.Lease.Expired(time.Now()); got != want {
							t.Errorf("lease of message %s expired: %v, want %v", d.Message.Body, got, want)
						}
					}
				}
				wantExpired(false)
				synctest.Wait()
				log.deposed.Store(true)
				time.Sleep(leader.LeaseDuration)
				wantExpired(true)
			})
		})
	}
}

// The delivery lease expires while the leader has no Raft lease. A consumer that starts after the leader has recovered, but before
// the next periodic ping, must not get its messages flagged as redelivered.
func TestRequestRenewsAnExpiredLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, log, e := leaseRig(t, true)
		if _, _, err := e.Fetch(t.Context(), rigQueue, inflight.Get{}); err != nil { // opens the link
			t.Fatal(err)
		}
		r.publish("1")
		synctest.Wait()
		log.deposed.Store(true)
		time.Sleep(4*leader.PingInterval + leader.PingInterval/2)
		log.deposed.Store(false)
		h := &hold{}
		if _, err := e.Consume(t.Context(), rigQueue, leader.Consumer{Messages: 1, Bytes: 1 << 20}, inflight.Unlimited, h); err != nil {
			t.Fatal(err)
		}
		deliveries := h.take()
		wantBodies(t, "deliveries", deliveries, "1")
		if deliveries[0].Lease.Expired(time.Now()) {
			t.Error("the first delivery has an expired lease")
		}
	})
}

// A no-ack delivery is settled before it is sent, so no other consumer can get it.
func TestNoAckDeliveriesNeedNoLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, log, e := leaseRig(t, true)
		h := &hold{}
		consumer := leader.Consumer{NoAck: true, Messages: -1, Bytes: 1 << 20}
		if _, err := e.Consume(t.Context(), rigQueue, consumer, inflight.Unlimited, h); err != nil {
			t.Fatal(err)
		}
		r.publish("1")
		got := h.take()
		log.deposed.Store(true)
		time.Sleep(time.Minute)
		if len(got) != 1 || got[0].Lease.Expired(time.Now()) {
			t.Errorf("got %+v, want one delivery that never expires", got)
		}
	})
}

// A lease extension is measured from the ping's send time, not from the pong's arrival.
func TestLatePongDoesNotRenewTheLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, link := &attachment{}, &consumeLink{}
		link.lease.Store(newLease())
		a.renewLease(link)
		time.Sleep(14 * time.Second)
		a.renewLease(link)
		link.pong(leader.Pong{Leased: true})
		if !link.lease.Load().Expired(time.Now()) {
			t.Error("the response to a ping of 14 s ago renewed the lease")
		}
		link.pong(leader.Pong{Leased: true})
		if link.lease.Load().Expired(time.Now()) {
			t.Error("the response to the latest ping did not renew the lease")
		}
	})
}

// A leader on an older release sees a ping as a Cancel for an unknown subscription. It responds with a plain Cancelled event.
func TestPingsWorkWithOlderLeaders(t *testing.T) {
	cancel := toRequest(leader.Ping{}).GetCancel()
	if cancel == nil {
		t.Fatal("a ping is not sent as a Cancel")
	}
	ev, err := fromEvent(&pb.ConsumeEvent{Sub: cancel.Sub, Event: &pb.ConsumeEvent_Cancelled{Cancelled: &pb.Outcome{}}})
	if err != nil || ev != (leader.Pong{Leased: true}) {
		t.Errorf("the response is read as %#v, %v", ev, err)
	}
}
