package budget

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const mib = 1 << 20

// fill opens accounts of the given size until the budget refuses a request.
func fill(b *Budget, use Use, vhost string, size int64) []*Account {
	var accounts []*Account
	for {
		a := b.Account(use, vhost)
		if !a.TryAcquire(size) {
			a.Close()
			return accounts
		}
		accounts = append(accounts, a)
	}
}

func TestOnePoolIsLimitedToAboutHalfOfTheBudget(t *testing.T) {
	if got := len(fill(New(200*mib), Delivering, "a", mib)); got < 80 || got > 100 {
		t.Errorf("the pool holds %d of 200 MiB", got)
	}
}

func TestGreedyVHostLeavesMemoryForAnotherVHost(t *testing.T) {
	b := New(200 * mib)
	for _, size := range []int64{mib, 64 << 10} {
		for use := range Unacked + 1 {
			fill(b, use, "greedy", size)
		}
	}
	if got := len(fill(b, Delivering, "other", mib)); got < 8 {
		t.Errorf("the other virtual host got %d MiB", got)
	}
}

func TestOversizedMessagesPassOneAtATime(t *testing.T) {
	b := New(mib)
	first, second := b.Account(Receiving, "a"), b.Account(Receiving, "b")
	if !first.TryAcquire(16*mib) || second.TryAcquire(16*mib) {
		t.Fatal("expected only the first account to overdraw")
	}
	if !b.Account(Publishing, "a").TryAcquire(16 * mib) {
		t.Error("the message cannot move on to the next use")
	}
	if !b.Account(Receiving, "c").TryAcquire(1000) {
		t.Error("the overdraft blocks a small message of another virtual host")
	}
	first.Release(16 * mib)
	if !second.TryAcquire(16 * mib) {
		t.Error("the second account cannot overdraw after the first")
	}
}

func TestManySmallReservationsDoNotStarveALargeRequest(t *testing.T) {
	b := New(20 * mib)
	fill(b, Receiving, "a", 64<<10)
	if !b.Account(Receiving, "a").TryAcquire(16 * mib) {
		t.Error("the large request was refused")
	}
}

func TestQuarterOfTheBudgetIsReservedForMessageTraffic(t *testing.T) {
	b := New(200 * mib)
	b.Account(Definitions, "").Set(500 * mib)
	if got := len(fill(b, Delivering, "a", mib)); got < 20 || got > 25 {
		t.Errorf("the pool holds %d MiB, want about half of 50", got)
	}
}

func TestRequestsAreGrantedInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(20 * mib)
		holders := fill(b, Receiving, "a", mib)
		var order []int64
		for _, n := range []int64{8, 1, 4} {
			b.Account(Receiving, "a").Request(n*mib, func() { order = append(order, n) })
		}
		for limit := int64(20); limit < 60; limit++ {
			b.SetLimit(limit * mib)
			synctest.Wait()
			if len(order) < 3 && holders[0].TryAcquire(SmallBytes) {
				t.Fatal("TryAcquire overtook a waiting request")
			}
		}
		if !slices.Equal(order, []int64{8, 1, 4}) {
			t.Errorf("granted in the order %v", order)
		}
	})
}

func TestAccountThatReleasedItsMemoryOvertakesWaitingRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(100 * mib)
		reader := fill(b, Delivering, "a", mib)[0]
		b.Account(Delivering, "a").Request(16*mib, func() { t.Error("the large request was granted") })
		granted := false
		if reader.Request(1000, func() { granted = true }) {
			t.Fatal("a large account overtook a waiting request")
		}
		reader.Release(mib)
		synctest.Wait()
		if !granted {
			t.Error("the reader still waits")
		}
	})
}

func TestCloseAndCancelEndAWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(10 * mib)
		a := fill(b, Receiving, "a", mib)[0]
		time.AfterFunc(time.Second, func() { a.Cancel() })
		if err := a.Acquire(t.Context(), mib); !errors.Is(err, context.Canceled) || a.Held() != mib {
			t.Errorf("after Cancel: error %v, %d bytes held", err, a.Held())
		}
		time.AfterFunc(time.Second, a.Close)
		if err := a.Acquire(t.Context(), mib); !errors.Is(err, ErrClosed) {
			t.Errorf("after Close: error %v", err)
		}
		a.Release(mib)
		if a.Held() != 0 {
			t.Errorf("the closed account holds %d bytes", a.Held())
		}
	})
}

// Like a publisher, each client charges a message first to one Use and then to another. A deadlock makes synctest fail the test.
func TestRandomWorkloadUsesBoundedMemoryWithoutDeadlocksOrLeaks(t *testing.T) {
	const limit, largest, vhosts = 32 * mib, 16 * mib, 3
	for seed := range uint64(30) {
		synctest.Test(t, func(t *testing.T) {
			b := New(limit)
			var clients sync.WaitGroup
			for client := range uint64(40) {
				clients.Go(func() {
					rnd := rand.New(rand.NewPCG(seed, client))
					vhost := strconv.Itoa(rnd.IntN(vhosts))
					receiving, publishing := b.Account(Receiving, vhost), b.Account(Publishing, vhost)
					defer receiving.Close()
					defer publishing.Close()
					for range 20 {
						n := int64(largest >> rnd.IntN(12))
						ctx, cancel := context.WithTimeout(t.Context(), time.Duration(rnd.IntN(500)))
						err := receiving.Acquire(ctx, n)
						cancel()
						if err != nil {
							continue
						}
						if err := publishing.Acquire(t.Context(), n); err != nil {
							t.Errorf("seed %d: %v", seed, err)
						}
						uses := b.Status().Uses
						if used := uses[Receiving].Bytes + uses[Publishing].Bytes; used > limit+2*(largest+vhosts*SmallBytes) {
							t.Errorf("seed %d: %d bytes are in use", seed, used)
						}
						receiving.Release(n)
						time.Sleep(time.Duration(rnd.IntN(100)))
						publishing.Release(n)
					}
					if held := receiving.Held() + publishing.Held(); held != 0 {
						t.Errorf("seed %d: %d bytes leaked", seed, held)
					}
				})
			}
			clients.Wait()
			if b.traffic != 0 || len(b.vhosts) != 0 || b.waiting.Len() != 0 || b.uses[Receiving].Waiting != 0 {
				t.Errorf("seed %d: the budget is not empty: %+v", seed, b.Status())
			}
		})
	}
}

func TestLongLivedObjectsAreRefusedWhenTheyDoNotFit(t *testing.T) {
	b := New(128 * mib)
	grow := func(use Use, vhost string) (total int) {
		for a := b.Account(use, vhost); a.CheckFit(mib) == nil; total++ {
			a.Charge(mib)
		}
		return total
	}
	got := []int{grow(Definitions, "a"), grow(Connections, "a"), grow(Definitions, "b"), grow(Connections, "b")}
	if want := []int{96, 16, 4, 4}; !slices.Equal(got, want) {
		t.Errorf("the accounts grew to %v MiB, want %v", got, want)
	}
	if err := b.Account(Definitions, "a").CheckFit(1); !errors.Is(err, ErrFull) {
		t.Errorf("got %v, want ErrFull", err)
	}
	if got := b.Status().Uses[Definitions].Refusals; got != 3 {
		t.Errorf("%d refusals were counted, want 3", got)
	}
}

func TestClientsCanConnectWhenDefinitionsExceedTheBudget(t *testing.T) {
	b := New(128 * mib)
	b.Account(Definitions, "a").Set(500 * mib)
	if err := b.Account(Connections, "a").CheckFit(32 << 10); err != nil {
		t.Error(err)
	}
}
