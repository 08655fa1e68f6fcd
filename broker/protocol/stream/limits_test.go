package stream

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/quota"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/budget/budgettest"
	"github.com/warrenmq/warren/internal/stream/frame"
)

func TestLargeFramesAndSubBatchesWaitForMemory(t *testing.T) {
	large := strings.Repeat("x", 200_000)
	for _, e := range []frame.PublishEntry{entry(1, large), gzipBatch(1, large)} {
		run(t, func(t *testing.T, r *rig) {
			memory, passTurn := budgettest.Exhausted(t)
			r.coreCfg.Memory = memory
			c := r.publisher("")
			c.publish(e)
			time.Sleep(2 * time.Minute)
			c.expectNothing()
			passTurn()
			c.expectConfirms(1)
		})
	}
}

func TestFramesMayArriveInAnyPieces(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.coreCfg.Memory = budget.New(64 << 20)
		c := r.publisher("")
		var input []byte
		var ids []uint64
		for i, size := range []int{1, idleBufferBytes, 3, 20_000, 200_000, 0, 70_000, 300_000, 5} {
			m := frame.Publish{Version: 1}
			m.Add(new(entry(uint64(i), strings.Repeat("x", size))))
			input, ids = frame.Append(input, 0, &m), append(ids, uint64(i))
		}
		for _, piece := range []int{len(input), 4099} {
			for rest := input; len(rest) > 0; rest = rest[min(piece, len(rest)):] {
				c.write(rest[:min(piece, len(rest))])
			}
			c.expectConfirms(ids...)
			time.Sleep(time.Second)
			equal(t, r.coreCfg.Memory.Traffic(), 0)
		}
	})
}

func TestASubscriptionHoldsTheMemoryOfOneReadAndOnlyWhileItCanSend(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.coreCfg.Memory = budget.New(64 << 20)
		p := r.publisher("")
		for range 40 {
			p.store(strings.Repeat("x", 50_000))
		}
		delivering := func() int64 {
			synctest.Wait()
			return r.coreCfg.Memory.Status().Uses[budget.Delivering].Bytes
		}
		unread := r.connect()
		unread.subscribe(first, 1000)
		if held := delivering(); held == 0 || held > 600<<10 {
			t.Errorf("a client that does not read holds %d bytes", held)
		}
		time.Sleep(time.Minute)
		equal(t, []int64{delivering(), int64(r.broker.Open())}, []int64{0, 1})

		p.subscribe(first, 1)
		p.chunk()
		time.Sleep(2 * holdTime)
		equal(t, delivering(), 0)
	})
}

func TestASubscriptionHoldsNoMemoryWhileItWaitsForAReplica(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.coreCfg.Memory = budget.New(64 << 20)
		c := r.publisher("")
		c.store("m")
		r.streams.update(func() { r.streams.stalled = true })
		c.subscribe(first, 1)
		synctest.Wait()
		equal(t, r.coreCfg.Memory.Status().Uses[budget.Delivering].Bytes, 0)
		r.streams.update(func() { r.streams.stalled = false })
		c.expectChunk(0, "m")
	})
}

func TestAByteRateQuotaCountsTheRecordsOfASubBatch(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		quotas := quota.NewLimiter()
		r.coreCfg.Quotas = quotas
		quotas.Set(quota.Tenant{Name: "/"}, map[string]int64{topology.MaxPublishByteRate: 1000})
		for range 10 {
			quotas.Tick(nil, nil)
		}
		c, began := r.publisher(""), time.Now()
		c.publish(gzipBatch(1, make([]string, 1000)...))
		c.expectConfirms(1)
		if took := time.Since(began); took < 2*time.Second {
			t.Errorf("1,000 empty records passed a quota of 1,000 bytes per second in %v", took)
		}
	})
}

func TestDeliveriesWaitForMemory(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.coreCfg.Memory = budget.New(64 << 20)
		c, large := r.publisher(""), strings.Repeat("x", 400_000)
		c.store("small", large)
		others := r.coreCfg.Memory.Account(budget.Delivering, "/")
		others.Charge(64 << 20)
		c.subscribe(first, 2)
		c.expectChunk(0, "small")
		c.expectNothing()
		equal(t, r.broker.Consumers()[0].WaitingForMemory, true)
		others.Close()
		c.expectChunk(1, large)
	})
}

func TestQuotas(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		quotas, vhost := quota.NewLimiter(), quota.Tenant{Name: "/"}
		r.coreCfg.Quotas = quotas
		quotas.Set(vhost, map[string]int64{topology.MaxStoredBytes: 1000, topology.MaxPublishRate: 1})
		for range 10 { // a storage quota admits nothing until the first reports are in
			quotas.Tick(nil, nil)
		}
		c, began := r.publisher(""), time.Now()
		c.publish(gzipBatch(1, "a", "b", "c", "d"))
		c.expectConfirms(1)
		equal(t, time.Since(began).Round(time.Second), 3*time.Second)
		quotas.Tick(map[uint64]map[quota.Tenant]uint64{quota.LocalGroup: {vhost: 1000}}, nil)
		c.publish(entry(2, "e"))
		time.Sleep(time.Minute)
		equal(t, []any{r.stored("s"), r.broker.Connections("")[0].State}, []any{4, "blocked"})
		quotas.Tick(nil, nil)
		c.expectConfirms(2)
	})
}

// lostLease is the metadata lease of a node that can lose its majority.
type lostLease struct {
	core.Lease
	lost atomic.Bool
}

func (l *lostLease) Covers(time.Time) bool { return !l.lost.Load() }

func (l *lostLease) Await(ctx context.Context, _ time.Time) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestNothingIsPublishedWithoutTheMetadataLease(t *testing.T) {
	for _, reference := range []string{"", "ref"} {
		run(t, func(t *testing.T, r *rig) {
			lease := new(lostLease)
			r.coreCfg.Lease = lease
			c := r.publisher(reference)
			lease.lost.Store(true)
			c.publish(entry(1, "a"))
			if reference == "" {
				c.expectErrors(frame.Unavailable, 1)
			} else {
				c.expectDropped("s")
			}
			equal(t, r.stored("s"), 0)
		})
	}
}
