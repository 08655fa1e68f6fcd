package inflight

import (
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/internal/budget"
)

const mib = 1 << 20

func TestStalledConsumersLeaveMemoryForReadingOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := budget.New(128 * mib)
		one := NewConnection(b, "/")
		for range 40 {
			one.Holder(1).Reserve(12*mib, func() {})
		}
		if NewConnection(b, "/").Holder(1).TryReserve(12*mib, 12*mib) == 0 {
			t.Error("one connection has taken the memory of its virtual host")
		}
		for _, size := range []int64{12 * mib, 200 << 10} {
			for range 400 {
				NewConnection(b, "/").Holder(1).Reserve(size, func() {})
			}
		}
		reader := NewConnection(b, "/")
		if reader.Holder(1).TryReserve(1000, mib) != 1000 {
			t.Error("a small message waits behind stalled consumers")
		}
		reader.Sent(provenBytes)
		if reader.Holder(1).TryReserve(12*mib, 12*mib) == 0 {
			t.Error("a client that is known to read waits behind stalled consumers")
		}
	})
}

func TestRandomOperationsLeakNoMemory(t *testing.T) {
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			rng, b := rand.New(rand.NewPCG(seed, 0)), budget.New(4*mib)
			var overdraft atomic.Int64
			var holders []*Holder
			for range 4 {
				c := NewConnection(b, "/")
				holders = append(holders, c.Holder(1), c.Holder(1), c.Holder(3))
			}
			for range 400 {
				h, cost := holders[rng.IntN(len(holders))], int64(64)<<rng.IntN(16)
				[]func(){
					func() { h.Arrive(1, cost, &overdraft) }, func() { h.Release(cost) }, func() { h.TryReserve(cost, 2*cost) },
					func() { h.Reserve(cost, func() {}) }, func() { h.c.Sent(mib) }, h.ReleaseAll, h.Unreserve, h.End,
				}[rng.IntN(8)]()
			}
			holders[0].c.Close()
			for range holders { // each round grants at least one of the waiting requests
				for _, h := range holders {
					h.ReleaseAll()
					if !h.Waiting() {
						h.End()
					}
				}
				synctest.Wait()
			}
			if use := b.Status().Uses[budget.Delivering]; use.Bytes != 0 || use.Waiting != 0 || overdraft.Load() != 0 {
				t.Errorf("seed %d: usage %+v, overdraft %d", seed, use, overdraft.Load())
			}
			for _, h := range holders {
				if c := h.c; c.held != 0 || c.requested != 0 || len(c.postponed)+len(c.holders) != 0 {
					t.Fatalf("seed %d: connection %+v", seed, c)
				}
			}
		})
	}
}
