package budget

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func awaitResize(f *Buffer, need Need) {
	for !f.Resize(need) {
		<-f.Ready()
	}
}

func bufferedBytes(b *Budget) int64 {
	uses := b.Status().Uses
	return uses[Receiving].Bytes + uses[Transactions].Bytes
}

func TestTransactionsThatTogetherExceedTheBudgetAllFinish(t *testing.T) {
	const limit, largest = 16 << 20, 10 << 20
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			b := New(limit)
			var clients sync.WaitGroup
			for client := range uint64(40) {
				clients.Go(func() {
					random := rand.New(rand.NewPCG(seed, client))
					f := b.Buffer(string(rune('a'+client%3)), func() { t.Error("a waiting client was disconnected") })
					defer f.Close()
					var need Need
					for range 9 {
						need.Partial = random.Int64N(1 << 20)
						awaitResize(f, need)
						time.Sleep(time.Duration(random.Int64N(int64(time.Second))))
						need = Need{Transactions: need.Transactions + need.Partial}
						awaitResize(f, need)
						if held := bufferedBytes(b); held > limit+limit/8+largest {
							t.Errorf("seed %d: the buffers hold %d bytes", seed, held)
						}
					}
				})
			}
			clients.Wait()
			if held := bufferedBytes(b); held != 0 || b.buffers.overdraft != 0 {
				t.Errorf("seed %d: %d bytes and an overdraft of %d are left", seed, held, b.buffers.overdraft)
			}
		})
	}
}

func TestAClientIsDisconnectedOnlyIfItStallsWhileOthersWait(t *testing.T) {
	const size = 16 << 20
	for name, tt := range map[string]struct {
		need             Need
		bytesPerSecond   int64
		unread, noWaiter bool
		want             bool
	}{
		"a stalled message":                    {need: Need{Partial: size}, want: true},
		"a trickling message":                  {need: Need{Partial: size}, bytesPerSecond: 1000, want: true},
		"an idle transaction":                  {need: Need{Transactions: size}, want: true},
		"a message on a slow network":          {need: Need{Partial: size}, bytesPerSecond: 200_000},
		"a client that the node does not read": {need: Need{Partial: size}, unread: true},
		"a stall that delays no other client":  {need: Need{Partial: size}, noWaiter: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := New(size)
			awaitResize(b.Buffer("v", nil), tt.need)
			var stalled atomic.Bool
			finisher := b.Buffer("v", func() { stalled.Store(true) })
			awaitResize(finisher, tt.need)
			finisher.SetReading(!tt.unread)
			waiter := b.Buffer("v", nil)
			defer waiter.Close()
			if !tt.noWaiter && waiter.Resize(tt.need) {
				t.Fatalf("%s: the third buffer did not wait", name)
			}
			for range 60 {
				time.Sleep(time.Second)
				finisher.Progress(tt.bytesPerSecond)
			}
			if stalled.Load() != tt.want {
				t.Errorf("%s: disconnected is %v, want %v", name, !tt.want, tt.want)
			}
			finisher.Close()
			awaitResize(waiter, tt.need)
		})
	}
}

// withFinisher uses up a budget of 16 MiB, and passes the test a buffer with an overdraft of 4 MiB.
func withFinisher(t *testing.T, stalled func(), test func(t *testing.T, b *Budget, finisher *Buffer)) {
	synctest.Test(t, func(t *testing.T) {
		b := New(16 << 20)
		awaitResize(b.Buffer("v", nil), Need{Transactions: 17 << 20})
		finisher := b.Buffer("v", stalled)
		defer finisher.Close()
		awaitResize(finisher, Need{Transactions: 4 << 20})
		test(t, b, finisher)
	})
}

func TestOverlappingTransactionsCannotKeepTheTurn(t *testing.T) {
	for kept, wantStalled := range map[int64]bool{1 << 20: false, 3 << 20: true} {
		var stalled atomic.Bool
		withFinisher(t, func() { stalled.Store(true) }, func(t *testing.T, b *Budget, finisher *Buffer) {
			waiter, need := b.Buffer("v", nil), Need{Transactions: 1 << 20}
			defer waiter.Close()
			for i := 0; !waiter.Resize(need) && !stalled.Load(); i++ {
				if i == 60 {
					t.Fatalf("a client that always holds %d bytes has kept the turn", kept)
				}
				time.Sleep(900 * time.Millisecond)
				finisher.Resize(Need{Transactions: kept})
				finisher.Resize(Need{Transactions: 4 << 20})
				finisher.Progress(4<<20 - kept)
			}
			if stalled.Load() != wantStalled {
				t.Errorf("with %d bytes kept, disconnected is %v", kept, !wantStalled)
			}
		})
	}
}

func TestABlockedFinisherLendsItsTurnToAnotherVirtualHost(t *testing.T) {
	withFinisher(t, nil, func(t *testing.T, b *Budget, finisher *Buffer) {
		same, other, need := b.Buffer("v", nil), b.Buffer("other", nil), Need{Transactions: 5 << 20}
		defer same.Close()
		defer other.Close()
		same.Resize(need)
		other.Resize(need)
		time.Sleep(3 * time.Second)
		if !other.Resize(need) || finisher.Resize(need) {
			t.Fatal("the other virtual host did not get the turn")
		}
		other.Close()
		if !finisher.Resize(need) || same.Resize(need) {
			t.Error("the turn did not return to the interrupted buffer")
		}
	})
}

func TestClientsWithBlockedMessagesAreReadUpToTheBufferLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const clients, size = 8, 1 << 20
		b := New(size)
		b.LimitBuffers(clients * size)
		for i := range clients {
			f := b.Buffer("v", nil)
			defer f.Close()
			f.Resize(Need{Partial: size / 2}) // takes the turn
			if !f.Resize(Need{Partial: size / 2}) || !f.Resize(Need{Blocked: size}) {
				t.Fatalf("client %d waits, so its acknowledgements are not read", i)
			}
		}
		last := b.Buffer("v", nil)
		defer last.Close()
		if last.Resize(Need{Blocked: size}) {
			t.Error("blocked messages exceed the limit")
		}
	})
}
